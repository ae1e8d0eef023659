//! On a small screen a drawing is laid out at a size that it is known to fit, and then scaled down.

use crate::views::common::drawing::Size;

/// The smallest layout with parts side by side.
pub(crate) const WIDE_MIN: Size = Size::new(1_000.0, 430.0);
/// The smallest layout with stacked parts.
pub(crate) const NARROW_MIN: Size = Size::new(390.0, 460.0);
/// A width at which parts are still stacked.
const NARROW_WIDTH_MAX: f64 = 556.0;

/// Returns the factor by which a drawing must shrink, and the share of the available width that it then takes.
pub(super) fn fit(space: Size) -> (f64, f64) {
    let fitting = |least: Size| (space.width / least.width).min(space.height / least.height).clamp(0.2, 1.0);
    let (wide, stacked) = (fitting(WIDE_MIN), fitting(NARROW_MIN));
    if wide >= 0.75 * stacked { (wide, 1.0) } else { (stacked, (NARROW_WIDTH_MAX * stacked / space.width).min(1.0)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_screen_gets_at_least_one_of_the_checked_layouts() {
        for (width, height) in (300..2_000).step_by(30).flat_map(|x| (200..900).step_by(25).map(move |y| (x, y))) {
            let (scale, share) = fit(Size::new(width.into(), height.into()));
            let layout = Size::new(f64::from(width) * share / scale, f64::from(height) / scale);
            let least = if layout.is_narrow() { NARROW_MIN } else { WIDE_MIN };
            assert!(layout.width > least.width - 0.5 && layout.height > least.height - 0.5, "{width} x {height}");
        }
        assert_eq!(fit(Size::new(1_280.0, 500.0)), (1.0, 1.0));
    }
}
