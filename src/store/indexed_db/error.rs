//! What IndexedDB's exceptions mean. The only place that looks at their names.

use js_sys::Reflect;
use wasm_bindgen::JsValue;
use web_sys::IdbTransaction;

use super::super::failure::{connection_lost, outcome_unknown, refused};
use crate::base::Means;
use crate::base::body::Value;
use crate::base::error::{Error, ErrorCode};

/// WebKit's error for running transactions when its network process dies. A committing one may have committed.
const SERVER_DIED: &str = "internal error was encountered in the Indexed Database server";
/// WebKit's error from then on, until the page is reloaded.
const SERVER_LOST: &str = "Database server lost";

/// Chromium's error for a value whose file it can't read.
const LARGE_VALUE: &str = "read large IndexedDB value";

/// The errors of Chromium, WebKit and Firefox for a File that has changed or gone. Each has other causes too.
const BLOB_NOT_WRITTEN: [&str; 3] =
    ["Failed to write blobs", "Error preparing Blob/File data", "reasons unrelated to the database itself"];

/// Why the browser could not read a value that it keeps in a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadFailure {
    /// The file is gone.
    Lost,
    /// The cause may pass.
    Doubtful,
}

/// A missing file is a `NotReadableError` from Chromium 132 on, and a `NotFoundError` in 130 and 131. Older versions don't tell.
pub(crate) fn read_failure(error: &Error) -> Option<ReadFailure> {
    let Value(exception) = error.cause()?;
    match (&*string(exception, "name"), string(exception, "message").contains(LARGE_VALUE)) {
        ("NotReadableError", _) | ("NotFoundError", true) => Some(ReadFailure::Lost),
        (_, is_large) => is_large.then_some(ReadFailure::Doubtful),
    }
}

/// On SQLite, these are Chromium's errors for a `get` and a `getAll` that meet a damaged file.
pub(super) fn may_be_damage(exception: &JsValue) -> bool {
    let text = string(exception, "message");
    text == "Unknown error" || text.starts_with("Corruption detected")
}

/// What an exception means. It goes along as the cause.
pub(super) fn from_exception(exception: JsValue) -> Error {
    let name = string(&exception, "name");
    let text = string(&exception, "message");
    let error = match name.as_str() {
        // Browsers disagree about the name, not about the words.
        _ if text.contains("too large") || text.contains("out of memory") => {
            Error::new(ErrorCode::MessageTooLarge, format!("The browser can't store a value of this size: {text}"))
        }
        "QuotaExceededError" => Error::new(
            ErrorCode::QuotaExceeded,
            "The browser gives this site no more space. Delete data, or free space on the device, and try again.",
        ),
        "DataCloneError" => Error::new(ErrorCode::NotCloneable, format!("The value can't be stored: {text}")),
        _ if BLOB_NOT_WRITTEN.iter().any(|words| text.contains(words)) => refused(&name, &text).marked_as_maybe_file(),
        _ => refused(&name, &text),
    };
    error.caused_by(Value(exception))
}

/// What an exception means that came of opening or deleting a database.
pub(super) fn from_opening(database: &str, exception: JsValue) -> Error {
    let (name, text) = (string(&exception, "name"), string(&exception, "message"));
    if name == "VersionError" {
        return Error::new(
            ErrorCode::VersionTooNew,
            format!("The database \"{database}\" was written by a newer build, or by something else. Reload the page, or update the app, to run that build; if it is not a broker's, choose another name."),
        )
        .with("name", database)
        .caused_by(Value(exception));
    }
    let error = from_exception(exception.clone());
    if error.code() != ErrorCode::StorageUnavailable {
        return error.with("name", database);
    }
    let needs_reload = text.contains(SERVER_LOST);
    let advice = if needs_reload {
        "Reload the page; what was stored is still there"
    } else {
        "Allow this site to store data, or leave private browsing, and try again. Or keep the broker in memory"
    };
    let said = text.trim_end_matches('.');
    let error = Error::new(
        ErrorCode::StorageUnavailable,
        format!("The browser refuses the database \"{database}\" ({name}: {said}). {advice}."),
    )
    .with("name", database)
    .with("exception", &*name)
    .with("text", &*text)
    .with("needsReload", needs_reload)
    .caused_by(Value(exception));
    if needs_reload { error } else { error.by(Means::Memory) }
}

/// What an error of `idb` means.
pub(super) fn from_idb(error: idb::Error) -> Error {
    // The error's own text is not used: the texts of `idb` would add more to the wasm than this whole file.
    exception_of(error).map_or_else(|| refused("Error", "IndexedDB gave something unexpected"), from_exception)
}

/// The exception inside an error of `idb`, where there is one.
pub(super) fn exception_of(error: idb::Error) -> Option<JsValue> {
    use idb::Error as E;
    match error {
        E::ClearFailed(cause)
        | E::CursorContinueFailed(cause)
        | E::CursorValueNotFound(cause)
        | E::DeleteFailed(cause)
        | E::GetFailed(cause)
        | E::IndexCreateFailed(cause)
        | E::IndexedDbDeleteFailed(cause)
        | E::IndexedDbOpenFailed(cause)
        | E::IndexNotFound(cause)
        | E::KeyRangeCreateFailed(cause)
        | E::ObjectStoreCreateFailed(cause)
        | E::ObjectStoreNotFound(cause)
        | E::UpdateFailed(cause) => Some(cause),
        _ => None,
    }
}

/// The cause of an abort that was not requested. `committing`: the commit had been requested.
pub(super) fn cause_of_abort(transaction: &IdbTransaction, committing: bool) -> Error {
    match transaction.error() {
        Some(exception) if !is_loss(&exception) => from_exception(exception.into()),
        Some(_) => lost(committing),
        // Only `abort()` leaves no error, and it works only while the transaction can be rolled back.
        None => connection_lost(),
    }
}

/// What it means that a transaction gets no answer.
pub(super) fn unanswered(committing: bool) -> Error {
    if committing {
        return outcome_unknown();
    }
    refused("TimeoutError", "IndexedDB has not answered for 30 s; a frozen tab may be blocking it")
}

/// What a lost connection means for a transaction.
pub(super) fn lost(committing: bool) -> Error {
    if committing { outcome_unknown() } else { connection_lost() }
}

/// Whether the exception says that the connection or the transaction is over.
pub(super) fn is_over(exception: &JsValue) -> bool {
    string(exception, "name") == "InvalidStateError"
}

/// Whether the exception of `transaction()` may be the connection's fault. Safari's throws it for good once its server is lost.
pub(super) fn is_unknown(exception: &JsValue) -> bool {
    string(exception, "name") == "UnknownError"
}

/// Whether the exception only means that the connection was lost with its transaction. Only the browser aborts that way.
pub(super) fn is_loss(exception: &JsValue) -> bool {
    string(exception, "name") == "AbortError" || is_server_gone(exception)
}

/// Whether the exception says that the process behind the connection is gone.
pub(super) fn is_server_gone(exception: &JsValue) -> bool {
    let text = string(exception, "message");
    text.contains(SERVER_DIED) || text.contains(SERVER_LOST)
}

fn string(object: &JsValue, name: &str) -> String {
    Reflect::get(object, &name.into()).ok().and_then(|value| value.as_string()).unwrap_or_default()
}
