//! Tells a message that is for another release of the application from one that is malformed.
//!
//! A variant that this release lacks may be a newer or a dropped one. After a rollback it is both, so they are treated alike.

use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::de::DeserializeOwned;

use super::body::has_unknown_variant;
use super::error::{ClientError, Result};
use super::handler::HandlerError;
use super::message::{DialogEvent, read_event};
use super::variant;
use crate::base::ErrorCode;
use crate::model::{DEFAULT, OwnContracts, rows};
use crate::runtime::core::Core;
use crate::runtime::skipper::Skipper;

/// What the clones of a queue or a service share.
#[derive(Debug)]
pub(super) struct Release {
    /// Those that a service's builder has defined.
    pub(super) contracts: OwnContracts,
    /// That of `receive`. Each worker has its own.
    pub(super) skipper: Skipper,
}

impl Release {
    pub(super) fn new(core: &Rc<Core>) -> Rc<Self> {
        Rc::new(Self { contracts: OwnContracts::default(), skipper: Skipper::new(core) })
    }

    pub(super) fn event<T: DeserializeOwned>(&self, row: &rows::Message) -> Result<DialogEvent<T>, HandlerError> {
        let message_type = &*row.message_type_name;
        if let Some(reason) = self.contracts.lack(&row.service_name, &row.service_contract_name, message_type) {
            return variant::other().map(DialogEvent::Message).ok_or_else(|| HandlerError::uncalled(reason));
        }
        read_event(row).map_err(|error| {
            let packing = row.packing.to_u32().unwrap_or_default();
            if has_unknown_variant::<T>(message_type, &row.body, packing) {
                let message = if message_type == DEFAULT { "The" } else { &format!("The \"{message_type}\"") };
                HandlerError::uncalled(format_args!("{message} message waits for a release that can read it. {error}"))
            } else {
                HandlerError::unreadable(error)
            }
        })
    }

    /// A queue's own service can be the target of a dialog, so a queue's worker can meet any event. `None`: the row only
    /// says that its conversation is over.
    pub(super) fn body<T: DeserializeOwned>(&self, row: &rows::Message) -> Result<Option<T>, HandlerError> {
        match self.event(row)? {
            DialogEvent::Message(body) => Ok(Some(body)),
            DialogEvent::Ended | DialogEvent::Error { .. } => Ok(None),
            DialogEvent::Timer(_) => Err(HandlerError::unreadable(ClientError::new(
                ErrorCode::ValidationFailed,
                "The handler of a `Queue` can't take a conversation timer. Activate the `Service` instead.",
            ))),
        }
    }
}

/// Makes a handler's argument of a row, as [`Release::body`] does.
pub(super) type Read<T> = fn(&Release, &rows::Message) -> Result<Option<T>, HandlerError>;
