//! The positions of the parts of the Merkle drawing. Hidden rows keep their place, so nothing moves during a descent.

use crate::views::common::drawing::Size;

/// The height of the box of a hash, in font sizes.
const BOX_HEIGHT: f64 = 2.8;

/// The geometry of the drawing, in pixels.
pub(super) struct Layout {
    pub(super) size: Size,
    pub(super) font: f64,
    /// The middle of each tree.
    pub(super) centers: [f64; 2],
    pub(super) tree_width: f64,
    pub(super) box_height: f64,
    /// The lower edge of the space for the trees.
    pub(super) bottom: f64,
    top: f64,
    row_pitch: f64,
}

impl Layout {
    pub(super) fn new(size: Size, font: f64, rows: usize, has_cost: bool, has_note: bool) -> Self {
        let (margin, gutter) = if size.is_narrow() { (0.5 * font, 1.5 * font) } else { (0.75 * font, 5.5 * font) };
        let tree_width = ((size.width - 2.0 * margin - gutter) / 2.0).max(0.0);
        let offset = (tree_width + gutter) / 2.0;
        let footer = font * (if has_cost { 3.9 } else { 0.0 } + if has_note { 1.5 } else { 0.0 });
        let (top, bottom, box_height) = (3.3 * font, size.height - footer - 0.3 * font, BOX_HEIGHT * font);
        // The last row has a word below it.
        let extent = bottom - top - box_height - 1.6 * font;
        let centers = [size.center().x - offset, size.center().x + offset];
        let row_pitch = (extent / (rows.max(2) - 1) as f64).min(4.0 * box_height);
        Self { size, font, centers, tree_width, box_height, bottom, top, row_pitch }
    }

    /// Returns the upper edge of a row of boxes.
    pub(super) fn row_top(&self, row: usize) -> f64 {
        self.top + self.row_pitch * row as f64
    }

    /// Returns the lower edge of a row of boxes.
    pub(super) fn row_bottom(&self, row: usize) -> f64 {
        self.row_top(row) + self.box_height
    }
}
