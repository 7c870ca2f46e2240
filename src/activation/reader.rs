//! What a reader receives: the next messages, a retry, or the parts of a batch that has failed.

use std::rc::Rc;

use super::ahead::Ahead;
use super::attempt::Ending;
use super::phase::{Activity, Event, Phase};
use super::{Activation, Call};
use crate::base::{ErrorCode, Result, Value};
use crate::model::{Finally, Rows, Thrown};
use crate::runtime::batch::Cancelled;
use crate::runtime::transaction::Transaction;
use crate::verbs::ReceiveOptions;
use crate::verbs::receive::Span;

/// Messages that are to be tried again.
#[derive(Clone)]
pub(super) struct Part {
    /// Its next message. `None`: the next `size` messages of the reservation.
    conversation: Option<Rc<str>>,
    size: u32,
}

/// What a reader does before it takes new messages.
#[derive(Default)]
pub(super) struct Retries {
    /// The next one is last.
    parts: Vec<Part>,
    /// Holds the groups of a failed batch across keys. What the parts leave goes into a new batch.
    reservation: Option<Rc<Transaction>>,
}

impl Retries {
    /// Tries a conversation's next message at once.
    pub(super) fn singly(&mut self, conversation: &Rc<str>) {
        self.parts.push(Part { conversation: Some(Rc::clone(conversation)), size: 1 });
    }

    /// Tries the first message of the last part again.
    pub(super) fn again(&mut self, conversation: &Rc<str>) {
        if self.reservation.is_some() { self.reserved(1) } else { self.singly(conversation) }
    }

    fn reserved(&mut self, size: u32) {
        self.parts.push(Part { conversation: None, size });
    }

    /// Tries the messages one at a time, in each conversation up to one that has to wait.
    pub(super) fn split(&mut self, rows: &[Rows]) {
        for rows in rows.iter().rev() {
            for _ in 0..rows.count {
                self.singly(&rows.handle);
            }
        }
    }

    /// Drops the parts that come from the same source as this one. Returns how many.
    fn give_up(&mut self, part: &Part) -> usize {
        let before = self.parts.len();
        self.parts.retain(|other| other.conversation != part.conversation);
        before - self.parts.len()
    }
}

impl Call {
    pub(super) fn count(&self) -> usize {
        self.rows.iter().map(|rows| rows.count).sum()
    }
}

impl Activation {
    pub(super) fn begin(&self) -> Result<Rc<Transaction>> {
        let tx = self.broker.begin()?;
        tx.stay_open_when_full();
        tx.heed(&self.skipper);
        tx.heed_cancels();
        if let Some(owner) = &self.settings.owner {
            tx.attach(owner.attach());
        }
        if self.settings.policy.recoverability.finally != Finally::Rollback {
            tx.tolerate_unfinished();
        }
        Ok(tx)
    }

    pub(super) async fn receive(self: &Rc<Self>, tx: &Transaction, options: ReceiveOptions) -> Result<Vec<Rows>> {
        let queue = &self.settings.queue;
        let across_keys = self.settings.across_keys;
        // Across keys, only a probe or a retry names its group.
        let is_named = options.conversation.is_some() || options.group.is_some();
        let is_single = self.single_receives.get() > 0 || options.conversation.is_some() || (across_keys && is_named);
        let top = if is_single { 1.0 } else { self.settings.top.into() };
        let this = Rc::clone(self);
        let waits = options.timeout.is_some();
        let cancelled: Option<Cancelled> = Some(Rc::new(move || this.cancels_receive(waits)));
        if across_keys && !is_named {
            return tx.receive_batch(queue, top, options.timeout, cancelled).await;
        }
        tx.receive_span(queue, ReceiveOptions { top: Some(top), activated: true, ..options }, Span::Group, cancelled)
            .await
    }

    /// Makes a call of what a transaction has received. `None`: there is nothing for a handler, and the transaction is over.
    pub(super) async fn call(&self, tx: Rc<Transaction>, rows: Result<Vec<Rows>>) -> Result<Option<Call>> {
        if let Some(history) = rows.as_ref().ok().and_then(|rows| rows.first()?.history()) {
            for pause in &history.pauses {
                self.backoffs.load_pause(&self.settings.queue, pause);
            }
        }
        // A receive leaves the catalog current.
        let is_saga = self.settings.owner.is_some();
        let rows =
            rows.and_then(|rows| self.broker.core.catalog().queue_of_kind(&self.settings.queue, is_saga).map(|_| rows));
        match rows {
            Ok(rows) if !rows.is_empty() && !self.is_paused() => {
                let attempt = self.begin_attempt(&rows).await;
                Ok(Some(Call { tx, rows, attempt, is_announced: false, earlier: Value::undefined() }))
            }
            rows => {
                tx.put_back();
                rows.map(|_| None)
            }
        }
    }

    /// Returns whether there were messages for it.
    pub(super) async fn start_reader(self: &Rc<Self>, tx: Rc<Transaction>, rows: Result<Vec<Rows>>) -> Result<bool> {
        let Some(call) = self.call(tx, rows).await? else { return Ok(false) };
        self.dispatch(Event::ReaderStarted);
        (self.broker.core.host.spawn)(Box::pin(Rc::clone(self).read(call)));
        Ok(true)
    }

