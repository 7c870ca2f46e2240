//! Failures that a navigation may have caused.
//!
//! Firefox and WebKit fail a page's requests as soon as a navigation begins, long before `pagehide`. A handler sees an
//! ordinary network error. No event says whether the page will stay, as it does for a download. So such a failure is
//! *excused*: it is not counted, and the message is ready for other pages. This one takes nothing from the queue for a
//! while. If it is still there afterwards, it tries again.
//!
//! In every browser, an attempt is excused if it overlaps the half second after `beforeunload`, or 10 s in WebKit, and
//! `message-failed` does not fire. A server's refusal that `replay` reports always counts. So does a failure in a worker,
//! which gets no `beforeunload`.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use futures_util::FutureExt;

use crate::base::doubled;
use crate::model::message::count;
use crate::model::{Notification, RowAddress};
use crate::runtime::core::Core;

/// How often a page excuses one message. Without a limit, a handler that starts a download and fails would never stop.
const MOST_EXCUSES: u64 = 5;
/// The pause after a message's first excuse and the longest one, in milliseconds.
const FIRST_PAUSE: f64 = 1_000.0;
const LONGEST_PAUSE: f64 = 8_000.0;

#[derive(Default)]
pub(crate) struct Leaving {
    /// How many navigations have begun, and how many of them are too old to fail a new request.
    begun: Cell<u64>,
    over: Cell<u64>,
    /// A row for each excuse.
    excused: RefCell<Vec<RowAddress>>,
    paused: RefCell<Vec<Rc<str>>>,
}

impl Leaving {
    /// What an attempt keeps from its start, for [`Core::excuse`].
    pub(crate) fn past_navigations(&self) -> u64 {
        self.over.get()
    }

    pub(crate) fn is_paused(&self, queue: &Rc<str>) -> bool {
        self.paused.borrow().contains(queue)
    }
}

impl Core {
    pub(crate) fn note_navigation(self: &Rc<Self>, duration: f64) {
        self.leaving.begun.update(|count| count + 1);
        let end = |core: &Self| core.leaving.over.update(|count| count + 1);
        if duration > 0.0 { self.after(duration, end) } else { end(self) }
    }

    /// Excuses the failure of a row if its attempt has overlapped a navigation. Returns whether it did.
    pub(crate) fn excuse(self: &Rc<Self>, queue: &Rc<str>, row: RowAddress, past_navigations: u64) -> bool {
        let leaving = &self.leaving;
        let earlier = count(leaving.excused.borrow().iter().filter(|other| **other == row).count());
        if leaving.begun.get() == past_navigations || earlier >= MOST_EXCUSES {
            return false;
        }
        leaving.excused.borrow_mut().push(row);
        if !leaving.is_paused(queue) {
            self.pause_queue(Rc::clone(queue), doubled(FIRST_PAUSE, earlier, LONGEST_PAUSE));
        }
        true
    }

    fn pause_queue(self: &Rc<Self>, queue: Rc<str>, duration: f64) {
        self.leaving.paused.borrow_mut().push(Rc::clone(&queue));
        self.after(duration, move |core| {
            core.leaving.paused.borrow_mut().retain(|other| *other != queue);
            let mut notification = Notification::default();
            notification.touch_all(&queue);
            notification.enqueue(&queue);
            core.publish_locally(&notification);
        });
    }

    /// Runs `step` after so many milliseconds of real time, if the database is still open.
    fn after(self: &Rc<Self>, duration: f64, step: impl FnOnce(&Self) + 'static) {
        let core = Rc::downgrade(self);
        let task = self.host.pulse.timer.sleep(duration).map(move |()| {
            if let Some(core) = core.upgrade() {
                step(&core);
            }
        });
        (self.host.spawn)(task.boxed_local());
    }
}
