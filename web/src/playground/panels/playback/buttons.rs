//! The playback controls: play, pause, step, seek and speed.

use quorate_core::sim::player::{Condition, Speed};
use web_sys::HtmlSelectElement;
use yew::prelude::*;

use super::branches::Branches;
use super::scrubber::Scrubber;
use crate::components::icon;
use crate::components::shortcuts::Shortcut;
use crate::platform::browser::value_of;
use crate::playground::msg::Msg;
use crate::playground::panels::props::PanelProps;
use crate::text::format;
use crate::views::common::msg::filter_map;

/// Renders the playback controls.
#[component]
pub fn Transport(props: &PanelProps) -> Html {
    let model = props.snapshot.model.borrow();
    let playback = model.playback;
    let does = |shortcut| props.tell.reform(move |_: MouseEvent| Msg::Shortcut(shortcut));
    let stop = Speed::ALL.iter().position(|speed| *speed == playback.speed).unwrap_or(0);
    let oninput = props.tell.reform(|event: InputEvent| {
        let chosen = value_of(&event).parse::<usize>().ok();
        Msg::Speed(chosen.and_then(|index| Speed::ALL.get(index).copied()).unwrap_or_default())
    });
    let until = filter_map(&props.tell, |event: Event| {
        let select = event.target_dyn_into::<HtmlSelectElement>()?;
        let chosen = select.value().parse::<usize>().ok().and_then(|index| Condition::ALL.get(index));
        select.set_value("");
        Some(Msg::Shortcut(Shortcut::Until(*chosen?)))
    });
    let pace = match (playback.settling, playback.seeking, playback.behind) {
        (true, ..) => "bootstrapping",
        (false, true, _) => "seeking at full speed",
        (false, false, true) => "limited by this device",
        (false, false, false) => format::pace(playback.speed),
    };
    html! {
        <section class="transport" aria-label="Time">
            <button class="icon-button" onclick={does(Shortcut::StepBack)}
                title="Step back to the previous event (←)" aria-label="Step back">
                {icon::button(Shortcut::StepBack, false)}
            </button>
            <button class="play" onclick={does(Shortcut::PlayOrPause)} title="Play or pause (Space)"
                aria-label={if playback.playing { "Pause" } else { "Play" }}>
                {icon::button(Shortcut::PlayOrPause, playback.playing)}
            </button>
            <button class="icon-button" onclick={does(Shortcut::Step)} title="Step to the next event (→)" aria-label="Step">
                {icon::button(Shortcut::Step, false)}
            </button>
            <Scrubber ..props.clone() />
            <p class="now" title="Simulated time"><b title={format::exact_moment(playback.now)}>{format::fine_moment(playback.now)}</b></p>
            <div class="speed" title={format!("Speed ([ and ]): {pace}")}>
                <input type="range" min="0" max={(Speed::ALL.len() - 1).to_string()} step="1" value={stop.to_string()} {oninput}
                    aria-label="Speed" aria-valuetext={format!("{}, {}", format::ratio(playback.speed), format::pace(playback.speed))} />
                <p class="pace"><span>{"Speed "}<b>{format::ratio(playback.speed)}</b></span><small>{pace}</small></p>
            </div>
            <select class="until" aria-label="Run until" title="Run until something happens" onchange={until}>
                <option value="" selected={true}>{"Run until …"}</option>
                {for Condition::ALL.iter().enumerate().map(|(index, condition)| html! {
                    <option value={index.to_string()}>{format::condition(*condition)}</option>
                })}
            </select>
            <Branches ..props.clone() />
        </section>
    }
}
