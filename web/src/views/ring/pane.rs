//! The Ring view: the canvas, overlaid with a transparent button for each node and client. It has one tab stop, and
//! the arrow keys move round the ring. Dragging marks nodes, and clicking selects a link or a message.

use quorate_core::id::NodeId;
use quorate_core::time::Time;
use wasm_bindgen::JsCast;
use web_sys::{Element, PointerEvent};
use yew::prelude::*;

use super::labels::Area;
use super::layout::{LINKED_NODES_MAX, Layout};
use super::navigation::{focus, node_key};
use super::node_style::Face;
use super::nodes::{self, Disc};
use super::ownership::Shares;
use super::positions::Places;
use super::{draw, facts, large_cluster, links, traffic};
use crate::model::{Model, NodeStatus, Selection};
use crate::platform::browser::now_ms;
use crate::render::draw_list::Point;
use crate::views::common::canvas::{Canvas, CanvasContent, Subject};
use crate::views::common::drawing::Size;
use crate::views::common::msg::{Dispatch, ViewMsg};
use crate::views::common::props::StageProps;

/// The distance in pixels below which a drag counts as a click.
const DRAG_MIN: f64 = 6.0;
/// The hit radius of a message in pixels, for mouse and for touch.
const MESSAGE_REACH: f64 = 12.0;
const MESSAGE_REACH_TOUCH: f64 = 22.0;
/// The hit radius of a link in pixels, for mouse and for touch.
const LINK_REACH: f64 = 8.0;
const LINK_REACH_TOUCH: f64 = 18.0;

/// A message to the pane.
pub enum Msg {
    /// The canvas was resized.
    Sized((f64, f64)),
    /// Messages became too fast or too many to draw individually (true), or stopped being so.
    Flow(bool),
    /// The node with this index received the focus.
    Focused(usize),
    /// A pointer was pressed on the background.
    Down(PointerEvent),
    /// A pointer moved.
    Moved(PointerEvent),
    /// A pointer was released.
    Up(PointerEvent),
    /// The pointer was cancelled.
    Lost,
    /// Focus this node as soon as it has a button.
    Follow(NodeId),
}

/// The Ring view.
#[derive(Default)]
pub struct RingPane {
    size: (f64, f64),
    flow: bool,
    /// The index of the node that is the tab stop.
    stop: usize,
    /// The start and the current position of a drag.
    drag: Option<(Point, Point)>,
    ground: NodeRef,
    /// The node to focus after the next render.
    followed: Option<NodeId>,
}

impl Component for RingPane {
    type Message = Msg;
    type Properties = StageProps;

    fn create(_: &Context<Self>) -> Self {
        Self::default()
    }

    fn update(&mut self, context: &Context<Self>, msg: Msg) -> bool {
        match msg {
            Msg::Sized(size) => self.size = size,
            Msg::Flow(flow) => self.flow = flow,
            Msg::Focused(index) => self.stop = index,
            Msg::Down(event) => return self.down(&event),
            Msg::Moved(event) => return self.moved(&event),
            Msg::Up(event) => self.up(context, &event),
            Msg::Lost => self.drag = None,
            Msg::Follow(node) => self.followed = Some(node),
        }
        true
    }

    fn rendered(&mut self, _: &Context<Self>, _: bool) {
        let is_there = |node: &mut NodeId| focus(&self.ground, |name| name == node.as_str());
        self.followed.take_if(is_there);
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let props = context.props();
        let model = props.snapshot.model.borrow();
        let layout = self.layout(&model);
        let on = context.link();
        let clients = layout.clients.iter().zip(model.clients()).filter(|_| self.is_measured() && !model.is_real);
        html! {
            <div class="ring-view">
                <div class="ground" ref={self.ground.clone()}
                    onpointerdown={on.callback(Msg::Down)} onpointermove={on.callback(Msg::Moved)}
                    onpointerup={on.callback(Msg::Up)} onpointercancel={on.callback(|_: PointerEvent| Msg::Lost)}>
                    <Canvas subject={Subject::Animated(canvas_content)} snapshot={props.snapshot.clone()} theme={props.theme}
                        reduced_motion={props.reduced_motion} on_size={on.callback(Msg::Sized)} on_flow={on.callback(Msg::Flow)} />
                    {for clients.map(|(area, name)| client(&props.tell, *area, name))}
                    <div class="nodes" role="group"
                        aria-label="Nodes: arrow keys move round the ring, Enter inspects one, Space marks it">
                        {for self.nodes(context, &model, &layout)}
                    </div>
                    {self.lasso()}
                </div>
                {self.notice(props, &model)}
                <ul class="spoken" aria-label="Ring in words">
                    {for facts::words(&model).into_iter().map(|line| html! { <li>{line}</li> })}
                </ul>
            </div>
        }
    }
}

