//! The alternative to the ring: the stored keys in one bucket per node, as hash mod N would place them. After a layout
//! change each key keeps the colour of its previous node, which shows how the buckets mix.

use std::collections::BTreeMap;

use quorate_core::time::Time;
use quorate_core::view::RingView;

use super::keys::{DOTS_MAX, dot_style};
use super::owner_style::{badge_radius, colour};
use super::ownership::{Change, modulo_index, modulo_owner};
use crate::model::Model;
use crate::render::area::Area;
use crate::render::draw_list::{Align, DrawList, Point, Shape, Style, Token};
use crate::render::labels::Line;
use crate::render::text_box::{fit, text_width};
use crate::text::format;
use crate::views::cluster::badge;
use crate::views::common::drawing::Size;
use crate::views::common::sheet::Sheet;

/// The buckets of one ring's owners.
struct Buckets {
    boxes: Vec<Area>,
    /// The place of each key.
    dots: Vec<Point>,
    radius: f64,
}

impl Buckets {
    /// Lays out boxes of this width side by side, and fills them from the bottom.
    fn of(ring: &RingView, keys: &[u32], area: Area, width: f64, capacity: usize) -> Self {
        let left = area.center().x - width * ring.owners.len() as f64 / 2.0;
        let place = |index: usize| Area::new(left + (index as f64 + 0.05) * width, area.top, width * 0.9, area.height);
        let boxes: Vec<_> = (0..ring.owners.len()).map(place).collect();
        let (inner_width, inner_height) = (width * 0.8, area.height - width * 0.1);
        let holds =
            |columns: &usize| capacity.div_ceil(*columns) as f64 * inner_width / *columns as f64 <= inner_height;
        let columns = (3..DOTS_MAX).find(holds).unwrap_or(DOTS_MAX);
        let pitch = inner_width / columns as f64;
        let mut counts = vec![0; boxes.len()];
        let dot = |hash: &u32| {
            let index = modulo_index(ring, *hash)?;
            let (column, row) = ((counts[index] % columns) as f64, (counts[index] / columns) as f64);
            counts[index] += 1;
            let corner = Point::new(boxes[index].left + width * 0.05, boxes[index].bottom() - width * 0.05);
            Some(Point::new(corner.x + (column + 0.5) * pitch, corner.y - (row + 0.5) * pitch))
        };
        let dots = keys.iter().filter_map(dot).collect();
        Self { boxes, dots, radius: pitch * 0.36 }
    }
}

/// Returns the number of keys in the fullest bucket.
fn fullest(ring: &RingView, keys: &[u32]) -> usize {
    let mut counts = BTreeMap::new();
    keys.iter().for_each(|hash| *counts.entry(modulo_index(ring, *hash)).or_insert(0) += 1);
    counts.into_values().max().unwrap_or(0)
}

/// Draws the buckets.
pub(super) fn draw(sheet: &mut Sheet, model: &Model, size: Size, change: Option<&Change<'_>>, now: Time) {
    let (ring, font, all) = (&model.view.ring, size.font(), &model.distribution.keys);
    let keys: Vec<_> = all.iter().copied().step_by(all.len().div_ceil(DOTS_MAX).max(1)).collect();
    let (before, progress) = change.map_or((ring, 1.0), |change| (change.before, change.progress(model, now)));
    let area = Area::new(font / 2.0, font * 6.2, size.width - font, (size.height - font * 12.4).max(font));
    let width = (area.width / ring.owners.len().max(before.owners.len()).max(1) as f64).min(font * 16.0);
    let capacity = fullest(ring, &keys).max(fullest(before, &keys));
    let [old, new] = [before, ring].map(|ring| Buckets::of(ring, &keys, area, width, capacity));
    let radius = badge_radius(ring, font) * 1.4;
    for (index, (node, bucket)) in ring.owners.iter().zip(&new.boxes).enumerate() {
        let was = before.owners.binary_search(node).ok().and_then(|index| old.boxes.get(index)).unwrap_or(bucket);
        let center = was.center().towards(bucket.center(), progress);
        let (from, to) = Area::around(center, bucket.width, bucket.height).corners();
        sheet.list.push(Shape::Rounded(from, to, font * 0.7), Style::fill(colour(model, node)).opacity(0.12));
        if width >= 2.0 * radius {
            badge(sheet, model, node, Point::new(center.x, to.y + font * 0.6 + radius), radius);
            let text = Some(format!("remainder {index}")).filter(|text| text_width(text, font, 450) < width);
            let at = Point::new(center.x, to.y + font * 1.7 + 2.0 * radius);
            sheet.list.label(at, text.unwrap_or_else(|| index.to_string()), font, 450, Align::Middle, Token::Ink2);
        }
    }
    let watched = model.watched_key();
    let mut marked = None;
    for ((hash, from), to) in keys.iter().zip(&old.dots).zip(&new.dots) {
        let (source, at) = (modulo_owner(before, *hash), from.towards(*to, progress));
        let has_moved = source != modulo_owner(ring, *hash) && progress > 0.0;
        let token = source.map_or(Token::Node2, |node| colour(model, node));
        sheet.list.push(Shape::Disc(at, new.radius), dot_style(token, has_moved, new.radius * 0.7));
        marked = marked.or_else(|| watched.filter(|key| key.hash == *hash).map(|key| (key, at)));
    }
    if let Some((key, at)) = marked {
        let name = fit(key.key.as_str(), font, 650, width * 0.8);
        let tag = Area::around(at, text_width(&name, font, 650) + font * 0.6, font * 1.5);
        sheet.list.push(tag.rounded(font * 0.75), Style::fill(Token::Ink));
        sheet.list.label(at, name, font, 650, Align::Middle, Token::Stage);
    }
    heading(&mut sheet.list, model, size, change);
}

/// Writes how many keys moved, or else the rule, applied to the selected key.
fn heading(list: &mut DrawList, model: &Model, size: Size, change: Option<&Change<'_>>) {
    let (ring, font, keys) = (&model.view.ring, size.font(), model.distribution.keys.len());
    let count = ring.owners.len();
    let title = match change {
        Some(change) => format!("hash mod {count}: {} of {keys} keys move", change.moved_by_modulo),
        None => format!("hash mod {count}: {}", format::count(keys, "key")),
    };
    let example = model.watched_key().and_then(|key| {
        let (index, node) = (modulo_index(ring, key.hash)?, modulo_owner(ring, key.hash)?);
        Some(format!("hash({}) = {}, remainder {index} → {node}", format::short(key.key.as_str(), 16), key.hash))
    });
    let example = change.map(|_| "colour: previous node · outline: moved".to_owned()).or(example);
    let at = |down: f64| Point::new(size.width / 2.0, font * down);
    Line::title(title, (font * 1.6).round()).within(size.width).draw(list, at(2.0));
    Line::detail(example.unwrap_or_default(), (font * 1.15).round()).within(size.width).draw(list, at(4.3));
}
