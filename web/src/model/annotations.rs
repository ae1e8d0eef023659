//! What a demo or the viewer adds to a drawing without changing the run: picked events and linearization points.

use serde::{Deserialize, Serialize};

/// The position of a point that has not been moved.
const MIDDLE: u8 = 50;

/// A part of a drawing by which the viewer edits its annotations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Handle {
    /// An event, by its name.
    Event(String),
    /// The linearization point of the operation with this index.
    Point(usize),
}

/// A change of the annotations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Edit {
    /// Picks an event. After a pair it starts a new one, and picking an event twice clears it.
    Pick(String),
    /// Moves a point to a percentage of its operation's interval.
    Place(usize, u8),
    /// Moves a point by a percentage.
    Nudge(usize, i8),
}

/// The annotations of the drawing on the stage.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Annotations {
    /// The names of the picked events.
    pub(crate) events: Vec<String>,
    points: Vec<u8>,
}

impl Annotations {
    /// Returns the position of a point, as a percentage of its operation's interval.
    pub(crate) fn point(&self, index: usize) -> u8 {
        self.points.get(index).map_or(MIDDLE, |percent| *percent.min(&100))
    }

    pub(crate) fn apply(&mut self, edit: Edit) {
        match edit {
            Edit::Pick(name) => match self.events.as_slice() {
                [only] if *only == name => self.events.clear(),
                [_] => self.events.push(name),
                _ => self.events = vec![name],
            },
            Edit::Place(index, percent) => {
                self.points.resize(self.points.len().max(index + 1), MIDDLE);
                self.points[index] = percent;
            }
            Edit::Nudge(index, by) => self.apply(Edit::Place(index, self.point(index).saturating_add_signed(by))),
        }
    }
}