impl RingPane {
    fn layout(&self, model: &Model) -> Layout {
        Layout::of(model, Size::new(self.size.0, self.size.1))
    }

    /// Returns true once the stage has a size. Nothing can be positioned before that.
    fn is_measured(&self) -> bool {
        self.size.0 > 0.0
    }

    /// Renders all nodes, or only the notable ones in a large cluster.
    fn nodes(&self, context: &Context<Self>, model: &Model, layout: &Layout) -> Vec<Html> {
        if !self.is_measured() {
            return Vec::new();
        }
        let discs = nodes::discs(model, layout, &Shares::of(&model.view.ring));
        let stop = discs.iter().position(|disc| disc.index == self.stop).unwrap_or(0);
        discs.iter().enumerate().map(|(place, disc)| self.node(context, disc, place == stop)).collect()
    }

    fn node(&self, context: &Context<Self>, disc: &Disc, is_stop: bool) -> Html {
        let on = context.link();
        let (face, node, index) = (&disc.face, disc.face.node.clone(), disc.index);
        let onclick = context.props().tell.reform(move |event| clicked(&node, &event));
        let onkeydown = {
            let (props, ground, follow) = (context.props().clone(), self.ground.clone(), on.callback(Msg::Follow));
            Callback::from(move |event| match node_key(&props, index, &event) {
                Some(goal) if !focus(&ground, |name| name == goal.as_str()) => {
                    // In a large cluster only some nodes have a button, but the selected one always does.
                    props.tell.emit(ViewMsg::Select(Selection::Node(goal.clone())));
                    follow.emit(goal);
                }
                _ => {}
            })
        };
        let onfocus = on.callback(move |_: FocusEvent| Msg::Focused(index));
        let style = position(Area::around(disc.at, 2.0 * disc.radius, 2.0 * disc.radius));
        html! {
            <button key={index} class={classes(face)} {style} {onclick} {onkeydown} {onfocus}
                tabindex={if is_stop { "0" } else { "-1" }}
                aria-label={face.description()} aria-pressed={face.is_marked.to_string()} data-node={face.node.to_string()} />
        }
    }

    fn notice(&self, props: &StageProps, model: &Model) -> Html {
        if let Some(reason) = &props.failure {
            return html! { <p class="notice bad" role="alert">{reason}</p> };
        }
        if model.frames == 0 {
            return html! { <p class="notice">{"Starting the cluster …"}</p> };
        }
        if self.flow && model.is_real {
            return html! { <p class="notice">{"Links show traffic, not single messages."}</p> };
        }
        if self.flow {
            let links = if model.view.nodes.len() > LINKED_NODES_MAX {
                "links with data are drawn."
            } else {
                "wide links are busy links."
            };
            return html! { <p class="notice">{"Too fast to follow single messages: "}{links}</p> };
        }
        html! {}
    }

    fn lasso(&self) -> Html {
        let Some((from, to)) = self.drag.filter(|(from, to)| from.distance(*to) >= DRAG_MIN) else { return html! {} };
        let style = format!(
            "left:{:.0}px;top:{:.0}px;width:{:.0}px;height:{:.0}px",
            from.x.min(to.x),
            from.y.min(to.y),
            (to.x - from.x).abs(),
            (to.y - from.y).abs()
        );
        html! { <div class="lasso" {style}></div> }
    }

    fn place_of(&self, event: &PointerEvent) -> Option<Point> {
        let ground = self.ground.cast::<Element>()?.get_bounding_client_rect();
        Some(Point::new(f64::from(event.client_x()) - ground.left(), f64::from(event.client_y()) - ground.top()))
    }

    fn down(&mut self, event: &PointerEvent) -> bool {
        let on_a_button = event.target().and_then(|target| target.dyn_into::<Element>().ok());
        let on_a_button =
            on_a_button.is_some_and(|element| element.closest(".node, .chooses").is_ok_and(|button| button.is_some()));
        if on_a_button || event.button() != 0 {
            return false;
        }
        let place = self.place_of(event);
        self.drag = place.map(|place| (place, place));
        if let Some(ground) = self.ground.cast::<Element>() {
            // If the capture fails, a drag simply ends when it leaves the stage.
            drop(ground.set_pointer_capture(event.pointer_id()));
        }
        false
    }

