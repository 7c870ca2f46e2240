//! Pending messages: listing, cancelling and retrying them.

use std::rc::Rc;

use uuid::Uuid;

use super::Broker;
use crate::base::{Body, CollectVec, Decoded, Error, ErrorCode, Instant, Result};
use crate::context::locks::Sharing;
use crate::model::{PendingFilter, PendingMessage, PendingState, Resumed};
use crate::rules::change_log::BeginChangeLog;
use crate::runtime::call::Execute;
use crate::runtime::view::Query;
use crate::verbs::pending::retry_with::RetryWith;
use crate::verbs::pending::{Action, ChangePending, Target};
use crate::views::pending::{ListPending, PendingQuery};
use crate::views::pending_changes::{PendingChanges, PendingSince, locked};
use crate::views::{Extent, Viewpoint};

impl Broker {
    /// What has changed in a [`ListPending`]. `since` is the
    /// [`version`](PendingChanges::version) of the last call with the same arguments, or empty for the whole list.
    /// It reads only the keys that have changed, unless those are many or the broker has a custom delayed message store.
    ///
    /// # Errors
    /// As that view.
    pub async fn pending_changes(
        &self,
        queue: &str,
        filter: &PendingFilter,
        state: Option<PendingState>,
        since: &[f64],
    ) -> Result<PendingChanges> {
        filter.check()?;
        self.check_open()?;
        let query = PendingQuery {
            listed: Viewpoint::committed(&self.core).delayed_outside(queue, state, true).await?,
            ..PendingQuery::new(queue, filter, state)
        };
        let mut since = since.to_vec();
        if since.is_empty() && query.can_use_log(&self.core.host) {
            // If this fails, as on a full disk, the list is read whole and the next call tries again.
            let _ = self.call(BeginChangeLog(queue.into())).await;
        } else if !since.is_empty() && matches!(self.core.host.sharing, Sharing::Leases) {
            // A new lease shows in the messages of its group, and is not logged.
            let held = self.core.locks.held_in_origin().await;
            let groups = held.iter().filter_map(|group| Decoded::parse(group));
            since.extend(groups.flat_map(|group| locked(group.side.conversation, None)));
        }
        self.see(PendingSince(query, since)).await
    }

    /// Removes enqueued messages, and returns how many. Messages of dialogs are left.
    ///
    /// The call does not wait for a message that a transaction has received. Without `running`, that message is not counted:
    /// its attempt may commit, but there is no other. With `running`, the transaction's commit fails with
    /// `TransactionClosed`, unless it comes first. `Transaction::check_received` tells it earlier.
    ///
    /// # Errors
    /// As [`ListPending`].
    pub async fn cancel_pending(
        &self,
        queue: &str,
        filter: &PendingFilter,
        state: Option<PendingState>,
        running: bool,
    ) -> Result<u64> {
        self.cancel_as_of(queue, (filter, state), running, None).await
    }

    /// [`cancel_pending`](Self::cancel_pending). Relays then drop the matching messages that were staged before `at`, a time
    /// of the staging clock, in a store that the broker does not know or can't read. Those are not counted.
    pub(crate) async fn cancel_as_of(
        &self,
        queue: &str,
        (filter, state): (&PendingFilter, Option<PendingState>),
        running: bool,
        at: Option<Instant>,
    ) -> Result<u64> {
        let action = if running { Action::CancelRunning } else { Action::Cancel };
        let count = match (at, state) {
            (Some(at), None) => self.cancel_with_staged(queue, filter, action, at).await?,
            _ => self.change_pending(queue, filter, state, action).await?,
        };
        if self.core.host.delayed_store.is_none()
            || !PendingState::Delayed.matches(state)
            || (filter.message_id.is_some() && count > 0)
        {
            return Ok(count);
        }
        // The custom store is asked last, so that the commit above keeps its place among the caller's other calls.
        match self.cancel_listed(queue, filter, state, action).await {
            // An error would say that nothing has changed. Only messages of other senders can be left.
            Err(error) if count > 0 => {
                self.core.warn("fetch", (&error).into());
                Ok(count)
            }
            listed => Ok(count + listed?),
        }
    }

