//! The engine's error: a code, its facts as fields, and a text that each API completes with its own names.

use std::fmt;

use crate::base::body::Value;
pub use crate::base::error_code::ErrorCode;
use crate::base::key::Key;
use crate::base::means::Means;

/// The result of everything that can fail here.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// What went wrong, why, and what to do.
// In a box: results are everywhere, and errors are rare.
#[derive(Clone)]
pub struct Error(Box<Facts>);

#[derive(Clone)]
struct Facts {
    code: ErrorCode,
    /// The start of the text, and the key of the argument or method that follows it. `message` is then the rest.
    named: Option<(String, String)>,
    message: String,
    means: Option<Means>,
    number: Option<u16>,
    details: Vec<(&'static str, Value)>,
    cause: Option<Value>,
}

impl Error {
    /// An error with the code's own number and no details.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        let message = message.into();
        let number = code.number();
        Self(Box::new(Facts { code, named: None, message, means: None, number, details: Vec::new(), cause: None }))
    }

    /// An error whose text names an argument or a method. `key` is in camel case, as in the details.
    pub(crate) fn naming(code: ErrorCode, before: &str, key: &str, after: &str) -> Self {
        let mut error = Self::new(code, after);
        error.0.named = Some((before.into(), key.into()));
        error
    }

    /// An argument that the call can't take.
    pub fn invalid_argument(argument: &str, problem: &str) -> Self {
        Self::naming(ErrorCode::InvalidArgument, "", argument, &format!(" {problem}.")).with("argument", argument)
    }

    /// A duration that is negative, too long or no number.
    pub(crate) fn invalid_duration(argument: &str, ms: f64) -> Self {
        if ms > 0.0 {
            return Self::invalid_argument(argument, "is too long");
        }
        Self::invalid_argument(argument, "is not a duration from 0 on").by(Means::Duration)
    }

    /// A time that is no number, or out of range.
    pub(crate) fn invalid_instant(argument: &str) -> Self {
        Self::invalid_argument(argument, "is not an instant up to the year 275760").by(Means::Instant)
    }

    /// A stored value that can't be read.
    pub fn corrupt(store: &str, key: &Key, problem: &str) -> Self {
        Self::new(
            ErrorCode::StorageCorrupt,
            format!(
                "A record of the object store \"{store}\" can't be read ({problem}). Key: {key}. It was left as it is."
            ),
        )
        .with("store", store)
        .with("key", key.to_value())
        .with("problem", problem)
    }

    /// A broker, or its connection, that has been closed.
    pub fn closed() -> Self {
        Self::new(ErrorCode::Closed, "The broker is closed. Open it again.").by(Means::Open)
    }

    /// A bug has broken an invariant. Unlike an early `Ok`, the error rolls back what the verb has done so far.
    /// Never use it for a state that another context, a damaged record or an older format can cause.
    pub(crate) fn internal(invariant: &str) -> Self {
        let text = format!("A bug in the broker has broken the invariant that {invariant}.");
        let advice = "Nothing was changed. Reload the page, and please report it.";
        Self::new(ErrorCode::Terminated, format!("{text} {advice}")).with("invariant", invariant)
    }

    /// A storage transaction awaited something that is not its own.
    pub(crate) fn foreign_await() -> Self {
        Self::new(
            ErrorCode::StorageUnavailable,
            "A storage transaction awaited something that is not one of its own requests. IndexedDB would have committed half of it; it was rolled back.",
        )
        .with("foreignAwait", true)
    }

    /// The same error with one more detail.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: impl Into<Value>) -> Self {
        self.0.details.push((name, value.into()));
        self
    }

    /// The same error, with what its last sentence refers to.
    pub(crate) fn by(mut self, means: Means) -> Self {
        self.0.means = Some(means);
        self
    }

    /// The text for an API, which gives its `name` for a key and its `ending` of the last sentence.
    pub(crate) fn worded(&self, name: fn(&str) -> String, ending: fn(Means) -> &'static str) -> String {
        let Facts { named, message, means, .. } = &*self.0;
        let mut text = named.as_ref().map(|(before, key)| format!("{before}{}", name(key))).unwrap_or_default();
        text.push_str(message);
        if let Some(means) = *means {
            // The full stop.
            text.pop();
            text.push_str(ending(means));
            text.push('.');
        }
        text
    }

    /// The same error with another SQL Server error number.
    #[must_use]
    pub fn numbered(mut self, number: u16) -> Self {
        self.0.number = Some(number);
        self
    }

    /// Whether the caller has given up.
    pub(crate) fn is_aborted(&self) -> bool {
        self.details().iter().any(|(name, _)| *name == "aborted")
    }

    /// Whether a call ran out of time.
    pub(crate) fn is_timeout(&self) -> bool {
        self.details().iter().any(|(name, _)| *name == "timeout")
    }

    /// The same error, for work that has met a lost value. The store replaces that, so the work should run again.
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn marked_to_repeat(self) -> Self {
        self.with("repeat", true)
    }

    /// Whether the store asks for the work to run again.
    pub(crate) fn is_to_repeat(&self) -> bool {
        self.details().iter().any(|(name, _)| *name == "repeat")
    }

    /// The same storage error, where the browser also gives it for a File that it can't read.
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn marked_as_maybe_file(mut self) -> Self {
        self.0.message.push_str(" If a body holds a File, check that it has not been changed or deleted.");
        self.with("mayBeFile", true)
    }

    /// Whether a File in one body may have caused this storage error.
    pub(crate) fn may_be_file(&self) -> bool {
        self.details().iter().any(|(name, _)| *name == "mayBeFile")
    }

    /// The same error with what caused it.
    #[must_use]
    pub fn caused_by(mut self, cause: Value) -> Self {
        self.0.cause = Some(cause);
        self
    }

    /// What it means.
    pub fn code(&self) -> ErrorCode {
        self.0.code
    }

    /// Whether the same call may work later.
    pub fn is_retryable(&self) -> bool {
        self.0.code.is_retryable()
    }

    /// SQL Server's number for the same condition, where there is one.
    pub fn number(&self) -> Option<u16> {
        self.0.number
    }

    /// Named values that describe the error.
    pub fn details(&self) -> &[(&'static str, Value)] {
        &self.0.details
    }

    /// What caused it, if anything did.
    pub fn cause(&self) -> Option<&Value> {
        self.0.cause.as_ref()
    }

    /// Whether the storage failed, not the call. All calls that shared the storage transaction fail with it.
    pub fn is_storage(&self) -> bool {
        self.0.code.is_storage()
    }

    /// Whether a stored value can't be read.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.0.code == ErrorCode::StorageCorrupt
    }

    /// Whether the storage failed, nothing was written, and a retry may succeed.
    pub(crate) fn is_rolled_back(&self) -> bool {
        matches!(self.0.code, ErrorCode::StorageUnavailable | ErrorCode::StorageLost)
            && !self.0.details.iter().any(|(name, _)| *name == "outcome")
    }
}

/// The words of a key in camel case, in lower case and with `separator` between them.
pub(crate) fn words_of(key: &str, separator: char) -> String {
    let mut words = String::new();
    for letter in key.chars() {
        if letter.is_ascii_uppercase() {
            words.push(separator);
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

/// The text for readers of either API, as it is stored or broadcast.
impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.worded(|key| format!("\"{}\"", words_of(key, ' ')), |_| ""))
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {self}", self.0.code.name())
    }
}

impl std::error::Error for Error {}
