//! Reading and purging the archive.

use std::rc::Rc;
use std::time::SystemTime;

use super::connection::Connection;
use super::conversation::Conversation;
use super::error::Result;
use super::handle::Client;
use super::message::Row;
use super::service::Service;
use super::time::instant;
use crate::features::views::Extent;
use crate::model::RowFilter;

impl Client {
    /// The messages of all conversations that were ended [`with_archive`](super::EndConversation::with_archive), and
    /// those that the broker has dropped, in the order in which they were archived. A dropped message has a
    /// [`cause`](Row::cause), and is deleted after 30 days unless the archive was asked for.
    ///
    /// To upload an audit trail, take [`now`](Self::now), upload these rows, and then pass that time to
    /// [`purge_archive`](Self::purge_archive), so that nothing unread is deleted. A reload can make you upload a message
    /// twice, and an enqueued message that came back from the error queue has a row for each time that it was received.
    /// The `id` and `conversation` of [`Row::message`] together identify the repeats.
    pub async fn archive(&self) -> Result<Vec<Row>> {
        list(&self.connection, RowFilter::default()).await
    }

    /// Deletes the messages of all services that were archived before this time, and returns how many. Those that were
    /// archived in that very millisecond stay.
    pub async fn purge_archive(&self, before: SystemTime) -> Result<u64> {
        self.connection.run(async move |broker| broker.purge_archive(instant(before)).await).await
    }
}

impl<T> Service<T> {
    /// [`Client::archive`] for this service's queue.
    pub async fn archive(&self) -> Result<Vec<Row>> {
        let queue = self.queue();
        list(&queue.connection, RowFilter { queue: Some(Rc::clone(&queue.name)), ..RowFilter::default() }).await
    }
}

impl<T> Conversation<T> {
    /// [`Client::archive`] for this end.
    pub async fn archive(&self) -> Result<Vec<Row>> {
        list(&self.queue.connection, RowFilter { conversation: Some(self.handle.text()), ..RowFilter::default() }).await
    }
}

async fn list(connection: &Rc<Connection>, filter: RowFilter) -> Result<Vec<Row>> {
    let all = connection.run(async move |broker| broker.archive(&filter, None, Extent::All).await).await?;
    Ok(Row::all(&all.rows))
}