    async fn cancel_with_staged(
        &self,
        queue: &str,
        filter: &PendingFilter,
        action: Action,
        at: Instant,
    ) -> Result<u64> {
        filter.check()?;
        // An id needs a note only if its message is not found. A relay may bring that until the note has committed.
        let is_by_id = filter.message_id.is_some();
        if is_by_id && self.change_pending(queue, filter, None, action).await? > 0 {
            return Ok(1);
        }
        let target = if is_by_id { Target::Staged } else { Target::WithStaged };
        match self.commit_change(queue, None, action, target(filter.clone(), at)).await {
            // `cancel` must work when the storage has no room for the note.
            Err(error) if error.code() == ErrorCode::QuotaExceeded => {}
            Ok(_) if is_by_id => {}
            result => return result,
        }
        match self.change_pending(queue, filter, None, action).await {
            // The first look may have made a running message's attempt its last, and an error would say that nothing has changed.
            Err(error) if is_by_id && error.code() == ErrorCode::QuotaExceeded => Ok(0),
            count => count,
        }
    }

    /// Cancels the matching messages that the custom store lists.
    async fn cancel_listed(
        &self,
        queue: &str,
        filter: &PendingFilter,
        state: Option<PendingState>,
        action: Action,
    ) -> Result<u64> {
        let listed = Viewpoint::committed(&self.core).delayed_outside(queue, state, false).await?;
        let listed = listed.iter().map(PendingMessage::of_delayed).filter(|message| filter.has(message));
        let ids: Vec<Uuid> = listed.filter_map(|message| Uuid::try_parse(&message.message_id).ok()).collect_vec();
        match &filter.message_id {
            Some(id) if !ids.is_empty() && self.cancel(id).await? => Ok(1),
            // It may have been dispatched meanwhile.
            Some(_) => self.change_pending(queue, filter, state, action).await,
            None if ids.is_empty() => Ok(0),
            None => self.commit_change(queue, state, action, Target::Listed(ids)).await,
        }
    }

    /// Makes retrying and failed messages ready, and returns how many. Failed ones get a new set of attempts, and
    /// delayed ones stay. Whatever the filter, it also ends the queue's [`Pause`](crate::model::Pause)s.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`.
    pub async fn retry_now(&self, queue: &str, filter: &PendingFilter, state: Option<PendingState>) -> Result<u64> {
        self.change_pending(queue, filter, state, Action::Retry).await
    }

    /// Gives a failed message another body and a new idempotency key, and retries it, in one commit. A message on hold keeps
    /// its place. False: the queue has no such failed message. `queue` is a conversation's handle if the message could not
    /// be sent on that. The caller validates the body.
    ///
    /// # Errors
    /// `QueueNotFound`, `InvalidArgument`; `InvalidState` if the message can't leave the error queue.
    pub async fn retry_with(&self, queue: &str, message_id: &str, body: Body) -> Result<bool> {
        let filter = PendingFilter { key: None, message_id: Some(message_id.into()) };
        self.retry_matching(queue, filter, body).await
    }

