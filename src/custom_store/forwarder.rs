//! The forward job: gives the messages in the handoff to the store, then deletes them from the handoff.

use std::rc::Rc;

use super::calls::{ask, commit_step};
use super::round::{LONGEST_BACK_OFF, again_at, back_off, pause};
use super::state::store_poller;
use crate::base::{Error, ErrorCode, Instant, Result};
use crate::custom_store::state::Waiting;
use crate::custom_store::verbs::claim::{Claim, Claimed};
use crate::custom_store::verbs::stored::{NotStored, Stored};
use crate::model::message::count;
use crate::model::{Delayed, DelayedMessage, DelayedMessageStore};
use crate::rules::delayed::dispatch::body_lost;
use crate::rules::delayed::handoff::{behind, read, rows, shown, stamp_of, whole};
use crate::runtime::breakers::Operation;
use crate::runtime::core::Core;
use crate::store::{Bound, Direction, Key, Mode, Range, StoreName};
use crate::work::bodies::read_body;

/// The most rows, and bytes of bodies, given to the store before a commit records it.
const ROWS: u32 = 32;
const BYTES: f64 = 16_777_216.0;
/// A claimed replacement starts within this many milliseconds of real time, or not at all.
const PROMPT: f64 = 1_000.0;

/// Rows of the handoff, and the key of the last record read.
struct HandoffPage {
    messages: Vec<Rc<Delayed>>,
    last: Option<Key>,
    /// The error for the first unreadable row.
    problem: Option<Error>,
    /// The gate's closings before the read.
    closings: u64,
}

async fn read_page(core: &Core, range: &Range) -> Result<HandoffPage> {
    let closings = core.gate.closings();
    core.transact(&[StoreName::Delayed, StoreName::Bodies, StoreName::Meta], Mode::ReadOnly, async |tx| {
        let keys = tx.get_keys(StoreName::Delayed, range, Some(ROWS)).await?;
        let records = tx.get_range(StoreName::Delayed, range, Some(ROWS), Direction::Forward).await?;
        let mut page = HandoffPage { messages: Vec::new(), last: None, problem: None, closings };
        let mut bytes = 0.0;
        for (key, record) in keys.iter().zip(&records) {
            let read = stamp_of(&key.to_value()).and_then(|stamp| read(stamp, record));
            if let Ok(delayed) = &read {
                bytes += delayed.body.size;
                if bytes > BYTES && !page.messages.is_empty() {
                    break;
                }
            }
            page.last = Some(key.clone());
            match read {
                Ok(delayed) => {
                    let body = match delayed.is_large() {
                        true => read_body(tx, &delayed.body_key()).await?,
                        false => None,
                    };
                    page.messages.push(Rc::new(whole(delayed, body)));
                }
                Err(problem) => page.problem = page.problem.or(Some(problem.at(StoreName::Delayed, key))),
            }
        }
        Ok(page)
    })
    .await
}

/// What [`forward`] has done.
pub(crate) struct Forwarded {
    /// How many messages the store has taken.
    pub(crate) stored: u64,
    /// When the job should run again, or why it stopped.
    pub(crate) again: Result<Option<Instant>, Pause>,
}

/// Forwards all waiting rows. `eager`: including those in back-off.
pub(crate) async fn forward(core: &Rc<Core>, store: &Rc<dyn DelayedMessageStore>, eager: bool) -> Forwarded {
    let mut forwarder = Forwarder { core, store, eager, waiting: Vec::new(), again: None, stored: 0 };
    let again = forwarder.forward_all().await;
    Forwarded { stored: forwarder.stored, again }
}

/// One round of the job.
struct Forwarder<'a> {
    core: &'a Rc<Core>,
    store: &'a Rc<dyn DelayedMessageStore>,
    eager: bool,
    /// The rows that stay in the handoff. Each holds back later rows with the same time and destination.
    waiting: Vec<Waiting>,
    /// When the first back-off or claim of those rows ends.
    again: Option<Instant>,
    stored: u64,
}

