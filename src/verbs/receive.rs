//! RECEIVE: its options and checks. `receive_selection.rs` or `receive_batch.rs` chooses the rows, and [`Consume`] removes them.

use std::any::Any;
use std::rc::Rc;

use num_traits::ToPrimitive;
use serde::Deserialize;

use crate::base::{CollectVec, Decoded, Error, Instant, Result};
use crate::context::Context;
use crate::model::time_units::check_duration;
use crate::model::{Conversation, History, Precedents, QueueDefinition, Rows};
use crate::rules::consume::Consume;
use crate::rules::poison::UNFINISHED;
use crate::rules::{finish, pauses};
use crate::verbs::errors;
use crate::verbs::receive_batch::{self, Reservation};
use crate::verbs::receive_selection::select;
use crate::work::{ChangeSet, Needs, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Wait, Work};

/// The options of RECEIVE.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReceiveOptions {
    /// `TOP`: the most rows to return, whatever their size; a whole number from 1.
    /// Default: all that the group has ready, up to 10 000 rows and 64 MiB.
    pub top: Option<f64>,
    /// `WHERE conversation_handle`: only this conversation.
    pub conversation: Option<Rc<str>>,
    /// `WHERE conversation_group_id`: only this group. Conversations in delayed retry are passed over, as without a filter.
    pub group: Option<Rc<str>>,
    /// `WAITFOR … TIMEOUT`: how many milliseconds to wait for a message; infinity waits for ever. Default: no wait.
    pub timeout: Option<f64>,
    /// For activation: refused while the queue's activation is off. Default false.
    pub activated: bool,
    /// The reader whose skipped messages are passed over, with the rest of their conversations. Default 0: none.
    #[serde(skip)]
    pub skipper: u64,
}

impl ReceiveOptions {
    pub(crate) fn check(&self) -> Result<()> {
        if self.top.is_some_and(|top| !(top >= 1.0 && top.fract() == 0.0 && top.is_finite())) {
            let problem = "is not a whole number from 1. Leave it out to receive all that one group has ready";
            return Err(Error::invalid_argument("top", problem));
        }
        check_timeout(self.timeout)?;
        if self.conversation.is_some() && self.group.is_some() {
            let problem = "can't be given together with a conversation: one of the two names what to receive";
            return Err(Error::invalid_argument("group", problem));
        }
        Ok(())
    }
}

pub(crate) fn check_timeout(timeout: Option<f64>) -> Result<()> {
    if let Some(ms) = timeout.filter(|ms| ms.is_nan() || *ms < 0.0) {
        return Err(Error::invalid_duration("timeout", ms));
    }
    Ok(())
}

/// Where the rows of one RECEIVE may come from.
#[derive(Debug)]
pub(crate) enum Span {
    /// One conversation group.
    Group,
    /// Any groups: a batch across keys.
    Keys,
    /// Such a batch that has failed.
    Part(Reservation),
}

/// Rows, and the steps that consume them.
#[derive(Debug, Default)]
pub(crate) struct Received {
    pub(crate) rows: Vec<Rows>,
    pub(crate) consumes: Vec<Consume>,
}

