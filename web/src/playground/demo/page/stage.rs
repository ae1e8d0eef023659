//! The drawing of a demo. On a small screen it is laid out at a size that it is known to fit, and then scaled down.

use yew::prelude::*;

use crate::model::Snapshot;
use crate::views::catalog;
use crate::views::common::canvas::{Canvas, Subject};
use crate::views::common::drawing::Size;

/// The smallest layout with parts side by side.
pub(in crate::playground::demo) const WIDE_MIN: Size = Size::new(1_000.0, 430.0);
/// The smallest layout with stacked parts.
pub(in crate::playground::demo) const NARROW_MIN: Size = Size::new(390.0, 460.0);

#[derive(PartialEq, Properties)]
pub(super) struct Props {
    pub(super) snapshot: Snapshot,
    pub(super) theme: u32,
}

#[component]
pub(super) fn Stage(props: &Props) -> Html {
    let scale = use_state_eq(|| 1.0_f64);
    let model = props.snapshot.model.borrow();
    let Some(drawing) = catalog::drawing(model.stage) else { return Html::default() };
    let on_size = {
        let scale = scale.clone();
        move |(width, height): (f64, f64)| {
            let wanted = scale_for(Size::new(width * *scale, height * *scale));
            // Sizes are rounded, so an exact comparison could oscillate.
            if (wanted - *scale).abs() > 0.005 {
                scale.set(wanted);
            }
        }
    };
    let style = format!("width: {0}%; height: {0}%; scale: {1}", 100.0 / *scale, *scale);
    let words = (drawing.draw)(&model, WIDE_MIN, model.playback.now).words;
    html! {
        <>
            <div class="demo-drawing" {style}>
                <Canvas subject={Subject::Sheet(drawing)} snapshot={props.snapshot.clone()} theme={props.theme} reduced_motion={false} {on_size} />
            </div>
            <ul class="spoken demo-words" aria-label="The drawing in words">
                for line in words { <li>{line}</li> }
            </ul>
        </>
    }
}

/// Returns the factor by which a drawing must shrink to fit the available space.
fn scale_for(space: Size) -> f64 {
    let fitting = |least: Size| (space.width / least.width).min(space.height / least.height).clamp(0.2, 1.0);
    let stacked = fitting(NARROW_MIN);
    if Size::new(space.width / stacked, space.height).is_narrow() { stacked } else { fitting(WIDE_MIN) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_screen_gets_at_least_one_of_the_checked_layouts() {
        for (width, height) in [
            (1_920.0, 860.0),
            (1_366.0, 430.0),
            (800.0, 250.0),
            (768.0, 800.0),
            (390.0, 500.0),
            (360.0, 340.0),
            (540.0, 300.0),
        ] {
            let scale = scale_for(Size::new(width, height));
            let layout = Size::new(width / scale, height / scale);
            let least = if layout.is_narrow() { NARROW_MIN } else { WIDE_MIN };
            assert!(layout.width > least.width - 0.5 && layout.height > least.height - 0.5, "{width} x {height}");
        }
        assert_eq!(scale_for(Size::new(1_280.0, 500.0)), 1.0);
    }
}
