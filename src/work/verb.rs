//! [`Verb`]: all that the runtime knows of an operation on the database.

use std::any::Any;
use std::rc::Rc;

use crate::base::{EndpointId, Error, Instant, Result};
use crate::context::Context;
use crate::model::{Delay, Dependency};
use crate::work::{ReadSet, VerbResult, Work};

/// An operation with its arguments. The runtime holds it as `dyn Verb`, so the runtime is compiled once, and a program
/// links only the verbs that it builds.
pub(crate) trait Verb: Any + RunErased {
    /// What its caller gets.
    type Output: Any
    where
        Self: Sized;

    /// Validates the arguments, without reading anything.
    fn check(&self, _now: Instant) -> Result<()> {
        Ok(())
    }

    /// It has no default, because a wrong one would show only under load or on a full disk.
    fn needs(&self) -> Needs;

    /// Checks the preconditions, then states the effects. It may be interrupted and run again.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<Self::Output>
    where
        Self: Sized;

    /// What follows from an output.
    fn then(_output: &Self::Output) -> Then
    where
        Self: Sized,
    {
        Then::Keep
    }

    /// Requests the records that it will probably read, so that they share one phase. A wrong guess only costs time.
    fn prefetch(&self, _context: &Context, _reads: &mut ReadSet) {}

    /// The groups that it will probably lock, or find held.
    fn predict_groups(&self, _context: &Context) -> Vec<Rc<str>> {
        Vec::new()
    }

    /// For a long poll: where and how long it waits after [`Then::Wait`].
    fn wait(&self) -> Option<Wait> {
        None
    }

    /// Where it adds the application's messages. They must not overtake earlier ones that are staged or due.
    fn addressees(&self) -> Vec<Addressee<'_>> {
        Vec::new()
    }

    /// Whether it stores a delayed message, so that its commit counts for the breaker of that operation.
    fn stores_delayed(&self) -> bool {
        self.addressees().iter().any(|to| to.delay.is_some())
    }

    /// The endpoints whose timers it may remove. An automatic end may be waiting for that.
    fn timer_sides(&self) -> Vec<EndpointId> {
        Vec::new()
    }

    /// Whether a receive can follow it without a flush, because it adds no entry to the ready index.
    fn keeps_ready_index(&self) -> bool {
        false
    }
}

/// What a verb needs of its storage transaction.
#[derive(Clone, Copy)]
pub(crate) struct Needs {
    pub(crate) stores: Stores,
    /// Roughly how many bytes it stores.
    pub(crate) bytes: f64,
    pub(crate) reserve: ReserveShare,
}

/// The object stores that a verb uses. A narrower storage transaction costs less.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stores {
    /// All but `delayed` and `definitions`.
    Plain,
    All,
    /// All, also in a dry run, and earlier verbs must be flushed: it finds messages through lookups.
    Lookups,
}

impl Stores {
    pub(crate) fn plain_if(is_plain: bool) -> Self {
        if is_plain { Self::Plain } else { Self::All }
    }
}

/// How much of the reserve a verb may use when the quota is full.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ReserveShare {
    /// It adds data.
    Nothing,
    /// It copies data whose original is deleted afterwards.
    ForCopy,
    Whole,
}

impl ReserveShare {
    pub(crate) fn unless_it_adds(bytes: f64) -> Self {
        if bytes > 0.0 { Self::Nothing } else { Self::Whole }
    }
}

/// What the runtime does after a verb has run.
pub(crate) enum Then {
    /// A transaction keeps the verb for its commit.
    Keep,
    /// It keeps this one instead.
    KeepInstead(Rc<dyn Verb>),
    /// It keeps nothing, because the verb has changed nothing.
    Forget,
    /// The verb has only read. If the transaction commits anything, this check comes first.
    Check(Rc<dyn Verb>),
    /// The verb has found nothing. A long poll goes on waiting.
    Wait,
    /// The verb goes on as this one, after a flush in the same storage transaction.
    NextPage(Rc<dyn Verb>),
}

impl Then {
    pub(crate) fn keep_if(has_changed: bool) -> Self {
        if has_changed { Self::Keep } else { Self::Forget }
    }
}

/// A long poll on a queue.
pub(crate) struct Wait {
    pub(crate) queue: Rc<str>,
    /// The handle, group or message id that it is limited to.
    pub(crate) subject: Option<Rc<str>>,
    /// In milliseconds.
    pub(crate) timeout: f64,
}

impl Wait {
    pub(crate) fn new(queue: Rc<str>, id: Option<&str>, timeout: f64) -> Self {
        Self { queue, subject: id.map(|id| id.to_ascii_lowercase().into()), timeout }
    }
}

/// Where a verb adds messages.
pub(crate) struct Addressee<'a> {
    /// A queue, or the handle of a conversation.
    pub(crate) name: &'a Rc<str>,
    pub(crate) delay: Option<Delay>,
    pub(crate) after: &'a [Dependency],
}

/// The output of a `dyn Verb`.
pub(crate) struct Ran {
    pub(crate) output: Box<dyn Any>,
    pub(crate) then: Then,
}

/// [`Verb::run`] for a `dyn Verb`.
pub(crate) trait RunErased {
    fn run_erased(&self, work: &mut Work<'_>) -> VerbResult<Ran>;
}

impl<V: Verb> RunErased for V {
    fn run_erased(&self, work: &mut Work<'_>) -> VerbResult<Ran> {
        self.run(work).map(|output| Ran { then: V::then(&output), output: Box::new(output) })
    }
}

impl dyn Verb {
    pub(crate) fn downcast<V: Verb>(&self) -> Option<&V> {
        <dyn Any>::downcast_ref(self)
    }
}

/// Gives an output its type back.
pub(crate) fn typed<T: Any>(output: Box<dyn Any>) -> Result<T> {
    output.downcast().map(|output| *output).map_err(|_| Error::internal("an output has the type of its call"))
}
