//! Whether the readers of a queue, in all contexts, have finished. An activation asks that before it calls itself idle.

use std::rc::Rc;

use crate::base::Result;
use crate::context::group_locks::cover::is_cover;
use crate::model::{ReadyEntry, ready_index};
use crate::rules::membership;
use crate::runtime::core::Core;
use crate::runtime::driver::{Driver, SCOPE};
use crate::runtime::skipper::Skipper;
use crate::store::{Key, Mode, StoreName, Tx};
use crate::work::{ChangeSet, Interrupt, ReadSet, VerbResult, Work, pass_over};

/// Whether a transaction has messages of the queue, or with `or_ready` could get some.
///
/// A received message stays in the ready index until its commit. So with `or_ready` one read decides, and no handler can
/// slip through between two attempts. What the caller has skipped counts only while another reader has it.
pub(crate) async fn is_busy(core: &Rc<Core>, queue: &str, skipper: &Skipper, or_ready: bool) -> Result<bool> {
    let skipped = core.skips.count(skipper.number);
    let held = if or_ready && skipped == 0 { Vec::new() } else { core.locks.held_in_origin().await };
    // Messages that are taken ahead have no locks of their own.
    let or_ready = or_ready || held.iter().any(|name| is_cover(name));
    let look = |work: &mut Work<'_>| {
        let number = work.look_up(|catalog| catalog.queue(queue))?.number;
        if or_ready {
            let keys =
                work.get_keys(StoreName::Turns, ReadyEntry::of_queue(number), Some(skipped.saturating_add(1)))?;
            let mut sides = keys.iter().map(|key| ready_index::side_of(&Key::from_value(key)?));
            if sides.any(|side| side.is_none_or(|side| !core.skips.stops(side, skipper.number))) {
                return Ok(true);
            }
        }
        for group in &held {
            if pass_over(is_in_flight(work, group, number), &mut None)? == Some(true) {
                return Ok(true);
            }
        }
        Ok(false)
    };
    let read = async |tx: &Tx| {
        core.check_database(tx).await?;
        let (mut reads, mut changes) = (ReadSet::default(), ChangeSet::default());
        let mut driver = Driver::new(core, tx, &mut reads, &mut changes);
        loop {
            match driver.look(look).await {
                Err(Interrupt::StaleCatalog) if !driver.is_fresh => driver.read_definitions().await?,
                result => return Ok(result?),
            }
        }
    };
    core.transact(&SCOPE, Mode::ReadOnly, read).await
}

/// Whether the group is of the queue, and has rows that are marked as in flight.
fn is_in_flight(work: &mut Work<'_>, group: &str, queue: u32) -> VerbResult<bool> {
    let mut members = membership::members(work, group)?;
    members.extend(membership::any_member(work, group)?.map(|(conversation, role)| conversation.id_of(role)));
    work.need(members.iter().map(|member| member.conversation), [])?;
    for member in members {
        let conversation = work.conversation(member.conversation)?;
        let Some(side) = conversation.as_ref().and_then(|found| found.side(member.role)) else { continue };
        if side.attempt_counts.in_flight.reader != 0 && work.queue_of(side.service)?.number == queue {
            return Ok(true);
        }
    }
    Ok(false)
}
