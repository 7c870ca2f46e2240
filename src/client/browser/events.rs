//! The browser's events, as futures and streams.

use std::future::ready;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::stream::{self, Stream, StreamExt};
use wasm_bindgen::prelude::*;
use web_sys::MessageChannel;

use crate::base::browser::{Listener, sleep};
use crate::base::{Notifier, Value};
use crate::client::signals::unless;
use crate::web::lifecycle::is_hidden;

/// The events after which a back-off is outdated.
pub(crate) fn resumes() -> impl Stream<Item = ()> {
    let global = Value(js_sys::global().into());
    let shown = events(global.field("document"), "visibilitychange").filter(|()| ready(!is_hidden()));
    stream::select(events(global, "online"), shown)
}

pub(crate) fn is_offline() -> bool {
    Value(js_sys::global().into()).field("navigator").field("onLine").boolean() == Some(false)
}

/// Events that come while the stream is not polled count as one.
fn events(target: Value, event: &'static str) -> impl Stream<Item = ()> {
    let notifier = Rc::<Notifier>::default();
    let (first, notified) = (notifier.listen(), Rc::clone(&notifier));
    let listener = Listener::new(target.0, event, move |_| notified.notify());
    stream::unfold((first, notifier, listener), async |(next, notifier, listener)| {
        next.await.ok().map(|()| ((), (notifier.listen(), notifier, listener)))
    })
}

/// Resolves in a later task of the event loop. It uses a message, because a hidden page's timers may be a minute late.
pub(crate) async fn next_task() {
    // WebKit loses the message if its network process dies.
    let lost = sleep(Duration::from_millis(50));
    let Ok(channel) = MessageChannel::new() else { return lost.await };
    let mut messages = pin!(events(Value(channel.port1().into()), "message"));
    channel.port1().start();
    // If posting fails, the timer ends the wait.
    let _ = channel.port2().post_message(&JsValue::NULL);
    unless(lost, messages.next()).await;
    channel.port1().close();
}
