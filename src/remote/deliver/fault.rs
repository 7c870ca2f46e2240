//! Checks an incoming message against its contract and the result of its validation.

use std::rc::Rc;

use super::delivery::{Delivery, later};
use crate::base::{ErrorCode, Role};
use crate::model::FIRST_QUEUE;
use crate::remote::envelope::MessageEnvelope;
use crate::remote::inbound::Verdict;
use crate::rules::remote::failing::{Fault, MAX_DESCRIPTION};
use crate::work::{Interrupt, VerbResult, Work};

/// `None` if the message is valid. `Some(Err(_))` if that can't be decided yet, so the sender must retry.
pub(crate) fn fault(
    work: &mut Work<'_>,
    contract: &str,
    message: &MessageEnvelope,
    verdict: &Verdict,
) -> VerbResult<Option<Result<Fault, Delivery>>> {
    let definition = match work.look_up(|catalog| catalog.contract(contract)) {
        Ok(definition) => definition,
        Err(Interrupt::Failed(error)) if error.code() == ErrorCode::ContractNotFound => {
            return Ok(Some(Err(later(None, error.to_string()))));
        }
        Err(interrupt) => return Err(interrupt),
    };
    let entry = definition.entries.iter().find(|(name, _)| *name == message.message_type);
    let Some((_, sent_by)) = entry else {
        // Another context may have extended the contract. Reading a queue record detects a stale catalog.
        work.queue(FIRST_QUEUE)?;
        let text = format!("The contract \"{contract}\" does not have the message type \"{}\".", message.message_type);
        return Ok(Some(Ok(Fault { code: -8431, text })));
    };
    let sender = if message.from_initiator { Role::Initiator } else { Role::Target };
    if !sent_by.lets(sender) {
        let code = if message.from_initiator { -8457 } else { -8437 };
        let text = format!(
            "Only the {} may send \"{}\" on the contract \"{contract}\".",
            sent_by.name(),
            message.message_type
        );
        return Ok(Some(Ok(Fault { code, text })));
    }
    Ok(match verdict {
        Verdict::Fine => None,
        Verdict::Invalid(problem) => {
            // It travels as an Error's description.
            Some(Ok(Fault { code: -9615, text: problem.chars().take(MAX_DESCRIPTION).collect() }))
        }
        Verdict::Unchecked(problem) => Some(Err(later(None, Rc::clone(problem)))),
    })
}
