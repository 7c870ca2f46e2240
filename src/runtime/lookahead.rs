//! A *lookahead*: messages of many lanes that one reader takes in one storage transaction, because its handlers are
//! quicker than a commit. It calls the handler for one after the other, and their commits share the next storage
//! transaction. One [cover](crate::context::group_locks::cover) stands in for the locks of their groups.
//!
//! It ends after [`LONGEST`], and as soon as anything could notice it: a call in this context, or news from another.
//! Then the messages that are left go back untouched, the commits go on, and a running handler gets its group's own lock.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::future::select;

use crate::base::{CollectVec, Instant, Notifier};
use crate::context::group_locks::cover::{COVERED, cover_of};
use crate::model::Notification;
use crate::rules::poison::{Attempt, EndAttempt};
use crate::rules::removal::Marks;
use crate::runtime::core::Core;
use crate::runtime::transaction::Transaction;
use crate::verbs::receive::{Receive, Received};
use crate::verbs::receive_ahead::ReceiveAhead;
use crate::work::{Purpose, typed};

/// The most milliseconds for which messages stay taken ahead, and commits wait.
pub(crate) const LONGEST: f64 = 20.0;

pub(crate) type Lookaheads = RefCell<Vec<Weak<Lookahead>>>;

/// Its task and its transactions keep it, and with it the cover.
pub(crate) struct Lookahead {
    core: Rc<Core>,
    queue: Rc<str>,
    /// It holds the groups of the messages that are left by this number, and the cover too.
    pub(super) number: u64,
    left: RefCell<VecDeque<Received>>,
    /// The transaction that got its last message, and when the first did.
    last: RefCell<Weak<Transaction>>,
    since: Cell<Option<Instant>>,
    is_over: Cell<bool>,
    ending: Notifier,
    /// It is only ever dropped.
    gone: Notifier,
}

impl Drop for Lookahead {
    fn drop(&mut self) {
        self.core.locks.release(self.number);
        self.core.locks.finish(self.number);
    }
}

impl Lookahead {
    pub(crate) fn new(core: &Rc<Core>, queue: &Rc<str>) -> Rc<Self> {
        Rc::new(Self {
            core: Rc::clone(core),
            queue: Rc::clone(queue),
            number: core.unique(),
            left: RefCell::default(),
            last: RefCell::default(),
            since: Cell::new(None),
            is_over: Cell::new(false),
            ending: Notifier::default(),
            gone: Notifier::default(),
        })
    }

    /// False: the reader has to take one message at a time.
    pub(crate) async fn take_cover(&self) -> bool {
        if self.core.is_yielding(&self.queue) {
            return false;
        }
        let Some(cover) = cover_of(self.reader()) else { return false };
        self.core.locks.take_cover(&cover, self.number).await
    }

    /// The number in its marks.
    pub(super) fn reader(&self) -> u64 {
        COVERED + self.core.salt + self.number
    }

    /// Receives from up to `most` lanes behind the commit of `after`, and returns how many the reader may have.
    pub(super) async fn receive(self: &Rc<Self>, receive: Receive, after: u64, most: usize) -> usize {
        let core = &self.core;
        core.lookaheads.borrow_mut().retain(|other| other.strong_count() > 0);
        core.lookaheads.borrow_mut().push(Rc::downgrade(self));
        let (holding, handled) = oneshot::channel();
        let handled = Cell::new(Some(handled));
        let verb = ReceiveAhead { receive, after, most, holder: self.number, reader: self.reader(), handled };
        let ran = core.commit(Rc::new(verb), Purpose::Successor(self.number), self.number, None, None).await;
        // The pool's own receive meets the same error, and knows what to do about it.
        let taken: Vec<Received> = ran.ok().and_then(|ran| typed(ran.output).ok()).unwrap_or_default();
        let firsts = taken.iter().filter_map(|received| received.consumes.first());
        let groups: Vec<_> = firsts.map(|first| Rc::clone(&first.group)).collect_vec();
        if groups.is_empty() {
            return 0;
        }
        let Some(cover) = cover_of(self.reader()) else { return 0 };
        let usable = core.locks.count_uncontested(&cover, &groups).await;
        self.left.replace(taken.into());
        (core.host.spawn)(Box::pin(Rc::clone(self).wind_up(holding)));
        // The first is handled in any case, as the only message of a successor would be.
        let usable = if self.is_over.get() { usable.min(1) } else { usable };
        if usable == 0 {
            self.end();
        }
        usable
    }

