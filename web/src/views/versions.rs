//! The version graph of a key: a box for each write with edges from the writes that it replaced, oldest on the left.
//! Live versions show their replicas below and their latest readers above. It uses only observed `Minted` events and
//! the replicas' contents, and infers no other writes.

use std::collections::BTreeMap;

use quorate_core::causality::{Dot, VersionVector};
use quorate_core::event::{Event, EventId, EventKind, OperationKind};
use quorate_core::id::{Key, NodeId};
use quorate_core::time::Time;
use quorate_core::view::{KeyView, OperationView, OutcomeView};

use super::common::sheet::{Sheet, Spot, room};
use crate::model::ttl::TtlState;
use crate::model::{Model, Selection};
use crate::render::draw_list::{Align, DrawList, Glyph, Point, Shape, Style, Token};
use crate::text::format;

/// Number of most recent writes shown.
const WRITES_MAX: usize = 200;
/// Maximum length of the causal chain from a client request to its version.
const CAUSES_MAX: usize = 32;
/// Size of a box, in pixels.
const BOX: (f64, f64) = (108.0, 40.0);
const BOX_NARROW: (f64, f64) = (76.0, 40.0);
/// Gap between boxes, in pixels.
const GAP: (f64, f64) = (38.0, 46.0);
const GAP_NARROW: (f64, f64) = (20.0, 46.0);
/// Maximum number of keys offered when none is selected.
const KEYS_MAX: usize = 8;
/// Size of the row of each offered key, in pixels.
const KEY_ROW: (f64, f64) = (232.0, 46.0);

/// A write.
#[derive(Clone, Debug, PartialEq)]
pub struct Write {
    /// Its dot.
    pub dot: Dot,
    /// The node that issued it, if known.
    pub issuer: Option<NodeId>,
    /// The time of the write, or `None` if it is older than the event log.
    pub at: Option<Time>,
    /// The value, if known. `Some(None)` is a tombstone.
    pub value: Option<Option<String>>,
    /// The TTL, if it has one and a replica holds it.
    pub term: Option<TtlState>,
    /// The replicas that hold it.
    pub holders: Vec<NodeId>,
    /// The clients whose latest read returned it.
    pub readers: Vec<String>,
    /// The indices of the writes that it replaced directly.
    pub parents: Vec<usize>,
    /// The length of its longest chain of ancestors.
    pub depth: usize,
}

impl Write {
    fn name(&self) -> String {
        let issuer = self.issuer.as_ref().map_or_else(|| "?".into(), ToString::to_string);
        format!("{issuer}:{}", self.dot.counter)
    }

    fn is_live(&self) -> bool {
        !self.holders.is_empty()
    }

    fn says(&self, writes: &[Self]) -> String {
        let what = match &self.value {
            Some(Some(value)) => format!("“{}”", format::short(value, 40)),
            Some(None) if self.term.is_some() => "an expired value that was dropped".into(),
            Some(None) => "a tombstone".into(),
            None => "a value no replica holds any more".into(),
        };
        let mut text = format!("{}: {what}", self.name());
        if let Some(at) = self.at {
            text.push_str(&format!(", written at {}", format::moment(at)));
        }
        let replaced: Vec<_> = self.parents.iter().filter_map(|parent| writes.get(*parent)).map(Self::name).collect();
        if !replaced.is_empty() {
            text.push_str(&format!(", replaced {}", format::list(&replaced)));
        }
        if self.is_live() {
            text.push_str(&format!(". Held by {}", format::list(&self.holders)));
        } else if self.value.is_some() {
            text.push_str(". No replica holds it any more");
        }
        if let Some(term) = self.term {
            text.push_str(&format!(", {}", term.said()));
        }
        if !self.readers.is_empty() {
            text.push_str(&format!(". Last read by {}", format::list(&self.readers)));
        }
        text.push('.');
        text
    }
}

