//! A worker's loop: receive, call the handler, then commit or report the failure. The engine decides about retries.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;

use futures_util::future::{LocalBoxFuture, join, poll_fn, poll_immediate, select};
use futures_util::{FutureExt, StreamExt, stream};

use crate::base::{Body, Error, ErrorCode, doubled};
use crate::client::connection::{Connection, RECHECK};
use crate::client::error::{ClientError, Result};
use crate::client::handler::{HandlerError, RetryPolicy, catch_panic};
use crate::client::message::Row;
use crate::client::platform;
use crate::client::signals::{Latch, Resumed, unless};
use crate::client::transaction::Transaction;
use crate::model::message::count;
use crate::model::record::float;
use crate::model::{Assessment, FailureKind, Finally, Next, Recoverability, Report, Rows};
use crate::rules::resume::Resume;
use crate::verbs::ReceiveOptions;

/// The waits after an error of the storage, in milliseconds.
const FIRST_PAUSE: f64 = 1_000.0;
const LONGEST_PAUSE: f64 = 60_000.0;
const WAIT_FOR_ROOM: f64 = 2_000.0;

const UNFINISHED: &str = "Twenty attempts in a row never ended: each time, the handler panicked or the tab closed.";

/// `Ok` holds the handler's result, or why that can't be serialized.
type Handled = Result<Result<Body>, HandlerError>;
pub(super) type Handler = Box<dyn for<'a> Fn(&'a [Row], &'a Transaction) -> LocalBoxFuture<'a, Handled>>;

#[derive(Debug)]
pub(super) struct Options {
    /// The size of a batch across keys. `None`: one message at a time.
    pub(super) top: Option<u32>,
    pub(super) max_readers: usize,
    pub(super) timeout: f64,
    pub(super) policy: Recoverability,
    pub(super) holds: bool,
}

#[derive(Debug, Default)]
pub(super) struct Control {
    /// No further handler starts.
    pub(super) stopping: Latch,
    /// Running handlers are dropped.
    aborted: Latch,
    pub(super) stopped: Latch,
    /// A handler's future is being polled.
    pub(super) is_in_handler: Cell<bool>,
}

impl Control {
    pub(super) fn abort(&self) {
        self.stopping.set();
        self.aborted.set();
    }
}

/// A transaction, and the messages that it has received.
struct Taken {
    tx: Transaction,
    messages: Vec<Row>,
    /// Too many attempts at the first message have ended with their tab.
    is_poison: bool,
    /// It was received in a commit, whose notification has told the live lists.
    is_announced: bool,
}

impl Taken {
    /// `None` if there are no rows.
    fn new(tx: Transaction, rows: &[Rows], is_announced: bool) -> Option<Self> {
        let is_poison = rows.first()?.precedents().is_some_and(|earlier| earlier.attempts_left == Some(0));
        Some(Self { tx, messages: Row::all(rows), is_poison, is_announced })
    }
}

/// How an attempt has ended.
enum Ending {
    /// With the next message, if the commit has brought one.
    Committed(Option<Taken>),
    /// A batch has failed, and nothing is counted. Its transaction still has to be withdrawn.
    FailedBatch,
    /// The failure of one message is counted.
    Failed(Next),
    /// The messages were postponed, or the transaction was interrupted.
    Deferred,
}

pub(super) struct Readers {
    connection: Rc<Connection>,
    queue: Rc<str>,
    options: Options,
    policy: Rc<RetryPolicy>,
    handler: Handler,
    control: Rc<Control>,
    /// Errors of the storage since the last successful write.
    errors: Cell<u64>,
}

impl Readers {
    pub(super) fn new(
        connection: Rc<Connection>,
        queue: Rc<str>,
        options: Options,
        handler: Handler,
        control: Rc<Control>,
    ) -> Self {
        let policy = Rc::new(RetryPolicy {
            broker: Rc::clone(&connection.core.host.name),
            queue: Rc::clone(&queue),
            recoverability: options.policy.clone(),
            holds: options.holds,
        });
        Self { connection, queue, options, policy, handler, control, errors: Cell::new(0) }
    }

    pub(super) async fn run(self) {
        // At most one receive waits, and only while a reader is free.
        let messages = stream::unfold((), async |()| Some((self.next().await?, ())));
        let readers = messages.for_each_concurrent(self.options.max_readers, |taken| self.read(taken));
        join(readers.map(|()| self.control.stopped.set()), unless(self.control.stopped.wait(), self.follow_events()))
            .await;
    }

    /// Ends the waits of messages when a retry may succeed, and stops the worker when the client closes.
    async fn follow_events(&self) {
        let resumes = platform::resumes().for_each(|Resumed { is_online }| self.resume(is_online));
        unless(self.connection.signals.closed.wait(), resumes).await;
        self.control.abort();
    }

