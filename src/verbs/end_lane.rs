//! END CONVERSATION of a lane (D24 in tests/conformance/behaviours.md). A lane has no peer to notify.
//!
//! Unread messages begin the next lane. It is stored under the same number with new random bits, so no row is touched, but its
//! handle, conversation id and group are new and a reader of the old lane can't commit. Its rows are shown numbered from 0.

use crate::base::ids::conversation_id;
use crate::model::lane::{LaneRecord, ROLE};
use crate::model::message::{self, count};
use crate::model::{AttemptCounts, Class, Conversation, Due, EndpointRecord, Retry, System, SystemRow};
use crate::rules::{lane, membership, poison, recoverability, sweep};
use crate::store::{Change, StoreName};
use crate::verbs::end_conversation::EndResult;
use crate::work::{VerbResult, Work};

/// Deletes the received rows and the timers. With `all` (WITH CLEANUP) it deletes the unread rows too.
pub(crate) fn end_lane(
    work: &mut Work<'_>,
    mut conversation: Box<Conversation>,
    archived: u64,
    all: bool,
) -> VerbResult<EndResult> {
    let id = conversation.id_of(ROLE);
    let handle = conversation.handle(ROLE);
    let current = conversation.require_side_mut(ROLE)?;
    let mut side = current.clone();
    poison::settle(work, current)?;
    side.clear_in_flight(None);
    for timer in &side.timers {
        work.drop_timer(&Due::timer(id, timer), side.has_bodies);
    }
    let taken = work.changes.taken.get(&id).cloned().unwrap_or_default();
    // DialogTimers end with this conversation. Rows redriven from the error queue count as unread.
    let (returned, timers): (Vec<_>, Vec<_>) =
        side.system.iter().cloned().partition(|row| row.kind == System::Returned);
    let is_unread = |row: &&SystemRow| !taken.system.contains(&(row.kind, row.number));
    let discarded_timers = count(side.timers.len() + timers.iter().filter(is_unread).count());
    let redriven = count(returned.iter().filter(is_unread).count());
    let waiting = side.count_between(side.cursor, side.next_expected);
    let unread = side.count_between(side.cursor.max(taken.cursor), side.next_expected);
    let discarded = discarded_timers + if all { unread + redriven } else { 0 };

    let held_system = count(side.system.iter().filter(|row| row.held).count());
    let is_over = all || (waiting == 0 && returned.is_empty());
    let held_redriven = count(returned.iter().filter(|row| row.held).count());
    let visible_unread = side.unread_in_sequence() + count(returned.len()) - held_redriven;
    let (still_ready, held) =
        if is_over { (0, 0) } else { (visible_unread, waiting - side.unread_in_sequence() + held_redriven) };
    work.count(side.service, |counters| {
        counters.ready = counters.ready.saturating_sub(side.unread.saturating_sub(still_ready));
        counters.kept = counters.kept.saturating_sub(side.kept);
        counters.held = counters.held.saturating_sub(side.held_count().saturating_sub(held));
    })?;
    if held_system > 0 || (all && side.held.is_some()) {
        work.changes.notification.transmission = true;
    }
    if work.is_dry_run() {
        // The transaction must not see the next lane, which begins only at its commit.
        work.changes.ended.push(id);
    }
    if is_over {
        lane::remove(work, conversation)?;
        return Ok(EndResult { discarded, archived });
    }

    // A retry is dropped if its row is a DialogTimer. Any other row that failed is unread and keeps its retry.
    let is_gone = |retry: &Retry| {
        let (class, number) = retry.row;
        class == Class::System && !returned.iter().any(|row| row.number == number)
    };
    if side.retry.as_deref().is_some_and(is_gone) {
        recoverability::forget(work, id, &mut side);
    }
    membership::leave(work, &conversation, ROLE)?;
    delete_received(work, &conversation, &side, &returned);
    work.changes.notification.states.push((handle, "CD"));
    let next = EndpointRecord {
        group: None,
        unread: still_ready,
        kept: 0,
        kept_intervals: Vec::new(),
        // An upper bound: each remaining run has an unread row.
        runs: side.runs.min(waiting + count(returned.len())),
        system: returned,
        timers: Vec::new(),
        has_group_state: false,
        attempt_counts: AttemptCounts::default(),
        ..side
    };
    conversation.target = Some(next);
    conversation.bits = work.context.host.ids.bits();
    conversation.id = conversation_id(&*work.context.host.ids, conversation.number);
    conversation.created_at = work.now;
    if let Some(LaneRecord { base, .. }) = &mut conversation.lane {
        *base = conversation.target.as_ref().map_or(0, |side| side.cursor);
    }
    work.save(conversation);
    Ok(EndResult { discarded, archived })
}

/// Deletes the runs below the cursor, and every DialogTimer. The run that contains the cursor stays until it is fully received.
fn delete_received(work: &mut Work<'_>, conversation: &Conversation, side: &EndpointRecord, returned: &[SystemRow]) {
    let id = conversation.id_of(ROLE);
    let mut stretches = vec![(Class::Received, 0, side.cursor)];
    let mut from = 0;
    for to in returned.iter().map(|row| row.number).chain([side.next_system]) {
        stretches.push((Class::System, from, to));
        from = to + 1;
    }
    for (class, from, to) in stretches {
        if from < to {
            let range = message::keys_between(id, class, from, to - 1);
            if side.has_bodies {
                work.write(Change::DeleteRange(StoreName::Bodies, range.clone()));
            }
            work.write(Change::DeleteRange(StoreName::Messages, range));
        }
    }
    let stays = |number: u64| returned.iter().any(|row| row.number == number);
    work.changes.drop_rows(&|pending| pending.side == id && pending.class == Class::System && !stays(pending.first));
    if side.kept > 0 {
        sweep::note(work, side.service, side.first_order, side.last_order, side.kept.div_ceil(256));
    }
}
