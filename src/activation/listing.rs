//! How a backlog reads its queue, and learns the destination of each message.

use std::rc::Rc;

use super::Activation;
use super::backoff::{EVERYWHERE, NOWHERE};
use super::index::{Index, add_unavailable};
use super::phase::Activity;
use crate::base::ids::text;
use crate::model::delayed::run::read_ids;
use crate::model::record::float;
use crate::model::{RowFilter, Rows, Status};
use crate::runtime::view::Query;
use crate::views::select::Select;
use crate::views::{Extent, Position};

impl Activation {
    /// Brings the index up to date.
    pub(super) async fn refresh_index(&self) {
        let index = &self.backlog.index;
        let is_recent = self.is_recent(index.borrow().read_at);
        if is_recent && !self.may_find_more() {
            return;
        }
        if index.borrow_mut().unblocked().any(|groups| groups.has_many_unavailable()) {
            // Each handled message may release a blocked one, so the indexed groups go before the queue is read again.
            if is_recent && index.borrow_mut().unblocked().any(|groups| !groups.ready.is_empty()) {
                return;
            }
            self.backlog.invalidate();
        }
        for groups in index.borrow_mut().unblocked() {
            for group in std::mem::take(&mut groups.busy) {
                groups.add_ready(&group);
            }
        }
        let was_indexed = self.backlog.is_indexed();
        self.read_queue().await;
        if !was_indexed {
            return;
        }
        // The first message of these lanes may no longer be for a blocked destination.
        let mut head_blocked = Vec::new();
        for groups in index.borrow_mut().unblocked() {
            for group in std::mem::take(&mut groups.head_blocked) {
                head_blocked.push((Rc::clone(&groups.destination), group));
            }
        }
        for (destination, group) in head_blocked {
            let filter = RowFilter { group: Some(Rc::clone(&group)), ..RowFilter::default() };
            let Some((_, first)) = self.first_of(filter).await else { continue };
            let is_unblocked = !self.blocked().contains(&first);
            if let Some(groups) = index.borrow_mut().of(&destination) {
                add_unavailable(&mut groups.head_blocked, &group);
                if is_unblocked {
                    groups.add_ready(&group);
                }
            }
        }
    }

    /// Adds the messages that the index lacks.
    pub(super) async fn read_queue(&self) {
        let at = self.backoffs.now();
        let index = &self.backlog.index;
        let known = index.take();
        let is_new = known.read_at.is_some();
        let filter = RowFilter { after: known.last_order.map(float), ..RowFilter::default() };
        let blocked = if is_new { known.blocked } else { self.blocked() };
        // What is committed from here on counts as activity.
        index.replace(Index { read_at: Some(at), activity: Activity::None, blocked, exhausted: Vec::new(), ..known });
        let mut position = None;
        loop {
            let Some((page, destinations)) = self.list(filter.clone(), &mut position).await else {
                self.backlog.unreadable_at.set(Some(at));
                return self.backlog.invalidate();
            };
            if !self.backlog.is_indexed() || self.is_stopping() {
                return;
            }
            let mut destinations = destinations.iter();
            for rows in &page {
                for (row, destination) in (0..rows.count).zip(&mut destinations) {
                    index.borrow_mut().add(rows, row, destination, is_new);
                }
            }
            if position.is_none() {
                return;
            }
        }
    }

    /// The first ready message that matches, and its destination.
    pub(super) async fn first_of(&self, filter: RowFilter) -> Option<(Rows, Rc<str>)> {
        let (mut page, mut destinations) = self.list(RowFilter { limit: Some(1.0), ..filter }, &mut None).await?;
        page.pop().zip(destinations.pop())
    }

    /// A page of ready messages, and their destinations. Moves `position` to the next page.
    async fn list(&self, filter: RowFilter, position: &mut Option<Position>) -> Option<(Vec<Rows>, Vec<Rc<str>>)> {
        let filter = RowFilter { status: Some(vec![Status::Ready.number().into()]), ..filter };
        let view = Select(Rc::clone(&self.settings.queue), (&filter).into());
        let page = self.broker.list(view, position.as_deref(), Extent::Page).await.ok()?;
        *position = page.next;
        let destinations = self.destinations(&page.rows).await?;
        Some((page.rows, destinations))
    }

    /// Which destination's back-off holds each message.
    async fn destinations(&self, page: &[Rows]) -> Option<Vec<Rc<str>>> {
        let is_all_down = self.backoffs.health(EVERYWHERE).is_down;
        let mut expected = if is_all_down { Vec::new() } else { self.handler.destinations(page).await? }.into_iter();
        let unnamed: Rc<str> = if is_all_down { EVERYWHERE } else { NOWHERE }.into();
        let failures = self.backlog.failures.borrow();
        let mut destinations = Vec::new();
        for id in page.iter().flat_map(|rows| read_ids(&rows.ids)) {
            let expected = expected.next().unwrap_or_else(|| Rc::clone(&unnamed));
            // A handler that postpones messages does not hold one which has failed for another reason.
            let known = failures.get(&text(id)).filter(|known| ***known != *EVERYWHERE);
            destinations.push(known.cloned().unwrap_or(expected));
        }
        Some(destinations)
    }

    pub(super) async fn first_destination(&self, rows: &[Rows]) -> Option<Rc<str>> {
        self.destinations(rows.get(..1)?).await?.into_iter().next()
    }
}
