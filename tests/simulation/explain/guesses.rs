//! What a call may have done, where its answer does not say.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::Search;
use crate::calls::{Answer, Call, Pending, Wanted};
use crate::conformance::random::model::{End, Row};
use crate::model::{Model, may_give};
use crate::running::{Bodies, Running};

/// What a reader gets: of one group, conversation by conversation.
type Taken = (Rc<str>, Vec<(End, Vec<Row>)>);

impl Search<'_> {
    /// The possible results of a call. There are several if its outcome is unknown.
    pub(super) fn alternatives(
        &self,
        index: usize,
        call: &Call,
        answer: Option<&Answer>,
        model: &Model,
    ) -> Vec<(Model, Option<Answer>)> {
        match (call, answer) {
            (Call::Receive(queue, wanted, top, _), None) => {
                let takes = self.takes(model, *queue, wanted, *top);
                let taken = |(group, take): Taken| {
                    let mut after = model.clone();
                    after.take(self.names, &group, &take).is_ok().then_some((after, None))
                };
                takes.into_iter().filter_map(taken).collect()
            }
            (Call::Unbury(unbury), answer) => {
                let count = if let Some(Answer::Count(count)) = answer { Some(*count as usize) } else { None };
                let (lanes, mut holds) = (model.buried(unbury), model.on_hold(unbury));
                // A message on hold in the error queue counts once.
                holds.retain(|(end, _)| !unbury.alone || !lanes.contains(end));
                let holds = holds.into_iter().map(|(end, row)| (end, Some(row)));
                let buried: Vec<_> = lanes.into_iter().map(|end| (end, None)).chain(holds).collect();
                let most = unbury.limit.map_or(buried.len(), |limit| (limit as usize).min(buried.len()));
                let is_it = |count: usize| if unbury.alone { count == most } else { (1..=most).contains(&count) };
                let counts = (0..=most).filter(|taken| is_it(*taken) && count.is_none_or(|count| count == *taken));
                let taken = |chosen: Vec<(End, Option<Row>)>| {
                    let mut after = model.clone();
                    let lanes = chosen.iter().filter(|(_, held)| held.is_none()).map(|(end, _)| end.clone());
                    after.unbury(&lanes.collect::<Vec<_>>(), unbury.discard);
                    for (end, row) in chosen.iter().filter_map(|(end, held)| Some((end, held.as_ref()?))) {
                        after.end_hold(end, row, unbury.discard);
                    }
                    (after, None)
                };
                counts.flat_map(|count| subsets(&buried, count)).map(taken).collect()
            }
            (Call::Begin(begin), None) if model.reused(begin).is_none() => {
                let unborn = self.names.services.iter().filter(|(id, services)| {
                    !model.world.services.contains_key(*id) && **services == (begin.from, begin.to)
                });
                unborn.map(|(id, _)| (model.clone(), Some(begin.begun(id)))).collect()
            }
            _ => with_busy(call, answer, model, &self.running[index]).into_iter().map(|model| (model, None)).collect(),
        }
    }

    /// Everything that a reader could have been given.
    fn takes(&self, model: &Model, queue: usize, wanted: &Wanted, top: Option<u32>) -> Vec<Taken> {
        let mut told = model.clone();
        let wanted = &wanted.resolved(&mut told, self.names);
        let mut groups: Vec<Taken> = Vec::new();
        for (end, side) in model.world.sides.iter().filter(|(_, side)| side.queue == queue) {
            let group = self.names.group_of(&model.world, end);
            let is_wanted = match wanted {
                Wanted::Anything | Wanted::Next | Wanted::AsHandler => may_give(side),
                Wanted::Conversation(wanted) => wanted == end && side.held_since().is_none(),
                Wanted::Group(wanted) => *wanted == group && may_give(side),
            };
            let rows = side.unread();
            if is_wanted && !rows.is_empty() {
                match groups.iter_mut().find(|(other, _)| *other == group) {
                    Some((_, ends)) => ends.push((end.clone(), rows)),
                    None => groups.push((group, vec![(end.clone(), rows)])),
                }
            }
        }
        let limit = top.map_or(usize::MAX, |top| top as usize);
        let mut takes = Vec::new();
        for (group, ends) in groups {
            for order in orders(ends) {
                let mut left = limit;
                let cut = |(end, mut rows): (End, Vec<Row>)| {
                    rows.truncate(left);
                    left -= rows.len();
                    (end, rows)
                };
                let take: Vec<_> = order.into_iter().map(cut).filter(|(_, rows)| !rows.is_empty()).collect();
                if !takes.contains(&(Rc::clone(&group), take.clone())) {
                    takes.push((Rc::clone(&group), take));
                }
            }
        }
        takes
    }
}

/// The model with each guess of the messages that a call has to leave: those that are running, or locked in the error queue.
pub(super) fn with_busy(call: &Call, answer: Option<&Answer>, model: &Model, running: &Running) -> Vec<Model> {
    let unread =
        |end: &End| -> Vec<String> { model.world.sides[end].unread().into_iter().map(|row| row.body).collect() };
    let choices: Vec<Bodies> = match call {
        Call::Pending(Pending::Cancel(which) | Pending::RetryNow(which)) if which.alone => vec![Bodies::new()],
        Call::Pending(Pending::RetryNow(which)) => {
            // Any call that names a lane of the error queue may have its lock, and so may one that only expects to need it.
            let failed = model.failed_of(which);
            let most = model.clone().retry_now(which).unwrap_or_default() as usize;
            let is_it = |left: &usize| !matches!(answer, Some(Answer::Count(count)) if *count as usize + left != most);
            let left = (0..=failed.len()).filter(is_it).flat_map(|left| subsets(&failed, left));
            let choices: Vec<Bodies> = left.map(|ends| ends.iter().flat_map(unread).collect()).collect();
            if choices.is_empty() { vec![Bodies::new()] } else { choices }
        }
        _ => {
            let ends: BTreeSet<End> = call.removes().iter().flat_map(|which| model.lanes_of(which)).collect();
            let lanes: Vec<_> = ends.iter().map(|end| (model.world.sides[end].queue, unread(end))).collect();
            running.choices(&lanes)
        }
    };
    choices.into_iter().map(|busy| model.with_busy(busy)).collect()
}

/// The orders in which conversations may come: all for a few, else each one first.
fn orders<T: Clone>(items: Vec<T>) -> Vec<Vec<T>> {
    if items.len() <= 1 {
        return vec![items];
    }
    let mut all = Vec::new();
    for first in 0..items.len() {
        let mut rest = items.clone();
        let head = rest.remove(first);
        let tails = if items.len() > 4 { vec![rest] } else { orders(rest) };
        all.extend(tails.into_iter().map(|tail| std::iter::once(head.clone()).chain(tail).collect()));
    }
    all
}

/// Every choice of so many.
fn subsets<T: Clone>(items: &[T], count: usize) -> Vec<Vec<T>> {
    match (items, count) {
        (_, 0) => vec![Vec::new()],
        ([], _) => Vec::new(),
        ([first, rest @ ..], count) => {
            let with = subsets(rest, count - 1).into_iter();
            let with = with.map(|chosen| std::iter::once(first.clone()).chain(chosen).collect());
            with.chain(subsets(rest, count)).collect()
        }
    }
}