    /// Whether the reader may have another message.
    pub(crate) fn is_open(&self) -> bool {
        !self.is_over.get() && self.since.get().is_some_and(|since| self.core.host.pulse.clock.now() - since < LONGEST)
    }

    /// The next message, whose group `transaction` holds from now on.
    pub(super) fn hand_out(&self, transaction: &Rc<Transaction>, number: u64) -> Option<Received> {
        let hands_out = |next: &mut Received| {
            next.consumes.first().is_some_and(|first| self.core.locks.hand_out(&first.group, self.number, number))
        };
        let next = self.left.borrow_mut().pop_front_if(hands_out)?;
        self.last.replace(Rc::downgrade(transaction));
        self.since.set(self.since.get().or_else(|| Some(self.core.host.pulse.clock.now())));
        Some(next)
    }

    pub(crate) fn end(&self) {
        self.is_over.set(true);
        self.ending.notify();
    }

    /// It is cancelled once the commits are stored, and the other groups are free.
    pub(crate) fn gone(&self) -> oneshot::Receiver<()> {
        self.gone.listen()
    }

    /// Dropping `holding` lets the commits go on.
    async fn wind_up(self: Rc<Self>, holding: oneshot::Sender<()>) {
        let core = &self.core;
        if !self.is_over.get() {
            select(self.ending.listen(), core.host.pulse.timer.sleep(LONGEST)).await;
            self.end();
        }
        if let Some(last) = self.last.take().upgrade() {
            last.uncover();
        }
        let sides: Vec<_> = self.left.take().iter().filter_map(|left| Some(left.consumes.first()?.side)).collect_vec();
        if sides.is_empty() {
            return;
        }
        let marks = Marks { reader: self.reader(), sides: sides.clone(), applied: Some(0), skipped: None };
        let given_back = core.commit_first(Rc::new(EndAttempt { sides, marks, attempt: Attempt::Unused }), self.number);
        drop(holding);
        // If this can't be stored, the marks stay as after a crash. Until then the cover keeps others from thinking so.
        let _ = given_back.await;
        core.locks.release(self.number);
        self.announce();
    }

    /// Tells the live lists about a change that no commit announces.
    pub(super) fn announce(&self) {
        let mut notification = Notification::default();
        notification.touch(&self.queue);
        self.core.announce(&notification);
    }
}

impl Core {
    fn lookaheads(&self) -> Vec<Rc<Lookahead>> {
        self.lookaheads.borrow().iter().filter_map(Weak::upgrade).collect_vec()
    }

    /// Before a write: gives back the messages that it may cancel or overtake.
    pub(crate) fn end_lookaheads(&self) {
        for lookahead in self.lookaheads() {
            lookahead.end();
        }
    }

    /// Before a read: waits until it can see the commits of all handlers that have ended, and no message taken ahead.
    /// A lookahead that has called no handler yet goes on, or a live list would end each one by reading after its commit.
    pub(crate) async fn settle_lookaheads(&self) {
        let mut all_gone = Vec::new();
        for lookahead in self.lookaheads().into_iter().filter(|lookahead| lookahead.since.get().is_some()) {
            lookahead.end();
            all_gone.push(lookahead.gone());
        }
        self.reads.update(|reads| reads + 1);
        for gone in all_gone {
            let _ = gone.await;
        }
    }
}