    /// One reader. It goes on for as long as each commit brings it the next messages.
    async fn read(self: Rc<Self>, mut call: Call) {
        let ahead = Ahead::default();
        loop {
            self.single_receives.set(self.single_receives.get().saturating_sub(1));
            let (last, handled, is_quick) = self.handle_ahead(call, &ahead).await;
            call = last;
            let next = self.successor(&call.tx, &ahead, is_quick).await;
            let mut retries = Retries::default();
            let (ending, context) = self.settle(&call, handled, &mut retries, next).await;
            let mut all = ahead.settled().await;
            all.push((retries, context));
            for (retries, context) in all {
                if let Err(error) = self.retry(retries, context).await {
                    self.report_and_pause(&Thrown::from(&error));
                }
            }
            self.release_group(&call.rows).await;
            let Ending::Successor(next) = ending else { break };
            let group = |call: &Call| call.rows.first().map(|rows| Rc::clone(&rows.group_id));
            let keeps_group = group(&next) == group(&call);
            if keeps_group {
                self.pace.note_same_key();
            }
            self.dispatch(if self.is_restricted() {
                Event::Recheck
            } else if keeps_group {
                Event::ReaderKeptGroup
            } else {
                Event::Activity(Activity::Work)
            });
            call = next;
        }
        self.dispatch(Event::ReaderEnded);
    }

    /// Whether a commit may bring the next messages. After any kind of failure the pool chooses them instead.
    pub(super) fn may_go_on(&self) -> bool {
        let is_running = !matches!(self.state.get().phase, Phase::Stopping | Phase::Paused);
        is_running && !self.settings.across_keys && self.single_receives.get() == 0 && self.backoffs.is_healthy()
    }

    /// Receives in the storage transaction of a commit.
    pub(super) async fn receive_next(&self, committing: &Transaction) -> Option<Call> {
        if !self.may_go_on() {
            return None;
        }
        let tx = self.begin().ok()?;
        let began = self.real_time();
        let rows = tx.receive_after(committing, &self.settings.queue, Some(self.settings.top.into())).await;
        self.pace.note_commit(self.real_time() - began);
        // The pool's own receive meets the same error, and knows what to do about it.
        Some(Call { is_announced: true, ..self.call(tx, rows).await.ok()?? })
    }

    /// Reserves a failed batch across keys before its transaction ends, and plans its halves.
    pub(super) fn halve(&self, failed: &Call, retries: &mut Retries, may_be_outage: bool) -> Result<()> {
        if retries.reservation.is_none() {
            retries.reservation.insert(self.begin()?).reserve(&failed.tx)?;
            // If other messages are failing too, a single one shows whether the server is down.
            if may_be_outage {
                retries.reserved(1);
                return Ok(());
            }
        }
        let size = u32::try_from(failed.count()).unwrap_or(u32::MAX);
        retries.reserved(size / 2);
        retries.reserved(size.div_ceil(2));
        Ok(())
    }

    async fn retry(self: &Rc<Self>, mut retries: Retries, earlier: Value) -> Result<()> {
        use ErrorCode::{Closed, ConversationNotFound, QueueDisabled, QueueNotFound, TransactionClosed};
        while let Some(part) = retries.parts.pop()
            && !self.is_stopping()
        {
            let tx = self.begin()?;
            let rows = match &retries.reservation {
                Some(reservation) if !reservation.is_open() => break,
                Some(reservation) if part.conversation.is_none() => {
                    tx.receive_part(reservation, &self.settings.queue, part.size.into()).await
                }
                _ => {
                    let conversation = part.conversation.clone();
                    self.receive(&tx, ReceiveOptions { conversation, ..ReceiveOptions::default() }).await
                }
            };
            let ending = match self.call(tx, rows).await {
                // Another reader has failed with it.
                Ok(Some(call))
                    if part.conversation.is_some() && call.rows.iter().any(|rows| rows.retry_at().is_some()) =>
                {
                    call.tx.put_back();
                    self.backoffs.end(call.attempt);
                    Ending::Deferred
                }
                Ok(Some(call)) => {
                    let earlier = if part.conversation.is_some() { earlier.clone() } else { Value::null() };
                    let call = Call { earlier, ..call };
                    self.settle(&call, self.handle(&call).await, &mut retries, None).await.0
                }
                // Another reader has it. Tabs would pass the whole batch back and forth, and never count its failure.
                Ok(None) if part.conversation.is_some() => {
                    self.single_receives.set(self.single_receives.get().max(retries.give_up(&part) + 1));
                    continue;
                }
                Ok(None) => Ending::Deferred,
                Err(error) => match error.code() {
                    Closed | ConversationNotFound | QueueDisabled | QueueNotFound | TransactionClosed => {
                        Ending::Deferred
                    }
                    _ if error.is_aborted() => Ending::Deferred,
                    _ => return Err(error),
                },
            };
            let holds_up = part.conversation.is_some() || self.state.get().phase == Phase::Paused;
            if matches!(ending, Ending::Deferred) || (matches!(ending, Ending::Failed) && holds_up) {
                retries.give_up(&part);
            }
        }
        Ok(())
    }
}
