//! Paints a draw list on a canvas in the colours of the theme. What to draw is decided elsewhere.

use std::cell::RefCell;
use std::collections::HashMap;
use std::f64::consts::{FRAC_PI_2, TAU};

use wasm_bindgen::prelude::*;
use web_sys::{CanvasRenderingContext2d, HtmlCanvasElement};

use crate::render::compound;
use crate::render::draw_list::{Align, DrawList, Mark, Point, Shape, Style, Token};
use crate::render::text_box::text_width;

/// The font stack, which must match the style sheet.
const FONT: &str = "Inter, system-ui, -apple-system, 'Segoe UI', Roboto, 'Helvetica Neue', sans-serif";

/// A canvas and the colours it is painted with.
pub(crate) struct Painter {
    canvas: HtmlCanvasElement,
    context: CanvasRenderingContext2d,
    colours: HashMap<Token, String>,
    cached: RefCell<PaintState>,
}

/// A cache of the context's drawing state. Most marks share the style of the previous one, and a call into the canvas
/// costs more than the comparison.
#[derive(Clone, Copy, Default)]
struct PaintState {
    opacity: Option<f64>,
    dash: Option<&'static [f64]>,
    has_round_ends: Option<bool>,
    fill: Option<Token>,
    stroke: Option<Token>,
    width: Option<f64>,
    font: Option<(f64, u16)>,
    align: Option<Align>,
}

/// Updates a cached value and returns whether it changed.
fn is_new<T: PartialEq>(cached: &mut Option<T>, value: T) -> bool {
    cached.replace(value) != *cached
}

impl Painter {
    /// Creates a painter for this canvas, with the colours of the current theme.
    #[must_use]
    pub(crate) fn new(canvas: HtmlCanvasElement) -> Option<Self> {
        let context = canvas.get_context("2d").ok()??.dyn_into().ok()?;
        let mut painter = Self { canvas, context, colours: HashMap::new(), cached: RefCell::default() };
        painter.read_theme();
        Some(painter)
    }

    /// Moves the painter, with its colours, to another canvas, which may be detached.
    #[must_use]
    pub(crate) fn with_canvas(self, canvas: HtmlCanvasElement) -> Option<Self> {
        let context = canvas.get_context("2d").ok()??.dyn_into().ok()?;
        Some(Self { canvas, context, ..self })
    }

    /// Reloads the colours from the style sheet.
    pub(crate) fn read_theme(&mut self) {
        let Some(window) = web_sys::window() else { return };
        // A custom property is resolved only where it is used, so borrow the canvas's own `color`.
        let style = self.canvas.style();
        for token in Token::all() {
            drop(style.set_property("color", &format!("var({})", token.property())));
            let computed = window.get_computed_style(&self.canvas).ok().flatten();
            let colour = computed.and_then(|computed| computed.get_property_value("color").ok());
            self.colours.insert(token, colour.unwrap_or_default());
        }
        drop(style.remove_property("color"));
    }

    /// Paints the list on a canvas of this size in CSS pixels, sharp on screens of any density.
    pub(crate) fn paint(&self, list: &DrawList, width: f64, height: f64) {
        let density = web_sys::window().map_or(1.0, |window| window.device_pixel_ratio());
        let (wide, high) = (to_pixels(width * density), to_pixels(height * density));
        if self.canvas.width() != wide || self.canvas.height() != high {
            self.canvas.set_width(wide);
            self.canvas.set_height(high);
        }
        let context = &self.context;
        drop(context.set_transform(density, 0.0, 0.0, density, 0.0, 0.0));
        context.clear_rect(0.0, 0.0, width, height);
        context.set_line_join("round");
        // Resizing a canvas resets its drawing state.
        self.cached.take();
        for alike in list.marks.chunk_by(are_one_path) {
            self.marks(alike);
        }
    }

    /// Returns the value of a colour in the current theme.
    #[must_use]
    pub(crate) fn colour(&self, token: Token) -> &str {
        self.colours.get(&token).map_or("", String::as_str)
    }

    /// Paints one mark, or several lines as one path.
    fn marks(&self, alike: &[Mark]) {
        let [Mark { shape, style }, ..] = alike else { return };
        self.set_line(style, style.dash.is_empty() && !matches!(shape, Shape::Arc { .. }));
        match shape {
            Shape::Text { at, text, size, weight, align } => {
                return self.text(*at, text, *size, *weight, *align, style);
            }
            Shape::Hatched(..) | Shape::Cross(..) | Shape::Glyph(..) => {
                return compound::parts(shape, *style).chunk_by(are_one_path).for_each(|alike| self.marks(alike));
            }
            // The fast path, since there may be thousands of rectangles without an outline.
            Shape::Rect(from, to) if style.stroke.is_none() => {
                let Some(token) = style.fill else { return };
                self.set_fill(token);
                return self.context.fill_rect(from.x, from.y, to.x - from.x, to.y - from.y);
            }
            _ => {}
        }
        self.context.begin_path();
        alike.iter().for_each(|mark| self.outline(&mark.shape));
        if let Some(token) = style.fill {
            self.set_fill(token);
            self.context.fill();
        }
        if let Some(token) = style.stroke {
            self.set_stroke(token, style.width);
            self.context.stroke();
        }
    }

