//! Draw lists and their output to a canvas, as SVG or as an image file. What to draw is decided in `views`; nothing
//! here knows about clusters.

pub mod draw_list;
pub mod image;
pub mod painter;
pub mod svg;
pub mod text_box;
