//! Wall-clock time in the browser's time zone. TTLs count by it, because the monotonic clock stops during sleep.

use js_sys::Date;

/// Returns the time in milliseconds since the Unix epoch.
pub(crate) fn now_ms() -> f64 {
    Date::now()
}

/// Formats a time, with its date unless that is today.
pub(crate) fn time_text(at_ms: f64) -> String {
    let day = |date: &Date| format!("{}-{:02}-{:02} ", date.get_full_year(), date.get_month() + 1, date.get_date());
    let at = Date::new(&at_ms.into());
    let date = if day(&at) == day(&Date::new_0()) { String::new() } else { day(&at) };
    format!("{date}{:02}:{:02}:{:02}", at.get_hours(), at.get_minutes(), at.get_seconds())
}

/// Like [`time_text`], for seconds since the Unix epoch.
#[expect(clippy::cast_precision_loss, reason = "timestamps have far fewer than 53 bits")]
pub(crate) fn timestamp_text(at_s: u64) -> String {
    time_text(at_s as f64 * 1_000.0)
}
