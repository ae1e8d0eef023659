//! Draw lists and their output to a canvas, as SVG or as an image file. What to draw is decided in `views`; nothing
//! here knows about clusters.

pub(crate) mod area;
mod compound;
pub mod draw_list;
pub(crate) mod image;
pub(crate) mod labels;
pub(crate) mod painter;
pub(crate) mod path;
pub mod svg;
pub(crate) mod text_box;
