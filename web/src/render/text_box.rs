//! The space that labels take. Layout uses an estimate, and the painter narrows any text that is wider in the viewer's
//! font, so a layout that is checked natively holds in every browser.

use super::area::Area;
use super::draw_list::{DrawList, Shape};

/// Returns the width of a label, in pixels.
#[must_use]
pub(crate) fn text_width(text: &str, size: f64, weight: u16) -> f64 {
    let em = |letter: char| match letter {
        'i' | 'j' | 'l' | 'I' | '.' | ',' | ':' | ';' | '|' | '!' | '\'' | '’' | '·' | ' ' => 0.3,
        'f' | 't' | 'r' | '(' | ')' | '[' | ']' | '/' => 0.4,
        'm' | 'w' | 'M' | 'W' | '%' | '@' | '…' | '→' | '←' => 0.96,
        'a'..='z' | '-' | '“' | '”' => 0.61,
        'A'..='Z' => 0.74,
        '\0'..='\u{7f}' => 0.68,
        '\u{80}'..='\u{2e7f}' => 0.85,
        _ => 1.2,
    };
    text.chars().map(em).sum::<f64>() * size * if weight >= 600 { 1.06 } else { 1.0 }
}

/// Shortens a label with an ellipsis until it is at most `width` pixels wide.
#[must_use]
pub(crate) fn fit(text: &str, size: f64, weight: u16, width: f64) -> String {
    if text_width(text, size, weight) <= width {
        return text.to_owned();
    }
    let mut left = width - text_width("…", size, weight);
    let kept = text.chars().take_while(|letter| {
        left -= text_width(letter.encode_utf8(&mut [0; 4]), size, weight);
        left >= 0.0
    });
    kept.chain(['…']).collect()
}

/// Returns the first wording that fits, or else the last one, shortened.
pub(crate) fn best_fit<T: AsRef<str>>(wordings: &[T], size: f64, weight: u16, width: f64) -> String {
    let fitting = wordings.iter().find(|text| text_width(text.as_ref(), size, weight) <= width);
    fitting.or_else(|| wordings.last()).map(|text| fit(text.as_ref(), size, weight, width)).unwrap_or_default()
}

/// Yields the text, the font size and the bounding box of each label.
pub(crate) fn text_areas(list: &DrawList) -> impl Iterator<Item = (&str, f64, Area)> {
    list.marks.iter().filter_map(|mark| {
        let Shape::Text { at, text, size, weight, align } = &mark.shape else { return None };
        let width = text_width(text, *size, *weight);
        let left = align.left(at.x, width);
        (!text.is_empty()).then(|| (text.as_str(), *size, Area::new(left, at.y - size * 0.76, width, size * 0.96)))
    })
}

/// Describes each label that is cut off, overlaps another one, or is smaller than `font_min`.
#[cfg(not(target_arch = "wasm32"))]
#[must_use]
pub(crate) fn layout_problems(list: &DrawList, width: f64, height: f64, font_min: f64) -> Vec<String> {
    let boxes: Vec<_> = text_areas(list).collect();
    let mut problems = Vec::new();
    for (index, &(text, size, area)) in boxes.iter().enumerate() {
        if !Area::new(0.0, 0.0, width, height).contains(area) {
            problems.push(format!("“{text}” is cut off"));
        }
        if size < font_min {
            problems.push(format!("“{text}” has {size} px, less than {font_min}"));
        }
        let covered = boxes[..index].iter().filter(|(.., other)| other.overlaps(area));
        problems.extend(covered.map(|(other, ..)| format!("“{text}” overlaps “{other}”")));
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::draw_list::{Align, Point, Token};

    #[test]
    fn labels_that_cannot_be_read_are_reported() {
        for (at, size, problem) in [
            (Point::new(10.0, 80.0), 16.0, None),
            (Point::new(30.0, 26.0), 16.0, Some("“second” overlaps “first”")),
            (Point::new(170.0, 80.0), 16.0, Some("“second” is cut off")),
            (Point::new(10.0, 80.0), 11.0, Some("“second” has 11 px, less than 16")),
        ] {
            let mut list = DrawList::default();
            list.text(Point::new(10.0, 20.0), "first", 16.0, 400, Align::Start, Token::Ink);
            list.text(at, "second", size, 400, Align::Start, Token::Ink);
            assert_eq!(layout_problems(&list, 200.0, 100.0, 16.0), Vec::from_iter(problem));
        }
    }

    #[test]
    fn a_label_is_shortened_only_if_it_is_too_wide() {
        assert_eq!(fit("milk", 16.0, 400, 100.0), "milk");
        let short = fit("milk, eggs and 日本茶", 16.0, 400, 100.0);
        assert!(short.starts_with("milk") && short.ends_with('…') && text_width(&short, 16.0, 400) <= 100.0);
    }
}
