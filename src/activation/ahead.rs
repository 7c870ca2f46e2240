//! How a reader works through a [`Lookahead`]: it calls the handler for the next key without waiting for the commit.
//! While one reader does that, more readers would only compete for the storage, so the others end.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};

use futures_channel::oneshot;
use futures_util::FutureExt;

use super::attempt::Successor;
use super::pace::FEWEST;
use super::phase::Event;
use super::reader::Retries;
use super::{Activation, Call, Handled, Verdict};
use crate::base::{Instant, Value};
use crate::runtime::lookahead::Lookahead;
use crate::runtime::transaction::Transaction;

/// What is to be tried again after a commit, and the [`Handled::context`] of its call.
type Settled = (Retries, Value);

/// A reader's lookahead.
#[derive(Default)]
pub(super) struct Ahead {
    lookahead: RefCell<Weak<Lookahead>>,
    /// How many lanes it has asked for, and how many more it may hand out.
    lanes: Cell<usize>,
    left: Cell<usize>,
    /// When its first call was ready.
    began: Cell<Instant>,
    /// The commits of all of its calls but the last.
    commits: RefCell<Vec<oneshot::Receiver<Settled>>>,
    /// The result of [`Lookahead::gone`].
    gone: Cell<Option<oneshot::Receiver<()>>>,
}

impl Ahead {
    /// Waits for the lookahead that has ended, so that the next receive passes over none of its groups.
    pub(super) async fn settled(&self) -> Vec<Settled> {
        if let Some(gone) = self.gone.take() {
            let _ = gone.await;
        }
        let mut all = Vec::new();
        for commit in self.commits.take() {
            all.extend(commit.await);
        }
        all
    }
}

impl Activation {
    pub(super) fn real_time(&self) -> Instant {
        self.broker.core.host.pulse.clock.now()
    }

    /// Handles a call, and those of the lookahead for as long as each is quick. Returns the last one, which is not settled,
    /// how it has ended, and whether it was quick too. A handler that fails or reads the broker is not.
    pub(super) async fn handle_ahead(self: &Rc<Self>, mut call: Call, ahead: &Ahead) -> (Call, Option<Handled>, bool) {
        let reads = &self.broker.core.reads;
        loop {
            let began = self.real_time();
            let reads_before = reads.get();
            let handled = self.handle(&call).await;
            let is_quick = matches!(&handled, Some(Handled { result: Verdict::Done(failed), .. }) if failed.is_empty())
                && reads.get() == reads_before
                && self.pace.is_quick(self.real_time() - began)
                && self.may_go_on();
            let lookahead = ahead.lookahead.borrow().upgrade().filter(|lookahead| is_quick && lookahead.is_open());
            let Some(next) = self.next_call(lookahead, ahead).await else { return (call, handled, is_quick) };
            ahead.commits.borrow_mut().push(self.settle_meanwhile(call, handled));
            call = next;
        }
    }

    async fn next_call(&self, lookahead: Option<Rc<Lookahead>>, ahead: &Ahead) -> Option<Call> {
        let lookahead = lookahead?;
        ahead.left.set(ahead.left.get().checked_sub(1)?);
        let tx = self.begin().ok()?;
        let rows = tx.receive_from(&lookahead, &self.settings.queue);
        Some(Call { is_announced: true, ..self.call(tx, Ok(rows)).await.ok()?? })
    }

    fn settle_meanwhile(self: &Rc<Self>, call: Call, handled: Option<Handled>) -> oneshot::Receiver<Settled> {
        let (answer, settled) = oneshot::channel();
        let this = Rc::clone(self);
        let settle = async move {
            let mut retries = Retries::default();
            let (_, context) = this.settle(&call, handled, &mut retries, None).await;
            this.release_group(&call.rows).await;
            drop(answer.send((retries, context)));
        };
        let mut settle = settle.boxed_local();
        // Its commit is queued now, before any call that the next handler makes.
        if settle.as_mut().now_or_never().is_none() {
            (self.broker.core.host.spawn)(settle);
        }
        settled
    }

    /// Ends the reader's lookahead, and chooses how the commit of `tx` brings the next messages.
    pub(super) async fn successor<'a>(
        &'a self,
        tx: &'a Transaction,
        ahead: &'a Ahead,
        is_quick: bool,
    ) -> Option<Successor<'a>> {
        if ahead.lanes.get() > 0 {
            let calls = ahead.commits.borrow().len() + 1;
            self.pace.note_lookahead(ahead.lanes.take(), calls, self.real_time() - ahead.began.get());
        }
        let is_needless =
            is_quick && self.lookahead.borrow().strong_count() > 0 && ahead.lookahead.borrow().strong_count() == 0;
        let lanes = self.pace.lanes().filter(|_| is_quick && !is_needless && self.has_backlog());
        let next = if lanes.is_some() { self.new_lookahead().await } else { None };
        let last = ahead.lookahead.take().upgrade();
        if let Some(last) = &last {
            last.end();
            ahead.gone.set(Some(last.gone()));
        }
        let Some((lookahead, lanes)) = next.zip(lanes) else {
            // One message needs its group's own lock, so it could not inherit a covered group.
            return (last.is_none() && !is_needless).then(|| self.receive_next(tx).boxed_local());
        };
        Some(Box::pin(async move {
            ahead.left.set(tx.look_ahead(&lookahead, &self.settings.queue, self.settings.top.into(), lanes).await);
            ahead.lookahead.replace(Rc::downgrade(&lookahead));
            let first = self.next_call(Some(lookahead), ahead).await;
            if first.is_some() {
                ahead.lanes.set(lanes);
                ahead.began.set(self.real_time());
            } else {
                self.pace.note_lookahead(lanes, 0, 0.0);
            }
            first
        }))
    }

    async fn new_lookahead(&self) -> Option<Rc<Lookahead>> {
        let lookahead = Lookahead::new(&self.broker.core, &self.settings.queue);
        self.lookahead.replace(Rc::downgrade(&lookahead));
        // The pool stops listening for messages.
        self.dispatch(Event::Recheck);
        lookahead.take_cover().await.then_some(lookahead)
    }

    /// Whether the queue had enough lanes when it was last read. A saga's run goes on with its next step instead.
    fn has_backlog(&self) -> bool {
        let core = &self.broker.core;
        let lanes =
            core.catalog().queues.get(&self.settings.queue).map_or(0, |queue| core.heads.latest(queue.number).len());
        self.settings.owner.is_none() && lanes.saturating_sub(FEWEST) >= self.readers().try_into().unwrap_or(usize::MAX)
    }
}