    /// A lost connection may also have caused ordinary errors, so `is_online` ends their waits too.
    async fn resume(&self, is_online: bool) {
        let failed_in = is_online.then(|| Rc::clone(&self.queue)).into_iter().collect();
        // If this fails, the messages are retried at their own times.
        let _ = self.connection.run(async |broker| broker.end_waits(Resume::All { failed_in }).await).await;
    }

    fn begin(&self) -> Option<Transaction> {
        let mut tx = Transaction::begin(&self.connection).ok().filter(|_| !self.control.stopping.is_set())?;
        tx.policy = Some(Rc::clone(&self.policy));
        tx.engine.tolerate_unfinished();
        tx.engine.stay_open_when_full();
        Some(tx)
    }

    /// Waits for a message. `None`: the worker has stopped.
    async fn next(&self) -> Option<Taken> {
        loop {
            let tx = self.begin()?;
            let altered = self.connection.signals.changes.listen(&self.queue, None, None);
            match self.receive(&tx).await? {
                Ok(rows) if !rows.is_empty() => return Taken::new(tx, &rows, false),
                Err(error) if error.code() == ErrorCode::QueueDisabled => {
                    drop(tx);
                    unless(self.control.stopping.wait(), select(altered, self.connection.sleep(RECHECK))).await;
                }
                Err(error) if !tx.engine.is_lost() => self.pause(tx, error).await,
                // The page was suspended. The next receive waits until it is back.
                _ => {}
            }
        }
    }

    async fn receive(&self, tx: &Transaction) -> Option<Result<Vec<Rows>, Error>> {
        let timeout = Some(f64::INFINITY);
        let one = ReceiveOptions { top: Some(1.0), timeout, activated: true, ..Default::default() };
        let mut receive = pin!(match self.options.top {
            Some(top) => tx.engine.receive_batch(&self.queue, top.into(), timeout, None).left_future(),
            None => tx.engine.receive(&self.queue, one).right_future(),
        });
        let received = unless(self.control.stopping.wait(), &mut receive).await;
        if received.is_none() {
            tx.engine.put_back();
            // It now fails, and releases whatever it has taken.
            let _ = receive.await;
        }
        received
    }

    /// One reader. It goes on for as long as each commit brings it the next message.
    async fn read(&self, mut taken: Taken) {
        while !self.control.stopping.is_set() && taken.tx.engine.is_open() {
            let ended = match self.attempt(&taken).await {
                Ok(Ending::Committed(Some(next))) => {
                    taken = next;
                    continue;
                }
                Ok(Ending::FailedBatch) => self.halve(&taken).await,
                ended => ended.map(drop),
            };
            if let Err(error) = ended {
                self.pause(taken.tx, error).await;
            }
            return;
        }
        taken.tx.engine.put_back();
        self.connection.announce(&self.queue, &[]);
    }

    /// Handles a failed batch in halves, and those that fail in halves again. What it leaves goes into a new batch.
    async fn halve(&self, failed: &Taken) -> Result<(), Error> {
        let Some(reservation) = self.begin() else { return Ok(()) };
        reservation.engine.reserve(&failed.tx.engine)?;
        // The sizes of the parts to come, the next one last.
        let mut parts = split(failed).await.to_vec();
        while let Some((top, tx)) = parts.pop().zip(self.begin()) {
            let rows = match tx.engine.receive_part(&reservation.engine, &self.queue, float(top)).await {
                Err(error) if tx.engine.is_lost() || error.code() == ErrorCode::QueueDisabled => break,
                rows => rows?,
            };
            if self.control.stopping.is_set() {
                tx.engine.put_back();
                break;
            }
            let Some(part) = Taken::new(tx, &rows, false) else { break };
            match self.attempt(&part).await? {
                Ending::FailedBatch => parts.extend(split(&part).await),
                Ending::Failed(Next::Immediate) => parts.push(1),
                Ending::Committed(_) | Ending::Failed(_) => {}
                Ending::Deferred => break,
            }
        }
        self.connection.announce(&self.queue, &[]);
        Ok(())
    }

    /// An error is the storage's, and is not counted as an attempt.
    async fn attempt(&self, taken: &Taken) -> Result<Ending, Error> {
        let tx = &taken.tx;
        let lost = Rc::<Latch>::default();
        let on_lost = Rc::clone(&lost);
        tx.engine.on_lost(move |_| on_lost.set());
        let interrupted = unless(self.control.aborted.wait(), lost.wait());
        let handled = match unless(interrupted, self.call(taken)).await {
            None => {
                tx.engine.withdraw().await;
                self.connection.announce(&self.queue, &[]);
                return Ok(Ending::Deferred);
            }
            Some(Ok(result)) => match self.commit(taken, result).await {
                // A change that the handler added is no longer possible.
                Err(error) if !error.code().is_trouble() => {
                    let own = tx.failures.borrow_mut().pop().filter(|_| taken.messages.len() == 1);
                    Err(own.map_or_else(|| ClientError::from(error).into(), |(_, own)| own))
                }
                next => Ok(next?),
            },
            Some(Err(error)) => Err(error),
        };
        match handled {
            Ok(next) => Ok(Ending::Committed(next)),
            Err(error) => self.fail(taken, &error).await,
        }
    }

