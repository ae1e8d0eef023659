//! `Stage` shows a drawing on every page, and makes its spots respond to mouse, finger and keyboard.

pub(crate) mod scale;
mod spots;
mod stroke;

use std::cell::Cell;

use quorate_core::id::NodeId;
use wasm_bindgen::JsCast;
use web_sys::{Element, HtmlElement};
use yew::prelude::*;

use self::spots::SpotId;
use self::stroke::Stroke;
use super::catalog;
use super::common::canvas::{Canvas, Subject};
use super::common::drawing::Size;
use super::common::msg::{Hold, ViewMsg};
use super::common::props::StageProps;
use super::common::sheet::{Sheet, Spot};
use super::menu::{self, Menu};
use crate::model::annotations::{Edit, Handle};
use crate::model::clients::CLIENTS;
use crate::model::fault_tools::Tool;
use crate::model::{Model, Selection};
use crate::platform::browser::is_present;
use crate::render::draw_list::Point;

pub(crate) enum Msg {
    Sized((f64, f64)),
    Painted(Sheet),
    Pointer(PointerEvent),
    Click(MouseEvent),
    /// The spot gained the focus; `None` if the stage lost it.
    Focus(Option<SpotId>),
    Key(String),
    Activate(SpotId),
    Close,
}

/// A pointer that is down.
struct Press {
    stroke: Stroke,
    spot: Option<Spot>,
    /// Keeps a message from arriving before the click is complete.
    _hold: Option<Hold>,
}

#[derive(Default)]
pub(crate) struct Stage {
    drawing: NodeRef,
    size: Size,
    /// The result of `scale::fit`, once the stage has been measured.
    fit: Option<(f64, f64)>,
    /// What is on the screen, so that a moving message is hit where it is seen.
    sheet: Sheet,
    mouse: Option<Point>,
    hovered: Option<SpotId>,
    cursor: Option<SpotId>,
    /// True if a spot had the focus when rendering began. The tab stop gets it back, even if that spot has gone.
    has_focus: Cell<bool>,
    press: Option<Press>,
    /// The subject of the open menu.
    menu: Option<Spot>,
    /// The node onto which the client of that menu was dragged.
    via: Option<NodeId>,
}

impl Component for Stage {
    type Message = Msg;
    type Properties = StageProps;

    fn create(_: &Context<Self>) -> Self {
        Self::default()
    }

