//! The pane of a drawing: its controls, its canvas, a cursor moved by the arrow keys or the pointer, a tooltip for the
//! spot under it, and a text version for screen readers. It has one tab stop.

use std::cell::RefCell;
use std::rc::Rc;

use yew::prelude::*;

use super::catalog;
use super::common::canvas::{Canvas, Subject};
use super::common::drawing::{Drawing, Size};
use super::common::msg::ViewMsg;
use super::common::props::StageProps;
use super::common::sheet::{Sheet, Spot};
use crate::model::{Model, Selection, StageView};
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

/// The pane of a drawing.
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
                let hovered = self.sheet(context).spot_at(at, Spot::MOUSE);
                return core::mem::replace(&mut self.hovered, hovered) != hovered;
            }
            Msg::Gone => self.hovered = None,
            Msg::Clicked(event) => {
                let at = Point::new(f64::from(event.offset_x()), f64::from(event.offset_y()));
                let sheet = self.sheet(context);
                // A finger does not hover, so a tap also shows the tooltip.
                (self.hovered, self.has_keyboard) = (sheet.spot_at(at, Spot::MOUSE), false);
                if let Some(index) = self.hovered {
                    self.choose(context, &sheet, index, event.shift_key() || event.ctrl_key() || event.meta_key());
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
        let active = self.looked_at().and_then(|index| sheet.spots.get(index));
        let about = sheet.words.first().cloned().unwrap_or_default();
        let help = format!("{}: arrow keys move the cursor, Enter selects, Space marks a node", view.label());
        let onkeydown = {
            let (sheet, cursor) = (sheet.clone(), self.cursor);
            // After a click, Space still plays and pauses.
            let can_mark = self.has_keyboard
                && sheet.spots.get(cursor).is_some_and(|spot| matches!(spot.selects, Selection::Node(_)));
            on.batch_callback(move |event: KeyboardEvent| {
                let key = event.key();
                let leads = key == "Enter"
                    || (key == " " && can_mark)
                    || (is_navigation(&key) && sheet.beside(cursor, &key).is_some());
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
                        {targets(&model, &sheet)}
                        if let Some(spot) = active { <div class="sheet-cursor" style={frame(spot)}></div> }
                    </div>
                    <p class={classes!("sheet-about", (!sheet.list.marks.is_empty()).then_some("unseen"))} id="sheet-about">{about}</p>
                    <p class="sheet-said" aria-live="polite" style={active.map(|spot| self.tooltip_position(spot))}>
                        {active.map(|spot| spot.says.clone())}
                    </p>
                    if let Some(reason) = &stage.failure { <p class="notice bad" role="alert">{reason}</p> }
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

    /// Selects a spot. With `is_marking`, toggles the mark of its node instead.
    fn choose(&mut self, context: &Context<Self>, sheet: &Sheet, index: usize, is_marking: bool) {
        self.cursor = index;
        let Some(spot) = sheet.spots.get(index) else { return };
        context.props().stage.tell.emit(match spot.selects.clone() {
            Selection::Node(node) if is_marking => ViewMsg::ToggleMark(node),
            selection => ViewMsg::Select(selection),
        });
    }

    fn key(&mut self, context: &Context<Self>, key: &str) {
        let sheet = self.sheet(context);
        if matches!(key, "Enter" | " ") {
            self.choose(context, &sheet, self.cursor, key == " ");
        } else if let Some(goal) = sheet.beside(self.cursor, key) {
            self.cursor = goal;
        }
        (self.hovered, self.has_keyboard) = (None, true);
    }

    /// Places the tooltip above or below a spot, whichever has more space. Shifting it by the same share of its width
    /// as the spot is of the canvas keeps it inside.
    fn tooltip_position(&self, spot: &Spot) -> String {
        let (width, height) = self.size;
        let percent = (50.0 * (spot.from.x + spot.to.x) / width.max(1.0)).clamp(2.0, 98.0);
        let (edge, distance) =
            if spot.from.y > height - spot.to.y { ("bottom", height - spot.from.y) } else { ("top", spot.to.y) };
        format!("left:{percent:.1}%;translate:-{percent:.1}% 0;{edge}:{:.0}px", (distance + 8.0).min(height * 0.8))
    }
}

fn is_navigation(key: &str) -> bool {
    key.starts_with("Arrow") || matches!(key, "Home" | "End")
}

/// Outlines the nodes that the next fault applies to, each at its first spot.
fn targets(model: &Model, sheet: &Sheet) -> Html {
    let class = classes!("sheet-target", (!model.marked.is_empty()).then_some("marked"));
    let outline = |node| {
        let selection = Selection::Node(node);
        let spot = sheet.spots.iter().find(|spot| spot.selects == selection)?;
        let is_square = ((spot.to.x - spot.from.x) - (spot.to.y - spot.from.y)).abs() < 1.0;
        Some(html! { <div class={classes!(class.clone(), is_square.then_some("round"))} style={frame(spot)}></div> })
    };
    html! { <>{for model.targets().into_iter().filter_map(outline)}</> }
}

/// Returns the style that lays an element over a spot.
fn frame(spot: &Spot) -> String {
    let (width, height) = (spot.to.x - spot.from.x, spot.to.y - spot.from.y);
    format!("left:{:.1}px;top:{:.1}px;width:{width:.1}px;height:{height:.1}px", spot.from.x, spot.from.y)
}

fn drawing(view: StageView) -> &'static Drawing {
    catalog::drawing(view).expect("only views with a drawing use this pane")
}
