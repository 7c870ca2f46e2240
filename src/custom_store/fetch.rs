//! The fetch job: fetches due messages from the store, dispatches them and has them removed.

use std::rc::Rc;

use uuid::Uuid;

use super::calls::{ask, ask_to_the_end, commit_step};
use super::round::{Round, back_off, pause};
use super::state::store_poller;
use crate::base::{Error, ErrorCode, Instant, Map, Result};
use crate::custom_store::verbs::dispatch::{Arrive, Arrived, Incoming};
use crate::model::{Delayed, DelayedMessage, DelayedMessageStore, Fetched};
use crate::rules::delayed::dispatch::no_queue;
use crate::rules::delayed::tombstones::Removed;
use crate::runtime::breakers::Operation;
use crate::runtime::core::Core;
use crate::runtime::ports::Background;

/// The pause, in milliseconds, when the store keeps returning the same message.
const REPEATED: f64 = 1_000.0;
/// The most unidentifiable values skipped in one round.
const UNIDENTIFIED: usize = 64;
/// The most messages tracked in `attempts`, and in `lingering`.
const COUNTED: usize = 1_024;

/// Fetches and dispatches one message at a time until none is due. Returns a pause if it has to stop early.
pub(crate) async fn fetch_all(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    round: &mut Round,
) -> Result<Option<f64>> {
    let mut removed = Removed::default();
    let mut had: Map<Rc<str>, ()> = Map::default();
    let mut passed: Vec<Error> = Vec::new();
    let outcome = loop {
        if !core.is_open() {
            break Ok(None);
        }
        let when = (core.host.pulse.clock.now(), core.gate.closings());
        let at = core.host.clock.now();
        let fetched = match ask(core, "fetchNextDueTimeout", store.fetch_next_due_timeout(at)).await {
            Ok(fetched) => fetched,
            Err(error) => break Err(error),
        };
        // An empty fetch does not reset the breaker yet, because `next` may still fail.
        let Some((incoming, message)) = read(core, fetched) else { break Ok(None) };
        let is_early = matches!(incoming, Incoming::Message(_)) && message.time > at;
        if is_early {
            // A message is never delivered early, whatever the store says.
            let error = early(&message);
            let _ = ask(core, "release", store.release(message)).await;
            break Err(error);
        }
        if let Incoming::Unreadable { id: None, problem, .. } = &incoming
            && store_poller(core).unidentified.replace(Some(Rc::clone(problem))).as_ref() == Some(problem)
        {
            // One like it is in the error queue already, and they cannot be told apart. Go on to the messages behind it.
            passed.push(unidentified(problem));
            match passed.len() {
                UNIDENTIFIED.. => break Ok(None),
                _ => continue,
            }
        }
        let is_repeated = had.insert(Rc::clone(&message.message_id), ()).is_some();
        match dispatch(core, store, (incoming, when), message, &mut removed, round).await {
            Ok(()) => {}
            Err(Left::Closed) => break Ok(None),
            Err(Left::Waits(error)) => round.problem = round.problem.take().or(Some(error)),
            Err(Left::Stuck(error)) => {
                round.problem = round.problem.take().or(Some(error));
                break Ok(Some(REPEATED));
            }
        }
        if is_repeated {
            break Ok(Some(REPEATED));
        }
    };
    let noted = if removed.0.is_empty() { Ok(()) } else { commit_step(core, removed).await };
    store_poller(core).dispatching.take();
    noted?;
    match passed.pop() {
        Some(error) if outcome.is_ok() => Err(error),
        _ => outcome,
    }
}

/// Converts a fetch result into the input of the dispatch, and the message to pass back to the store.
fn read(core: &Core, fetched: Fetched) -> Option<(Incoming, DelayedMessage)> {
    Some(match fetched {
        Fetched::Nothing => return None,
        Fetched::Message(message) => match message.read() {
            Ok(delayed) => {
                let waits = failures(core, delayed.id, delayed.waits);
                (Incoming::Message(Rc::new(Delayed { waits, ..delayed })), message)
            }
            Err(problem) => {
                let id = Uuid::try_parse(&message.message_id).ok();
                (Incoming::Unreadable { raw: message.body.clone(), id, problem: problem.into() }, message)
            }
        },
        Fetched::Unreadable { raw, message_id, problem } => {
            let message = DelayedMessage::with_id(message_id.clone().unwrap_or_default());
            let id = message_id.and_then(|id| Uuid::try_parse(&id).ok());
            (Incoming::Unreadable { raw, id, problem }, message)
        }
    })
}

fn unidentified(problem: &str) -> Error {
    let text = format!(
        "The delayed message store goes on giving something that is no message and has no UUID as its id: {problem}. It lies in the error queue as it is; take it out of the store."
    );
    Error::new(ErrorCode::DelayedStoreFailed, text)
}

fn early(message: &DelayedMessage) -> Error {
    let text = format!(
        "The delayed message store has given the message {} before its time. It must give only messages that are due at the time that it is asked for.",
        message.message_id
    );
    Error::new(ErrorCode::DelayedStoreFailed, text).with("messageId", &*message.message_id)
}

/// Why a message is still in the store.
enum Left {
    Closed,
    /// It is due again later.
    Waits(Error),
    /// The store could not be told to postpone it.
    Stuck(Error),
}

