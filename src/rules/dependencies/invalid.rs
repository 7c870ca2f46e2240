//! Staged messages that are on hold as invalid. They may be anywhere in their lane, so they have a node instead of a due row.

use std::rc::Rc;

use crate::base::CollectVec;
use crate::model::dependency::{NODES, Node};
use crate::model::{Class, FailedAt, Lane, Reason, Thrown};
use crate::rules::holds::Hold;
use crate::rules::run_reader::read_row;
use crate::store::{Key, Range, StoreName};
use crate::work::{VerbResult, Work, for_all, pass_over};

/// Their stamps in a list begin here: after those of stored holds, and before those of skipped messages.
const FIRST_STAMP: u64 = 1 << 51;

/// Those from the stamp `from` on, of one key or of all.
pub(crate) fn as_holds(work: &mut Work<'_>, key: Option<&Rc<str>>, from: u64) -> VerbResult<Vec<Hold>> {
    let catalog = Rc::clone(&work.catalog);
    let mut nodes = Vec::new();
    for_all(catalog.queues.values(), &mut |queue| {
        if pass_over(work.queue(queue.number).map(|own| own.has_dependents_on_hold), &mut None)? == Some(true) {
            let names =
                [NODES.into(), Key::Text(Rc::clone(&queue.name))].into_iter().chain(key.cloned().map(Key::Text));
            let found = work.read_range(StoreName::Members, Range::prefix(names.collect_vec()), None, Node::read);
            nodes.extend(pass_over(found, &mut None)?.into_iter().flatten().filter(|node| node.invalid.is_some()));
        }
        Ok(())
    })?;
    let mut holds = Vec::new();
    for_all((FIRST_STAMP..).zip(nodes).filter(|(stamp, _)| *stamp >= from), &mut |(stamp, node)| {
        let Some((id, number)) = node.row() else { return Ok(()) };
        let row = (Class::Received, number);
        let (lane, (stored, ..)) = (work.require_conversation(id.conversation)?, read_row(work, id, row.0, number)?);
        let failed = FailedAt {
            queue: node.message.queue,
            handle: lane.handle(id.role),
            lane: Lane::of(&lane).map(|lane| (lane.key, lane.priority)),
            sequence: number,
            attempts: 0,
            error: Thrown { name: "BrokerError".into(), message: node.hold.unwrap_or_default(), code: node.invalid },
            stack: "".into(),
            endpoint: Rc::clone(&work.context.host.name),
            at: stored.time,
            was_delayed: false,
            may_be_applied: false,
            reason: Some(Reason::new(Reason::ERROR)),
        };
        holds.push(Hold { id, row, stamp, failed: Rc::new(failed) });
        Ok(())
    })?;
    Ok(holds)
}
