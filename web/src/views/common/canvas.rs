//! The canvas component. It checks the model on every animation frame and repaints only if something changed. It tracks
//! its own size; the draw list is computed elsewhere.

use std::ptr::fn_addr_eq;

use gloo::events::EventListener;
use gloo::render::{AnimationFrame, request_animation_frame};
use gloo::utils::window;
use quorate_core::time::Time;
use wasm_bindgen::prelude::*;
use web_sys::{HtmlCanvasElement, ResizeObserver};
use yew::prelude::*;

use super::drawing::{Drawing, Size};
use super::sheet::Sheet;
use crate::model::{Model, Selection, Snapshot};
use crate::render::draw_list::DrawList;
use crate::render::painter::Painter;

/// Minimum interval between repaints with reduced motion.
const REDUCED_MOTION_STEP_MS: f64 = 500.0;
/// Minimum interval between repaints while messages are aggregated, when there is no motion to follow.
const COUNTED_STEP_MS: f64 = 50.0;

/// The content of a canvas at one time.
#[derive(Clone, Debug, Default)]
pub struct CanvasContent {
    /// The draw list.
    pub list: DrawList,
    /// True if messages are aggregated, because they are too fast or too many to follow.
    pub(crate) flow: bool,
}

/// The function that computes the content of a canvas.
#[derive(Clone, Copy)]
pub(crate) enum Subject {
    /// A view that moves with time. The arguments are the size of the canvas and the time to show.
    Animated(fn(&Model, (f64, f64), Time) -> CanvasContent),
    /// One of the shared drawings.
    Sheet(&'static Drawing),
}

impl PartialEq for Subject {
    fn eq(&self, other: &Self) -> bool {
        match (*self, *other) {
            (Self::Animated(a), Self::Animated(b)) => fn_addr_eq(a, b),
            (Self::Sheet(a), Self::Sheet(b)) => fn_addr_eq(a.draw, b.draw),
            _ => false,
        }
    }
}

/// The properties of a canvas.
#[derive(Clone, PartialEq, Properties)]
pub(crate) struct Props {
    /// The content.
    pub(crate) subject: Subject,
    /// The model to draw.
    pub(crate) snapshot: Snapshot,
    /// The number of theme changes so far.
    pub(crate) theme: u32,
    /// True if the user prefers reduced motion.
    pub(crate) reduced_motion: bool,
    /// Called with the size in pixels.
    pub(crate) on_size: Callback<(f64, f64)>,
    /// Called with each sheet that is painted.
    #[prop_or_default]
    pub(crate) on_sheet: Callback<Sheet>,
}

/// An event of a canvas.
pub(crate) enum Msg {
    /// An animation frame, with the browser's time in milliseconds.
    Tick(f64),
    /// The canvas was resized.
    Measured,
    /// The system switched between light and dark.
    Themed,
}

/// A canvas that shows the model.
#[derive(Default)]
pub(crate) struct Canvas {
    node: NodeRef,
    painter: Option<Painter>,
    size: (f64, f64),
    /// The time, revision, size and camera change count of the last paint.
    shown: Option<(Time, u64, (f64, f64), u64)>,
    shown_at_ms: f64,
    /// True while messages are aggregated, because they are too fast or too many to draw individually.
    flow: bool,
    /// True if the last paint showed nothing that moves, so that only a new revision needs another.
    is_static: bool,
    _frame: Option<AnimationFrame>,
    _scheme: Option<EventListener>,
    observer: Option<(ResizeObserver, Closure<dyn FnMut()>)>,
}

impl Component for Canvas {
    type Message = Msg;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        Self { _frame: Some(next_frame(context)), _scheme: on_scheme(context), ..Self::default() }
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Tick(now_ms) => {
                self.show(context, now_ms);
                self._frame = Some(next_frame(context));
            }
            Msg::Measured => self.measure(context),
            Msg::Themed => self.read_theme(),
        }
        false
    }

    fn changed(&mut self, context: &Context<Self>, old: &Props) -> bool {
        if context.props().theme != old.theme {
            self.read_theme();
        }
        false
    }

    fn view(&self, _: &Context<Self>) -> Html {
        html! { <canvas ref={self.node.clone()} class="canvas" aria-hidden="true" /> }
    }

    fn rendered(&mut self, context: &Context<Self>, first: bool) {
        let Some(canvas) = self.node.cast::<HtmlCanvasElement>().filter(|_| first) else { return };
        let link = context.link().clone();
        let measured = Closure::<dyn FnMut()>::new(move || link.send_message(Msg::Measured));
        if let Ok(observer) = ResizeObserver::new(measured.as_ref().unchecked_ref()) {
            observer.observe(&canvas);
            self.observer = Some((observer, measured));
        }
        self.painter = Painter::new(canvas);
        self.measure(context);
    }

    fn destroy(&mut self, _: &Context<Self>) {
        if let Some((observer, _)) = &self.observer {
            observer.disconnect();
        }
    }
}