    fn set_line(&self, style: &Style, has_round_ends: bool) {
        let mut cached = self.cached.borrow_mut();
        if is_new(&mut cached.opacity, style.opacity) {
            self.context.set_global_alpha(style.opacity);
        }
        if is_new(&mut cached.dash, style.dash) {
            let lengths: js_sys::Array = style.dash.iter().map(|length| JsValue::from(*length)).collect();
            drop(self.context.set_line_dash(&lengths));
        }
        if is_new(&mut cached.has_round_ends, has_round_ends) {
            self.context.set_line_cap(if has_round_ends { "round" } else { "butt" });
        }
    }

    fn set_fill(&self, token: Token) {
        if is_new(&mut self.cached.borrow_mut().fill, token) {
            self.context.set_fill_style_str(self.colour(token));
        }
    }

    fn set_stroke(&self, token: Token, width: f64) {
        let mut cached = self.cached.borrow_mut();
        if is_new(&mut cached.stroke, token) {
            self.context.set_stroke_style_str(self.colour(token));
        }
        if is_new(&mut cached.width, width) {
            self.context.set_line_width(width);
        }
    }

    /// Adds a shape to the current path.
    fn outline(&self, shape: &Shape) {
        let context = &self.context;
        match *shape {
            Shape::Line(from, to) => {
                context.move_to(from.x, from.y);
                context.line_to(to.x, to.y);
            }
            Shape::Arc { center, radius, start, end } => {
                drop(context.arc(center.x, center.y, radius, start - FRAC_PI_2, end - FRAC_PI_2));
            }
            Shape::Path(ref points) => points.iter().for_each(|at| context.line_to(at.x, at.y)),
            Shape::Disc(center, radius) => drop(context.arc(center.x, center.y, radius, 0.0, TAU)),
            Shape::Rect(from, to) => context.rect(from.x, from.y, to.x - from.x, to.y - from.y),
            Shape::Rounded(from, to, radius) => self.rounded(from, to, radius),
            // These have their own methods.
            Shape::Glyph(..) | Shape::Cross(..) | Shape::Text { .. } | Shape::Hatched(..) => {}
        }
    }

    fn rounded(&self, from: Point, to: Point, radius: f64) {
        let radius = radius.min((to.x - from.x) / 2.0).min((to.y - from.y) / 2.0).max(0.0);
        let (left, top, right, bottom) = (from.x + radius, from.y + radius, to.x - radius, to.y - radius);
        for (quarter, x, y) in [(0.0, right, bottom), (1.0, left, bottom), (2.0, left, top), (3.0, right, top)] {
            drop(self.context.arc(x, y, radius, quarter * FRAC_PI_2, (quarter + 1.0) * FRAC_PI_2));
        }
        self.context.close_path();
    }

    fn text(&self, at: Point, text: &str, size: f64, weight: u16, align: Align, style: &Style) {
        let Some(token) = style.fill else { return };
        let context = &self.context;
        let mut cached = self.cached.borrow_mut();
        if is_new(&mut cached.font, (size, weight)) {
            context.set_font(&format!("{weight} {size}px {FONT}"));
        }
        if is_new(&mut cached.align, align) {
            context.set_text_align(match align {
                Align::Start => "start",
                Align::Middle => "center",
                Align::End => "end",
            });
        }
        drop(cached);
        let width_max = text_width(text, size, weight);
        if !token.is_on_mark() && size > 9.5 {
            self.set_stroke(Token::Stage, 4.0);
            drop(context.stroke_text_with_max_width(text, at.x, at.y, width_max));
        }
        self.set_fill(token);
        drop(context.fill_text_with_max_width(text, at.x, at.y, width_max));
    }
}

/// Returns whether both marks are lines of the same style. Stroking them as one path halves the cost.
fn are_one_path(one: &Mark, next: &Mark) -> bool {
    matches!((&one.shape, &next.shape), (Shape::Line(..), Shape::Line(..))) && one.style == next.style
}

fn to_pixels(length: f64) -> u32 {
    length.round().clamp(0.0, 16_384.0) as u32
}
