//! What a handler returns.

use std::any::type_name;
use std::cell::OnceCell;
use std::fmt::Display;
use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::{Rc, Weak};
use std::task::Poll;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use serde::Serialize;

use crate::activation::backoff::{Backoffs, EVERYWHERE};
use crate::activation::{Failed, Policy};
use crate::base::ErrorCode;
use crate::client::error::ClientError;
use crate::client::refusals::is_refusal;
use crate::client::time::millis;
use crate::model::{Assessment, Failure, FailureKind, Finally, Reason, Report, Thrown};
use crate::runtime::skipper::Unknown;
use crate::saga::MISSING_RESULT;

/// Longer texts of errors are cut, as in the npm package.
const LONGEST_TEXT: usize = 16_384;
/// The name of an error that only postpones its message.
pub(super) const RETRY_LATER: &str = "RetryLater";

/// Why a handler has not finished its message. The text becomes the message's `last_error`.
///
/// | The handler returns | The message |
/// |---|---|
/// | Any error that implements `Display`, as with `?` | Is retried by the [worker's policy](super::WorkerBuilder), by default for a minute, and then fails. While the browser is offline, it waits as after `retry_later` |
/// | [`retry_later`](Self::retry_later) or [`retry_after`](Self::retry_after) | Waits and is retried, without limit, as for a server that is down |
/// | [`pause_queue`](Self::pause_queue) | Waits, and so do all others of its queue |
/// | [`give_up`](Self::give_up), or an error that [`give_up_if`](super::ClientBuilder::give_up_if) names | Fails at once |
/// | A [`ClientError`] that no retry can mend, such as `ValidationFailed`, also inside an error that displays it | Skips its remaining attempts |
///
/// In a saga, [only `give_up`](super::SagaBuilder) ends the retries.
///
/// An error is formatted with `{:#}`, so one of anyhow or eyre keeps its causes. Any other shows its `source` only if its
/// `Display` does.
///
/// It can't implement `Display` itself, because every type that does converts into it. Use [`message`](Self::message).
#[derive(Clone, Debug, PartialEq)]
pub struct HandlerError {
    pub(super) kind: FailureKind,
    name: &'static str,
    message: String,
    /// That of the [`ClientError`] that it was made from.
    code: Option<ErrorCode>,
    pub(super) is_unreadable: bool,
    /// As [`Assessment::applied`].
    applied: Option<u64>,
    pauses_queue: bool,
    gives_up: bool,
    /// The place of a message in its call, if that message is left to another release.
    skipped: Option<usize>,
    /// A saga's step has asked for a result that its run lacks.
    lacks_result: bool,
}

impl HandlerError {
    /// Retries within a second, and doubles the wait each time up to a minute. After five different messages in a row, the
    /// whole backlog waits, and one message at a time probes. The waits end early when the browser comes online or the page
    /// becomes visible.
    pub fn retry_later(reason: impl Display) -> Self {
        Self::new(FailureKind::Later(None), RETRY_LATER, &reason)
    }

    /// [`retry_later`](Self::retry_later) with a wait of your choice, for this message alone.
    pub fn retry_after(wait: Duration, reason: impl Display) -> Self {
        Self::new(FailureKind::Later(Some(millis(wait))), RETRY_LATER, &reason)
    }

    /// For a server's `Retry-After`: no handler of the queue gets a message for so long, in any tab and after a reload. Only
    /// [`Queue::retry_now`](super::Queue::retry_now) and `retry_with` end the pause early.
    pub fn pause_queue(wait: Duration, reason: impl Display) -> Self {
        Self { pauses_queue: true, ..Self::retry_after(wait, reason) }
    }

    /// No retry can succeed. The message is put on hold or moves to the error queue, as [`Finally`](super::Finally) says.
    /// With `RetryForever` it fails as with the default, whereas JavaScript keeps retrying an `UnrecoverableError` under
    /// `"retry-forever"`.
    pub fn give_up(reason: impl Display) -> Self {
        Self { gives_up: true, ..Self::new(FailureKind::Unrecoverable, "UnrecoverableError", &reason) }
    }

    /// The error's text.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The body can't be deserialized, so no handler has seen it.
    pub(crate) fn unreadable(error: ClientError) -> Self {
        Self { name: "BrokerError", is_unreadable: true, applied: Some(0), ..Self::give_up(error) }
    }

    /// This release can't take a message or call a saga's step, and another one may.
    pub(super) fn uncalled(reason: impl Display) -> Self {
        Self { skipped: Some(0), ..Self::retry_later(reason) }
    }

    /// The same error, of the message at this place in a batch.
    pub(super) fn at(self, index: usize) -> Self {
        Self { skipped: self.skipped.and(Some(index)), ..self }
    }

    pub(super) fn unknown(&self) -> Option<Unknown> {
        self.skipped.map(|index| Unknown { index, reason: self.message.as_str().into() })
    }