/// How the forwarding of a page ended.
enum PageEnd<'a> {
    Complete,
    /// The broker was closed or suspended since the read, so another context may have forwarded these rows.
    Outdated,
    /// The rows after this one have not been offered.
    Failed(&'a Delayed, Failure),
}

/// What became of a message that was offered to the store.
enum Offered {
    Stored(Option<Claimed>),
    /// Another context may be replacing it, or it has left the handoff.
    Skipped,
}

/// Why the store did not take a message, and the claim if one was made.
struct Failure {
    error: Error,
    claimed: Option<Claimed>,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { error, claimed: None }
    }
}

impl Forwarder<'_> {
    async fn forward_all(&mut self) -> Result<Option<Instant>, Pause> {
        let core = self.core;
        let mut range = rows();
        let mut must_wrap_around = false;
        // The row that failed last comes last, so a row that always fails does not block the others.
        if let Some((failed, waiting)) = store_poller(core).resume.take() {
            range = behind(failed);
            must_wrap_around = true;
            self.waiting = waiting;
        }
        while core.is_open() {
            let page = read_page(core, &range).await.map_err(|error| Pause::of(core, &error))?;
            if let Some(problem) = &page.problem {
                // The repair quarantines the row. If that fails, as on a full disk, the other rows go on.
                let _ = core.repair(problem, &mut None).await;
            }
            match self.forward_page(&page).await? {
                PageEnd::Outdated => return Ok(Some(core.host.clock.now())),
                PageEnd::Failed(delayed, failure) => {
                    self.record_failure(delayed, failure).await?;
                    range = behind(delayed.place.stamp);
                }
                PageEnd::Complete => match page.last {
                    Some(last) => range.lower = Bound::Excluding(last),
                    None if must_wrap_around => {
                        must_wrap_around = false;
                        range = rows();
                    }
                    None => break,
                },
            }
        }
        self.release_replaced().await;
        Ok(self.again)
    }

    /// Offers the rows to the store until one fails. Then deletes those that it took from the handoff, in one commit.
    async fn forward_page<'p>(&mut self, page: &'p HandoffPage) -> Result<PageEnd<'p>, Pause> {
        let core = self.core;
        let mut stored = Vec::new();
        let mut end = PageEnd::Complete;
        for delayed in &page.messages {
            let row = Waiting::of(delayed);
            let waits_until = self.waits_until(delayed);
            if let Some(until) = waits_until {
                again_at(&mut self.again, until);
            }
            if waits_until.is_some() || self.waiting.iter().any(|earlier| earlier.keeps(&row)) {
                self.waiting.push(row);
                continue;
            }
            if core.gate.closings() != page.closings || !core.is_open() {
                return Ok(PageEnd::Outdated);
            }
            match self.offer(delayed).await {
                Ok(Offered::Stored(claimed)) => {
                    store_poller(core).breakers.store.success();
                    stored.push((delayed.place.stamp, claimed));
                }
                Ok(Offered::Skipped) => self.waiting.push(row),
                Err(failure) => {
                    end = PageEnd::Failed(delayed, failure);
                    break;
                }
            }
        }
        if !stored.is_empty() {
            self.stored += count(stored.len());
            commit_step(core, Stored(stored)).await.map_err(|error| Pause::of(core, &error))?;
            store_poller(core).fetch_again();
        }
        Ok(end)
    }

    /// When the row's back-off or its claim ends, whichever is first. `None` if it has neither.
    fn waits_until(&self, delayed: &Delayed) -> Option<Instant> {
        let handoff = delayed.handoff.unwrap_or_default();
        let now = self.core.host.clock.now();
        let mut until = handoff.claimed_until(now).filter(|_| handoff.replaces);
        // A back-off longer than the maximum means that the clock was set back.
        if !self.eager && handoff.not_before > now && handoff.not_before <= now + LONGEST_BACK_OFF {
            again_at(&mut until, handoff.not_before);
        }
        until
    }

    /// Gives one message to the store. A replacement is claimed in a commit first, so that its `remove` cannot delete
    /// what another leader has stored since.
    async fn offer(&self, delayed: &Rc<Delayed>) -> Result<Offered, Failure> {
        let core = self.core;
        if delayed.lacks_body() {
            return Err(body_lost().with("unrecoverable", true).into());
        }
        let message = shown(delayed);
        if !delayed.handoff.is_some_and(|handoff| handoff.replaces) {
            // The store may have it already, if the commit that recorded that was lost.
            ask(core, "store", self.store.store(message)).await?;
            return Ok(Offered::Stored(None));
        }
        let began = core.host.pulse.clock.now();
        let result = commit_step(core, Claim(delayed.place.stamp)).await?;
        let Some(claimed) = result else { return Ok(Offered::Skipped) };
        if (core.host.pulse.clock.now() - began).abs() > PROMPT {
            // The page may have been frozen, and another context may have claimed the row since.
            return Ok(Offered::Skipped);
        }
        match self.replace(message).await {
            Ok(()) => Ok(Offered::Stored(Some(claimed))),
            Err(error) => Err(Failure { error, claimed: Some(claimed) }),
        }
    }

    async fn replace(&self, message: DelayedMessage) -> Result<()> {
        let id = Rc::clone(&message.message_id);
        ask(self.core, "remove", self.store.remove(DelayedMessage::with_id(Rc::clone(&id)))).await?;
        let is_stored = ask(self.core, "store", self.store.store(message)).await?;
        if is_stored { Ok(()) } else { Err(still_there(&id)) }
    }

    /// Dead-letters a message that the store will never take. After any other failure, the row backs off and the job pauses.
    async fn record_failure(&mut self, delayed: &Delayed, Failure { error, claimed }: Failure) -> Result<(), Pause> {
        let core = self.core;
        let stamp = delayed.place.stamp;
        if error.code() == ErrorCode::Closed {
            return Err(Pause::closed());
        }
        if is_unrecoverable(&error) {
            store_poller(core).breakers.store.success();
            let refused = NotStored { stamp, claimed, error, again_at: None };
            commit_step(core, refused).await.map_err(|error| Pause::of(core, &error))?;
            return Ok(());
        }
        let pause = Pause::of(core, &error);
        let wait = back_off(core, delayed.handoff.unwrap_or_default().failures).max(pause.wait);
        let again_at = Some(core.host.clock.now() + wait);
        // If this commit fails, the row is retried without a back-off of its own.
        let _ = commit_step(core, NotStored { stamp, claimed, error, again_at }).await;
        self.waiting.push(Waiting::of(delayed));
        store_poller(core).resume.replace(Some((stamp, std::mem::take(&mut self.waiting))));
        Err(pause)
    }

    /// Releases the messages fetched under their old time. Those not replaced yet stay held, or they would be fetched again.
    async fn release_replaced(&self) {
        let is_waiting = |message: &DelayedMessage| self.waiting.iter().any(|row| *row.id == *message.message_id);
        let moved = &store_poller(self.core).moved;
        let mut replaced = Vec::new();
        for message in moved.take() {
            if is_waiting(&message) {
                moved.borrow_mut().push(message);
            } else {
                replaced.push(message);
            }
        }
        for message in replaced {
            let _ = ask(self.core, "release", self.store.release(message)).await;
        }
    }
}

/// The old version was not removed, or a slow call stored it again.
fn still_there(id: &str) -> Error {
    let text = format!(
        "The delayed message store still has the message {id}, which was moved to another time, although it was asked to remove it. It is asked again."
    );
    Error::new(ErrorCode::DelayedStoreFailed, text).with("messageId", id)
}

/// Whether the store says that it will never accept the message.
fn is_unrecoverable(error: &Error) -> bool {
    error.details().iter().any(|(name, _)| *name == "unrecoverable")
}

/// Why the job stopped, and for how long.
#[derive(Debug)]
pub(crate) struct Pause {
    pub(crate) wait: f64,
    pub(crate) error: Option<Error>,
}

impl Pause {
    fn closed() -> Self {
        Self { wait: 0.0, error: None }
    }

    fn of(core: &Rc<Core>, error: &Error) -> Self {
        if error.code() == ErrorCode::Closed {
            return Self::closed();
        }
        Self { wait: pause(core, Operation::Store, error), error: Some(error.clone()) }
    }
}