    fn moved(&mut self, event: &PointerEvent) -> bool {
        let (Some((from, _)), Some(to)) = (self.drag, self.place_of(event)) else { return false };
        self.drag = Some((from, to));
        true
    }

    fn up(&mut self, context: &Context<Self>, event: &PointerEvent) {
        let (Some((from, _)), Some(to)) = (self.drag.take(), self.place_of(event)) else { return };
        let props = context.props();
        let model = props.snapshot.model.borrow();
        let layout = self.layout(&model);
        if from.distance(to) >= DRAG_MIN {
            let inside = |place: &Point| {
                (from.x.min(to.x)..=from.x.max(to.x)).contains(&place.x)
                    && (from.y.min(to.y)..=from.y.max(to.y)).contains(&place.y)
            };
            let nodes = model.view.nodes.iter().zip(&layout.nodes).filter(|(_, place)| inside(place));
            props.tell.emit(ViewMsg::Mark(nodes.map(|(node, _)| node.node.clone()).collect()));
            return;
        }
        let bar = large_cluster::node_at(&layout, to)
            .filter(|_| !layout.is_labelled())
            .and_then(|index| model.view.nodes.get(index));
        if let Some(node) = bar {
            return props.tell.emit(clicked(&node.node, event));
        }
        let is_touch = event.pointer_type() == "touch";
        let reach = if is_touch { LINK_REACH_TOUCH } else { LINK_REACH };
        let places = Places::new(&layout, &model);
        let now = if props.reduced_motion { model.playback.now } else { model.now(now_ms()) };
        let message_reach = if is_touch { MESSAGE_REACH_TOUCH } else { MESSAGE_REACH };
        if !self.flow
            && let Some(message) = traffic::message_at(&model, &places, now, to, message_reach)
        {
            return props.tell.emit(ViewMsg::Select(Selection::Message(message)));
        }
        let link = links::link_at(&model, &places, to, reach);
        let selection = link.map_or(Selection::Nothing, |(a, b)| Selection::Link(a.clone(), b.clone()));
        props.tell.emit(ViewMsg::Mark(Vec::new()));
        props.tell.emit(ViewMsg::Select(selection));
    }
}

/// Maps a click on a node to a message.
fn clicked(node: &NodeId, event: &MouseEvent) -> ViewMsg {
    let more = event.shift_key() || event.ctrl_key() || event.meta_key();
    if more { ViewMsg::ToggleMark(node.clone()) } else { ViewMsg::Select(Selection::Node(node.clone())) }
}

fn classes(face: &Face) -> Classes {
    let standing = match face.standing {
        NodeStatus::Alive if face.is_paused => "paused",
        NodeStatus::Alive => "alive",
        NodeStatus::NotReady => "starting",
        NodeStatus::Suspected => "suspected",
        NodeStatus::Dead => "given-up",
        NodeStatus::Leaving => "leaving",
        NodeStatus::Crashed => "crashed",
        NodeStatus::Stopped => "stopped",
    };
    classes!(
        "node",
        standing,
        face.is_replica.then_some("replica"),
        face.is_selected.then_some("selected"),
        face.is_marked.then_some("marked")
    )
}

/// Returns the CSS that puts an element on an area of the canvas. Moving it causes no layout.
fn position(area: Area) -> String {
    let (Point { x, y }, width, height) = (area.from, area.width(), area.height());
    format!("translate:{x:.1}px {y:.1}px;width:{width:.1}px;height:{height:.1}px")
}

/// Renders the button that makes a client send the next request.
fn client(dispatch: &Dispatch, area: Area, name: &'static str) -> Html {
    let onclick = dispatch.reform(move |event: MouseEvent| {
        event.stop_propagation();
        ViewMsg::Asker(name)
    });
    let label = format!("Send the next request as {name}");
    html! { <button class="chooses" style={position(area)} {onclick} tabindex="-1" aria-label={label.clone()} title={label} /> }
}

fn canvas_content(model: &Model, (width, height): (f64, f64), now: Time) -> CanvasContent {
    draw::canvas_content(model, Size::new(width, height), now)
}
