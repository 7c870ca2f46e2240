//! Calls that are valid, but almost never do what was meant. They go ahead, with a warning that names the fix.

use crate::model::System;
use crate::model::conversation::endpoint::{EndpointRecord, LastError};
use crate::rules::dropped::{CONTRACT_NOT_ACCEPTED, LIFETIME_ENDED};
use crate::work::Work;

pub(crate) fn archive_without_retention(work: &Work<'_>, queue: &str) {
    let text = format!(
        "The queue \"{queue}\" has no retention, so archiving at the end finds no sent or received message. Define the queue with its option archive or retention."
    );
    work.context.warnings.once("archive", &text);
}

/// For an endpoint that ENDs. An application may ignore other Errors, but this one means that nothing has arrived.
pub(crate) fn check_unread_error(work: &Work<'_>, service: &str, side: &EndpointRecord) {
    // Only the commit knows whether the transaction has received it.
    let is_unread = !work.is_dry_run() && side.system.iter().any(|row| row.kind == System::Error);
    if let Some(error) =
        side.error.as_deref().filter(|error| is_unread && error.code == i64::from(CONTRACT_NOT_ACCEPTED))
    {
        unhandled_error(work, service, error);
    }
}

/// Says that a conversation ends although the application has not seen its Error.
pub(crate) fn unhandled_error(work: &Work<'_>, service: &str, error: &LastError) {
    let fix = match error.code {
        code if code == i64::from(CONTRACT_NOT_ACCEPTED) => " Add it to that service's contracts.",
        code if code == i64::from(LIFETIME_ENDED) => {
            " Check its lifetime, and the name of the service that it was for."
        }
        _ => "",
    };
    let text = format!(
        "A conversation of \"{service}\" has failed with {error}{fix} No handler took that Error, so the conversation ends, and its messages go to the archive. To compensate, give the service a handler for the Error message."
    );
    work.context.warnings.once(&format!("error {}", error.code), &text);
}
