//! The custom store's part of `pending`, which also works while the store is down if it has nothing for the queue.

use std::rc::Rc;

use super::state::store_poller;
use super::views::{in_handoff, list_for};
use crate::base::{Error, ErrorCode, Result};
use crate::model::{DelayedMessage, Thrown};
use crate::rules::delayed::handoff::{all_names, read_name};
use crate::runtime::core::Core;
use crate::store::{Direction, Mode, StoreName};
use crate::views::Viewpoint;

/// A queue's messages in the handoff and the custom store. If the store fails, this fails too, unless no message of the
/// queue is known to be there. Another device may still have stored one, so the failure is then reported.
pub(crate) async fn list_pending(from: Viewpoint<'_>, queue: &str) -> Result<Vec<DelayedMessage>> {
    let core = from.core;
    let listing = &store_poller(core).listing;
    let error = match list_for(from, queue).await {
        Ok(listed) => {
            listing.succeeded(queue, !listed.is_empty());
            return Ok(listed);
        }
        Err(error) if error.code() == ErrorCode::DelayedStoreFailed => error,
        Err(error) => return Err(error),
    };
    // The handoff is read first, so that a message that the forwarder moves meanwhile is not missed.
    let waiting = in_handoff(from, queue).await?;
    if listing.had_messages(queue) || has_forwarded(core, queue).await? {
        return Err(error);
    }
    if !listing.is_reported.replace(true) {
        report(core, &error);
    }
    Ok(waiting)
}

/// Whether the store may still have a message that this broker has given it for the queue.
async fn has_forwarded(core: &Core, queue: &str) -> Result<bool> {
    let names = core.transact(&[StoreName::Members, StoreName::Meta], Mode::ReadOnly, async |tx| {
        tx.get_range(StoreName::Members, &all_names(), None, Direction::Forward).await
    });
    Ok(names.await?.iter().any(|name| match read_name(name) {
        Ok(location) => location.is_in_store && location.may_be_for(queue),
        Err(_) => true,
    }))
}

fn report(core: &Rc<Core>, error: &Error) {
    let message =
        format!("The list of pending messages leaves out any delayed messages that other devices have stored. {error}");
    core.warn("fetch", Thrown { message: message.into(), ..error.into() });
}
