//! Saves a draw list as an SVG or PNG file.

use gloo::utils::document;
use wasm_bindgen::prelude::*;
use web_sys::HtmlCanvasElement;

use super::draw_list::DrawList;
use crate::platform::browser;
use crate::render::painter::Painter;
use crate::render::svg;

/// An image format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// A vector image.
    Svg,
    /// A raster image.
    Png,
}

/// Saves the draw list in the colours of the theme. `name` has no extension.
pub(crate) fn save(list: &DrawList, (width, height): (f64, f64), name: String, format: Format) {
    let shown = document().query_selector(".canvas").ok().flatten().and_then(|canvas| canvas.dyn_into().ok());
    let Some(painter) = shown.and_then(Painter::new) else { return };
    match format {
        Format::Svg => {
            let text = svg::write(list, (width, height), |token| painter.colour(token));
            browser::save(&format!("{name}.svg"), &text);
        }
        Format::Png => {
            let canvas =
                document().create_element("canvas").ok().and_then(|canvas| canvas.dyn_into::<HtmlCanvasElement>().ok());
            let Some(canvas) = canvas else { return };
            let Some(painter) = painter.with_canvas(canvas.clone()) else { return };
            painter.paint(list, width, height);
            let keep = Closure::once_into_js(move |blob: JsValue| {
                if let Ok(blob) = blob.dyn_into() {
                    browser::save_blob(&format!("{name}.png"), &blob);
                }
            });
            // The canvas has no cross-origin content, so it is always readable.
            drop(canvas.to_blob(keep.unchecked_ref()));
        }
    }
}
