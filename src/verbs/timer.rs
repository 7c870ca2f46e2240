//! BEGIN CONVERSATION TIMER.

use std::rc::Rc;

use crate::base::{Body, CollectVec, Decoded, EndpointId, Error, Instant, Result};
use crate::context::Context;
use crate::context::host::Host;
use crate::model::countdown::Countdown;
use crate::model::time_units::check_duration;
use crate::model::{Conversation, Due, MAX_NAME, Timer};
use crate::rules::delayed::schedule::check_lifetime;
use crate::rules::{clock_skew, removal};
use crate::verbs::errors;
use crate::work::{Needs, ReadSet, ReserveShare, Stores, Verb, VerbResult, Work};

/// The latest instant that a JavaScript Date can hold.
const LATEST: Instant = 8.64e15;

/// The options of a timer.
#[derive(Clone, Debug)]
pub struct TimerOptions {
    /// An endpoint has one timer of each name. Default "".
    pub name: Rc<str>,
    /// The body of the DialogTimer. The npm package wraps the application's value as `{ name, body }` before cloning it.
    pub body: Body,
}

impl Default for TimerOptions {
    fn default() -> Self {
        Self { name: "".into(), body: Body::none() }
    }
}

/// BEGIN CONVERSATION TIMER on the endpoint with a handle. The time counts from the call, however long the call has to wait.
pub(crate) struct BeginTimer {
    handle: Rc<str>,
    /// `None` cancels.
    at: Option<Instant>,
    timeout: f64,
    options: TimerOptions,
}

impl Verb for BeginTimer {
    type Output = ();

    fn check(&self, now: Instant) -> Result<()> {
        if !(self.timeout >= 0.0 && self.timeout.is_finite()) || self.at.is_some_and(|at| at > LATEST) {
            return Err(Error::invalid_duration("timeout", self.timeout));
        }
        if self.options.name.chars().take(MAX_NAME + 1).count() > MAX_NAME {
            return Err(Error::invalid_argument("name", "is longer than 128 characters"));
        }
        check_duration("timeout", Some(self.timeout), now)
    }

    fn needs(&self) -> Needs {
        let bytes = self.options.body.size;
        Needs { stores: Stores::plain_if(self.at.is_some()), bytes, reserve: ReserveShare::unless_it_adds(bytes) }
    }

    /// Replaces the timer of this name, or cancels it, even if it has fired and is unread.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let (conversation, role) = work.endpoint(&self.handle)?;
        work.lock(&conversation.group(role))?;
        let id = conversation.id_of(role);
        let Some((state, service)) = conversation.side(role).map(|side| (side.state, side.service)) else {
            return Err(work.not_found(&self.handle).into());
        };
        work.catalog.check_ordinary(service)?;
        if !state.may_have_timer() {
            return work.reject(errors::may_not_have_timer(&conversation, role, state));
        }
        // The clock may have been set back since the call.
        let at = self.at.map(|at| at.min(work.now + self.timeout));
        if let Some(at) = at {
            check_lifetime(work, &conversation, &self.handle, at, "The timer would fire")?;
        }

        self.replace_running(work, conversation, id, at)?;
        removal::remove_fired_timer(work, id, &self.options.name)
    }

    fn prefetch(&self, _: &Context, reads: &mut ReadSet) {
        if let Some(Decoded { side, .. }) = Decoded::parse(&self.handle) {
            reads.want_conversation(side.conversation);
        }
    }

    fn predict_groups(&self, _: &Context) -> Vec<Rc<str>> {
        Decoded::own_group(&self.handle).into_iter().collect_vec()
    }

    fn timer_sides(&self) -> Vec<EndpointId> {
        Decoded::parse(&self.handle).filter(|_| self.at.is_none()).map(|decoded| decoded.side).into_iter().collect_vec()
    }
}

impl BeginTimer {
    pub(crate) fn new(host: &Host, handle: &str, timeout: Option<f64>, options: TimerOptions) -> Self {
        let at = timeout.map(|timeout| host.clock.now() + timeout);
        Self { handle: handle.into(), at, timeout: timeout.unwrap_or(0.0), options }
    }

    fn replace_running(
        &self,
        work: &mut Work<'_>,
        mut conversation: Box<Conversation>,
        id: EndpointId,
        at: Option<Instant>,
    ) -> VerbResult<()> {
        let is_dialog = conversation.lane.is_none();
        let side = conversation.require_side_mut(id.role)?;
        let before = side.timers.iter().position(|timer| timer.name == self.options.name);
        let before = before.map(|index| side.timers.remove(index));
        let begun = match at {
            Some(at) => {
                let timer = Timer { name: Rc::clone(&self.options.name), at, stamp: clock_skew::begin(work)? };
                side.timers.push(timer.clone());
                if is_dialog {
                    side.timer_wait.since = side.cursor;
                }
                Some(timer)
            }
            None => None,
        };
        if before.is_none() && begun.is_none() {
            return Ok(());
        }
        if let Some(timer) = &before {
            work.drop_timer(&Due::timer(id, timer), side.has_bodies);
        }
        if let Some(timer) = &begun {
            side.has_bodies |= self.options.body.is_large();
            work.put_timer(id, timer, &self.options.body, Some(Countdown::new(timer.at - work.now)));
        }
        work.save(conversation);
        Ok(())
    }
}