/// Returns the writes of a key, oldest first.
#[must_use]
pub fn writes(model: &Model, key: &KeyView) -> Vec<Write> {
    let mut found: BTreeMap<Dot, (Write, VersionVector)> = BTreeMap::new();
    let blank = |dot, issuer, at| Write {
        dot,
        issuer,
        at,
        value: None,
        term: None,
        holders: Vec::new(),
        readers: Vec::new(),
        parents: Vec::new(),
        depth: 0,
    };
    let requests = model.operations.values().filter_map(|operation| Some((operation.event?, operation))).collect();
    let log = model.trace.log();
    for (_, event) in log.between(Time::ZERO, model.playback.now) {
        if let EventKind::Minted { key: of, dot, replaces, .. } = &event.kind
            && *of == key.key
        {
            let mut write = blank(*dot, Some(event.node.clone()), Some(event.at));
            write.value = request_of(model, event, &requests).map(|request| request.value.clone());
            found.insert(*dot, (write, replaces.clone()));
        }
    }
    for replica in &key.replicas {
        for version in &replica.versions {
            let dot = Dot { actor: version.actor, counter: version.counter };
            let (write, _) =
                found.entry(dot).or_insert_with(|| (blank(dot, version.issuer.clone(), None), VersionVector::new()));
            write.value = Some(version.value.clone());
            write.term = TtlState::of(version, model.wall_ms(model.playback.now));
            write.holders.push(replica.node.clone());
        }
    }
    let mut all: Vec<_> = found.into_values().collect();
    all.sort_by_key(|(write, _)| (write.at, write.dot));
    all.drain(..all.len().saturating_sub(WRITES_MAX));
    let mut writes = with_parents(all);
    note_readers(model, &key.key, &mut writes);
    writes
}

/// Returns the client request that caused an event, if its causal chain is still in the log.
fn request_of<'a>(
    model: &'a Model,
    event: &'a Event,
    requests: &BTreeMap<EventId, &'a OperationView>,
) -> Option<&'a OperationView> {
    let cause = |event: &&'a Event| model.trace.log().find(event.cause?);
    let mut causes = std::iter::successors(Some(event), cause).take(CAUSES_MAX);
    causes.find_map(|event| requests.get(&event.id).copied())
}

fn with_parents(all: Vec<(Write, VersionVector)>) -> Vec<Write> {
    let mut writes: Vec<Write> = Vec::with_capacity(all.len());
    let vectors: Vec<_> = all.iter().map(|(_, vector)| vector.clone()).collect();
    for (mut write, replaces) in all {
        let covered: Vec<usize> =
            (0..writes.len()).filter(|at| writes.get(*at).is_some_and(|older| replaces.covers(older.dot))).collect();
        let is_replaced = |at: usize| {
            let dot = writes.get(at).map(|older| older.dot);
            covered.iter().any(|other| {
                *other != at && vectors.get(*other).zip(dot).is_some_and(|(vector, dot)| vector.covers(dot))
            })
        };
        write.parents = covered.iter().copied().filter(|at| !is_replaced(*at)).collect();
        let depths = write.parents.iter().filter_map(|at| writes.get(*at)).map(|parent| parent.depth + 1);
        write.depth = depths.max().unwrap_or(0);
        writes.push(write);
    }
    writes
}

/// Records what each client last read. Its context covers those versions, so its next write would replace them.
fn note_readers(model: &Model, key: &Key, writes: &mut [Write]) {
    let mut last: BTreeMap<&str, &[String]> = BTreeMap::new();
    for operation in model.operations.values() {
        if let (OperationKind::Get, Some(OutcomeView::Found(values))) = (operation.operation, &operation.outcome)
            && operation.is_of(key)
        {
            last.insert(&operation.client, values);
        }
    }
    for write in writes.iter_mut().filter(|write| write.is_live()) {
        if let Some(Some(value)) = &write.value {
            let readers = last.iter().filter(|(_, values)| values.contains(value));
            write.readers = readers.map(|(client, _)| (*client).to_owned()).collect();
        }
    }
}