    async fn call(&self, taken: &Taken) -> Handled {
        if taken.is_poison {
            return Err(match self.options.policy.finally {
                Finally::RetryForever => HandlerError::retry_later(UNFINISHED),
                _ => HandlerError::give_up(UNFINISHED),
            });
        }
        let mut handling = pin!(catch_panic((self.handler)(&taken.messages, &taken.tx)));
        let mut handling = poll_fn(|context| {
            self.control.is_in_handler.set(true);
            let poll = handling.as_mut().poll(context);
            self.control.is_in_handler.set(false);
            poll
        });
        if let Some(handled) = poll_immediate(&mut handling).await {
            return handled;
        }
        if !taken.is_announced {
            self.connection.announce(&self.queue, &taken.messages);
        }
        let timeout = self.options.timeout;
        let handled = unless(self.connection.core.host.timer.sleep(timeout), handling).await;
        handled.unwrap_or_else(|| Err(format!("The handler took longer than `handler_timeout`, {timeout} ms.").into()))
    }

    /// Commits. A worker without batches receives its next message in the same storage transaction.
    async fn commit(&self, Taken { tx, messages, .. }: &Taken, result: Result<Body>) -> Result<Option<Taken>, Error> {
        match result {
            Ok(result) => {
                for message in messages {
                    tx.engine.set_result(&message.stored.message_id, result.clone())?;
                }
            }
            // The work is done, so it must not be repeated for the sake of its result.
            Err(error) => self.connection.signals.report(error),
        }
        tx.pass_failures()?;
        let successor = async {
            if self.options.top.is_some() {
                return None;
            }
            let next = self.begin()?;
            // After an error, the ordinary receive meets it again and deals with it.
            let rows = next.engine.receive_after(&tx.engine, &self.queue, Some(1.0)).await.ok()?;
            Taken::new(next, &rows, true)
        };
        let (committed, next) = join(self.store(tx, async || tx.engine.commit().await), successor).await;
        committed.map(|()| next)
    }

    async fn fail(&self, Taken { tx, messages, .. }: &Taken, error: &HandlerError) -> Result<Ending, Error> {
        tx.engine.assess(Assessment { applied: error.is_unreadable.then_some(0), ..Assessment::default() });
        let is_later = matches!(error.kind, FailureKind::Later(_));
        let Some(message) = messages.first().filter(|_| is_later || messages.len() == 1 || tx.engine.is_lost()) else {
            return Ok(Ending::FailedBatch);
        };
        let (failure, policy, holds) = self.policy.terms(Rc::clone(&message.stored.message_id), error);
        let count = async || tx.engine.count_failure(failure.clone(), policy.clone(), Report::default(), holds).await;
        let recovered = self.store(tx, count).await?.filter(|_| !is_later);
        Ok(recovered.map_or(Ending::Deferred, |recovered| Ending::Failed(recovered.next)))
    }

    /// While the disk is full, the transaction keeps its message and only the write is repeated, so no handler runs twice.
    async fn store<T>(&self, tx: &Transaction, write: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
        let mut is_reported = false;
        loop {
            match write().await {
                Err(error) if error.code().is_trouble() && tx.engine.is_open() && !self.control.stopping.is_set() => {
                    if !std::mem::replace(&mut is_reported, true) {
                        self.report(&error);
                    }
                    unless(self.control.stopping.wait(), self.connection.sleep(WAIT_FOR_ROOM)).await;
                }
                stored => return stored.inspect(|_| self.errors.set(0)),
            }
        }
    }

    async fn pause(&self, tx: Transaction, error: Error) {
        drop(tx);
        self.report(&error);
        let pause = doubled(FIRST_PAUSE, self.errors.replace(self.errors.get() + 1), LONGEST_PAUSE);
        unless(self.control.stopping.wait(), self.connection.sleep(pause)).await;
    }

    fn report(&self, error: &Error) {
        if !self.connection.is_closed() {
            self.connection.warn("recovery", error.into());
        }
    }
}

/// Withdraws a failed batch. Returns the sizes of its second and its first half.
async fn split(failed: &Taken) -> [u64; 2] {
    failed.tx.engine.withdraw().await;
    let size = count(failed.messages.len());
    [size / 2, size.div_ceil(2)]
}
