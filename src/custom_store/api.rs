//! The broker's operations that call the custom store directly: initializing, cancelling and rescheduling.

use std::rc::Rc;

use uuid::Uuid;

use super::calls::{ask, commit_step};
use super::state::{store_of, store_poller};
use super::views::find;
use crate::base::{Error, ErrorCode, Instant, Means, Result};
use crate::custom_store::verbs::change::{Recall, Settle, Withdraw, Withdrawn};
use crate::model::{DelayedMessage, TransactionMode};
use crate::runtime::call::{Execute, calling};
use crate::runtime::core::Core;
use crate::runtime::transaction::Transaction;

/// Sets up and initializes the store, before any other call to it.
pub(crate) async fn initialize_store(core: &Rc<Core>) -> Result<()> {
    let store = store_of(core)?;
    let mode = core.host.delayed.mode;
    if mode == TransactionMode::TransactionScope {
        let text = "A delayed message store of your own can't take part in a commit of the broker, so a transaction scope is for the built-in store only. Leave out the transaction mode, or make sends atomic with the receive.";
        return Err(unsupported(text.into(), mode).by(Means::AtomicSends));
    }
    let name = Rc::clone(&core.host.name);
    ask(core, "setupInfrastructure", store.setup_infrastructure(&name, mode, &core.instance_id)).await?;
    ask(core, "initialize", store.initialize(&name, mode)).await.map_err(|error| {
        if error.code() != ErrorCode::DelayedStoreFailed
            || error.is_timeout()
            || !store.initialize_fails_only_for_mode()
        {
            return error;
        }
        let text = format!(
            "The delayed message store could not be initialized for the transaction mode \"{}\": {error}",
            mode.name()
        );
        let refused = unsupported(text, mode);
        match error.cause() {
            Some(cause) => refused.caused_by(cause.clone()),
            None => refused,
        }
    })
}

/// Cancels a message that is neither in the built-in store nor in the handoff. Returns whether it was cancelled. The
/// tombstone is committed before the store is asked, so that a concurrent dispatch skips the message.
pub(crate) async fn cancel_in_store(core: &Rc<Core>, id: &str) -> Result<bool> {
    if store_poller(core).is_lingering(id) {
        return Ok(false);
    }
    let Ok(id) = Uuid::try_parse(id) else { return Ok(false) };
    match commit_step(core, Withdraw { id, found_at: None }).await? {
        Withdrawn::Yes => return Ok(true),
        Withdrawn::No => return Ok(false),
        Withdrawn::AskTheStore => {}
    }
    let removed =
        ask(core, "remove", store_of(core)?.remove(DelayedMessage::with_id(crate::base::ids::text(id)))).await;
    let was_there = removed.as_ref().ok().copied();
    let was = commit_step(core, Settle { id, was_there }).await?;
    match removed {
        Err(error) if !was => Err(unknown(&error, id)),
        _ => Ok(was),
    }
}

/// Cancels a message of the custom store in a transaction. Returns whether the store has it.
pub(super) async fn withdraw(transaction: &Transaction, id: &str) -> Result<bool> {
    let Ok(uuid) = Uuid::try_parse(id) else { return Ok(false) };
    let found_at = Some(transaction.core.host.clock.now());
    Ok(find(&transaction.core, id).await?.is_some()
        && transaction.call(Withdraw { id: uuid, found_at }).await? != Withdrawn::No)
}

/// Reschedules a message of the custom store. Returns whether the store has it.
pub(super) async fn recall(scope: &dyn Execute, id: &str, to: Instant) -> Result<bool> {
    let core = scope.core();
    if store_poller(core).is_lingering(id) {
        return Ok(false);
    }
    let found_at = core.host.clock.now();
    let Some(found) = find(core, id).await? else { return Ok(false) };
    let message = found.read().map_err(|problem| {
        let text = format!(
            "The delayed message store gives the message {id} back as something else: {problem}. It must keep what it was given as it is."
        );
        Error::new(ErrorCode::DelayedStoreFailed, text).with("messageId", id)
    })?;
    calling(scope.execute(Rc::new(Recall { message: Rc::new(message), found_at, to }), None)).await
}

fn unsupported(text: String, mode: TransactionMode) -> Error {
    Error::new(ErrorCode::UnsupportedTransactionMode, text).with("transactionMode", mode.name())
}

/// The error for a cancellation whose `remove` failed. The message will not be delivered from now on.
fn unknown(error: &Error, id: Uuid) -> Error {
    let text = format!(
        "The delayed message store could not be asked to remove the message {id}, so it is not known whether it was still there. It is not delivered from now on, and the store is asked again. {error}"
    );
    let unknown = Error::new(ErrorCode::DelayedStoreFailed, text).with("messageId", &*crate::base::ids::text(id));
    match error.cause() {
        Some(cause) => unknown.caused_by(cause.clone()),
        None => unknown,
    }
}
