//! A store that keeps its writes in memory, on top of another that it only reads. It shows what a commit would leave.
//!
//! The written keys divide each object store and the index into spans. A read goes from span to span, and takes each from
//! memory or from the store below. So it never needs the key of a stored record.

use std::cell::RefCell;
use std::future::ready;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;

use super::super::{Bound, Change, Direction, Key, Mode, Range, Session, Source, Store, StoreName};
use super::tables::{Tables, index_key};
use crate::base::body::Value;
use crate::base::error::Result;

/// The store below, and the writes. Their owner may take them out or put earlier ones back, between two requests.
pub(crate) struct Overlay<'a>(pub(crate) &'a dyn Store, pub(crate) &'a Rc<RefCell<Written>>);

impl Store for Overlay<'_> {
    fn begin<'a>(&'a self, scope: &'a [StoreName], _: Mode) -> LocalBoxFuture<'a, Result<Box<dyn Session>>> {
        Box::pin(async move {
            let stored = self.0.begin(scope, Mode::ReadOnly).await?;
            let session: Box<dyn Session> = Box::new(OverlaySession { stored, written: Rc::clone(self.1) });
            Ok(session)
        })
    }

    fn close(&self) {}
}

/// A point between keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Edge {
    Start,
    /// Just before the key, or with `true` just after it.
    At(Key, bool),
    End,
}

/// The keys of a source between two edges.
type Span = ((Source, Edge), (Source, Edge));

fn span(source: Source, range: &Range) -> Span {
    let edge = |bound: &Bound, open: Edge, is_upper: bool| match bound {
        Bound::Open => (source, open),
        Bound::Including(key) => (source, Edge::At(key.clone(), is_upper)),
        Bound::Excluding(key) => (source, Edge::At(key.clone(), !is_upper)),
    };
    (edge(&range.lower, Edge::Start, false), edge(&range.upper, Edge::End, true))
}

fn range_of(((_, from), (_, to)): Span) -> Range {
    let bound = |edge: Edge, is_upper: bool| match edge {
        Edge::At(key, is_after) if is_after == is_upper => Bound::Including(key),
        Edge::At(key, _) => Bound::Excluding(key),
        Edge::Start | Edge::End => Bound::Open,
    };
    Range { lower: bound(from, false), upper: bound(to, true) }
}

/// The writes of an overlay.
#[derive(Default)]
pub(crate) struct Written {
    records: Tables,
    /// Where `records` replaces what is stored. Sorted, and no two touch.
    spans: Vec<Span>,
    /// The written ranges of `messages` whose stored records are still visible in the index.
    unindexed: Vec<Range>,
}

impl Written {
    fn cover(&mut self, source: Source, range: &Range) {
        let (mut from, mut to) = span(source, range);
        if from >= to {
            return;
        }
        let first = self.spans.partition_point(|(_, end)| *end < from);
        let last = self.spans.partition_point(|(start, _)| *start <= to);
        for (start, end) in self.spans.drain(first..last) {
            (from, to) = (from.min(start), to.max(end));
        }
        self.spans.insert(first, (from, to));
    }

    /// Takes the next part off `rest`, and says whether it is written.
    fn next_part(&self, rest: &mut Span, direction: Direction) -> Option<(Range, bool)> {
        let (from, to) = rest;
        if from >= to {
            return None;
        }
        let first = self.spans.partition_point(|(_, end)| end <= from);
        let last = self.spans.partition_point(|(start, _)| start < to);
        let inside = self.spans.get(first..last).unwrap_or_default();
        let (part, is_written) = match direction {
            Direction::Forward => {
                let (cut, is_written) = match inside.first() {
                    Some((start, end)) if start <= from => (end.min(to), true),
                    Some((start, _)) => (start, false),
                    None => (&*to, false),
                };
                ((std::mem::replace(from, cut.clone()), cut.clone()), is_written)
            }
            Direction::Backward => {
                let (cut, is_written) = match inside.last() {
                    Some((start, end)) if end >= to => (start.max(from), true),
                    Some((_, end)) => (end, false),
                    None => (&*from, false),
                };
                ((cut.clone(), std::mem::replace(to, cut.clone())), is_written)
            }
        };
        Some((range_of(part), is_written))
    }
}

/// Keeps its writes in memory. Its commit and abort are those of the session below.
pub(crate) struct OverlaySession {
    stored: Box<dyn Session>,
    written: Rc<RefCell<Written>>,
}

impl OverlaySession {
    pub(crate) fn new(stored: Box<dyn Session>) -> Self {
        Self { stored, written: Rc::default() }
    }

