//! A static view, which changes only with a new frame: its draw list, its inspectable spots and its text alternative.
//! Pure; rendering and keyboard focus are up to the panel.

use crate::model::Selection;
use crate::render::draw_list::{DrawList, Point};

/// An inspectable rectangle.
#[derive(Clone, Debug, PartialEq)]
pub struct Spot {
    /// The top left corner.
    pub from: Point,
    /// The bottom right corner.
    pub to: Point,
    /// The description.
    pub says: String,
    /// The selection that choosing it makes.
    pub selects: Selection,
}

impl Spot {
    fn middle(&self) -> Point {
        self.from.towards(self.to, 0.5)
    }

    fn holds(&self, at: Point) -> bool {
        (self.from.x..=self.to.x).contains(&at.x) && (self.from.y..=self.to.y).contains(&at.y)
    }
}

/// A static view at one time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sheet {
    /// The draw list.
    pub list: DrawList,
    /// The inspectable spots.
    pub spots: Vec<Spot>,
    /// The text alternative: a summary, then the content line by line.
    pub words: Vec<String>,
}

impl Sheet {
    /// Creates a view with only a message.
    #[must_use]
    pub fn only_words(words: &str) -> Self {
        Self { words: vec![words.into()], ..Self::default() }
    }

    /// Returns the topmost spot at a point.
    #[must_use]
    pub fn spot_at(&self, at: Point) -> Option<usize> {
        self.spots.iter().rposition(|spot| spot.holds(at))
    }

    /// Returns the spot that an arrow key, Home or End moves to.
    #[must_use]
    pub fn beside(&self, index: usize, key: &str) -> Option<usize> {
        let last = self.spots.len().checked_sub(1)?;
        let Some(here) = self.spots.get(index).map(Spot::middle) else { return Some(0) };
        let (right, down) = match key {
            "ArrowRight" => (1.0, 0.0),
            "ArrowLeft" => (-1.0, 0.0),
            "ArrowDown" => (0.0, 1.0),
            "ArrowUp" => (0.0, -1.0),
            "Home" => return Some(0),
            "End" => return Some(last),
            _ => return None,
        };
        // Pick the nearest spot ahead, penalising sideways distance.
        let far = |spot: &Spot| {
            let (x, y) = (spot.middle().x - here.x, spot.middle().y - here.y);
            let (ahead, aside) = (x * right + y * down, x * down + y * right);
            (ahead > 0.5).then(|| ahead + 4.0 * aside.abs())
        };
        let ahead = self.spots.iter().enumerate().filter_map(|(at, spot)| Some((at, far(spot)?)));
        ahead.min_by(|a, b| a.1.total_cmp(&b.1)).map(|(at, _)| at).or(Some(index))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grid(columns: usize, rows: usize) -> Sheet {
        let spot = |index: usize| {
            let from = Point::new((index % columns) as f64 * 10.0, (index / columns) as f64 * 10.0);
            let to = Point::new(from.x + 10.0, from.y + 10.0);
            Spot { from, to, says: index.to_string(), selects: Selection::Nothing }
        };
        Sheet { spots: (0..columns * rows).map(spot).collect(), ..Sheet::default() }
    }

    #[test]
    fn arrow_keys_move_between_spots_and_stop_at_the_edge() {
        let sheet = grid(3, 2);
        for (from, key, to) in [
            (0, "ArrowRight", 1),
            (1, "ArrowDown", 4),
            (4, "ArrowLeft", 3),
            (3, "ArrowUp", 0),
            (2, "ArrowRight", 2),
            (5, "ArrowDown", 5),
            (4, "Home", 0),
            (0, "End", 5),
            (9, "ArrowUp", 0),
        ] {
            assert_eq!(sheet.beside(from, key), Some(to), "{key} from {from}");
        }
        assert_eq!(sheet.beside(0, "x"), None);
        assert_eq!(Sheet::default().beside(0, "ArrowUp"), None);
    }

    #[test]
    fn a_spot_is_hit_within_its_rectangle() {
        assert_eq!(grid(3, 2).spot_at(Point::new(15.0, 14.0)), Some(4));
        assert_eq!(grid(3, 2).spot_at(Point::new(31.0, 5.0)), None);
    }
}
