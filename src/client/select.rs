//! The lists of a service's waiting and retained messages, and the filters that the archive shares with them.

use std::rc::Rc;
use std::time::SystemTime;

use super::conversation::Conversation;
use super::id::{ConversationRef, GroupId};
use super::list::{List, earlier};
use super::message::Row;
use super::queue::Queue;
use super::service::Service;
use super::time::instant;
use super::transaction::Transaction;
use crate::model::record::float;
use crate::model::{self, Rows, Status};
use crate::runtime::view::Query;
use crate::views::{Page, select};

/// The filters of a [`List`] of [`Row`]s.
#[derive(Clone, Debug, Default)]
pub struct RowFilter(pub(super) model::RowFilter);

impl<S> List<Row<S>, RowFilter> {
    /// Only the rows of this end of a conversation.
    pub fn conversation(self, conversation: impl ConversationRef) -> Self {
        self.only(|filter| &mut filter.0.conversation, conversation.handle().text())
    }

    /// Only the rows of this group's conversations.
    pub fn group(self, group: GroupId) -> Self {
        self.only(|filter| &mut filter.0.group, group.text())
    }

    /// Only the messages of this type.
    pub fn message_type(self, name: impl AsRef<str>) -> Self {
        self.only(|filter| &mut filter.0.message_type, name.as_ref().into())
    }

    /// Only the rows with this [`status`](Row::status).
    pub fn status(self, status: Status) -> Self {
        self.only(|filter| &mut filter.0.status, vec![status.number().into()])
    }

    /// For paging: only the rows after the one with this [`order`](Row::order). In a queue, those have a greater order.
    /// In the archive, they were archived later. If the archive no longer has that row, the list starts at its beginning.
    pub fn after(mut self, order: u64) -> Self {
        self.filter.0.after = Some(float(order).max(self.filter.0.after.unwrap_or_default()));
        self
    }

    /// Only the messages whose [`enqueued_at`](super::Message::enqueued_at) is this time or later, whenever they were archived.
    pub fn enqueued_since(mut self, time: SystemTime) -> Self {
        let since = &mut self.filter.0.enqueued_since;
        *since = Some(instant(time).max(since.unwrap_or(f64::MIN)));
        self
    }

    /// Only the messages whose [`enqueued_at`](super::Message::enqueued_at) is before this time.
    pub fn enqueued_before(mut self, time: SystemTime) -> Self {
        self.filter.0.enqueued_before = earlier(self.filter.0.enqueued_before, time);
        self
    }

    /// Newest first.
    pub fn reverse(mut self) -> Self {
        self.filter.0.reverse = true;
        self
    }
}

impl<T, S: 'static> Service<T, S> {
    /// The waiting and retained messages of all its conversations, oldest first.
    pub fn select(&self) -> List<Row<S>, RowFilter> {
        select(self.queue())
    }
}

impl<T, S: 'static> Conversation<T, S> {
    /// This end's waiting messages, oldest first. With [`retention`](super::ServiceBuilder::retention), also those that it
    /// has received and sent.
    ///
    /// It shows only what is committed. In a handler, use [`Transaction::retained`].
    pub fn select(&self) -> List<Row<S>, RowFilter> {
        select(&self.queue).conversation(self)
    }
}

impl Transaction {
    /// [`Service::select`], as if this transaction had committed: with what it has sent, and without what it has received,
    /// unless the service retains that. Calls after the first page don't change the list.
    ///
    /// # Errors
    /// The error that the commit would meet.
    pub fn select<T, S: 'static>(&self, service: &Service<T, S>) -> List<Row<S>, RowFilter> {
        let engine = self.engine_for(service.queue());
        let name = Rc::clone(&service.queue().name);
        List::new(&service.queue().connection, async move |_, RowFilter(filter), position, extent| {
            Ok(rows(engine.clone()?.list(select::Select(Rc::clone(&name), (&filter).into()), position, extent).await?))
        })
    }
}

fn select<T, S: 'static>(queue: &Queue<T>) -> List<Row<S>, RowFilter> {
    let name = Rc::clone(&queue.name);
    List::new(&queue.connection, async move |broker, RowFilter(filter), position, extent| {
        Ok(rows(broker.list(select::Select(Rc::clone(&name), (&filter).into()), position, extent).await?))
    })
}

pub(super) fn rows<S>(page: Page<Rows>) -> Page<Row<S>> {
    Page { rows: Row::all_typed(&page.rows), next: page.next }
}
