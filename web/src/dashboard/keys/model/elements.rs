//! The elements of a Redis collection as they are typed, and their conversion from and to a stored value. Pure.

use quorate_collection::{Element, Kind, Malformed, check_unique, decode, decode_score, encode, encode_score};

use super::escape::{escaped, unescaped};
use super::line_endings;
use super::value::{Value, as_text, score_text};
use crate::text::format;

/// A field, value, member or score.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cell {
    /// The text, with its exact line endings.
    pub(crate) text: String,
    /// True if the text stands for binary data, with escapes.
    pub(crate) is_binary: bool,
}

impl Cell {
    fn of(bytes: &[u8]) -> Self {
        let text = as_text(bytes);
        Self { text: text.map_or_else(|| escaped(bytes), Into::into), is_binary: text.is_none() }
    }

    fn bytes(&self) -> Option<Vec<u8>> {
        if self.is_binary { unescaped(&self.text) } else { Some(self.text.clone().into()) }
    }

    /// Like `ZADD`, rejects a number that overflows to infinity.
    fn score(&self) -> Option<f64> {
        let has_digits = self.text.bytes().any(|byte| byte.is_ascii_digit());
        decode_score(self.text.trim().as_bytes()).filter(|score| score.is_finite() || !has_digits)
    }
}

/// A change of one element.
pub(crate) enum ElementEdit {
    /// Inserts a blank row at this index.
    Insert(usize),
    /// The text area of this row and column has this content.
    Type(usize, usize, String),
    /// Removes the row at this index.
    Remove(usize),
}

/// A collection in the editor. It may be invalid, and its rows stay in place until it is saved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Elements {
    /// The type.
    pub(crate) kind: Kind,
    /// The elements, each with [`Kind::width`] cells.
    pub(crate) rows: Vec<Vec<Cell>>,
}

impl Elements {
    /// Decodes a value. Returns `None` unless it is a valid collection.
    pub(crate) fn of(value: &Value) -> Option<Self> {
        let kind = value.collection()?;
        let row = |element: Element<'_>| match kind {
            Kind::Hash => vec![Cell::of(element.name), Cell::of(element.value)],
            Kind::SortedSet => vec![Cell::of(element.name), Cell::of(score_text(element.score).as_bytes())],
            Kind::Set | Kind::List => vec![Cell::of(element.name)],
        };
        Some(Self { kind, rows: decode(kind, &value.bytes).ok()?.into_iter().map(row).collect() })
    }

    /// Applies a change, unless its row no longer exists.
    pub(crate) fn apply(&mut self, edit: ElementEdit) {
        match edit {
            ElementEdit::Insert(row) => {
                self.rows.insert(row.min(self.rows.len()), vec![Cell::default(); self.kind.width()]);
            }
            ElementEdit::Type(row, column, typed) => {
                if let Some(cell) = self.rows.get_mut(row).and_then(|cells| cells.get_mut(column)) {
                    cell.text = line_endings::edited(&cell.text, &typed);
                }
            }
            ElementEdit::Remove(row) if row < self.rows.len() => drop(self.rows.remove(row)),
            ElementEdit::Remove(_) => {}
        }
    }

    /// Returns the bytes to store, which are empty if no element is left, or the reason why there are none.
    pub(crate) fn encode(&self) -> Result<Vec<u8>, String> {
        let mut rows = self.rows.iter().map(|cells| self.parse(cells)).collect::<Result<Vec<_>, _>>()?;
        if rows.is_empty() {
            return Ok(Vec::new());
        }
        if matches!(self.kind, Kind::Set | Kind::SortedSet) {
            check_unique(rows.iter().map(|(_, items)| &items[0][..]).collect()).map_err(|error| error.to_string())?;
            rows.sort_by(|one, other| one.0.total_cmp(&other.0).then_with(|| one.1.cmp(&other.1)));
        }
        let bytes = encode(rows.len() * self.kind.width(), rows.iter().flat_map(|(_, items)| items));
        decode(self.kind, &bytes).map_err(|error| error.to_string())?;
        Ok(bytes)
    }

    /// Returns the score of a row, or 0, and its bulk strings.
    fn parse(&self, cells: &[Cell]) -> Result<(f64, Vec<Vec<u8>>), String> {
        let invalid =
            |text| format!(r"“{}” has an invalid escape: use \xff, \n, \r, \t or \\", format::short(text, 40));
        let items = cells.iter().map(|cell| cell.bytes().ok_or_else(|| invalid(&cell.text)));
        let mut items = items.collect::<Result<Vec<_>, _>>()?;
        if self.kind != Kind::SortedSet {
            return Ok((0.0, items));
        }
        let score = cells[1].score().ok_or_else(|| Malformed::Score(items[0].clone()).to_string())?;
        items[1] = encode_score(score).into();
        Ok((score, items))
    }
}