    fn changed(&mut self, context: &Context<Self>, _: &StageProps) -> bool {
        let model = context.props().snapshot.model.borrow();
        if let Some(drawing) = catalog::drawing(model.stage).filter(|_| self.size.width > 0.0) {
            self.sheet = drawing.sheet(&model, self.size, model.playback.now);
        }
        true
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        let props = context.props();
        match msg {
            Msg::Sized((width, height)) => {
                let ground = self.drawing.get().and_then(|drawing| drawing.parent_element()).filter(|_| width > 0.0);
                self.fit = ground.map(|it| scale::fit(Size::new(it.client_width().into(), it.client_height().into())));
                self.size = Size::new(width, height);
                Component::changed(self, context, props);
            }
            Msg::Painted(sheet) => {
                self.sheet = sheet;
                return self.mouse.is_some() && self.hover();
            }
            Msg::Pointer(event) => return self.point(props, &event),
            Msg::Click(event) => self.click(props, &event),
            Msg::Focus(None) => {}
            Msg::Focus(id) => (self.cursor, self.hovered, self.mouse) = (id, None, None),
            Msg::Key(key) => {
                let listed = spots::listed(&self.sheet, &props.snapshot.model.borrow());
                let goal = self.tab_stop(&listed).and_then(|from| self.sheet.beside(from, &key));
                (self.cursor, self.hovered, self.mouse) = (goal.map(|goal| spots::id(&self.sheet, goal)), None, None);
            }
            Msg::Activate(id) => self.activate(props, self.spot(&id).cloned()),
            Msg::Close => (self.menu, self.hovered) = (None, None),
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let (props, on) = (context.props(), context.link());
        let model = props.snapshot.model.borrow();
        let Some(drawing) = catalog::drawing(model.stage) else { return Html::default() };
        let (scale, share) = self.fit.unwrap_or((1.0, 1.0));
        let style = format!("width:{}%;height:{}%;scale:{scale}", 100.0 * share / scale, 100.0 / scale);
        // Several renderings may precede one call of `rendered`.
        self.has_focus.set(self.has_focus.get() || self.element(".spot:focus").is_some());
        let hovered = self.hovered.as_ref().and_then(|id| self.spot(id));
        let active = hovered.or_else(|| self.spot(self.cursor.as_ref().filter(|_| self.has_focus.get())?));
        let has_handles = self.sheet.spots.iter().any(|spot| matches!(spot.selects, Selection::Handle(_)));
        let sliding = self.sheet.spots.iter().find_map(spots::slider).map(|_| "sliding");
        let pointer = on.callback(Msg::Pointer);
        html! {
            <div class="sheet-area">
                <div class={classes!("stage-ground", sliding, may_draw(&model).then_some("drawable"), hovered.map(|_| "pointing"))} onclick={on.callback(Msg::Click)}
                    onpointerdown={&pointer} onpointermove={&pointer} onpointerup={&pointer} onpointerleave={&pointer} onpointercancel={&pointer}>
                    <div class="stage-drawing" ref={&self.drawing} {style}>
                        <Canvas subject={Subject::Sheet(drawing)} snapshot={props.snapshot.clone()} theme={props.theme}
                            reduced_motion={props.reduced_motion} on_size={on.callback(Msg::Sized)} on_sheet={on.callback(Msg::Painted)} />
                        {self.buttons(context, &model)}
                        if let Some(spot) = self.menu.as_ref().or(active) { {spots::highlight(spot)} }
                        if let Some(stroke) = self.stroke(&model) { {spots::line("stroke", &stroke.0)} }
                    </div>
                </div>
                <p class={classes!("sheet-about", (!self.sheet.list.marks.is_empty()).then_some("unseen"))}
                    aria-live={has_handles.then_some("polite")}
                    id={(!model.is_beside).then_some("sheet-about")}>{self.sheet.words.first().cloned()}</p>
                <ul class="spoken sheet-words" aria-label={format!("{} in words", model.stage.label())}>
                    for line in self.sheet.words.iter().skip(1) { <li>{line}</li> }
                </ul>
                if let Some(spot) = &self.menu {
                    <Menu key={format!("{:?}", spot.selects)} stage={props.clone()} subject={self.in_window(spot)} via={self.via.clone()} on_close={on.callback(|()| Msg::Close)} />
                } else {
                    {active.filter(|spot| !matches!(spot.selects, Selection::Handle(_))).map(|spot| self.tooltip(spot))}
                }
                if let Some(reason) = &props.failure { <p class="notice bad" role="alert">{reason}</p> }
            </div>
        }
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        // A busy page postpones this call, and the user may have moved on to another control.
        if self.has_focus.take() && self.menu.is_none() && !is_present("body :focus:not(.spot)") {
            drop(self.element(".spot[tabindex='0']").map(|stop| stop.focus()));
        }
    }
}

/// Returns true if a stroke can have an effect. Otherwise a finger scrolls the page.
fn may_draw(model: &Model) -> bool {
    !model.is_real && !model.is_beside && model.focus.tools.as_ref().is_none_or(|tools| !tools.is_empty())
}

impl Stage {
    fn element(&self, selector: &str) -> Option<HtmlElement> {
        self.drawing.cast::<Element>()?.query_selector(selector).ok()?.map(JsCast::unchecked_into)
    }

    fn spot(&self, id: &SpotId) -> Option<&Spot> {
        self.sheet.spots.get(spots::find(&self.sheet, id)?)
    }

    fn tab_stop(&self, listed: &[usize]) -> Option<usize> {
        let cursor = self.cursor.as_ref().and_then(|id| spots::find(&self.sheet, id));
        cursor.or_else(|| listed.first().copied()).or_else(|| (!self.sheet.spots.is_empty()).then_some(0))
    }

