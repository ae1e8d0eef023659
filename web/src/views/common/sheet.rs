//! A drawing at one time: its draw list, the spots that can be touched, and its text alternative.

use crate::model::Selection;
use crate::render::area::Area;
use crate::render::draw_list::{DrawList, Point};

/// The shape of a spot within its bounding box.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Outline {
    /// The whole box.
    Rect,
    /// The disc that fills the box.
    Disc,
    /// A line of this width through at least one point.
    Path(Vec<Point>, f64),
}

/// A part of a drawing that can be touched.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Spot {
    /// The top left corner of the bounding box.
    pub(crate) from: Point,
    /// The bottom right corner.
    pub(crate) to: Point,
    /// The shape.
    pub(crate) outline: Outline,
    /// The description.
    pub(crate) says: String,
    /// The selection that choosing it makes.
    pub(crate) selects: Selection,
}

impl Spot {
    /// The smallest target for a mouse, in screen pixels.
    pub(crate) const MOUSE: f64 = 14.0;
    /// The smallest target for a finger, in screen pixels.
    pub(crate) const FINGER: f64 = 44.0;

    /// Creates a rectangular spot.
    #[must_use]
    pub(crate) const fn rect(from: Point, to: Point, says: String, selects: Selection) -> Self {
        Self { from, to, outline: Outline::Rect, says, selects }
    }

    pub(crate) fn area(area: Area, says: String, selects: Selection) -> Self {
        Self::rect(area.corners().0, area.corners().1, says, selects)
    }

    /// Creates a round spot.
    #[must_use]
    pub(crate) fn disc(at: Point, radius: f64, says: String, selects: Selection) -> Self {
        let [from, to] = [-radius, radius].map(|by| Point::new(at.x + by, at.y + by));
        Self { from, to, outline: Outline::Disc, says, selects }
    }

    /// Creates a spot along a line through at least one point.
    #[must_use]
    pub(crate) fn path(points: Vec<Point>, width: f64, says: String, selects: Selection) -> Self {
        let [from, to] = [f64::min, f64::max]
            .map(|pick| points.iter().fold(points[0], |a, b| Point::new(pick(a.x, b.x), pick(a.y, b.y))));
        Self { from, to, outline: Outline::Path(points, width), says, selects }
    }

    /// Returns the middle, which lies on the spot.
    #[must_use]
    pub(crate) fn middle(&self) -> Point {
        match &self.outline {
            Outline::Path(points, _) => points[(points.len() - 1) / 2].towards(points[points.len() / 2], 0.5),
            Outline::Rect | Outline::Disc => self.from.towards(self.to, 0.5),
        }
    }

    /// Returns true if a point is on it.
    pub(crate) fn contains(&self, at: Point) -> bool {
        self.distance(at, 0.0).is_some()
    }

    /// Returns the distance to a point, if the point is on the spot once that is enlarged to `target` pixels.
    fn distance(&self, at: Point, target: f64) -> Option<f64> {
        let (width, height, middle) = (self.to.x - self.from.x, self.to.y - self.from.y, self.middle());
        let beyond =
            |offset: f64, size: f64| (offset <= size.max(target) / 2.0).then(|| (offset - size / 2.0).max(0.0));
        match &self.outline {
            Outline::Rect => {
                Some(beyond((at.x - middle.x).abs(), width)?.hypot(beyond((at.y - middle.y).abs(), height)?))
            }
            Outline::Disc => beyond(at.distance(middle), width),
            Outline::Path(points, width) => {
                beyond(points.windows(2).map(|ends| at.distance_to_line(ends[0], ends[1])).reduce(f64::min)?, *width)
            }
        }
    }
}

/// A drawing at one time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sheet {
    /// The draw list.
    pub list: DrawList,
    /// The spots. Of several with one selection, the first is the subject itself.
    pub(crate) spots: Vec<Spot>,
    /// The text alternative: a summary, then the content line by line.
    pub(crate) words: Vec<String>,
    /// True if messages are aggregated, because they are too fast or too many to follow.
    pub(crate) flow: bool,
}

impl Sheet {
    /// Creates a view with only a message.
    #[must_use]
    pub(crate) fn only_words(words: &str) -> Self {
        Self { words: vec![words.into()], ..Self::default() }
    }

    /// Returns the spot nearest to a point, or the topmost of several. Each counts as at least `target` pixels wide and
    /// high. Nodes, clients, messages and handles win over the links that lead to them.
    #[must_use]
    pub(crate) fn spot_at(&self, at: Point, target: f64) -> Option<usize> {
        let spots = self.spots.iter().enumerate().rev();
        let mut near: Vec<_> =
            spots.filter_map(|(index, spot)| Some((index, spot, spot.distance(at, target)?))).collect();
        use Selection::{Client, Handle, Message, Node};
        if near.iter().any(|(_, spot, _)| matches!(spot.selects, Node(_) | Client(_) | Message(_) | Handle(_))) {
            near.retain(|(_, spot, _)| !matches!(spot.selects, Selection::Link(..) | Selection::RegionLink(_)));
        }
        near.into_iter().min_by(|a, b| a.2.total_cmp(&b.2)).map(|(index, ..)| index)
    }

    /// Returns the spot that an arrow key, Home or End moves to.
    #[must_use]
    pub(crate) fn beside(&self, index: usize, key: &str) -> Option<usize> {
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
            Spot::rect(from, to, index.to_string(), Selection::Nothing)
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
    fn the_nearest_spot_within_reach_is_hit_and_links_yield() {
        let [a, b] = ["A", "B"].map(crate::fixture::node);
        let (left, right) = (Point::new(100.0, 0.0), Point::new(300.0, 0.0));
        let mut sheet = grid(3, 2);
        sheet.spots.push(Spot::disc(left, 10.0, String::new(), Selection::Node(a.clone())));
        sheet.spots.push(Spot::path(vec![left, right], 2.0, String::new(), Selection::Link(a, b)));
        for (x, y, mouse, finger) in [
            (15.0, 14.0, Some(4), Some(4)),
            (35.0, 5.0, None, Some(2)),
            (105.0, 0.0, Some(6), Some(6)),
            (120.0, 0.0, Some(7), Some(6)),
            (200.0, 20.0, None, Some(7)),
            (200.0, 23.0, None, None),
        ] {
            let hits = [Spot::MOUSE, Spot::FINGER].map(|target| sheet.spot_at(Point::new(x, y), target));
            assert_eq!(hits, [mouse, finger], "{x}, {y}");
        }
    }
}