    /// The session below.
    pub(crate) fn stored(&self) -> &dyn Session {
        &*self.stored
    }

    /// Hides the index entries of the stored runs that were replaced or deleted.
    async fn update_index(&self) -> Result<()> {
        let ranges = self.written.borrow().unindexed.clone();
        for range in &ranges {
            let runs = self.stored.get_range(StoreName::Messages.into(), range, None, Direction::Forward).await?;
            for entry in runs.iter().filter_map(|run| index_key(StoreName::Messages, run)) {
                self.written.borrow_mut().cover(Source::Order, &Range::only(&entry));
            }
        }
        self.written.borrow_mut().unindexed.clear();
        Ok(())
    }

    /// Reads the values of a range, or with `are_keys` its keys.
    async fn read(
        &self,
        (source, mut rest): (Source, Span),
        limit: Option<u32>,
        direction: Direction,
        are_keys: bool,
    ) -> Result<(Vec<Key>, Vec<Value>)> {
        if source == Source::Order {
            self.update_index().await?;
        }
        let (mut keys, mut values) = (Vec::new(), Vec::new());
        loop {
            let found = u32::try_from(keys.len() + values.len()).unwrap_or(u32::MAX);
            let left = limit.map(|limit| limit.saturating_sub(found));
            let part = self.written.borrow().next_part(&mut rest, direction).filter(|_| left != Some(0));
            let Some((part, is_written)) = part else { return Ok((keys, values)) };
            match (is_written, are_keys) {
                (true, true) => keys.append(&mut self.written.borrow().records.get_keys(source, &part, left)),
                (true, false) => {
                    values.append(&mut self.written.borrow().records.get_range(source, &part, left, direction)?)
                }
                (false, true) => keys.append(&mut self.stored.get_keys(source, &part, left).await?),
                (false, false) => values.append(&mut self.stored.get_range(source, &part, left, direction).await?),
            }
            // Joins the span that follows, or each read of a queue's first row would pass all the removed ones singly.
            let is_gap = !is_written && rest.0 < rest.1 && u32::try_from(keys.len() + values.len()) == Ok(found);
            if is_gap && source == Source::Order {
                self.written.borrow_mut().cover(source, &part);
            }
        }
    }
}

impl Session for OverlaySession {
    fn get<'a>(&'a self, store: StoreName, key: &Key) -> LocalBoxFuture<'a, Result<Option<Value>>> {
        let written = self.written.borrow();
        match written.next_part(&mut span(store.into(), &Range::only(key)), Direction::Forward) {
            Some((_, true)) => ready(written.records.get(store, key)).boxed_local(),
            _ => self.stored.get(store, key),
        }
    }

    fn get_range<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
        direction: Direction,
    ) -> LocalBoxFuture<'a, Result<Vec<Value>>> {
        let read = self.read((source, span(source, range)), limit, direction, false);
        read.map(|found| Ok(found?.1)).boxed_local()
    }

    fn get_keys<'a>(
        &'a self,
        source: Source,
        range: &Range,
        limit: Option<u32>,
    ) -> LocalBoxFuture<'a, Result<Vec<Key>>> {
        let read = self.read((source, span(source, range)), limit, Direction::Forward, true);
        read.map(|found| Ok(found?.0)).boxed_local()
    }

    fn count<'a>(&'a self, source: Source, range: &Range) -> LocalBoxFuture<'a, Result<u64>> {
        let keys = self.get_keys(source, range, None);
        keys.map(|keys| Ok(u64::try_from(keys?.len()).unwrap_or(u64::MAX))).boxed_local()
    }

    fn write(&self, change: Change) -> Result<()> {
        let written = &mut *self.written.borrow_mut();
        let range = match &change {
            Change::Put(_, key, _) | Change::Delete(_, key) => Range::only(key),
            Change::DeleteRange(_, range) => range.clone(),
        };
        written.cover(change.store().into(), &range);
        if let Change::Put(store, _, value) = &change
            && let Some(entry) = index_key(*store, value)
        {
            written.cover(Source::Order, &Range::only(&entry));
        }
        if change.store() == Source::Order.store() {
            written.unindexed.push(range);
        }
        written.records.apply(change, &mut Vec::new());
        Ok(())
    }

    fn expect_commit(&self) {
        self.stored.expect_commit();
    }

    fn commit(self: Box<Self>) -> LocalBoxFuture<'static, Result<()>> {
        self.stored.commit()
    }

    fn abort(self: Box<Self>) -> LocalBoxFuture<'static, ()> {
        self.stored.abort()
    }
}