    /// Renders the transparent buttons that serve the keyboard and screen readers.
    fn buttons(&self, context: &Context<Self>, model: &Model) -> Html {
        let (on, listed) = (context.link(), spots::listed(&self.sheet, model));
        let stop = self.tab_stop(&listed);
        let button = |index: usize| {
            let (spot, id) = (&self.sheet.spots[index], spots::id(&self.sheet, index));
            let (key, focused) = (format!("{id:?}"), id.clone());
            let node = if let (Selection::Node(node), 0) = &id { Some(node.clone()) } else { None };
            let (marked, dispatch, is_listed) =
                (node.clone(), context.props().dispatch.clone(), listed.contains(&index));
            let (slider, annotations) = (spots::slider(spot), &model.focus.annotations);
            let is_pressed = match &spot.selects {
                Selection::Handle(Handle::Event(name)) => Some(annotations.events.contains(name)),
                _ => node.as_ref().map(|node| model.marked.contains(node)),
            };
            // A busy page postpones messages, so keys take effect here: otherwise a later shortcut would overtake them.
            let onkeydown = on.batch_callback(move |event: KeyboardEvent| {
                let (key, mut msg) = (event.key(), None);
                let edit = slider.and_then(|index| spots::slide(index, &key));
                match (edit, spots::after_key(&event.target_unchecked_into(), is_listed, &key), &marked) {
                    (Some(edit), ..) => dispatch.emit(ViewMsg::Annotate(edit)),
                    (_, Some(goal), _) => drop(goal.unchecked_into::<HtmlElement>().focus()),
                    (.., Some(node)) if key == " " => dispatch.emit(ViewMsg::ToggleMark(node.clone())),
                    _ if key.starts_with("Arrow") || key == "End" => msg = Some(Msg::Key(key)),
                    _ => return None,
                }
                event.prevent_default();
                msg
            });
            let class = classes!("spot", node.as_ref().and_then(|_| spots::node_classes(model, &spot.selects)));
            let title = menu::title(model, &spot.selects);
            html! {
                <button {key} {class} style={spots::position(spot)} tabindex={if stop == Some(index) { "0" } else { "-1" }}
                    aria-label={spot.says.clone()} aria-haspopup={title.as_ref().map(|_| "menu")} data-spot={title.clone()}
                    role={slider.map(|_| "slider")} aria-valuenow={slider.map(|index| annotations.point(index).to_string())}
                    aria-pressed={is_pressed.map(|it| it.to_string())} data-node={node.as_ref().map(ToString::to_string)}
                    onfocus={on.callback(move |_| Msg::Focus(Some(focused.clone())))} onblur={on.callback(|_| Msg::Focus(None))}
                    onclick={on.callback(move |_| Msg::Activate(id.clone()))} {onkeydown} />
            }
        };
        html! {
            <div role="toolbar" aria-label="The drawing: arrow keys move, Enter opens a menu, Space marks a node">
                {for listed.iter().copied().chain(stop.filter(|stop| !listed.contains(stop))).map(button)}
            </div>
        }
    }

    /// Places a tooltip above or below a spot. Shifting it by the same share of its width as the spot is of the stage
    /// keeps it inside.
    fn tooltip(&self, spot: &Spot) -> Html {
        let (Spot { from, to, says, .. }, Size { width, height }) = (spots::handle(spot), self.size);
        let (scale, share) = self.fit.unwrap_or((1.0, 1.0));
        let left = (50.0 + 100.0 * share * (spot.middle().x / width - 0.5)).clamp(2.0, 98.0);
        let (edge, distance) = if from.y > height - to.y { ("bottom", height - from.y) } else { ("top", to.y) };
        let style = format!("left:{left:.1}%;translate:-{left:.1}% 0;{edge}:min(80%,{:.0}px)", distance * scale + 10.0);
        html! { <p class="sheet-said" aria-hidden="true" {style}>{says}</p> }
    }

    /// Returns the drawing's top left corner in the window, and its scale.
    fn transform(&self) -> (Point, f64) {
        let frame = self.drawing.cast::<Element>().map(|drawing| drawing.get_bounding_client_rect());
        (frame.map_or(Point::new(0.0, 0.0), |it| Point::new(it.left(), it.top())), self.fit.map_or(1.0, |fit| fit.0))
    }

    fn in_window(&self, spot: &Spot) -> Spot {
        let (spot, (corner, scale)) = (spots::handle(spot), self.transform());
        let [from, to] = [spot.from, spot.to].map(|at| Point::new(corner.x + at.x * scale, corner.y + at.y * scale));
        Spot { from, to, ..spot }
    }

    fn spot_at(&self, at: Point, target: f64) -> Option<usize> {
        self.sheet.spot_at(at, target / self.fit?.0)
    }

    /// Finds the spot under the mouse, and returns true if it has changed.
    fn hover(&mut self) -> bool {
        let hovered =
            self.mouse.and_then(|at| self.spot_at(at, Spot::MOUSE)).map(|index| spots::id(&self.sheet, index));
        std::mem::replace(&mut self.hovered, hovered) != self.hovered
    }

    fn point(&mut self, props: &StageProps, event: &PointerEvent) -> bool {
        let ((corner, scale), is_mouse) = (self.transform(), event.pointer_type() == "mouse");
        let (x, y) = (f64::from(event.client_x()) - corner.x, f64::from(event.client_y()) - corner.y);
        let at = Point::new(x / scale, y / scale);
        self.mouse = is_mouse.then_some(at);
        match event.type_().as_str() {
            "pointerdown" if event.button() == 0 => {
                let index = self.spot_at(at, if is_mouse { Spot::MOUSE } else { Spot::FINGER });
                let spot = index.map(|index| self.sheet.spots[index].clone());
                let selects = spot.as_ref().map(|spot| &spot.selects);
                // Links are almost everywhere, so a press that dismisses a menu opens only that of a node or client.
                let counts = self.menu.is_none() || matches!(selects, Some(Selection::Node(_) | Selection::Client(_)));
                self.press = None;
                let _hold = matches!(selects, Some(Selection::Message(_))).then(|| Hold::new(&props.dispatch));
                self.press = counts.then_some(Press { stroke: Stroke(vec![at]), spot, _hold });
                self.slide(props, at);
                // A finger does not hover, so a tap shows the tooltip.
                self.hovered = index.map(|index| spots::id(&self.sheet, index));
            }
            "pointermove" if event.buttons() == 1 && self.slide(props, at) => {}
            "pointermove" => {
                self.press.iter_mut().filter(|_| event.buttons() == 1).for_each(|press| press.stroke.0.push(at));
                return is_mouse && self.hover() || self.press.is_some();
            }
            "pointerup" => return self.end_stroke(props, at),
            // A finger leaves before its click, which a long press never delivers.
            "pointerleave" if !is_mouse => self.press.iter_mut().for_each(|press| press._hold = None),
            _ => (self.press, self.mouse, self.hovered) = (None, None, None),
        }
        true
    }

