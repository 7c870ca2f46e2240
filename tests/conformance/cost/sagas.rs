//! A call of a saga or a series costs at most half as much again beside ten times the unrelated runs or series.

use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, join, try_join_all};
use pocket_broker::engine::body::Value;
use pocket_broker::engine::definitions::Definitions;
use pocket_broker::engine::error::Result;
use pocket_broker::engine::store::Operation;
use pocket_broker::engine::{
    Broker, Delay, EnqueueOptions, Extent, PendingFilter, PlannedStep, Repeat, RunState, StepCall, StepError, TestSaga,
};

use self::Kind::{Abandoned, Compensating, Done, Ready, Retrying, Series, Signing, Stuck, Tipping, Undone};
use super::super::support::custom_store::settle;
use super::super::support::shop::{Shop, keyed};
use super::super::support::{Bench, async_test};

const FEW: usize = 12;
const SERIES: &str = "series";
const HOUR: f64 = 3_600_000.0;

/// What an id names. A run takes the steps "a" and "b", and then waits for "tip" and for "sign".
#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    /// No tab works on the saga.
    Ready,
    Retrying,
    Tipping,
    Signing,
    Compensating,
    Stuck,
    Done,
    Undone,
    Abandoned,
    Series,
}

const RUNS: &[Kind] = &[Ready, Retrying, Tipping, Signing, Compensating, Stuck, Done, Undone, Abandoned];
const FAILING: &[Kind] = &[Retrying, Compensating, Stuck];

struct Subject<'a> {
    shop: &'a Shop,
    broker: &'a Rc<Broker>,
    saga: &'a TestSaga,
    id: String,
}

type Call = for<'a> fn(&'a Subject<'a>) -> LocalBoxFuture<'a, ()>;
/// What the call is about, and the kinds that it may read all of. The manual lists those.
type Row = (&'static str, Option<Kind>, &'static [Kind], Call);
type Cost = [usize; 2];

macro_rules! rows {
    ($s:ident; $($given:expr, $scans:expr => $call:expr;)+) => {
        { let rows: Vec<Row> = vec![$((stringify!($call), $given, $scans, |$s| Box::pin(async move { _ = $call.await.expect("the call works") }))),+]; rows }
    };
}

/// `result` and the watches repeat `get` or `list`. tests/client/sagas/costs.rs shows when.
fn table() -> Vec<Row> {
    rows! { s;
        Some(Done), &[] => s.saga.page(None, None, None, Extent::Page);
        Some(Done), &[] => s.saga.page(None, Some(RunState::Done), None, Extent::Page);
        Some(Done), &[] => s.saga.page(Some(&s.id), None, None, Extent::All);
        Some(Stuck), &[] => s.saga.page(Some(&s.id), None, None, Extent::All);
        Some(Signing), &[Signing] => s.saga.page(None, None, Some("sign"), Extent::All);
        None, FAILING => s.saga.list(Some(RunState::Stuck));
        None, &[Ready, Retrying, Compensating, Stuck] => s.saga.list(Some(RunState::Compensating));
        None, &[Ready, Retrying, Compensating, Stuck, Tipping, Signing] => s.saga.list(Some(RunState::Running));
        None, RUNS => s.saga.list(Some(RunState::Undone));
        None, FAILING => define(s.broker);
        None, &[] => s.saga.start(&s.id, Value::null(), None, None);
        None, &[] => s.saga.start(&s.id, Value::null(), Some(9e12), None);
        None, &[] => s.saga.start(&format!("Retrying {}", s.id), Value::null(), None, None);
        Some(Done), &[] => s.saga.start(&s.id, Value::null(), None, None);
        None, &[] => s.start_and_signal();
        Some(Tipping), &[] => s.saga.signal(&s.id, "tip", Value::null(), None);
        Some(Tipping), &[] => s.saga.signal(&s.id, "sign", Value::null(), None);
        Some(Signing), &[] => s.saga.signal(&s.id, "sign", Value::null(), None);
        Some(Tipping), &[] => s.saga.cancel(&s.id);
        Some(Retrying), &[] => s.saga.cancel(&s.id);
        Some(Retrying), &[] => s.saga.retry(&s.id);
        Some(Stuck), &[] => s.saga.retry(&s.id);
        Some(Tipping), &[] => s.saga.abandon(&s.id);
        Some(Stuck), &[] => s.saga.abandon(&s.id);
        None, &[] => s.repeat(every(HOUR), None);
        None, &[] => s.repeat(Repeat { at: Some("08:00".into()), ..Repeat::default() }, None);
        None, &[] => s.dispatch();
        Some(Series), &[] => s.repeat(every(HOUR), None);
        Some(Series), &[] => s.repeat(every(2.0 * HOUR), None);
        Some(Series), &[] => s.broker.pending(SERIES, &s.by_key(), None, None, Extent::All);
        Some(Series), &[] => s.broker.cancel_pending(SERIES, &s.by_key(), None, false);
    }
}

fn every(ms: f64) -> Repeat {
    Repeat { every: Some(ms), ..Repeat::default() }
}

/// A run's id begins with its kind.
fn answer(call: &StepCall) -> Result<Value, StepError> {
    match (call.run.id.split(' ').next(), &*call.step, call.is_undo) {
        (Some("Retrying"), "a", false) | (Some("Compensating"), "a", true) => Err(StepError::Unanswered),
        (Some("Compensating" | "Stuck" | "Undone"), "b", false) | (Some("Stuck"), "a", true) => Err(StepError::Refused),
        _ => Ok(Value::null()),
    }
}

