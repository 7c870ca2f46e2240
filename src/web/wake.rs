//! Notifications between the contexts of an origin, over a BroadcastChannel.
//!
//! They only repeat what the database says, so a lost one merely delays the other contexts. Those that follow a post
//! closely are merged, except for earlier due times, handoffs, released groups and election messages, which go at once.

use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

use gloo_timers::callback::Timeout;
use wasm_bindgen::prelude::*;
use web_sys::{BroadcastChannel, MessageEvent};

use crate::base::Instant;
use crate::base::browser::close;
use crate::model::Notification;
use crate::model::notification::STATES;

/// After a post, further notifications are merged for this many milliseconds: a post costs as much as a write.
const MERGE_DELAY: u32 = 25;
/// The same for commits that create no work. Each post wakes every other tab, which slows tabs that share a backlog.
const IDLE_MERGE_DELAY: u32 = 100;

fn merge_delay(notification: &Notification) -> u32 {
    if notification.enqueued.is_empty() && !notification.outgoing { IDLE_MERGE_DELAY } else { MERGE_DELAY }
}

/// A channel that is closed when dropped. Does nothing where BroadcastChannel is unavailable.
pub(crate) struct Wake {
    outbox: Rc<Outbox>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
}

struct Outbox {
    channel: Option<BroadcastChannel>,
    to_js: fn(&Notification) -> JsValue,
    waiting: RefCell<Notification>,
    /// When the first of the waiting notifications came.
    waiting_since: Cell<Option<Instant>>,
    /// The timer that started at the last post, and its length in milliseconds.
    pause: RefCell<Option<(Timeout, u32)>>,
    /// The due time in the last post.
    due: Cell<Option<Instant>>,
}

impl fmt::Debug for Wake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Wake")
    }
}

impl Wake {
    pub(crate) fn new(
        name: &str,
        to_js: fn(&Notification) -> JsValue,
        mut on_message: impl FnMut(JsValue) + 'static,
    ) -> Self {
        let channel = BroadcastChannel::new(&format!("pocket-broker:{name}")).ok();
        let on_message = Closure::new(move |event: MessageEvent| on_message(event.data()));
        if let Some(channel) = &channel {
            channel.set_onmessage(Some(on_message.as_ref().unchecked_ref()));
        }
        let (waiting, waiting_since, pause, due) = Default::default();
        Self { outbox: Rc::new(Outbox { channel, to_js, waiting, waiting_since, pause, due }), _on_message: on_message }
    }

    pub(crate) fn notify(&self, notification: &Notification, now: Instant) {
        if !notification.is_of_commit() {
            // Another context is waiting for this, and it can't be merged with a commit's notification.
            self.send(&(self.outbox.to_js)(notification));
            return;
        }
        self.outbox.waiting.borrow_mut().merge(notification);
        let since = self.outbox.waiting_since.get().unwrap_or(now);
        self.outbox.waiting_since.set(Some(since));
        let pause = self.outbox.pause.borrow().as_ref().map(|(_, length)| *length);
        // A hidden page's timer fires a second late, so the clock ends the pause too.
        let is_paused = |length: &u32| now - since < f64::from(*length);
        let may_wait = pause.filter(is_paused).is_some_and(|length| length <= merge_delay(notification));
        // This context may close at any moment, so the others must learn of scheduled work at once.
        // If they still wait for an earlier time, their poll at that time finds the work.
        let is_covered = |at| self.outbox.due.get().is_some_and(|posted| now < posted && posted <= at);
        if !notification.due.is_none_or(is_covered)
            || notification.hop
            || !may_wait
            || self.outbox.waiting.borrow().states.len() >= STATES
        {
            self.outbox.post();
        }
    }

    /// Posts a message at once, by itself.
    pub(crate) fn send(&self, message: &JsValue) {
        self.outbox.send(message);
    }

    /// Posts the pending notification now.
    pub(crate) fn flush(&self) {
        self.outbox.post();
    }
}

impl Outbox {
    fn post(self: &Rc<Self>) {
        let notification = self.waiting.take();
        self.waiting_since.set(None);
        self.due.set(notification.due);
        let pause = if notification.is_empty() {
            None
        } else {
            self.send(&(self.to_js)(&notification));
            let (outbox, length) = (Rc::clone(self), merge_delay(&notification));
            Some((Timeout::new(length, move || outbox.post()), length))
        };
        self.pause.replace(pause);
    }

    fn send(&self, message: &JsValue) {
        if let Some(channel) = &self.channel {
            // Posting fails on a closed channel, and a lost notification is harmless.
            let _ = channel.post_message(message);
        }
    }
}

impl Drop for Wake {
    fn drop(&mut self) {
        self.outbox.post();
        self.outbox.pause.take();
        if let Some(channel) = &self.outbox.channel {
            channel.set_onmessage(None);
            close(channel);
        }
    }
}
