//! The texts beside the editor: the task with its tips, and the reference of `node`.

use yew::prelude::*;

use super::catalog::Text;

const MEMBERS: [(&str, &str); 12] = [
    ("node.id, node.ids", "This node’s ID, and those of all nodes, in the same order everywhere."),
    (
        "node.on(type, handler)",
        "The handler gets `{ src, dest, body }`, from a client or a node. It may be `async`; other handlers run while it waits.",
    ),
    (
        "node.send(dest, body)",
        "Sends a copy of a body: JSON with a `type`. A message to the node itself is never lost.",
    ),
    ("node.reply(request, body)", "Responds to a client, or to an `rpc`."),
    (
        "node.rpc(dest, body, ms)",
        "A promise of the response’s `{ src, dest, body }`. It rejects after `ms`, so catch that.",
    ),
    ("node.after(ms, f), node.every(ms, f)", "Timers. They return a function that cancels them."),
    (
        "node.now(), node.random()",
        "The node’s clock in milliseconds, which may be ahead of others; a seeded number from 0 to below 1.",
    ),
    ("node.disk.get(name)", "A copy of what was last set, synced or not, or `undefined`."),
    (
        "node.disk.set(name, value)",
        "Stores a copy of any JSON. A crash loses it, until a sync that begins afterwards has ended.",
    ),
    ("await node.disk.sync()", "Takes 5 to 20 ms. Syncs end in the order in which they began."),
    ("node.show(…)", "A short state, which is drawn at the node when a run fails."),
    ("node.log(…), console.log(…)", "A line in that run."),
];

/// Renders a text in which backticks mark code.
fn marked(text: &str) -> Html {
    let part = |(index, part): (usize, &str)| {
        if index % 2 == 1 {
            html! { <code>{part}</code> }
        } else {
            part.into()
        }
    };
    text.split('`').enumerate().map(part).collect()
}

pub(super) fn task(text: &Text, tips: usize, on_tip: Callback<MouseEvent>) -> Html {
    html! {<>
        for paragraph in &text.task { <p>{marked(paragraph)}</p> }
        <table>
            <thead><tr><th>{"Clients send"}</th><th>{"They expect"}</th></tr></thead>
            <tbody>for (request, response) in &text.requests { <tr><td><code>{request}</code></td><td><code>{response}</code></td></tr> }</tbody>
        </table>
        <h2>{"What must hold"}</h2>
        <ul>for rule in &text.rules { <li>{marked(rule)}</li> }</ul>
        <p class="aside">
            {"Four stages add faults: none; lost, duplicated and delayed messages, and skewed clocks; partitions; crashes, after which a node \
              has only what it synced. A client sends each request once. All values are integers."}
        </p>
        <ol class="lab-tips" aria-live="polite" aria-label="Tips">for tip in &text.tips[..tips] { <li>{marked(tip)}</li> }</ol>
        if tips < text.tips.len() {
            <button class="button quiet" onclick={on_tip}>{format!("Tip {} of {}", tips + 1, text.tips.len())}</button>
        }
    </>}
}

pub(super) fn reference() -> Html {
    html! {<>
        <dl>for (member, meaning) in MEMBERS { <dt><code>{member}</code></dt><dd>{marked(meaning)}</dd> }</dl>
        <p class="aside">
            {"A message usually takes 1 to 8 ms, so messages can overtake each other. An unreliable network delays some by \
              up to 300 ms. Nodes share no variables, and cannot import modules. An uncaught exception fails the run."}
        </p>
    </>}
}
