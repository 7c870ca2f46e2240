//! Keeps a worker from taking a message whose type only another release of the application knows.
//! `pkg/src/features/unknown-types.ts` does that for the npm package.

use std::cell::Cell;
use std::time::Duration;

use super::handler::HandlerError;
use super::logging::log;
use super::message::Row;
use crate::model::SentBy;
use crate::model::message::system;

/// How long such a message waits before it is offered again.
const WAIT: Duration = Duration::from_secs(60);

/// The contracts that a service's builder has defined.
#[derive(Debug, Default)]
pub(super) struct OwnContracts {
    contracts: Vec<(String, Vec<(String, SentBy)>)>,
    has_logged: Cell<bool>,
}

impl OwnContracts {
    pub(super) fn new(contracts: Vec<(String, Vec<(String, SentBy)>)>) -> Self {
        Self { contracts, has_logged: Cell::new(false) }
    }

    /// Fails if the contract of a row is one of these, and leaves out its message type.
    pub(super) fn check(&self, rows: &[Row]) -> Result<(), HandlerError> {
        let Some(Row { stored, .. }) = rows.iter().find(|row| self.leaves_out(row)) else { return Ok(()) };
        let reason = format!(
            "This release does not define the message type \"{}\" in the contract \"{}\". The message waits for one that does.",
            stored.message_type_name, stored.service_contract_name
        );
        if rows.len() > 1 {
            // An ordinary error splits the batch, so that the other messages go on.
            return Err(reason.into());
        }
        if !self.has_logged.replace(true) {
            log(log::Level::Warn, reason.clone());
        }
        Err(HandlerError::retry_after(WAIT, reason))
    }

    fn leaves_out(&self, Row { stored, .. }: &Row) -> bool {
        let own = || self.contracts.iter().filter(|(name, _)| **name == *stored.service_contract_name);
        let has_type = own().flat_map(|(_, types)| types).any(|(name, _)| **name == *stored.message_type_name);
        own().next().is_some() && !has_type && !system::is_system(&stored.message_type_name)
    }
}