/// Builds the view for a canvas of this size.
#[must_use]
pub fn sheet(model: &Model, width: f64, height: f64) -> Sheet {
    match (model.watched_key(), model.key_to_watch()) {
        (Some(key), _) => graph(model, key, width, height),
        (None, Some(_)) => Sheet::only_words("Loading the key …"),
        (None, None) => offer(model, width, height),
    }
}

/// Lists the recently used keys, for when none is selected.
fn offer(model: &Model, width: f64, height: f64) -> Sheet {
    let (from, to, _) = room(width, height);
    let mut sheet = Sheet::only_words("Choose a key to see its version history and which replicas hold each version.");
    let mut keys: Vec<&Key> = Vec::new();
    for operation in model.operations.values().rev() {
        if !operation.is_strong && !keys.contains(&&operation.key) && keys.len() < KEYS_MAX {
            keys.push(&operation.key);
        }
    }
    let title = if keys.is_empty() { "Put or get a key first" } else { "Choose a key" };
    sheet.list.text(Point::new(from.x, from.y + 18.0), title, 15.0, 600, Align::Start, Token::Ink);
    // Keys that do not fit in a column continue in the next.
    let rows = (((to.y - from.y - 36.0) / KEY_ROW.1) as usize).max(1);
    for (index, key) in keys.into_iter().enumerate() {
        let (column, row) = ((index / rows) as f64, (index % rows) as f64);
        let top = Point::new(from.x + column * KEY_ROW.0, from.y + 36.0 + row * KEY_ROW.1);
        let low = Point::new((top.x + KEY_ROW.0 - 12.0).min(width - 12.0), top.y + KEY_ROW.1 - 8.0);
        sheet.list.push(Shape::Rect(top, low), Style::stroke(Token::Faint, 1.2));
        let label = format::short(key.as_str(), 26);
        sheet.list.text(Point::new(top.x + 12.0, top.y + 24.0), label, 13.0, 600, Align::Start, Token::Ink);
        let says = format!("The key {}.", format::short(key.as_str(), 40));
        sheet.spots.push(Spot { from: top, to: low, says, selects: Selection::Key(key.clone()) });
    }
    sheet
}

fn graph(model: &Model, key: &KeyView, width: f64, height: f64) -> Sheet {
    let (from, to, narrow) = room(width, height);
    let writes = writes(model, key);
    let live = writes.iter().filter(|write| write.is_live()).count();
    let name = format::short(key.key.as_str(), 24);
    let summary = match (writes.len(), live) {
        (0, _) => format!("No replica holds {name}."),
        (_, 0) => format!("No replica holds any version of {name}."),
        (_, 1) if writes.iter().filter_map(|write| write.term).any(TtlState::has_expired) => {
            format!("{name}: its value has expired, but is still stored.")
        }
        (_, 1) => format!("{name}: one version is live."),
        (_, live) => format!("{name}: {live} versions are held; those that no other replaced are siblings."),
    };
    let mut sheet = Sheet::only_words(&summary);
    let size = if narrow { BOX_NARROW } else { BOX };
    let gap = if narrow { GAP_NARROW } else { GAP };
    let first = Point::new(from.x, from.y + 24.0);
    let places = places(&writes, first, to, size, gap);
    for (write, place) in writes.iter().zip(&places) {
        let Some(at) = place else { continue };
        for parent in write.parents.iter().filter_map(|parent| places.get(*parent).copied().flatten()) {
            edge(&mut sheet.list, parent, *at, size);
        }
    }
    for (write, place) in writes.iter().zip(&places) {
        let Some(at) = *place else { continue };
        draw_write(&mut sheet.list, write, at, size);
        let selects = Selection::Key(key.key.clone());
        let low = Point::new(at.x + size.0, at.y + size.1);
        sheet.spots.push(Spot { from: at, to: low, says: write.says(&writes), selects });
    }
    let hidden = places.iter().filter(|place| place.is_none()).count();
    if hidden > 0 {
        let text = format!("{} older", format::count(hidden, "write"));
        sheet.list.text(Point::new(to.x, from.y + 12.0), text, 11.0, 400, Align::End, Token::Ink3);
    }
    sheet.words.extend(writes.iter().rev().map(|write| write.says(&writes)));
    sheet
}