    /// Moves the point of the pressed slider to the pointer. Returns false if no slider is pressed.
    fn slide(&self, props: &StageProps, at: Point) -> bool {
        let spot = self.press.as_ref().and_then(|press| press.spot.as_ref());
        let Some((Spot { from, to, .. }, index)) = spot.zip(spot.and_then(spots::slider)) else { return false };
        let percent = (100.0 * (at.x - from.x) / (to.x - from.x)).clamp(0.0, 100.0).round();
        props.dispatch.emit(ViewMsg::Annotate(Edit::Place(index, percent as u8)));
        true
    }

    /// Returns the way of the pointer, once it is more than a click.
    fn stroke(&self, model: &Model) -> Option<&Stroke> {
        let press = self.press.as_ref().filter(|press| press.spot.as_ref().and_then(spots::slider).is_none())?;
        Some(&press.stroke).filter(|stroke| stroke.is_drawn() && may_draw(model))
    }

    /// Opens the request of a client that was dragged onto a node, or else partitions the nodes along the stroke.
    /// Returns false after a click.
    fn end_stroke(&mut self, props: &StageProps, at: Point) -> bool {
        let model = props.snapshot.model.borrow();
        if self.stroke(&model).is_none() {
            return false;
        }
        let Some(Press { stroke, spot, .. }) = self.press.take() else { return false };
        if let Some(client) = spot.filter(|spot| matches!(spot.selects, Selection::Client(_))) {
            let target = self.spot_at(at, Spot::FINGER).map(|index| self.sheet.spots[index].selects.clone());
            drop(model);
            if let Some(Selection::Node(node)) = target {
                self.activate(props, Some(client));
                self.via = Some(node);
            }
            return true;
        }
        let place = |node: &NodeId| Some((node.clone(), self.spot(&(Selection::Node(node.clone()), 0))?.middle()));
        let side = stroke.cuts_off(&Vec::from_iter(model.view.nodes.iter().filter_map(|node| place(&node.node))));
        let partition = Tool::Split.actions(&side, model.view.nodes.len(), |_| false).ok();
        let partition = partition.filter(|actions| model.focus.forbidden(actions).is_none());
        drop(model);
        partition.into_iter().for_each(|actions| props.dispatch.emit(ViewMsg::Do(actions)));
        true
    }

    fn click(&mut self, props: &StageProps, event: &MouseEvent) {
        let Some(press) = self.press.take() else { return };
        let is_marking = event.shift_key() || event.ctrl_key() || event.meta_key();
        match press.spot {
            Some(Spot { selects: Selection::Node(node), .. }) if is_marking => {
                props.dispatch.emit(ViewMsg::ToggleMark(node));
            }
            spot => self.activate(props, spot),
        }
    }

    /// Selects a spot or the background, and opens its menu if it has one.
    fn activate(&mut self, props: &StageProps, spot: Option<Spot>) {
        let selection = spot.as_ref().map(|spot| spot.selects.clone()).unwrap_or_default();
        if !matches!(selection, Selection::Node(_)) {
            props.dispatch.emit(ViewMsg::Mark(Vec::new()));
        }
        self.via = None;
        self.menu = spot.filter(|_| menu::title(&props.snapshot.model.borrow(), &selection).is_some());
        let msg = match selection {
            Selection::Client(name) => CLIENTS.into_iter().find(|client| *client == name).map(ViewMsg::Asker),
            // Selecting a message would turn the drawing to its key.
            Selection::Message(_) => None,
            Selection::Handle(Handle::Event(name)) => Some(ViewMsg::Annotate(Edit::Pick(name))),
            Selection::Handle(Handle::Point(_)) => None,
            other => Some(ViewMsg::Select(other)),
        };
        msg.into_iter().for_each(|msg| props.dispatch.emit(msg));
    }
}
