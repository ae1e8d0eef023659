//! A WebSocket connection to a node's event stream. The caller decides whether to reconnect when it closes.

use js_sys::Array;
use quorate_core::view::WatchView;
use wasm_bindgen::prelude::*;
use web_sys::{MessageEvent, WebSocket};

/// The subprotocol offered alongside the token. Browsers require the server to select one of those offered.
const PROTOCOL: &str = "quorate";

/// An event on the connection.
pub enum LinkEvent {
    /// A message.
    Text(String),
    /// The connection has closed.
    Ended,
}

/// The connection.
pub(crate) struct Link {
    socket: WebSocket,
    // Dropping these would unregister the handlers.
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_end: Closure<dyn FnMut(JsValue)>,
}

impl Link {
    /// Starts connecting, and calls `on_event` for each message and on close.
    ///
    /// # Errors
    /// Fails if the browser rejects the URL or the subprotocols.
    pub(crate) fn open(url: &str, token: &str, on_event: impl Fn(LinkEvent) + Clone + 'static) -> Result<Self, String> {
        let protocols = Array::of1(&PROTOCOL.into());
        if !token.is_empty() {
            // Browsers cannot set headers on a WebSocket, so send the token as a subprotocol, which must be a plain
            // word.
            use base64::Engine as _;
            use base64::engine::general_purpose::URL_SAFE_NO_PAD;
            protocols.push(&format!("bearer.{}", URL_SAFE_NO_PAD.encode(token)).into());
        }
        let socket = WebSocket::new_with_str_sequence(url, &protocols).map_err(|error| format!("{error:?}"))?;
        let ended = on_event.clone();
        let on_message = Closure::<dyn FnMut(MessageEvent)>::new(move |message: MessageEvent| {
            if let Some(text) = message.data().as_string() {
                on_event(LinkEvent::Text(text));
            }
        });
        let on_end = Closure::<dyn FnMut(JsValue)>::new(move |_| ended(LinkEvent::Ended));
        socket.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        // An error is always followed by a close event.
        socket.set_onclose(Some(on_end.as_ref().unchecked_ref()));
        Ok(Self { socket, _on_message: on_message, _on_end: on_end })
    }

    /// Subscribes to keys, in addition to the default stream.
    pub(crate) fn watch(&self, wanted: &WatchView) {
        let text = serde_json::to_string(wanted).expect("all map keys are strings");
        // Ignore the error: a connection that is no longer open reports its close anyway.
        drop(self.socket.send_with_str(&text));
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.socket.set_onmessage(None);
        self.socket.set_onclose(None);
        drop(self.socket.close());
    }
}