/// Reads what the owner of a queue needs with the rows of a lane, in the same storage transaction.
pub(crate) type Attach = fn(&mut Work<'_>, &Conversation) -> VerbResult<Option<Rc<dyn Any>>>;

/// RECEIVE. An empty `queue` means that of `options.conversation`.
pub(crate) struct Receive {
    pub(crate) queue: Rc<str>,
    pub(crate) options: ReceiveOptions,
    pub(crate) span: Span,
    pub(crate) attach: Option<Attach>,
}

impl Verb for Receive {
    type Output = Received;

    fn check(&self, now: Instant) -> Result<()> {
        self.options.check().and_then(|()| check_duration("timeout", self.options.timeout, now))
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Received> {
        let received = self.read(work)?;
        if !work.is_dry_run() {
            for consume in &received.consumes {
                finish::received(work, consume, &[])?;
            }
        }
        Ok(received)
    }

    fn then(received: &Received) -> Then {
        if received.rows.is_empty() { Then::Wait } else { Then::Forget }
    }

    fn prefetch(&self, context: &Context, reads: &mut ReadSet) {
        let queue = context.catalog().queues.get(&self.queue).map(|queue| queue.number);
        let side = match &self.options.conversation {
            Some(handle) => Decoded::parse(handle).map(|decoded| decoded.side),
            None => queue.and_then(|queue| context.heads.predict(queue)).map(|entry| entry.side),
        };
        if let Some(queue) = queue.or(side.and_then(|side| context.endpoint_queues.get(side))) {
            reads.want_queue(queue);
        }
        if let Some(side) = side {
            reads.want_conversation(side.conversation);
        }
    }

    fn predict_groups(&self, context: &Context) -> Vec<Rc<str>> {
        match (&self.options.conversation, &self.options.group) {
            (Some(handle), _) => Decoded::own_group(handle).into_iter().collect_vec(),
            (None, Some(group)) => vec![Rc::clone(group)],
            (None, None) => {
                self.unfiltered_queue(context).map(|queue| context.heads.predict_groups(queue)).unwrap_or_default()
            }
        }
    }

    fn wait(&self) -> Option<Wait> {
        let ReceiveOptions { conversation, group, timeout, .. } = &self.options;
        Some(Wait::new(Rc::clone(&self.queue), conversation.as_deref().or(group.as_deref()), timeout.unwrap_or(0.0)))
    }
}

impl Receive {
    /// From one conversation group.
    pub(crate) fn new(queue: &str, options: ReceiveOptions) -> Self {
        Self { queue: queue.into(), options, span: Span::Group, attach: None }
    }

    /// Whether it is from one given conversation or group.
    pub(crate) fn names_a_group(&self) -> bool {
        self.options.conversation.is_some() || self.options.group.is_some()
    }

    /// Its queue, if it takes whatever is next in that.
    pub(crate) fn unfiltered_queue(&self, context: &Context) -> Option<u32> {
        if self.names_a_group() || matches!(self.span, Span::Part(_)) {
            return None;
        }
        context.catalog().queues.get(&self.queue).map(|queue| queue.number)
    }

    /// Reads ready rows. The conversations of a group come by descending priority; in each,
    /// DialogTimers come first, then the Error, then the rest by sequence number.
    pub(super) fn read(&self, work: &mut Work<'_>) -> VerbResult<Received> {
        let Self { queue: name, options, span, .. } = self;
        work.after_others()?;
        let queue = find_queue(work, name, options)?;
        let mut received = select_rows(work, &queue, options, span)?;
        self.complete(work, &queue, &mut received)?;
        Ok(received)
    }

    /// Adds what a handler gets with its rows.
    pub(super) fn complete(
        &self,
        work: &mut Work<'_>,
        queue: &QueueDefinition,
        received: &mut Received,
    ) -> VerbResult<()> {
        if self.options.activated {
            add_history(work, queue, received)?;
            add_precedents(work, queue, received)?;
        }
        if queue.is_saga
            && let Some(attach) = self.attach
            && let (Some(rows), Some(consume)) = (received.rows.first_mut(), received.consumes.first())
        {
            let lane = work.require_conversation(consume.side.conversation)?;
            rows.attachment = attach(work, &lane)?;
        }
        Ok(())
    }
}

/// The queue to receive from, unless it is off for this caller.
pub(super) fn find_queue(work: &mut Work<'_>, name: &str, options: &ReceiveOptions) -> VerbResult<QueueDefinition> {
    let queue = match (name, &options.conversation) {
        ("", Some(handle)) => own_queue(work, handle)?,
        _ => work.look_up(|catalog| catalog.queue(name))?,
    };
    receivable(work, &queue)?;
    if !options.activated {
        work.catalog.queue_of_kind(&queue.name, false)?;
    }
    if options.activated && !queue.activation {
        return Err(errors::activation_is_off(&queue.name).into());
    }
    Ok(queue)
}

fn select_rows(
    work: &mut Work<'_>,
    queue: &QueueDefinition,
    options: &ReceiveOptions,
    span: &Span,
) -> VerbResult<Received> {
    let top = options.top.and_then(|top| top.to_u64());
    match span {
        Span::Group => select(work, queue, options, top),
        Span::Keys => receive_batch::next(work, queue, options.skipper, top),
        Span::Part(reservation) => receive_batch::part(work, reservation, top),
    }
}

/// Refuses a queue that is off.
pub(crate) fn receivable(work: &mut Work<'_>, queue: &QueueDefinition) -> VerbResult<()> {
    work.queue(queue.number)?;
    if queue.receive_enabled { Ok(()) } else { Err(errors::queue_is_off(&queue.name).into()) }
}

/// Adds the history of earlier attempts, for a handler. The records have been read already.
fn add_history(work: &mut Work<'_>, queue: &QueueDefinition, received: &mut Received) -> VerbResult<()> {
    let (Some(rows), Some(consume)) = (received.rows.first_mut(), received.consumes.first()) else { return Ok(()) };
    let conversation = work.stored(consume.side.conversation)?;
    let was_begun = conversation
        .is_some_and(|stored| stored.side(consume.side.role).is_some_and(|side| side.attempt_counts.was_begun));
    let own = received.consumes.iter().filter(|other| other.side == consume.side);
    let retry = rows.retry.as_deref();
    let history = History {
        sent: if was_begun {
            own.map(Consume::count).sum()
        } else {
            u64::from(retry.is_some_and(|retry| !retry.is_unsent))
        },
        refused_since: retry.and_then(|retry| retry.refused_since),
        pauses: pauses::current(work, queue.number)?,
    };
    rows.history = (history != History::default()).then(|| Box::new(history));
    Ok(())
}

/// Adds what a handler needs to judge its attempt: earlier failures, outages, and which rows may have been applied.
fn add_precedents(work: &mut Work<'_>, queue: &QueueDefinition, received: &mut Received) -> VerbResult<()> {
    let mut precedents = Precedents::default();
    let mut index = 0;
    for rows in &received.rows {
        let Some((id, _)) = rows.addresses().next().flatten() else { continue };
        let conversation = work.stored(id.conversation)?;
        let Some(side) = conversation.as_ref().and_then(|stored| stored.side(id.role)) else { continue };
        if index == 0 {
            let record = work.queue(queue.number)?;
            let epoch = record.services.get(&side.service).map_or(0, |counters| counters.epoch);
            let unfinished = side.attempt_counts.of(epoch).unfinished;
            precedents.attempts_left =
                (unfinished > 0 && queue.poison_message_handling).then(|| UNFINISHED.saturating_sub(unfinished));
            precedents.server_failures = rows.retry.as_ref().map_or(0, |retry| retry.server_failures);
            precedents.has_timed_out = rows.retry.as_ref().is_some_and(|retry| retry.has_timed_out);
            precedents.outages = record.outages.iter().map(|outage| Rc::clone(&outage.destination)).collect_vec();
        }
        for (_, row) in rows.addresses().flatten() {
            if side.may_be_applied(row) {
                precedents.applied.push(index);
            }
            index += 1;
        }
    }
    if let Some(rows) = received.rows.first_mut() {
        rows.precedents = (precedents != Precedents::default()).then(|| Box::new(precedents));
    }
    Ok(())
}

/// Records what a transaction has received, so that its later calls do not get the same rows.
pub(crate) fn note_received(changes: &mut ChangeSet, consumes: &[Consume]) {
    for consume in consumes {
        changes.taken.settle().change(consume.side, |taken| {
            consume.add_to(taken);
            taken.ids.extend(&consume.ids);
        });
    }
}

fn own_queue(work: &mut Work<'_>, handle: &str) -> VerbResult<QueueDefinition> {
    let (conversation, role) = work.endpoint(handle)?;
    match conversation.side(role).map(|side| side.service) {
        Some(service) => work.queue_of(service),
        None => Err(work.not_found(handle).into()),
    }
}
