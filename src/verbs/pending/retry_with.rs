//! `retryWith`: gives a failed message another body, and retries it.

use std::rc::Rc;

use super::{Scope, retry};
use crate::base::ids::text;
use crate::base::{Body, Decoded, Value};
use crate::model::conversation::links::LinkState;
use crate::model::dependency::Node;
use crate::model::{Class, Conversation, RETRY_KEY, Row, RowAddress, System};
use crate::rules::dependencies::arrival;
use crate::rules::remote::refused;
use crate::rules::{outcomes, removal};
use crate::verbs::redrive::returning::{copy_of, move_to_head};
use crate::verbs::redrive::{self, FailedFilter, SizeLimit};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

pub(crate) struct RetryWith {
    /// Where the message has failed: a queue, or the handle of the conversation that it was to be sent on.
    pub(crate) queue: Rc<str>,
    pub(crate) address: RowAddress,
    pub(crate) body: Body,
}

impl Verb for RetryWith {
    type Output = bool;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: self.body.size, reserve: ReserveShare::Whole }
    }

    /// False: the row is no failed message now, or it can't return from the error queue.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<bool> {
        work.after_others()?;
        // A view has found the address, so the message may be gone since.
        let Some(conversation) = work.conversation(self.address.0.conversation)? else { return Ok(false) };
        let scope = Decoded::parse(&self.queue).is_none().then(|| Scope::of(work, &self.queue)).transpose()?;
        if let Some(scope) = &scope {
            work.catalog.check_ordinary(scope.service)?;
        }
        let is_retried = if conversation.has_failed() {
            self.redrive(work, &conversation)?
        } else {
            self.end_hold(work, &conversation)?
        };
        if let Some(scope) = scope.filter(|_| is_retried) {
            retry::end_pauses(work, &scope)?;
        }
        Ok(is_retried)
    }
}

impl RetryWith {
    /// A server may have applied the old body, or have stored its refusal, so the row gets a new idempotency key.
    fn corrected(&self, work: &Work<'_>, row: Row) -> Row {
        let key = Value::from(&*text(work.context.host.ids.uuid()));
        Row { body: self.body.clone(), ..row }.with_headers(&Value::object(vec![(RETRY_KEY, key)]))
    }

    fn redrive(&self, work: &mut Work<'_>, lane: &Conversation) -> VerbResult<bool> {
        // A reader of the error queue has it.
        if removal::first_free(work, lane, Class::Received)? > self.address.1.1 {
            return Ok(false);
        }
        // A quarantined message may return too, because its new body has been checked.
        let Some(mut candidate) = redrive::candidates(work, &[lane.number], &FailedFilter::default(), true)?.pop()
        else {
            return Ok(false);
        };
        candidate.row = self.corrected(work, candidate.row);
        candidate.give_back(work, &SizeLimit::default())
    }

    fn end_hold(&self, work: &mut Work<'_>, conversation: &Conversation) -> VerbResult<bool> {
        let (id, held @ (class, number)) = self.address;
        let Some(side) = conversation.side(id.role) else { return Ok(false) };
        if class == Class::Sent {
            let was_on_hold = refused::end_hold(work, (id, number), false)? > 0;
            if was_on_hold {
                refused::rewrite(work, (id, number), &Value::undefined(), Some(&self.body))?;
            }
            return Ok(was_on_hold);
        }
        let retry = side.retry.as_ref().filter(|retry| retry.row == held && retry.is_on_hold());
        if retry.is_none() && (class != Class::Received || side.link_state(number) != Some(LinkState::OnHold)) {
            return Ok(false);
        }
        let mut first = copy_of(work, conversation, (id, held))?;
        first.row = self.corrected(work, first.row);
        if let Some(message) = conversation.message(first.row.id) {
            outcomes::set(work, &message, None);
        }
        if class == Class::Received && conversation.lane.is_some() {
            return arrival::rewrite(work, (id, number), &|row, node| {
                *row = Row { expires: row.expires, ..first.row.clone() };
                *node = node.take().map(|node| Node { hold: None, lacks_body: false, invalid: None, ..node });
            });
        }
        // The rows of a dialog keep their numbers, so it returns as from the error queue. Redriven rows that were
        // behind it return again too.
        let mut rows = vec![(held, first)];
        for row in side.system.iter().filter(|row| class == Class::System && row.kind == System::Returned) {
            if row.number > number {
                rows.push(((class, row.number), copy_of(work, conversation, (id, (class, row.number)))?));
            }
        }
        move_to_head(work, id, rows).map(|()| true)
    }
}
