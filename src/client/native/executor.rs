//! Runs a thread's background tasks inside the futures that the application awaits, so that any executor works.
//! `LocalPool` can't do that: it panics inside another executor of the `futures` crate.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;

/// After so many rounds the caller gets a turn, because a handler may yield until the caller has done something.
const ROUNDS: u32 = 1_000_000;

type Task = LocalBoxFuture<'static, ()>;

#[derive(Default)]
struct Executor {
    /// Borrowed while they run.
    tasks: RefCell<FuturesUnordered<Task>>,
    spawned: RefCell<Vec<Task>>,
    readiness: Arc<Readiness>,
}

/// Whether a task can run, and the futures that will run it. A timer wakes it from another thread.
#[derive(Default)]
struct Readiness {
    is_ready: AtomicBool,
    drivers: Mutex<Vec<Waker>>,
}

impl Readiness {
    fn drivers(&self) -> MutexGuard<'_, Vec<Waker>> {
        self.drivers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Wake for Readiness {
    fn wake(self: Arc<Self>) {
        self.is_ready.store(true, Ordering::SeqCst);
        let drivers = std::mem::take(&mut *self.drivers());
        for waker in drivers {
            waker.wake();
        }
    }
}

impl Executor {
    /// Runs the tasks until all of them wait. Inside a task it does nothing.
    fn run(&self, driver: &Waker) {
        let Ok(mut tasks) = self.tasks.try_borrow_mut() else { return };
        let Readiness { is_ready, .. } = &*self.readiness;
        let waker = Waker::from(Arc::clone(&self.readiness));
        for _ in 0..ROUNDS {
            is_ready.store(false, Ordering::SeqCst);
            tasks.extend(self.spawned.take());
            while tasks.poll_next_unpin(&mut Context::from_waker(&waker)) == Poll::Ready(Some(())) {}
            let mut drivers = self.readiness.drivers();
            if !is_ready.load(Ordering::SeqCst) {
                drivers.retain(|other| !other.will_wake(driver));
                return drivers.push(driver.clone());
            }
        }
        driver.wake_by_ref();
    }
}

fn with(action: impl FnOnce(&Executor)) {
    thread_local! {
        static EXECUTOR: Executor = Executor::default();
    }
    // This fails only while the thread exits, when no task will run any more.
    let _ = EXECUTOR.try_with(action);
}

pub(crate) fn spawn(task: Task) {
    with(|executor| {
        executor.spawned.borrow_mut().push(task);
        executor.readiness.wake_by_ref();
    });
}

/// Spawns a task that must begin even if the application awaits no further call.
pub(crate) fn start(task: Task) {
    spawn(task);
    with(|executor| executor.run(Waker::noop()));
}

/// Awaits a future, and runs the tasks meanwhile.
pub(crate) async fn drive<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    poll_fn(|context| {
        with(|executor| executor.run(context.waker()));
        future.as_mut().poll(context)
    })
    .await
}

/// Resolves when the tasks have done all that they can.
pub(crate) async fn next_task() {
    drive(async {}).await;
}
