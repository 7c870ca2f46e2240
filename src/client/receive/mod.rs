//! Taking one message without a worker.

mod buffer;

pub(super) use self::buffer::discard_timer;
use std::rc::Rc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{join_all, select};
use serde::de::DeserializeOwned;

use self::buffer::{Buffer, Entry, Receiver};
use super::connection::{SharedTask, shared_task};
use super::contract::Untyped;
use super::error::Result;
use super::handler::HandlerError;
use super::id::ConversationHandle;
use super::message::{DialogEvent, Message, Row};
use super::platform;
use super::queue::Queue;
use super::release::Release;
use super::signals::{Latch, unless};
use super::time::millis;
use super::transaction::Transaction;
use crate::base::{Error, Instant, doubled};
use crate::model::{Assessment, Finally, Recoverability, Rows};
use crate::runtime::view::Query;
use crate::verbs::ReceiveOptions;
use crate::verbs::receive::Span;
use crate::views::endpoints::Info;

/// How long a message stays locked for a receive that is not polled, in milliseconds. It doubles after each miss, so that
/// a receive that is polled rarely still gets its message.
const FIRST_LOCK_TIME: f64 = 100.0;
const LONGEST_LOCK_TIME: f64 = 60_000.0;

/// Awaiting this takes the next message out of the queue, or gives `None` if there is none. A message whose body is no `T`
/// moves to the error queue, and the next one is taken. A variant that only another release has is
/// [skipped](Queue#variants-of-other-releases) instead.
///
/// The message is removed before the caller sees it, so it is lost if the tab closes in between. A
/// [`Worker`](super::Worker) removes a message only after its handler has succeeded.
///
/// # Cancel safety
/// If the future loses a `select`, the next receive gets the message. Dropping the future leaves the message in the queue,
/// unless its commit has begun. In that case it waits in this tab's memory, where only a receive finds it.
///
/// # Errors
/// `ConversationNotFound`, `QueueDisabled`.
#[derive(Debug)]
#[must_use = "it does nothing until it is awaited"]
pub struct Receive<T, S = Untyped> {
    queue: Queue<T>,
    conversation: Option<ConversationHandle>,
    timeout: Duration,
    read: ReadEvent<T, S>,
}

type Event<T, S> = Message<DialogEvent<T>, S>;
type ReadEvent<T, S> = fn(&Release, &Row) -> Result<Event<T, S>, HandlerError>;

awaitable!(Receive<T, S> => Option<Event<T, S>>);

impl<T, S> Receive<T, S> {
    pub(super) fn new(queue: &Queue<T>, conversation: Option<ConversationHandle>) -> Self
    where
        T: DeserializeOwned,
    {
        let read = |release: &Release, row: &Row| release.event(&row.stored).map(|event| Message::new(row, event));
        Self { queue: queue.clone(), conversation, timeout: Duration::ZERO, read }
    }

    /// Waits so long for a message. `Duration::MAX` has no limit.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }
}

impl<T: 'static, S: 'static> Receive<T, S> {
    async fn run(self) -> Result<Option<Event<T, S>>> {
        let Receiver(buffer) = &Receiver::new(&self.queue);
        platform::drive(self.next(buffer)).await
    }

    async fn next(&self, buffer: &Rc<Buffer>) -> Result<Option<Event<T, S>>> {
        let deadline = self.queue.connection.core.host.clock.now() + millis(self.timeout);
        let (find, mut misses) = (|| buffer.find(|row| self.wanted(row)), 0);
        loop {
            let tx = Transaction::begin(&self.queue.connection)?;
            let fill = self.fill(buffer, tx, deadline, doubled(FIRST_LOCK_TIME, misses, LONGEST_LOCK_TIME));
            let filled = unless(buffer.wait_until(|| find().is_some()), fill).await;
            let has_timed_out = filled.transpose()? == Some(false);
            if let Some((message, entry)) = find() {
                if self.take(buffer, &entry).await? {
                    return Ok(Some(message));
                }
            } else if has_timed_out {
                return Ok(None);
            } else {
                misses += 1;
            }
        }
    }

    /// The buffer may have messages of other conversations, or of a receive with another `T`.
    fn wanted(&self, row: &Row) -> Option<Event<T, S>> {
        let is_meant = self.conversation.is_none_or(|own| own.text() == row.stored.conversation_handle);
        is_meant.then(|| (self.read)(&self.queue.release, row).ok())?
    }

