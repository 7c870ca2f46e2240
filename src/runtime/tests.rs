//! Commits in states that the public API can't set up.

use std::rc::Rc;

use futures_executor::LocalPool;
use futures_util::future::join;
use futures_util::task::LocalSpawn;

use crate::base::{Body, Clock, Error, ErrorCode, Instant, Value};
use crate::context::host::Host;
use crate::context::test_host::{NOW, test_host};
use crate::model::{DEFAULT, Definitions, Delay, Kind, OutgoingMessage, QueueOptions, Run};
use crate::rules::definitions::define::Define;
use crate::runtime::core::Core;
use crate::store::{Change, Direction, Mode, Range, StoreName, transact};
use crate::verbs::commit::Commit;
use crate::verbs::{Enqueue, EnqueueOptions};
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

const QUEUE: &str = "mail";

struct Later;

impl Clock for Later {
    fn now(&self) -> Instant {
        NOW + 1.0
    }
}

/// Runs a test on a database that has [`QUEUE`]. No poller runs, because no broker is open.
fn with_core(test: impl AsyncFnOnce(Rc<Core>)) {
    let mut pool = LocalPool::new();
    let spawner = pool.spawner();
    let host = Host {
        spawn: Rc::new(move |task| spawner.spawn_local_obj(task.into()).expect("the pool runs")),
        ..test_host()
    };
    pool.run_until(async {
        let core = open(host).await;
        let queues = vec![(QUEUE.into(), QueueOptions::default())];
        let define = Define(Definitions { queues, ..Definitions::default() });
        core.commit_own(define).await.expect("the queue is valid");
        test(core).await;
    });
}

async fn open(host: Host) -> Rc<Core> {
    Core::open(host, Value::undefined()).await.expect("the store works").0
}

fn enqueue(core: &Core, delay: Option<Delay>) -> Enqueue {
    let message =
        OutgoingMessage { message_type: DEFAULT.into(), id: core.host.ids.uuid(), headers: None, body: Body::none() };
    let options = EnqueueOptions { delay, ..EnqueueOptions::default() };
    Enqueue::new(QUEUE.into(), vec![message], options)
}

/// The name of the queue of each stored row.
async fn queues_of_rows(core: &Core) -> Vec<String> {
    let read = transact::<_, Error>(&*core.host.store, &[StoreName::Messages], Mode::ReadOnly, async |tx| {
        tx.get_range(StoreName::Messages, &Range::all(), None, Direction::Forward).await
    });
    let catalog = core.catalog();
    let mut names = Vec::new();
    for record in read.await.expect("the store works") {
        let run = Run::read(&record).expect("the run is readable");
        let queue = run.service.and_then(|service| catalog.queue_of(service)).expect("the run is in a queue");
        names.extend(vec![queue.name.to_string(); run.count]);
    }
    names
}

struct Broken;

impl Verb for Broken {
    type Output = ();

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, _: &mut Work<'_>) -> VerbResult<()> {
        Err(Error::internal("this verb works").into())
    }
}

#[test]
fn an_internal_error_rolls_back_its_own_verb_and_spares_the_rest_of_the_batch() {
    with_core(async |core| {
        let broken = Commit { verbs: vec![Rc::new(enqueue(&core, None)), Rc::new(Broken)], closings: 0 };
        let (broken, sound) = join(core.commit_own(broken), core.commit_own(enqueue(&core, None))).await;

        assert_eq!(broken.expect_err("its last verb is broken").code(), ErrorCode::Terminated);
        sound.expect("it only shared the batch");
        assert_eq!(queues_of_rows(&core).await, [QUEUE]);
    });
}

#[test]
fn a_delayed_message_whose_queue_has_lost_its_service_goes_to_the_error_queue() {
    with_core(async |core| {
        core.commit_own(enqueue(&core, Some(Delay::At(NOW + 1.0)))).await.expect("it is valid");
        let damage = transact::<_, Error>(&*core.host.store, &[StoreName::Definitions], Mode::ReadWrite, async |tx| {
            tx.apply(Change::Delete(StoreName::Definitions, Kind::Service.key(QUEUE)));
            Ok(())
        });
        damage.await.expect("the store works");

        let core = open(Host { clock: Rc::new(Later), ..core.host.clone() }).await;
        core.poll().await.expect("damage does not fail the poll");
        assert_eq!(queues_of_rows(&core).await, ["error"]);
    });
}