    /// [`retry_with`](Self::retry_with). The filter may have the message's key too.
    pub(crate) async fn retry_matching(&self, queue: &str, filter: PendingFilter, body: Body) -> Result<bool> {
        let mut tried = None;
        while let Some(found) = self.find_failed(queue, &filter).await?
            && let Some(address) = found.address
        {
            if found.is_system {
                return Err(Error::invalid_argument(
                    "messageId",
                    "is a timer, an end or an Error, whose body can't be changed",
                ));
            }
            if tried == Some(address) && found.failed.is_some() && !found.is_on_hold {
                return Err(cannot_return(&found.message_id));
            }
            // Only a message that no handler has had can move while it stays failed. Any other has failed anew.
            if tried.replace(address).is_some_and(|before| before == address || found.attempts > 0) {
                break;
            }
            let retry = RetryWith { queue: queue.into(), address, body: body.clone() };
            if self.call(retry).await? {
                self.end_backoffs(queue);
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub(crate) async fn find_failed(&self, queue: &str, filter: &PendingFilter) -> Result<Option<PendingMessage>> {
        filter.check()?;
        let is_of_conversation = Decoded::parse(queue).is_some();
        let query = PendingQuery { is_of_conversation, wants_failures: true, ..PendingQuery::new(queue, filter, None) };
        let found = self.see(query).await?.rows.pop();
        let Some(found) = found else { return Ok(None) };
        match &found.failed {
            _ if found.state == PendingState::Failed => Ok(Some(found)),
            Some(failed) => Err(Error::invalid_argument(
                "queue",
                &format!("is the error queue. Give \"{}\", where the message has failed", failed.queue),
            )),
            None => Ok(None),
        }
    }

    async fn change_pending(
        &self,
        queue: &str,
        filter: &PendingFilter,
        state: Option<PendingState>,
        action: Action,
    ) -> Result<u64> {
        filter.check()?;
        let Some(id) = &filter.message_id else {
            return self.commit_change(queue, state, action, Target::of(filter)).await;
        };
        // The message may move between the view and the commit. Look again until it stays where it was.
        let mut tried = None;
        loop {
            let query =
                PendingQuery { wants_failures: action == Action::Retry, ..PendingQuery::new(queue, filter, state) };
            let found = self.see(query).await?.rows.pop().map(|message| message.address);
            if tried.replace(found).is_some_and(|before| before == found || found.is_none()) {
                return Ok(0);
            }
            let mut count = self
                .commit_change(queue, state, action, Target::Rows(found.flatten().into_iter().collect_vec()))
                .await?;
            if action != Action::Retry && found == Some(None) {
                count = self.cancel(id).await?.into();
            }
            if count > 0 || found.is_none() {
                return Ok(count);
            }
        }
    }

    /// Changes the matching messages that have one of `ids`, which are in ascending order. It reads the list once, and
    /// commits each page. A message that moves meanwhile may be left, and is then not counted.
    #[cfg_attr(not(target_arch = "wasm32"), expect(dead_code, reason = "it is for the JavaScript boundary"))]
    pub(crate) async fn change_listed(
        &self,
        queue: &str,
        (filter, state): (&PendingFilter, Option<PendingState>),
        ids: Vec<Rc<str>>,
        action: Action,
    ) -> Result<u64> {
        let mut count = 0;
        let mut position = None;
        loop {
            let page = self
                .list(ListPending(PendingQuery::new(queue, filter, state)), position.as_deref(), Extent::Page)
                .await?;
            let mut addresses = Vec::new();
            for message in page.rows.iter().filter(|message| ids.binary_search(&message.message_id).is_ok()) {
                addresses.extend(message.address);
            }
            if !addresses.is_empty() {
                count += self.commit_change(queue, state, action, Target::Rows(addresses)).await?;
            }
            position = page.next;
            if position.is_none() {
                return Ok(count);
            }
        }
    }

    async fn commit_change(
        &self,
        queue: &str,
        state: Option<PendingState>,
        action: Action,
        target: Target,
    ) -> Result<u64> {
        let size_limit = self.size_limit.clone();
        let change = ChangePending { queue: Rc::from(queue), state, action, target, size_limit, count: 0 };
        let changed = self.call(change).await?;
        if action == Action::Retry {
            self.end_backoffs(queue);
        }
        Ok(changed.count)
    }

    /// Call it after the commit, or an activation could read the stored pauses again.
    fn end_backoffs(&self, queue: &str) {
        self.core.announce_resumed(Resumed { queue: Some(queue.into()), destination: None });
    }
}

fn cannot_return(message_id: &str) -> Error {
    let text = format!(
        "The message {message_id} stays in the error queue, unchanged: its conversation has ended, it is a damaged record, or a reader of the error queue has it. Send the new body as a new message."
    );
    Error::new(ErrorCode::InvalidState, text).with("messageId", message_id)
}