    /// Waits for a message in the queue, and adds it to the buffer, skips it or moves it to the error queue. Returns false
    /// if the deadline has passed.
    async fn fill(&self, buffer: &Rc<Buffer>, tx: Transaction, deadline: Instant, lock_time: f64) -> Result<bool> {
        join_all(buffer.cancelled_reads()).await;
        let (core, cancelled) = (&self.queue.connection.core, Rc::<Latch>::default());
        let options = ReceiveOptions {
            top: Some(1.0),
            conversation: self.conversation.map(ConversationHandle::text),
            timeout: Some((deadline - core.host.clock.now()).max(0.0)),
            ..ReceiveOptions::default()
        };
        let (target, queue, read) = (Rc::clone(buffer), Rc::clone(&self.queue.name), self.read);
        let flag = Rc::clone(&cancelled);
        let release = Rc::clone(&self.queue.release);
        tx.engine.heed(&release.skipper);
        let task = shared_task(async move {
            let rows = match lock_one(&tx, &queue, options, flag).await {
                // The page was suspended during the wait.
                Err(_) if tx.engine.is_lost() => return Ok(true),
                rows => rows?,
            };
            let Some(row) = Row::all(&rows).pop() else { return Ok(false) };
            let host = &tx.engine.core.host;
            let error = read(&release, &row).err();
            if let Some(unknown) = error.as_ref().and_then(HandlerError::unknown) {
                release.skipper.skip(&tx.engine, &queue, &rows, unknown, f64::INFINITY).await;
            } else if let Some(error) = error {
                let failure = error.failure(row.stored.message_id, &queue, &host.name);
                // Without a worker, nothing would tell the caller why the conversation gives no more messages.
                tx.engine
                    .recover(
                        failure,
                        Recoverability { finally: Finally::ErrorQueue, ..Default::default() },
                        Default::default(),
                        false,
                    )
                    .await?;
            } else {
                // Real time counts too, because a test's clock may stand still.
                let expired = select(host.timer.sleep(lock_time), host.pulse.timer.sleep(lock_time));
                target.add(row, tx, expired);
            }
            Ok(true)
        });
        let running = RunningRead { buffer, queue: &self.queue, cancelled, task };
        running.task.clone().await.map_err(|_| Error::closed())?
    }

    /// Commits the removal of a message, and takes it out of the buffer. Returns whether this caller gets it.
    async fn take(&self, buffer: &Buffer, entry: &Rc<Entry>) -> Result<bool> {
        let is_left_over = entry.requested.is_set();
        entry.requested.set();
        if !entry.is_committed.clone().await.map_err(|_| Error::closed())?? {
            return Ok(false);
        }
        // Ending a conversation deletes its waiting messages, and so this one.
        let is_deleted = is_left_over && entry.is_of_dialog && self.has_ended(entry).await;
        Ok(buffer.remove(entry) && !is_deleted)
    }

    async fn has_ended(&self, entry: &Entry) -> bool {
        let (broker, handle) = (Rc::clone(&self.queue.connection), Rc::clone(&entry.row.stored.conversation_handle));
        let check =
            async move { broker.see(Info(handle)).await.is_ok_and(|end| end.is_none_or(|end| end.state.is_over())) };
        entry.has_ended.get_or_init(|| shared_task(check)).clone().await == Ok(true)
    }
}

async fn lock_one(tx: &Transaction, queue: &str, options: ReceiveOptions, cancelled: Rc<Latch>) -> Result<Vec<Rows>> {
    // After a rollback, the application has seen nothing.
    tx.engine.assess(Assessment { applied: Some(0), ..Assessment::default() });
    Ok(tx.engine.receive_span(queue, options, Span::Group, Some(Rc::new(move || cancelled.is_set()))).await?)
}

/// Dropping it ends the read's wait, but not its current attempt. So a loop of short receives still makes progress.
struct RunningRead<'a, T> {
    buffer: &'a Buffer,
    queue: &'a Queue<T>,
    cancelled: Rc<Latch>,
    task: SharedTask<Result<bool>>,
}

impl<T> Drop for RunningRead<'_, T> {
    fn drop(&mut self) {
        if self.task.clone().now_or_never().is_none() {
            self.cancelled.set();
            self.queue.connection.core.wake.notify_cancelled();
            self.buffer.note_cancelled(&self.task);
        }
    }
}