async fn define(broker: &Rc<Broker>) -> Result<TestSaga> {
    let step = |(name, is_wait): (&str, bool)| PlannedStep {
        name: name.into(),
        has_undo: !is_wait,
        is_wait,
        ..PlannedStep::default()
    };
    let steps = [("a", false), ("b", false), ("tip", true), ("sign", true)].map(step).into();
    let function = Box::new(|call| std::future::ready(answer(&call)).boxed_local());
    TestSaga::define(Rc::clone(broker), "trip", (steps, false), 16, function).await
}

impl Subject<'_> {
    fn by_key(&self) -> PendingFilter {
        PendingFilter { message_id: None, key: Some(self.id.as_str().into()) }
    }

    async fn repeat(&self, repeat: Repeat, delay: Option<Delay>) -> Result<Vec<uuid::Uuid>> {
        let options = EnqueueOptions { repeat: Some(repeat), delay, ..keyed(&self.id) };
        self.broker.enqueue(SERIES, vec![self.shop.message("DEFAULT", "m")], options).await
    }

    async fn dispatch(&self) -> Result<()> {
        self.repeat(every(HOUR), Some(Delay::After(0.0))).await?;
        self.broker.poll().await.map(drop)
    }

    async fn start_and_signal(&self) -> Result<()> {
        let tx = self.broker.begin()?;
        self.saga.start(&self.id, Value::null(), None, Some(&tx)).await?;
        self.saga.signal(&self.id, "tip", Value::null(), Some(&tx)).await?;
        tx.commit().await
    }

    async fn put(&self, kind: Kind) -> Result<()> {
        if kind == Series {
            return self.repeat(every(HOUR), None).await.map(drop);
        }
        self.saga.start(&self.id, Value::null(), None, None).await?;
        for (step, kinds) in [("tip", &[Signing, Done][..]), ("sign", &[Done])] {
            if kinds.contains(&kind) {
                self.saga.signal(&self.id, step, Value::null(), None).await?;
            }
        }
        if kind == Abandoned {
            self.saga.abandon(&self.id).await?;
        }
        settle().await;
        Ok(())
    }
}

/// The storage transactions and the records read of each row, with all the steps that it sets off.
async fn costs_beside(crowd: Kind, count: usize) -> Vec<Cost> {
    let shop = &Shop::open(Bench::memory()).await;
    let broker = &Rc::new(shop.another_tab().await);
    let queues = [(SERIES.into(), Default::default())].into();
    broker.define(Definitions { queues, ..Default::default() }).await.expect("the queue can be defined");
    let saga = &define(broker).await.expect("the saga can be defined");
    let subject = |kind: Option<Kind>, number: usize| {
        let id = kind.map_or_else(|| format!("New {number}"), |kind| format!("{kind:?} {number}"));
        Subject { shop, broker, saga, id }
    };
    let measure = async {
        let rows = table();
        for (number, (_, given, ..)) in rows.iter().enumerate() {
            if let Some(kind) = given {
                subject(*given, number).put(*kind).await.expect("it can be stored");
            }
        }
        if crowd == Ready {
            saga.stop();
        }
        for number in 0..count {
            subject(Some(crowd), rows.len() + number).put(crowd).await.expect("it can be stored");
        }
        let mut costs = Vec::new();
        for (number, (_, given, _, call)) in rows.into_iter().enumerate() {
            shop.faults.reset_counts();
            let records = shop.records_read(async { (call(&subject(given, number)).await, settle().await) }).await;
            costs.push([shop.faults.calls(Operation::Begin) as usize, records]);
        }
        saga.stop();
        costs
    };
    let (costs, worked) = join(measure, saga.work()).await;
    worked.expect("the saga works");
    costs
}

async_test! {
    async fn no_call_pays_for_unrelated_runs_or_series() {
        let mut broken = Vec::new();
        for crowd in RUNS.iter().chain(&[Series]) {
            let costs = costs_beside(*crowd, FEW).await.into_iter().zip(costs_beside(*crowd, 10 * FEW).await);
            for ((name, given, scans, _), (few, many)) in table().into_iter().zip(costs) {
                if !scans.contains(crowd) && few.into_iter().zip(many).any(|(few, many)| many * 2 > few * 3) {
                    broken.push(format!("{name} with {given:?}, beside {crowd:?}: {few:?}, then {many:?}"));
                }
            }
        }
        assert!(broken.is_empty(), "transactions and records read:\n{}", broken.join("\n"));
    }
}

async_test! {
    async fn signals_that_are_given_together_share_their_round_trips() {
        let mut trips = Vec::new();
        for count in [FEW, 10 * FEW] {
            let shop = Shop::open(Bench::memory()).await;
            let saga = define(&Rc::new(shop.another_tab().await)).await.expect("the saga can be defined");
            let ids: Vec<_> = (0..count).map(|id| id.to_string()).collect();
            let wait = async {
                try_join_all(ids.iter().map(|id| saga.start(id, Value::null(), None, None))).await.expect("they start");
                settle().await;
                saga.stop();
            };
            join(wait, saga.work()).await.1.expect("the saga works");
            shop.counts.round_trips.set(Some(0));
            let signals = ids.iter().chain(&ids[..1]).map(|id| saga.signal(id, "tip", Value::null(), None));
            let taken = try_join_all(signals).await.expect("they can be signalled");
            assert_eq!(taken.iter().position(|is_taken| !is_taken), Some(count), "only the repeat is refused");
            trips.push(shop.counts.round_trips.get());
        }
        assert_eq!(trips[0], trips[1]);
    }
}
