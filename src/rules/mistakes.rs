//! Calls that are valid, but almost never do what was meant. They go ahead, with a warning that names the fix.

use crate::model::conversation::endpoint::LastError;
use crate::rules::dropped::{CONTRACT_NOT_ACCEPTED, LIFETIME_ENDED};
use crate::work::Work;

pub(crate) fn archive_without_retention(work: &Work<'_>, queue: &str) {
    let text = format!(
        "The queue \"{queue}\" has no retention, so `archive: true` at the end finds no sent or received message. Define the queue with `archive: true` or `retention: true`."
    );
    work.context.warnings.once("archive", &text);
}

/// Says that a conversation ends although the application has not seen its Error.
pub(crate) fn unhandled_error(work: &Work<'_>, service: &str, error: &LastError) {
    let fix = match error.code {
        code if code == CONTRACT_NOT_ACCEPTED.into() => " Add it to that service's `contracts`.",
        code if code == LIFETIME_ENDED.into() => " Check its `lifetime`, and the name of the service that it was for.",
        _ => "",
    };
    let text = format!(
        "A conversation of \"{service}\" has failed with {error}{fix} No handler took that Error, so the conversation ends, and its messages go to the archive. To compensate, handle `SystemMessage.Error`."
    );
    work.context.warnings.once(&format!("error {}", error.code), &text);
}
