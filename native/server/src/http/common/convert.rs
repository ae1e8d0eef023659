//! Converts the core's names and units to those of the API.

/// Converts names, such as node ids, to strings.
pub(crate) fn strings(names: impl IntoIterator<Item = impl ToString>) -> Vec<String> {
    names.into_iter().map(|name| name.to_string()).collect()
}

/// Converts ppm to percent.
pub(crate) fn percent(ppm: u64) -> f64 {
    f64::from(u32::try_from(ppm).unwrap_or(u32::MAX)) / 10_000.0
}
