//! The pane for static views: a canvas, a cursor moved by the arrow keys or the pointer, a description of the spot
//! under it, and a text version of the whole view. It has one tab stop.

use std::cell::RefCell;
use std::rc::Rc;

use yew::prelude::*;

use super::catalog;
use super::common::canvas::{Canvas, Subject};
use super::common::drawing::{Drawing, Size};
use super::common::msg::ViewMsg;
use super::common::props::StageProps;
use super::common::sheet::Sheet;
use crate::model::StageView;
use crate::render::draw_list::Point;

/// The pane's properties.
#[derive(Clone, PartialEq, Properties)]
pub struct Props {
    /// The properties shared by all stage views.
    pub stage: StageProps,
    /// The view to show.
    pub view: StageView,
}

/// A message to the pane.
pub enum Msg {
    /// The canvas was resized.
    Sized((f64, f64)),
    /// The pointer moved.
    Moved(PointerEvent),
    /// The pointer left the canvas.
    Gone,
    /// The canvas was clicked.
    Clicked(MouseEvent),
    /// A navigation key was pressed.
    Key(String),
    /// The pane gained or lost the focus.
    Focus(bool),
}

/// The cache key of a sheet: the model's revision, the view and the canvas size.
type Moment = (u64, StageView, (f64, f64));

/// The pane for static views.
#[derive(Default)]
pub struct SheetPane {
    /// The cached sheet. Laying one out may scan the whole retained history.
    shown: RefCell<Option<(Moment, Rc<Sheet>)>>,
    size: (f64, f64),
    /// The index of the spot under the keyboard cursor.
    cursor: usize,
    hovered: Option<usize>,
    has_keyboard: bool,
}

impl Component for SheetPane {
    type Message = Msg;
    type Properties = Props;

    fn create(_: &Context<Self>) -> Self {
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Sized(size) => self.size = size,
            Msg::Moved(event) => {
                let at = Point::new(f64::from(event.offset_x()), f64::from(event.offset_y()));
                let hovered = self.sheet(context).spot_at(at);
                return core::mem::replace(&mut self.hovered, hovered) != hovered;
            }
            Msg::Gone => self.hovered = None,
            Msg::Clicked(event) => {
                let at = Point::new(f64::from(event.offset_x()), f64::from(event.offset_y()));
                let sheet = self.sheet(context);
                if let Some(index) = sheet.spot_at(at) {
                    self.choose(context, &sheet, index);
                }
            }
            Msg::Key(key) => self.key(context, &key),
            Msg::Focus(has_keyboard) => self.has_keyboard = has_keyboard,
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let Props { stage, view } = context.props();
        let sheet = self.sheet(context);
        let on = context.link();
        let description = self.looked_at().and_then(|index| sheet.spots.get(index)).map(|spot| spot.says.clone());
        let about = sheet.words.first().cloned().unwrap_or_default();
        let help = format!("{}: arrow keys move the cursor, Enter selects", view.label());
        let onkeydown = {
            let (sheet, cursor) = (sheet.clone(), self.cursor);
            on.batch_callback(move |event: KeyboardEvent| {
                let key = event.key();
                let leads = key == "Enter" || sheet.beside(cursor, &key).is_some();
                leads.then(|| event.prevent_default()).map(|()| Msg::Key(key))
            })
        };
        let model = stage.snapshot.model.borrow();
        html! {
            <div class="sheet-view">
                {drawing(*view).controls.map(|controls| controls(&model, &stage.tell))}
                <div class="sheet-area">
                <Canvas subject={Subject::Sheet(drawing(*view))} snapshot={stage.snapshot.clone()} theme={stage.theme}
                    reduced_motion={stage.reduced_motion} on_size={on.callback(Msg::Sized)} />
                <div class="sheet-ground" tabindex="0" role="application" aria-label={help} aria-describedby="sheet-about"
                    onpointermove={on.callback(Msg::Moved)} onpointerleave={on.callback(|_: PointerEvent| Msg::Gone)}
                    onclick={on.callback(Msg::Clicked)} {onkeydown}
                    onfocus={on.callback(|_: FocusEvent| Msg::Focus(true))} onblur={on.callback(|_: FocusEvent| Msg::Focus(false))}>
                    {self.cursor_frame(&sheet)}
                </div>
                </div>
                <div class="sheet-foot">
                    <p class="sheet-about" id="sheet-about">{about}</p>
                    <p class="sheet-said" aria-live="polite">{description}</p>
                </div>
                <ul class="spoken sheet-words" aria-label={format!("{} in words", view.label())}>
                    {for sheet.words.iter().skip(1).map(|line| html! { <li>{line}</li> })}
                </ul>
            </div>
        }
    }
}

impl SheetPane {
    fn sheet(&self, context: &Context<Self>) -> Rc<Sheet> {
        let Props { stage, view } = context.props();
        let moment = (stage.snapshot.revision, *view, self.size);
        let mut shown = self.shown.borrow_mut();
        if let Some((_, sheet)) = shown.as_ref().filter(|(of, _)| *of == moment) {
            return sheet.clone();
        }
        let model = stage.snapshot.model.borrow();
        let sheet = Rc::new((drawing(*view).draw)(&model, Size::new(self.size.0, self.size.1), model.playback.now));
        *shown = Some((moment, sheet.clone()));
        sheet
    }

    /// Returns the spot under the pointer, or else under the keyboard cursor.
    fn looked_at(&self) -> Option<usize> {
        self.hovered.or_else(|| self.has_keyboard.then_some(self.cursor))
    }

    fn choose(&mut self, context: &Context<Self>, sheet: &Sheet, index: usize) {
        self.cursor = index;
        if let Some(spot) = sheet.spots.get(index) {
            context.props().stage.tell.emit(ViewMsg::Select(spot.selects.clone()));
        }
    }

    fn key(&mut self, context: &Context<Self>, key: &str) {
        let sheet = self.sheet(context);
        if key == "Enter" {
            self.choose(context, &sheet, self.cursor);
        } else if let Some(goal) = sheet.beside(self.cursor, key) {
            self.cursor = goal;
        }
        self.hovered = None;
    }

    /// Renders a frame round the active spot.
    fn cursor_frame(&self, sheet: &Sheet) -> Html {
        let Some(spot) = self.looked_at().and_then(|index| sheet.spots.get(index)) else { return html! {} };
        let style = format!(
            "left:{:.1}px;top:{:.1}px;width:{:.1}px;height:{:.1}px",
            spot.from.x,
            spot.from.y,
            spot.to.x - spot.from.x,
            spot.to.y - spot.from.y
        );
        html! { <div class="sheet-cursor" {style}></div> }
    }
}

fn drawing(view: StageView) -> &'static Drawing {
    catalog::drawing(view).expect("only views with a drawing use this pane")
}
