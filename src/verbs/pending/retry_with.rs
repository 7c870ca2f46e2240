//! `retryWith`: gives a failed message another body, and retries it.

use std::rc::Rc;

use super::{Scope, retry};
use crate::base::ids::text;
use crate::base::{Body, Decoded, EndpointId, Value};
use crate::model::conversation::links::LinkState;
use crate::model::dependency::Node;
use crate::model::{Class, Conversation, RETRY_KEY, Row, RowAddress, System};
use crate::rules::dependencies::{arrival, nodes};
use crate::rules::run_reader::read_row;
use crate::rules::{outcomes, removal};
use crate::verbs::redrive::{self, FailedFilter, Returning, SizeLimit};
use crate::work::{VerbResult, Work};

#[derive(Debug)]
pub(crate) struct RetryWith {
    /// Where the message has failed: a queue, or the handle of the conversation that it was to be sent on.
    pub(crate) queue: Rc<str>,
    pub(crate) address: RowAddress,
    pub(crate) body: Body,
}

impl RetryWith {
    /// False: the row is no failed message now, or it can't return from the error queue.
    pub(crate) fn run(&self, work: &mut Work<'_>) -> VerbResult<bool> {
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
        let retry = side.retry.as_ref().filter(|retry| retry.row == held && retry.is_on_hold());
        if retry.is_none() && (class != Class::Received || side.link_state(number) != Some(LinkState::OnHold)) {
            return Ok(false);
        }
        let mut first = returning(work, conversation, (id, held))?;
        first.row = self.corrected(work, first.row);
        if let Some(message) = conversation.message(first.row.id) {
            outcomes::set(work, &message, None);
        }
        if class == Class::Received && conversation.lane.is_some() {
            return arrival::rewrite(work, (id, number), &|row, node| {
                *row = first.row.clone();
                *node = node.take().map(|node| Node { hold: None, lacks_body: false, ..node });
            });
        }
        // The rows of a dialog keep their numbers, so it returns as from the error queue. Redriven rows that were
        // behind it return again too.
        let mut rows = vec![(held, first)];
        for row in side.system.iter().filter(|row| class == Class::System && row.kind == System::Returned) {
            if row.number > number {
                rows.push(((class, row.number), returning(work, conversation, (id, (class, row.number)))?));
            }
        }
        move_to_head(work, id, rows).map(|()| true)
    }
}

/// A copy of an unread row, with the headers that it got when it failed.
fn returning(work: &mut Work<'_>, conversation: &Conversation, (id, at): RowAddress) -> VerbResult<Returning> {
    let (row, sequence, _) = read_row(work, id, at.0, at.1)?;
    let side = conversation.side(id.role);
    let headers = side.and_then(|side| side.retry_of(at)).map(|retry| retry.headers.clone()).unwrap_or_default();
    Ok(Returning {
        node: nodes::of_row(work, conversation, row.id)?,
        row: row.with_headers(&headers),
        sequence,
        may_be_applied: side.is_some_and(|side| side.may_be_applied(at)),
    })
}

fn move_to_head(work: &mut Work<'_>, id: EndpointId, rows: Vec<((Class, u64), Returning)>) -> VerbResult<()> {
    // They were counted when they first arrived.
    let counts = work.changes.counts;
    for ((class, number), row) in rows {
        removal::remove(work, id, class, number, number + 1)?;
        let conversation = work.require_conversation(id.conversation)?;
        row.put_first(work, conversation, id.role)?;
    }
    work.changes.counts = counts;
    Ok(())
}
