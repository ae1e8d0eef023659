//! `Drawing`, the interface of the pictures that demos, lessons, the sandbox and the dashboard share.

use std::collections::BTreeMap;

use quorate_core::time::Time;
use yew::Html;

use super::msg::Dispatch;
use super::sheet::Sheet;
use crate::model::Model;
use crate::model::focus::Layer;
use crate::render::area::Area;
use crate::render::draw_list::Point;
use crate::views::common::subject;

/// A function that draws the model on a canvas, as it is at a time between two frames.
pub(crate) type Draw = fn(&Model, Size, Time) -> Sheet;

/// A picture of one idea, computed from the cluster's state and events.
#[derive(Clone, Copy)]
pub struct Drawing {
    /// Draws it. The whole canvas is its own.
    pub draw: Draw,
    /// True if it moves with simulated time, and must be painted on every animation frame.
    pub(crate) is_animated: bool,
    /// Its optional parts.
    pub(crate) layers: &'static [Layer],
    /// Computes the facts that a demo's sentences can quote and check.
    pub(crate) facts: fn(&Model) -> Facts,
    /// Renders its form controls, which appear above it everywhere except in demos.
    pub(crate) controls: Option<fn(&Model, &Dispatch) -> Html>,
}

impl Drawing {
    /// Draws it, and dims what a demo's step is not about.
    pub(crate) fn sheet(&self, model: &Model, size: Size, now: Time) -> Sheet {
        let mut sheet = (self.draw)(model, size, now);
        if !model.focus.subject.is_empty() {
            subject::dim_the_rest(&mut sheet, model);
        }
        sheet
    }

    /// Checks the names of layers that a demo or a lesson asks for.
    ///
    /// # Errors
    /// Fails on an unknown name, and lists the known ones.
    pub(crate) fn check_layers<'a>(&self, mut names: impl Iterator<Item = &'a String>) -> Result<(), String> {
        let known: Vec<&str> = self.layers.iter().map(|layer| layer.name).collect();
        let unknown = names.find(|name| !known.contains(&name.as_str()));
        unknown.map_or(Ok(()), |name| Err(format!("this view has no layer `{name}`; it has: {}", known.join(", "))))
    }
}

/// The size of a canvas, in CSS pixels.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Size {
    /// The width.
    pub width: f64,
    /// The height.
    pub height: f64,
}

impl Size {
    /// Creates a size.
    #[must_use]
    pub const fn new(width: f64, height: f64) -> Self {
        Self { width, height }
    }

    /// Returns true on a phone, where the parts of a drawing are stacked instead of side by side.
    #[must_use]
    pub(crate) fn is_narrow(self) -> bool {
        self.width < 560.0
    }

    /// Returns the smallest font size for this canvas: 16 px on a projector, and 12 px on a phone.
    #[must_use]
    pub(crate) fn font(self) -> f64 {
        (self.width / 76.0).min(self.height / 24.0).clamp(12.0, 26.0).floor()
    }

    pub(crate) const fn area(self) -> Area {
        Area::new(0.0, 0.0, self.width, self.height)
    }

    /// Returns the centre.
    #[must_use]
    pub(crate) fn center(self) -> Point {
        Point::new(self.width / 2.0, self.height / 2.0)
    }
}

/// Named statements about the cluster, such as `leader` = `B`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Facts(pub BTreeMap<String, String>);

impl Facts {
    /// Records a fact.
    pub(crate) fn set(&mut self, name: impl Into<String>, value: impl ToString) {
        self.0.insert(name.into(), value.to_string());
    }
}
