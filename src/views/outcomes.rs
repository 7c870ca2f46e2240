//! `outcomes`: how a queue's messages have ended, oldest first.

use std::rc::Rc;

use num_traits::ToPrimitive;

use super::{Extent, Page, View, Viewpoint};
use crate::base::{CollectVec, Error, Means, Result};
use crate::model::change_log::Changed;
use crate::model::message::count;
use crate::model::outcome::{Entry, OutcomeKeys};
use crate::model::record::float;
use crate::model::{MessageOutcome, PendingFilter};
use crate::rules::change_log;
use crate::rules::outcomes::entries;
use crate::store::StoreName;
use crate::work::{Verb, VerbResult, Work, for_all};

/// The outcomes in a page. Each may have a large result.
const PAGE: u32 = 64;

/// The difference between an earlier list of outcomes and the current one.
#[derive(Debug)]
pub struct OutcomeChanges {
    pub(crate) added: Vec<MessageOutcome>,
    /// Their stamps. `None`: `added` is the whole list.
    pub(crate) deleted: Option<Vec<u64>>,
    /// That of the change log, and then the next stamp.
    pub(crate) version: Vec<f64>,
}

impl OutcomeChanges {
    /// Updates the list whose version was passed as `since`, and returns its new version.
    #[cfg(feature = "engine")]
    pub fn apply(self, list: &mut Vec<MessageOutcome>) -> Vec<f64> {
        list.retain(|outcome| self.deleted.as_ref().is_some_and(|deleted| !deleted.contains(&outcome.stamp)));
        list.extend(self.added);
        self.version
    }
}

/// What has changed among the outcomes of a queue, or of one of its keys, since a version.
pub(crate) struct OutcomesSince {
    pub(crate) queue: Rc<str>,
    pub(crate) key: Option<Rc<str>>,
    pub(crate) since: Vec<f64>,
}

impl View for OutcomesSince {
    type Output = OutcomeChanges;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| changes(work, self)).await
    }
}

fn changes(work: &mut Work<'_>, OutcomesSince { queue, key, since }: &OutcomesSince) -> VerbResult<OutcomeChanges> {
    let key = key.as_ref();
    let since = since.as_slice();
    let number = work.look_up(|catalog| catalog.queue(queue))?.number;
    let log = change_log::of(work, number)?;
    let definitions = work.catalog.stamp;
    let logged = log.as_ref().and_then(|log| log.since(definitions, since));
    let from = since.get(3..).filter(|_| logged.is_some());
    let filter = PendingFilter { key: key.cloned(), message_id: None };
    let added = outcomes(work, (queue, &filter), from, Extent::All)?.rows;
    let stamp = |changed| if let Changed::Outcome(stamp) = changed { Some(stamp) } else { None };
    let next = float(work.numbers()?.next_stamp());
    Ok(OutcomeChanges {
        added,
        deleted: logged.map(|logged| logged.into_iter().filter_map(stamp).collect_vec()),
        version: log.map_or_else(Vec::new, |log| [&log.version(definitions)[..], &[next]].concat()),
    })
}

pub(crate) struct Outcomes(pub(crate) Rc<str>, pub(crate) PendingFilter);

impl View for Outcomes {
    type Output = Page<MessageOutcome>;

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| outcomes(work, (&self.0, &self.1), from.position, from.extent)).await
    }

    /// It lists received messages too.
    fn has_pages_after(&self, verbs: &[Rc<dyn Verb>]) -> bool {
        verbs.is_empty()
    }
}

fn outcomes(
    work: &mut Work<'_>,
    (queue, filter): (&str, &PendingFilter),
    position: Option<&[f64]>,
    extent: Extent,
) -> VerbResult<Page<MessageOutcome>> {
    filter.check()?;
    let keys = keys_of(work, queue)?;
    let mut rows = Vec::new();
    if let Some(id) = &filter.message_id {
        let found = read(work, keys, &id.to_ascii_lowercase())?.map(|(outcome, _)| outcome);
        rows.extend(found.filter(|outcome| filter.key.is_none() || filter.key == outcome.key));
        return Ok(Page { rows, next: None });
    }
    let from = position.and_then(|position| position.first()?.to_u64()).unwrap_or(0);
    let limit = if extent == Extent::Page { PAGE } else { u32::MAX };
    let page = entries(work, keys, (filter.key.as_ref(), from), limit)?;
    for_all(page.iter(), &mut |entry| {
        // After damage, an entry may outlive its outcome.
        rows.extend(read(work, keys, &entry.id)?.filter(|(_, own)| own == entry).map(|(outcome, _)| outcome));
        Ok(())
    })?;
    let next = page.last().filter(|_| count(page.len()) == u64::from(limit)).map(|last| vec![float(last.stamp + 1)]);
    Ok(Page { rows, next })
}

/// The ids of the messages that have got an outcome from a stamp on, and the stamp to ask from next time. Without a
/// stamp, it gives only the latter.
#[cfg(all(target_arch = "wasm32", feature = "npm"))]
pub(crate) struct EndedSince(pub(crate) Rc<str>, pub(crate) Option<u64>);

#[cfg(all(target_arch = "wasm32", feature = "npm"))]
impl View for EndedSince {
    type Output = (Vec<Rc<str>>, u64);

    async fn query(&self, from: Viewpoint<'_>) -> Result<Self::Output> {
        from.look(|work| {
            let (numbers, keys) = (work.numbers(), keys_of(work, &self.0)?);
            let next = numbers?.next_stamp();
            let ended = entries(work, keys, (None, self.1.unwrap_or(next)), u32::MAX)?;
            Ok((ended.into_iter().map(|entry| entry.id).collect_vec(), next))
        })
        .await
    }
}

fn keys_of(work: &mut Work<'_>, queue: &str) -> VerbResult<OutcomeKeys> {
    let keys = OutcomeKeys(work.look_up(|catalog| catalog.queue(queue))?.number);
    work.queue(keys.0)?;
    if !work.catalog.keeps_outcomes(queue) {
        let problem = format!("is not set for the queue \"{queue}\", so it stores no outcomes. Set it");
        return Err(Error::invalid_argument("keepOutcomes", &problem)
            .with("queue", queue)
            .by(Means::LimitQueue)
            .into());
    }
    Ok(keys)
}

fn read(work: &mut Work<'_>, keys: OutcomeKeys, id: &str) -> VerbResult<Option<(MessageOutcome, Entry)>> {
    let read = work.member(keys.outcome(id))?.as_ref().map(MessageOutcome::read).transpose();
    Ok(read.map_err(|problem| problem.at(StoreName::Members, &keys.outcome(id)))?)
}
