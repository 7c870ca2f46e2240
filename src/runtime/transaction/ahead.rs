//! A transaction whose first messages come from a [`Lookahead`].

use std::rc::Rc;

use futures_util::future::select;

use super::Transaction;
use crate::model::Rows;
use crate::runtime::lookahead::Lookahead;
use crate::verbs::ReceiveOptions;
use crate::verbs::receive::Receive;

impl Transaction {
    /// Takes up to `top` messages from each of the next lanes, in the storage transaction of its commit. Poll the two
    /// together, as for [`receive_after`](Self::receive_after). Returns how many of at most `lanes` may be handed out.
    pub(crate) async fn look_ahead(&self, ahead: &Rc<Lookahead>, queue: &str, top: f64, lanes: usize) -> usize {
        let skipper = self.attempts.skipper.get();
        let options = ReceiveOptions { top: Some(top), activated: true, skipper, ..ReceiveOptions::default() };
        let began = self.core.host.pulse.clock.now();
        self.staged.catch_up().await;
        let usable = ahead.receive(Receive::new(queue, options), self.number, lanes).await;
        self.note_handled(queue, began, usable > 0);
        usable
    }

    /// Its first call: receives the next lane's messages from a lookahead. It gets none if that has lost them.
    pub(crate) fn receive_from(self: &Rc<Self>, ahead: &Rc<Lookahead>, queue: &Rc<str>) -> Vec<Rows> {
        let mut state = self.state.borrow_mut();
        let Some((state, received)) = state.as_mut().zip(ahead.hand_out(self, self.number)) else { return Vec::new() };
        self.attempts.reader.set(ahead.reader());
        self.lookahead.replace(Some(Rc::clone(ahead)));
        self.note_successor(queue, &received);
        self.keep_received(state, queue, &received);
        received.rows
    }

    /// If it is still open, it gets the lock of its group, and lets go of the cover.
    pub(crate) fn uncover(&self) {
        if !self.is_open() {
            return;
        }
        let Some(group) = self.cancellable.borrow().first().map(|first| Rc::clone(&first.group)) else { return };
        let Some(ahead) = self.lookahead.take() else { return };
        let core = Rc::clone(&self.core);
        let ended = self.ended.listen();
        core.ensure_heartbeat();
        (self.core.host.spawn)(Box::pin(async move {
            let locking = core.locking();
            select(ended, Box::pin(core.locks.uncover(&group, locking.call))).await;
            ahead.announce();
        }));
    }
}
