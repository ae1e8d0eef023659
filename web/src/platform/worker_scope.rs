//! A Web Worker's end of the channel to the page. Each message is one transferred buffer of postcard.

use js_sys::{Array, Uint8Array};
use serde::Serialize;
use serde::de::DeserializeOwned;
use wasm_bindgen::prelude::*;
use web_sys::{DedicatedWorkerGlobalScope, MessageEvent};

/// Returns the global object of this Worker.
#[must_use]
pub fn scope() -> DedicatedWorkerGlobalScope {
    js_sys::global().unchecked_into()
}

/// Calls `receive` with each message of the page, until the page terminates the Worker.
///
/// # Panics
/// If the page is from another build.
pub fn listen<T: DeserializeOwned>(mut receive: impl FnMut(T) + 'static) {
    let on_message = Closure::<dyn FnMut(MessageEvent)>::new(move |message: MessageEvent| {
        let bytes = Uint8Array::new(&message.data()).to_vec();
        receive(postcard::from_bytes(&bytes).expect("the UI and the Worker are from the same build"));
    });
    scope().set_onmessage(Some(on_message.as_ref().unchecked_ref()));
    on_message.forget();
}

/// Sends a message to the page, and returns its size in bytes. The first one shows that the Worker is ready.
///
/// # Panics
/// If the message cannot be serialised.
pub fn post(message: &impl Serialize) -> usize {
    let bytes = postcard::to_allocvec(message).expect("messages are serialisable");
    let buffer = Uint8Array::from(bytes.as_slice()).buffer();
    scope().post_message_with_transfer(&buffer, &Array::of1(&buffer)).expect("a fresh buffer can be transferred");
    bytes.len()
}