/// Returns the top left corner of each box, with the newest generation on the right, or `None` if it does not fit.
fn places(writes: &[Write], first: Point, to: Point, size: (f64, f64), gap: (f64, f64)) -> Vec<Option<Point>> {
    let columns = ((to.x - first.x + gap.0) / (size.0 + gap.0)).floor().max(1.0);
    let rows = ((to.y - first.y + gap.1) / (size.1 + gap.1)).floor().max(1.0);
    let deepest = writes.iter().map(|write| write.depth).max().unwrap_or(0);
    let skipped = (deepest as f64 + 1.0 - columns).max(0.0);
    let mut filled: BTreeMap<usize, usize> = BTreeMap::new();
    // Place the newest write of each generation first, so that it always fits.
    let mut places = vec![None; writes.len()];
    for (index, write) in writes.iter().enumerate().rev() {
        let column = write.depth as f64 - skipped;
        let row = filled.entry(write.depth).or_insert(0);
        if column >= 0.0 && (*row as f64) < rows {
            let at = Point::new(first.x + column * (size.0 + gap.0), first.y + *row as f64 * (size.1 + gap.1));
            if let Some(place) = places.get_mut(index) {
                *place = Some(at);
            }
        }
        *row += 1;
    }
    places
}

fn edge(list: &mut DrawList, parent: Point, at: Point, size: (f64, f64)) {
    let start = Point::new(parent.x + size.0, parent.y + size.1 / 2.0);
    let end = Point::new(at.x - 4.0, at.y + size.1 / 2.0);
    let style = Style::stroke(Token::Ink3, 1.4);
    list.line(start, end, style);
    for lift in [-3.5, 3.5] {
        list.line(Point::new(end.x - 5.0, end.y + lift), end, style);
    }
}

fn draw_write(list: &mut DrawList, write: &Write, at: Point, size: (f64, f64)) {
    let low = Point::new(at.x + size.0, at.y + size.1);
    let live = write.is_live();
    let has_expired = write.term.is_some_and(TtlState::has_expired);
    let style = match (live, &write.value) {
        (true, Some(Some(_))) if !has_expired => Style::stroke(Token::CopyLine, 2.0).filled(Token::Stage),
        (true, _) => Style::stroke(Token::Ink2, 2.0).dashed(&[5.0, 3.0]).filled(Token::Stage),
        (false, _) => Style::stroke(Token::Ink3, 1.0).dashed(&[2.0, 3.0]).filled(Token::Stage),
    };
    list.push(Shape::Rect(at, low), style);
    let letters = if size.0 < BOX.0 { 9 } else { 14 };
    let value = match &write.value {
        Some(Some(value)) => format::short(value, letters),
        Some(None) if has_expired => "expired".into(),
        Some(None) => "deleted".into(),
        None => "replaced".into(),
    };
    let (token, weight) = if live && !has_expired { (Token::Ink, 600) } else { (Token::Ink3, 400) };
    let said = write.term.map(|term| if term.has_expired() { "expired".into() } else { term.said() });
    let below = match said {
        None => write.name(),
        Some(said) if size.0 < BOX.0 => said,
        Some(said) => format!("{} {said}", write.name()),
    };
    list.text(Point::new(at.x + 8.0, at.y + 17.0), value, 12.0, weight, Align::Start, token);
    list.text(Point::new(at.x + 8.0, at.y + 32.0), below, 11.0, 400, Align::Start, Token::Ink3);
    for (index, holder) in write.holders.iter().enumerate() {
        let middle = Point::new(at.x + 10.0 + index as f64 * 20.0, low.y + 12.0);
        if middle.x + 8.0 > low.x + 8.0 {
            let more = format!("+{}", write.holders.len() - index);
            list.text(Point::new(middle.x - 8.0, middle.y + 4.0), more, 10.0, 600, Align::Start, Token::Ink3);
            break;
        }
        list.push(Shape::Disc(middle, 8.5), Style::fill(Token::Node));
        let name = format::badge(holder.as_str());
        list.text(Point::new(middle.x, middle.y + 3.4), name, 9.5, 650, Align::Middle, Token::OnNode);
    }
    if let Some(reader) = write.readers.first() {
        let mark = Point::new(at.x + 7.0, at.y - 9.0);
        list.push(
            Shape::Glyph(Glyph::Triangle, mark, 10.0),
            Style::stroke(Token::ClientLine, 1.6).filled(Token::Stage),
        );
        let more = if write.readers.len() > 1 { format!(" +{}", write.readers.len() - 1) } else { String::new() };
        let text = format!("{} read it{more}", format::short(reader, 8));
        list.text(Point::new(at.x + 17.0, at.y - 5.0), text, 11.0, 400, Align::Start, Token::ClientLine);
    }
}