impl Canvas {
    fn read_theme(&mut self) {
        self.shown = None;
        if let Some(painter) = &mut self.painter {
            painter.read_theme();
        }
    }

    fn measure(&mut self, context: &Context<Self>) {
        let Some(canvas) = self.node.cast::<HtmlCanvasElement>() else { return };
        let size = (f64::from(canvas.client_width()), f64::from(canvas.client_height()));
        if size != self.size {
            self.size = size;
            context.props().on_size.emit(size);
        }
    }

    fn show(&mut self, context: &Context<Self>, now_ms: f64) {
        let props = context.props();
        let model = props.snapshot.model.borrow();
        let now = if props.reduced_motion { model.playback.now } else { model.now(now_ms) };
        let at = if self.is_static { Time::ZERO } else { now };
        let moment = Some((at, props.snapshot.revision, self.size, model.camera.changes));
        let step_ms = match (props.reduced_motion && model.playback.playing, self.flow) {
            (true, _) => REDUCED_MOTION_STEP_MS,
            (false, true) => COUNTED_STEP_MS,
            (false, false) => 0.0,
        };
        // Resizing, zooming and dragging are not throttled.
        let is_same_look =
            self.shown.is_some_and(|(.., size, changes)| (size, changes) == (self.size, model.camera.changes));
        let too_soon = is_same_look && now_ms - self.shown_at_ms < step_ms;
        if self.size.0 <= 0.0 || moment == self.shown || too_soon {
            return;
        }
        let Some(painter) = &self.painter else { return };
        match props.subject {
            Subject::Animated(draw) => {
                let content = draw(&model, self.size, now);
                painter.paint(&content.list, self.size.0, self.size.1);
                self.flow = content.flow;
            }
            Subject::Sheet(drawing) => {
                let sheet = drawing.sheet(&model, Size::new(self.size.0, self.size.1), now);
                painter.paint(&sheet.list, self.size.0, self.size.1);
                let has_message = sheet.spots.iter().any(|spot| matches!(spot.selects, Selection::Message(_)));
                (self.flow, self.is_static) = (sheet.flow, !drawing.is_animated && !has_message);
                props.on_sheet.emit(sheet);
            }
        }
        (self.shown, self.shown_at_ms) = (moment, now_ms);
    }
}

/// Listens for the system switching between light and dark. The style sheet follows by itself, the canvas does not.
fn on_scheme(context: &Context<Canvas>) -> Option<EventListener> {
    let link = context.link().clone();
    let scheme = window().match_media("(prefers-color-scheme: dark)").ok().flatten()?;
    Some(EventListener::new(&scheme, "change", move |_| link.send_message(Msg::Themed)))
}

fn next_frame(context: &Context<Canvas>) -> AnimationFrame {
    let link = context.link().clone();
    request_animation_frame(move |now_ms| link.send_message(Msg::Tick(now_ms)))
}
