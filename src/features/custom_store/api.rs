//! The broker's operations that call the custom store directly: initializing, cancelling and rescheduling.

use std::rc::Rc;

use uuid::Uuid;

use super::calls::{ask, commit_step};
use super::views::find;
use crate::base::{Error, ErrorCode, Instant, Means, Result};
use crate::model::{DelayedMessage, TransactionMode};
use crate::runtime::core::Core;
use crate::verbs::custom_store::change::{Recall, Settle, Withdraw, Withdrawn};

/// Sets up and initializes the store, before any other call to it.
pub(crate) async fn initialize_store(core: &Rc<Core>) -> Result<()> {
    let (Some(store), mode) = (core.host.delayed_store.clone(), core.host.delayed.mode) else { return Ok(()) };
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
    if core.store_poller.is_lingering(id) {
        return Ok(false);
    }
    let (Some(store), Ok(id)) = (core.host.delayed_store.clone(), Uuid::try_parse(id)) else { return Ok(false) };
    match commit_step(core, Withdraw { id, found_at: None }).await? {
        Withdrawn::Yes => return Ok(true),
        Withdrawn::No => return Ok(false),
        Withdrawn::AskTheStore => {}
    }
    let removed = ask(core, "remove", store.remove(DelayedMessage::with_id(crate::base::ids::text(id)))).await;
    let was_there = removed.as_ref().ok().copied();
    let was = commit_step(core, Settle { id, was_there }).await?;
    match removed {
        Err(error) if !was => Err(unknown(&error, id)),
        _ => Ok(was),
    }
}

/// The verb that cancels a message of the custom store in a transaction. `None`: the store does not have it.
pub(crate) async fn withdraw(core: &Rc<Core>, id: &str) -> Result<Option<Withdraw>> {
    let (Some(store), Ok(uuid)) = (core.host.delayed_store.clone(), Uuid::try_parse(id)) else { return Ok(None) };
    let found_at = Some(core.host.clock.now());
    let found = find(core, &store, id).await?;
    Ok(found.map(|_| Withdraw { id: uuid, found_at }))
}

/// The verb that reschedules a message of the custom store. `None`: the store does not have it.
pub(crate) async fn recall(core: &Rc<Core>, id: &str, to: Instant) -> Result<Option<Recall>> {
    let Some(store) = core.host.delayed_store.clone() else { return Ok(None) };
    if core.store_poller.is_lingering(id) {
        return Ok(None);
    }
    let found_at = core.host.clock.now();
    let Some(found) = find(core, &store, id).await? else { return Ok(None) };
    let message = found.read().map_err(|problem| {
        let text = format!(
            "The delayed message store gives the message {id} back as something else: {problem}. It must keep what it was given as it is."
        );
        Error::new(ErrorCode::DelayedStoreFailed, text).with("messageId", id)
    })?;
    Ok(Some(Recall { message: Rc::new(message), found_at, to }))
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
