//! The channel to a Web Worker. Values are serialised and their buffers transferred. Messages are queued until the
//! Worker is ready, so sending never blocks.

use std::cell::RefCell;
use std::rc::Rc;

use js_sys::{Array, Function, Reflect, Uint8Array};
use serde::Serialize;
use serde::de::DeserializeOwned;
use wasm_bindgen::prelude::*;
use web_sys::{MessageEvent, Worker, WorkerOptions, WorkerType};

/// The script of the simulator Worker, which the build puts beside the page.
pub(crate) const CLUSTER: &str = "./worker_loader.js";
/// The script of the exercises' Worker.
pub(crate) const HOMEWORK: &str = "./homework_loader.js";
/// The script of the Worker that judges a lab.
pub(crate) const LAB_ENGINE: &str = "./lab-engine_loader.js";
/// The script of the file Worker.
pub(crate) const FILES: &str = "./files_loader.js";

/// A channel to a Worker. Dropping it terminates the Worker.
pub(crate) struct Link {
    channel: Rc<Channel>,
    // Dropping these would remove the handlers.
    _on_message: Closure<dyn FnMut(MessageEvent)>,
    _on_error: Closure<dyn FnMut(JsValue)>,
}

struct Channel {
    worker: Worker,
    /// Messages queued until the Worker is ready; `None` afterwards.
    waiting: RefCell<Option<Vec<Uint8Array>>>,
}

impl Link {
    /// Starts a Worker. `receive` is called with each of its messages, and with `None` if it fails.
    ///
    /// # Errors
    /// Returns the browser's error if the Worker cannot be started.
    pub(crate) fn open<T: DeserializeOwned>(
        script: &str,
        receive: impl Fn(Option<T>) + Clone + 'static,
    ) -> Result<Self, String> {
        let options = WorkerOptions::new();
        options.set_type(WorkerType::Module);
        let worker = started_early(script).map_or_else(|| Worker::new_with_options(script, &options), Ok);
        let worker = worker.map_err(|error| format!("{error:?}"))?;
        let channel = Rc::new(Channel { worker, waiting: RefCell::new(Some(Vec::new())) });
        let (broken, listening) = (receive.clone(), Rc::clone(&channel));
        let on_message = Closure::<dyn FnMut(MessageEvent)>::new(move |message: MessageEvent| {
            // The Worker's first message shows that it is ready.
            listening.waiting.take().into_iter().flatten().for_each(|bytes| listening.post(&bytes));
            let bytes = Uint8Array::new(&message.data()).to_vec();
            receive(Some(postcard::from_bytes(&bytes).expect("the UI and the Worker are from the same build")));
        });
        let on_error = Closure::<dyn FnMut(JsValue)>::new(move |_| broken(None));
        channel.worker.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        channel.worker.set_onerror(Some(on_error.as_ref().unchecked_ref()));
        Ok(Self { channel, _on_message: on_message, _on_error: on_error })
    }

    /// Sends a value to the Worker.
    pub(crate) fn say(&self, value: &impl Serialize) {
        self.pass_on(&postcard::to_allocvec(value).expect("messages are serialisable"));
    }

    /// Sends a message that is already serialised.
    pub(crate) fn pass_on(&self, message: &[u8]) {
        let bytes = Uint8Array::from(message);
        match &mut *self.channel.waiting.borrow_mut() {
            Some(waiting) => waiting.push(bytes),
            None => self.channel.post(&bytes),
        }
    }
}

/// Takes over a Worker that `boot.js` has started. That leaves a function under the name of its script.
fn started_early(script: &str) -> Option<Worker> {
    let take: Function = Reflect::get(&js_sys::global(), &script.into()).ok()?.dyn_into().ok()?;
    take.call0(&JsValue::UNDEFINED).ok()?.dyn_into().ok()
}

impl Channel {
    fn post(&self, bytes: &Uint8Array) {
        let transfer = Array::of1(&bytes.buffer());
        self.worker.post_message_with_transfer(&bytes.buffer(), &transfer).expect("a fresh buffer can be transferred");
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        self.channel.worker.terminate();
    }
}