    /// A saga's step has succeeded, but its result can't be serialized.
    pub(super) fn unstorable(reason: &str) -> Self {
        Self { applied: Some(1), ..Self::give_up(reason) }
    }

    pub(super) fn missing_result(reason: &str) -> Self {
        Self { lacks_result: true, ..Self::give_up(reason) }
    }

    /// Too many attempts have ended with their tab. Unlike `give_up`, this leaves `RetryForever` in force.
    pub(super) fn poison(reason: &str) -> Self {
        Self::new(FailureKind::Unrecoverable, "UnrecoverableError", &reason)
    }

    fn new(kind: FailureKind, name: &'static str, reason: &dyn Display) -> Self {
        let (text, code) = ClientError::find_in(reason);
        Self {
            kind,
            name,
            message: text.chars().take(LONGEST_TEXT).collect(),
            code,
            is_unreadable: false,
            applied: None,
            pauses_queue: false,
            gives_up: false,
            skipped: None,
            lacks_result: false,
        }
    }

    pub(crate) fn failure(&self, message_id: Rc<str>, queue: &Rc<str>, broker: &Rc<str>) -> Failure {
        let code = if self.is_unreadable { Some(ErrorCode::ValidationFailed) } else { self.code };
        let code = code.map(|code| code.name().into());
        Failure {
            kind: self.kind,
            error: Thrown { name: self.name.into(), message: self.message.as_str().into(), code },
            message_id,
            queue: Rc::clone(queue),
            stack: "".into(),
            endpoint: Rc::clone(broker),
        }
    }
}

/// What a worker makes of its handler's errors.
#[derive(Debug)]
pub(super) struct RetryPolicy {
    pub(super) broker: Rc<str>,
    pub(super) queue: Rc<str>,
    pub(super) policy: Policy,
    pub(super) backoffs: OnceCell<Weak<Backoffs>>,
}

impl RetryPolicy {
    /// The failure to count. A pause of the queue begins at once, whatever becomes of the message.
    pub(super) fn failed(&self, message_id: Rc<str>, error: &HandlerError) -> Failed {
        if error.pauses_queue
            && let FailureKind::Later(Some(wait)) = error.kind
            && let Some(backoffs) = self.backoffs.get().and_then(Weak::upgrade)
        {
            backoffs.pause(&self.queue, EVERYWHERE, wait);
        }
        let mut policy = self.policy.clone();
        let gives_up = error.gives_up && policy.recoverability.finally == Finally::RetryForever;
        // An unreadable body must not hold up the messages without a key, which have no order to keep.
        if gives_up || (error.is_unreadable && policy.holds) {
            policy.recoverability.finally = Finally::KeepOrder;
            policy.holds = false;
        }
        let reason = error.lacks_result.then(|| Reason::new(MISSING_RESULT));
        Failed {
            failure: error.failure(message_id, &self.queue, &self.broker),
            report: Report { is_firm: error.pauses_queue, ..Report::default() },
            assessment: Assessment { applied: error.applied, reason, ..Assessment::default() },
            policy: Some(policy),
        }
    }
}

impl<E: Display + 'static> From<E> for HandlerError {
    fn from(error: E) -> Self {
        if is_refusal(&error) {
            return Self::give_up(error);
        }
        Self::new(FailureKind::Ordinary, type_name::<E>(), &error)
    }
}

/// Turns a handler's panic into an ordinary error, where panics unwind. The handler can't leave the broker half changed,
/// because its calls run in tasks of their own.
pub(super) fn catch_panic<T>(
    mut handling: LocalBoxFuture<'_, Result<T, HandlerError>>,
) -> impl Future<Output = Result<T, HandlerError>> + Unpin {
    poll_fn(move |context| {
        catch_unwind(AssertUnwindSafe(|| handling.as_mut().poll(context))).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
            let reason = text.map_or("The handler panicked.".into(), |text| format!("The handler panicked: {text}"));
            Poll::Ready(Err(HandlerError::new(FailureKind::Ordinary, "Panic", &reason)))
        })
    })
}

/// What the handler of [`activate`](super::WorkerBuilder::activate) may return: `()` or a `Result`. If the compiler
/// asks for its type, end the handler with `Ok::<_, HandlerError>(())`.
#[diagnostic::on_unimplemented(note = "a handler returns `()`, or `Result<impl Serialize, impl Into<HandlerError>>`")]
pub trait HandlerOutput {
    /// The result for the message's [`Outcome`](crate::client::Outcome).
    type Value: Serialize;

    /// Whether the handler has succeeded.
    fn into_result(self) -> Result<Self::Value, HandlerError>;
}

impl HandlerOutput for () {
    type Value = ();

    fn into_result(self) -> Result<(), HandlerError> {
        Ok(())
    }
}

impl<R: Serialize, E: Into<HandlerError>> HandlerOutput for Result<R, E> {
    type Value = R;

    fn into_result(self) -> Result<R, HandlerError> {
        self.map_err(Into::into)
    }
}
