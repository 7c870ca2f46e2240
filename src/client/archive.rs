//! Reading and purging the archive.

use std::rc::Rc;
use std::time::SystemTime;

use super::connection::Connection;
use super::conversation::Conversation;
use super::error::Result;
use super::handle::Client;
use super::list::List;
use super::message::Row;
use super::select::{RowFilter, rows};
use super::service::Service;
use super::time::instant;
use crate::rules::archive::PurgeArchive;
use crate::runtime::call::Execute;
use crate::runtime::view::Query;
use crate::views::archived::Archive;

impl Client {
    /// The messages of all conversations that were ended [`with_archive`](super::EndConversation::with_archive), and
    /// those that the broker has dropped, in the order in which they were archived. A dropped message has a
    /// [`cause`](Row::cause), and is deleted after 30 days unless the archive was asked for. One that its sender could
    /// not deliver is listed once, as [`Undelivered`](super::RowStatus::Undelivered).
    ///
    /// To upload an audit trail, take [`now`](Self::now), upload these rows, and then pass that time to
    /// [`purge_archive`](Self::purge_archive), so that nothing unread is deleted. A reload can make you upload a message
    /// twice, and an enqueued message that came back from the error queue has a row for each time that it was received.
    /// The `id` and `conversation` of [`Row::message`] together identify the repeats.
    pub fn archive(&self) -> List<Row, RowFilter> {
        list(&self.connection)
    }

    /// Deletes the messages of all services that were archived before this time, and returns how many. Those that were
    /// archived in that very millisecond stay.
    pub async fn purge_archive(&self, before: SystemTime) -> Result<u64> {
        self.connection.run(async move |broker| broker.call(PurgeArchive { before: instant(before) }).await).await
    }
}

impl<T, S: 'static> Service<T, S> {
    /// [`Client::archive`] for this service's queue.
    pub fn archive(&self) -> List<Row<S>, RowFilter> {
        let mut list = list(&self.queue().connection);
        list.filter.0.queue = Some(Rc::clone(&self.queue().name));
        list
    }
}

impl<T, S: 'static> Conversation<T, S> {
    /// [`Client::archive`] for this end.
    pub fn archive(&self) -> List<Row<S>, RowFilter> {
        list(&self.queue.connection).conversation(self)
    }
}

fn list<S: 'static>(connection: &Rc<Connection>) -> List<Row<S>, RowFilter> {
    List::new(connection, async |broker, RowFilter(filter), position, extent| {
        Ok(rows(broker.list(Archive((&filter).into()), position, extent).await?))
    })
}