/// The drawing of versions.
pub const DRAWING: crate::views::common::drawing::Drawing = crate::views::common::drawing::Drawing {
    draw: |model, size, _| sheet(model, size.width, size.height),
    is_animated: false,
    layers: &[],
    facts: |_| crate::views::common::drawing::Facts::default(),
    controls: None,
};

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cart, cluster, ending, event, key, node};
    use quorate_core::id::ActorId;
    use quorate_core::sim::player::Update;

    fn dot(counter: u64) -> Dot {
        Dot { actor: ActorId(1), counter }
    }

    fn minted(number: u32, counter: u64, replaces: &[u64]) -> Event {
        let mut vector = VersionVector::new();
        for counter in replaces {
            vector.insert(dot(*counter));
        }
        let kind = EventKind::Minted { key: key("cart"), dot: dot(counter), replaces: vector, request: None };
        event(number, None, u64::from(number), "A", kind)
    }

    fn model(events: Vec<Event>, cart: KeyView) -> Model {
        let mut model = Model::default();
        let mut fixture = cluster(5);
        for operation in [("alice", "milk, eggs"), ("bob", "milk")] {
            fixture = fixture.put(u64::from(operation.0 == "bob") + 7, None);
            let read = fixture.view.operations.last_mut().expect("just put");
            (read.client, read.operation) = (operation.0.into(), OperationKind::Get);
            read.outcome = Some(OutcomeView::Found(vec![operation.1.into()]));
        }
        let mut frame = fixture.frame(events);
        frame.key = Some(cart);
        model.absorb(Update::Frame(frame), 0.0);
        model.selection = Selection::Key(key("cart"));
        model
    }

    fn shape(events: Vec<Event>) -> Vec<(u64, Vec<usize>, usize)> {
        let model = model(events, cart());
        writes(&model, &cart()).into_iter().map(|write| (write.dot.counter, write.parents, write.depth)).collect()
    }

    #[test]
    fn a_write_has_edges_only_from_its_direct_predecessors() {
        let chain = vec![minted(1, 6, &[]), minted(2, 7, &[6]), minted(3, 8, &[6, 7])];
        assert_eq!(shape(chain), [(6, vec![], 0), (7, vec![0], 1), (8, vec![1], 2)]);
        let siblings = vec![minted(1, 6, &[]), minted(2, 7, &[6]), minted(3, 8, &[6])];
        assert_eq!(shape(siblings), [(6, vec![], 0), (7, vec![0], 1), (8, vec![0], 1)], "neither saw the other");
        let merged = vec![minted(1, 6, &[]), minted(2, 7, &[]), minted(3, 8, &[6, 7])];
        assert_eq!(shape(merged), [(6, vec![], 0), (7, vec![], 0), (8, vec![0, 1], 1)], "one write saw both");
    }

    #[test]
    fn a_version_without_an_observed_write_is_still_shown() {
        assert_eq!(shape(vec![]), [(8, vec![], 0)]);
    }

    #[test]
    fn holders_and_readers_are_named() {
        let model = model(vec![minted(1, 7, &[]), minted(2, 8, &[7])], cart());
        let sheet = sheet(&model, 816.0, 446.0);
        let said: Vec<_> = sheet.spots.iter().map(|spot| spot.says.as_str()).collect();
        assert_eq!(
            said,
            [
                "A:7: a value no replica holds any more, written at 0.001 s.",
                "A:8: “milk, eggs”, written at 0.002 s, replaced A:7. Held by A and C. Last read by alice.",
            ]
        );
        assert!(sheet.list.words().any(|text| text == "alice read it"));
        let replaced = sheet.list.words().filter(|text| *text == "replaced").count();
        assert_eq!(replaced, 1);
    }

    #[test]
    fn an_expired_value_is_shown_as_expired_not_deleted() {
        for (wall_ms, below, says) in [(12_000, "A:8 3 s left", "3 s left"), (19_000, "A:8 expired", "expired 4 s ago")]
        {
            let mut model = model(vec![], ending(cart(), 5_000, 15_000));
            model.view.wall_ms = wall_ms;
            let sheet = sheet(&model, 816.0, 446.0);
            let said: Vec<_> = sheet.spots.iter().map(|spot| spot.says.as_str()).collect();
            assert_eq!(said, [format!("A:8: “milk, eggs”. Held by A and C, {says}. Last read by alice.")]);
            assert!(sheet.list.words().any(|text| text == below), "{below}");
        }
    }

    #[test]
    fn a_replaced_version_still_shows_its_value() {
        let kind = EventKind::Requested { operation: OperationKind::Put, key: key("cart") };
        let requested = event(1, None, 1, "A", kind);
        let mut write = minted(2, 7, &[]);
        write.cause = Some(requested.id);
        let mut fixture = cluster(5).put(7, None);
        let put = fixture.view.operations.last_mut().expect("just put");
        (put.event, put.value) = (Some(requested.id), Some("milk".into()));
        let mut frame = fixture.frame(vec![requested, write, minted(3, 8, &[7])]);
        frame.key = Some(cart());
        let mut model = Model::default();
        model.absorb(Update::Frame(frame), 0.0);
        model.selection = Selection::Key(key("cart"));
        let sheet = sheet(&model, 816.0, 446.0);
        let first = sheet.spots.first().map(|spot| spot.says.as_str());
        assert_eq!(first, Some("A:7: “milk”, written at 0.002 s. No replica holds it any more."));
        assert!(sheet.list.words().any(|text| text == "milk"));
    }

    #[test]
    fn the_newest_writes_fit_on_any_stage() {
        let events: Vec<_> = (1..=30).map(|number| minted(number, u64::from(number) + 1, &[number.into()])).collect();
        let model = model(events, cart());
        for (width, height) in [(816.0, 446.0), (336.0, 500.0)] {
            let sheet = sheet(&model, width, height);
            let inside = |spot: &Spot| spot.from.x >= 0.0 && spot.to.x <= width && spot.to.y <= height;
            assert!(sheet.spots.iter().all(inside), "{width}");
            assert!(sheet.spots.last().is_some_and(|spot| spot.says.starts_with("A:31")));
            assert!(sheet.list.words().any(|text| text.ends_with("writes older")));
        }
    }

    #[test]
    fn without_a_key_recently_used_keys_are_offered() {
        let mut model = model(vec![], cart());
        model.selection = Selection::Node(node("A"));
        let sheet = sheet(&model, 816.0, 446.0);
        let offered: Vec<_> = sheet.spots.iter().map(|spot| spot.selects.clone()).collect();
        assert_eq!(offered, [Selection::Key(key("cart"))]);
    }
}
