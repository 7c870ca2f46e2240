//! Hints between the contexts of an origin, by a BroadcastChannel. What they say is in the database; a hint that is lost costs time only.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;

use gloo_timers::callback::Timeout;
use wasm_bindgen::prelude::*;
use web_sys::{BroadcastChannel, MessageEvent};

use crate::base::browser::close;
use crate::model::Notification;

/// A commit is told at once. Those that follow within so many milliseconds are told together: a post costs as much as a write.
const TOGETHER: u32 = 25;
/// The same for commits that bring nobody work. Each post wakes every other tab, which slows down tabs that share a backlog.
const IDLE_DELAY: u32 = 100;

fn patience(notification: &Notification) -> u32 {
    if notification.enqueued.is_empty() && !notification.outgoing { IDLE_DELAY } else { TOGETHER }
}

/// A channel that is closed when this is dropped. Does nothing where there are no channels.
pub(crate) struct Wake {
    line: Rc<Line>,
    _on_message: Closure<dyn FnMut(MessageEvent)>,
}

struct Line {
    channel: Option<BroadcastChannel>,
    to_js: fn(&Notification) -> JsValue,
    waiting: RefCell<Notification>,
    /// Runs from the last post on, for so many milliseconds.
    pause: RefCell<Option<(Timeout, u32)>>,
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
        Self {
            line: Rc::new(Line { channel, to_js, waiting: RefCell::default(), pause: RefCell::default() }),
            _on_message: on_message,
        }
    }

    pub(crate) fn notify(&self, notification: &Notification) {
        if notification.released || notification.role.is_some() {
            // Somebody waits for it, and it is alone in its notice.
            self.line.send(notification);
            return;
        }
        self.line.waiting.borrow_mut().merge(notification);
        let may_wait = self.line.pause.borrow().as_ref().is_some_and(|(_, length)| *length <= patience(notification));
        // This context may be gone in a moment: the others are to know what they have to wait for.
        if notification.due.is_some() || notification.hop || !may_wait {
            self.line.post();
        }
    }

    /// Tells what waits to be told.
    pub(crate) fn flush(&self) {
        self.line.post();
    }
}

impl Line {
    fn post(self: &Rc<Self>) {
        let notification = self.waiting.take();
        let pause = (!notification.is_empty()).then(|| {
            self.send(&notification);
            let (line, length) = (Rc::clone(self), patience(&notification));
            (Timeout::new(length, move || line.post()), length)
        });
        self.pause.replace(pause);
    }

    fn send(&self, notification: &Notification) {
        if let Some(channel) = &self.channel {
            // A closed channel has nobody to tell.
            let _ = channel.post_message(&(self.to_js)(notification));
        }
    }
}

impl Drop for Wake {
    fn drop(&mut self) {
        self.line.post();
        self.line.pause.take();
        if let Some(channel) = &self.line.channel {
            channel.set_onmessage(None);
            close(channel);
        }
    }
}
