//! The forward job: gives the messages in the handoff to the store, then deletes them from the handoff.

use std::rc::Rc;

use super::calls::{ask, commit_step};
use super::back_off::{LONGEST_BACK_OFF, again_at, back_off, pause};
use crate::base::{Error, ErrorCode, Instant, Result};
use crate::model::message::count;
use crate::model::{Delayed, DelayedMessage, DelayedMessageStore, delayed};
use crate::rules::delayed::dispatch::body_lost;
use crate::rules::delayed::handoff::{behind, read, rows, shown, stamp_of, whole};
use crate::runtime::breakers::Operation;
use crate::runtime::core::Core;
use crate::runtime::store_poller::Waiting;
use crate::store::{Bound, Direction, Key, Mode, Range, StoreName};
use crate::verbs::custom_store::claim::{Claim, Claimed};
use crate::verbs::custom_store::stored::{NotStored, Stored};
use crate::verbs::custom_store::{Step, StepResult};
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

/// Forwards all waiting rows. `eager`: including those in back-off. Returns when the job should run again.
pub(crate) async fn forward(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    eager: bool,
    given: &mut u64,
) -> Result<Option<Instant>, Pause> {
    // Starts after the row that failed last and reaches it at the end, so a row that always fails does not block the others.
    let resumed = core.store_poller.resume.take();
    let mut range = resumed.as_ref().map_or_else(rows, |(stamp, _)| behind(*stamp));
    let mut is_whole = resumed.is_none();
    let mut again: Option<Instant> = None;
    // A waiting row holds back later rows with the same time and destination.
    let mut waiting: Vec<Waiting> = resumed.map(|(_, waiting)| waiting).unwrap_or_default();
    while core.is_open() {
        let page = read_page(core, &range).await.map_err(|error| Pause::of(core, &error))?;
        if let Some(problem) = &page.problem {
            // The repair quarantines the row. If that fails, as on a full disk, the other rows go on.
            let _ = core.repair(problem, &mut None).await;
        }
        let mut stored = Vec::new();
        let mut failure = None;
        for delayed in &page.messages {
            let handoff = delayed.handoff.unwrap_or_default();
            let (now, own) = (core.host.clock.now(), Waiting::of(delayed));
            // A back-off longer than the maximum means that the clock was set back.
            let is_postponed = !eager && handoff.not_before > now && handoff.not_before <= now + LONGEST_BACK_OFF;
            let claimed = handoff.claimed_until(now).filter(|_| handoff.replaces);
            if is_postponed || claimed.is_some() || waiting.iter().any(|other| other.keeps(&own)) {
                if is_postponed {
                    again_at(&mut again, handoff.not_before);
                }
                if let Some(until) = claimed {
                    again_at(&mut again, until);
                }
                waiting.push(own);
                continue;
            }
            // Another context may have forwarded these rows while the page was suspended.
            if core.gate.closings() != page.closings || !core.is_open() {
                return Ok(Some(now));
            }
            let mut claimed = None;
            match give(core, store, delayed, handoff, &mut claimed).await {
                Ok(true) => {
                    core.store_poller.breakers.store.success();
                    stored.push((delayed.place.stamp, claimed));
                }
                Ok(false) => waiting.push(own),
                Err(error) => {
                    failure = Some((delayed, handoff, claimed, error));
                    break;
                }
            }
        }
        if !stored.is_empty() {
            *given += count(stored.len());
            let stored = Step::Stored(Stored(stored));
            commit_step(core, stored).await.map_err(|error| Pause::of(core, &error))?;
            core.store_poller.fetch_again();
        }
        match failure {
            Some((.., error)) if error.code() == ErrorCode::Closed => return Err(Pause::closed()),
            Some((delayed, handoff, claimed, error)) => {
                let stamp = delayed.place.stamp;
                if is_unrecoverable(&error) {
                    core.store_poller.breakers.store.success();
                    let refused = Step::NotStored(NotStored { stamp, claimed, error, again_at: None });
                    commit_step(core, refused).await.map_err(|error| Pause::of(core, &error))?;
                    // The rows after it have not been offered yet.
                    range = behind(stamp);
                    continue;
                }
                let pause = Pause::of(core, &error);
                let wait = back_off(core, handoff.failures).max(pause.wait);
                let again_at = Some(core.host.clock.now() + wait);
                // If this commit fails, the row is retried without a back-off of its own.
                let _ = commit_step(core, Step::NotStored(NotStored { stamp, claimed, error, again_at })).await;
                waiting.push(Waiting::of(delayed));
                core.store_poller.resume.replace(Some((stamp, waiting)));
                return Err(pause);
            }
            None => {}
        }
        match page.last {
            Some(last) => range.lower = Bound::Excluding(last),
            None if is_whole => break,
            None => {
                is_whole = true;
                range = rows();
            }
        }
    }
    // Releases the messages fetched under their old time. Those not replaced yet stay held, or they would be fetched again.
    let mut moved = core.store_poller.moved.take();
    let is_waiting = |message: &DelayedMessage| waiting.iter().any(|other| *other.id == *message.message_id);
    core.store_poller.moved.borrow_mut().extend(moved.extract_if(.., |message| is_waiting(message)));
    for message in moved {
        let _ = ask(core, "release", store.release(message)).await;
    }
    Ok(again)
}

/// Gives one message to the store. Returns `false` if another context is replacing it, or it has left the handoff. A
/// replacement is claimed in a commit first, so that its `remove` cannot delete what another leader has stored since.
async fn give(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    delayed: &Rc<Delayed>,
    handoff: delayed::Handoff,
    claimed: &mut Option<Claimed>,
) -> Result<bool> {
    if delayed.lacks_body() {
        return Err(body_lost().with("unrecoverable", true));
    }
    let message = shown(delayed);
    if !handoff.replaces {
        // The store may have it already, if the commit that recorded that was lost.
        return ask(core, "store", store.store(message)).await.map(|_| true);
    }
    let began = core.host.pulse.clock.now();
    let result = commit_step(core, Step::Claim(Claim(delayed.place.stamp))).await?;
    let StepResult::Claimed(Some(own)) = result else { return Ok(false) };
    *claimed = Some(own);
    if (core.host.pulse.clock.now() - began).abs() > PROMPT {
        // The page may have been frozen, and another context may have claimed the row since.
        return Ok(false);
    }
    let id = Rc::clone(&message.message_id);
    ask(core, "remove", store.remove(DelayedMessage::with_id(Rc::clone(&id)))).await?;
    match ask(core, "store", store.store(message)).await? {
        true => Ok(true),
        false => Err(still_there(&id)),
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
