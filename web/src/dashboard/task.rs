//! A background task that is cancelled when its handle is dropped, so that a late response cannot reach the wrong view.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;

/// A running future.
#[must_use]
pub(crate) struct Task {
    _future: Rc<RefCell<Pin<Box<dyn Future<Output = ()>>>>>,
}

impl Task {
    /// Runs a future until it completes or the task is dropped.
    pub(crate) fn spawn(future: impl Future<Output = ()> + 'static) -> Self {
        let future: Pin<Box<dyn Future<Output = ()>>> = Box::pin(future);
        let future = Rc::new(RefCell::new(future));
        let weak = Rc::downgrade(&future);
        wasm_bindgen_futures::spawn_local(poll_fn(move |context| {
            weak.upgrade().map_or(Poll::Ready(()), |future| future.borrow_mut().as_mut().poll(context))
        }));
        Self { _future: future }
    }
}