/// Dispatches one message and has it removed.
async fn dispatch(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    (incoming, fetched): (Incoming, (Instant, u64)),
    message: DelayedMessage,
    removed: &mut Removed,
    round: &mut Round,
) -> Result<(), Left> {
    let settings = &core.host.delayed;
    let id = Uuid::try_parse(&message.message_id).ok();
    let arrive = |refused| Arrive {
        incoming: incoming.clone(),
        refused,
        was_postponed: message.number_of_retries > 0,
        mode: settings.mode,
        removed: Removed(Vec::new()),
        fetched,
    };
    if store_poller(core).is_lingering(&message.message_id) {
        return remove(core, store, id, message, removed).await;
    }
    store_poller(core).dispatching.borrow_mut().extend(id);
    let first = Arrive { removed: Removed(std::mem::take(&mut removed.0)), ..arrive(None) };
    let noted = first.removed.clone();
    let arrived = match commit_step(core, first).await {
        Ok(result) => result,
        Err(error) => {
            // The failed commit did not record these removals.
            removed.0 = noted.0;
            if error.code() == ErrorCode::Closed {
                let _ = ask_to_the_end(core, "release", store.release(message)).await;
                return Err(Left::Closed);
            }
            let wait = pause(core, Operation::Dispatch, &error);
            let attempts = attempt(core, id, message.number_of_retries);
            if attempts <= settings.number_of_retries {
                return Err(postpone(core, store, message, wait.max(back_off(core, attempts - 1)), error).await);
            }
            match commit_step(core, arrive(Some((error.clone(), attempts)))).await {
                Ok(result) => result,
                // Dead-lettering failed too, so the message stays in the store.
                Err(_) => {
                    return Err(postpone(core, store, message, wait.max(back_off(core, attempts - 1)), error).await);
                }
            }
        }
    };
    let moved = match arrived {
        Arrived::Done(moved) => moved,
        // Keep it held, so that it is not fetched again. The forwarder replaces it in the store, then releases it.
        Arrived::Moved => {
            let poller = store_poller(core);
            let mut moved = poller.moved.borrow_mut();
            moved.retain(|other| other.message_id != message.message_id);
            moved.push(message);
            drop(moved);
            store_poller(core).wake(false);
            return Ok(());
        }
        // The store would give it again at once if it were only released. If this call fails, it stays held.
        Arrived::Early(at) => {
            let _ = ask_to_the_end(core, "incrementFailureCount", store.increment_failure_count(message, at)).await;
            return Ok(());
        }
        Arrived::Retry => {
            let wait = back_off(core, attempt(core, id, message.number_of_retries) - 1);
            let error = no_queue(ErrorCode::QueueNotFound, &message.destination);
            // As with the built-in store, a retry is no failure of the poll.
            return match postpone(core, store, message, wait, error.clone()).await {
                Left::Waits(_) => Ok(()),
                left => {
                    // One such failure a second never trips the recovery breaker, so this one reports it.
                    pause(core, Operation::Dispatch, &error);
                    Err(left)
                }
            };
        }
        _ => return Ok(()),
    };
    // The dispatch is committed, whatever `remove` returns.
    round.moved += moved;
    remove(core, store, id, message, removed).await
}

/// Has the store remove what was dispatched.
async fn remove(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    id: Option<Uuid>,
    message: DelayedMessage,
    removed: &mut Removed,
) -> Result<(), Left> {
    let settings = &core.host.delayed;
    note_lingering(core, id, !settings.mode.remembers());
    match ask_to_the_end(core, "remove", store.remove(message.clone())).await {
        Ok(_) => {
            note_lingering(core, id, false);
            store_poller(core).breakers.dispatch.success();
            removed.0.extend(id);
            if let Some(id) = id {
                store_poller(core).attempts.borrow_mut().remove(&id);
            }
            Ok(())
        }
        Err(error) => {
            let wait = pause(core, Operation::Dispatch, &error);
            let attempts = attempt(core, id, message.number_of_retries);
            Err(postpone(core, store, message, wait.max(back_off(core, attempts - 1)), error).await)
        }
    }
}

/// Records whether a dispatched message is still in the store without a tombstone.
fn note_lingering(core: &Core, id: Option<Uuid>, lingers: bool) {
    let poller = store_poller(core);
    let mut lingering = poller.lingering.borrow_mut();
    lingering.retain(|other| Some(*other) != id);
    if lingers {
        lingering.extend(id);
        let first = lingering.len().saturating_sub(COUNTED);
        lingering.drain(..first);
    }
}

/// A message's failures: the store's count or this context's, whichever is higher.
fn failures(core: &Core, id: Uuid, counted: u64) -> u64 {
    store_poller(core).attempts.borrow().get(&id).map_or(counted, |known| counted.max(*known))
}

/// Counts a failed attempt, and returns the total.
fn attempt(core: &Core, id: Option<Uuid>, counted: u64) -> u64 {
    let Some(id) = id else { return counted + 1 };
    let attempt = failures(core, id, counted) + 1;
    let poller = store_poller(core);
    let mut attempts = poller.attempts.borrow_mut();
    if attempts.len() >= COUNTED {
        attempts.clear();
    }
    attempts.insert(id, attempt);
    attempt
}

/// Has the store postpone the message, so that it does not block others.
async fn postpone(
    core: &Rc<Core>,
    store: &Rc<dyn DelayedMessageStore>,
    message: DelayedMessage,
    wait: f64,
    error: Error,
) -> Left {
    let next_attempt = (core.host.clock.now() + wait).ceil();
    let counting = store.increment_failure_count(message, next_attempt);
    match ask_to_the_end(core, "incrementFailureCount", counting).await {
        Ok(_) => Left::Waits(error),
        Err(failure) => {
            if store_poller(core).rate.failure(core.host.clock.now(), core.host.delayed.recovery_failures) {
                core.warn("recovery", (&failure).into());
            }
            Left::Stuck(error)
        }
    }
}
