use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use pocket_broker::engine::store::Faults;
use pocket_broker::testing::MemoryStorage;
pub(super) use pocket_broker::{Run, RunOutcome, SagaBuilder};

pub(super) use crate::support::*;

pub(super) const HOUR: Duration = Duration::from_hours(1);
/// The server answers this run at once, and accepts every call.
pub(super) const LUCKY: &str = "lucky";

/// What the server says to a call.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Answer {
    #[default]
    Accept,
    Refuse,
    Fail,
    /// Fails, and asks for an hour's wait.
    Postpone,
    Panic,
}

/// A call is named as "b" or "undo b".
#[derive(Default)]
pub(super) struct Server {
    answers: RefCell<BTreeMap<&'static str, (Duration, Answer)>>,
    /// With their idempotency keys.
    pub(super) calls: Log<(String, String)>,
}

impl Server {
    /// From now on.
    pub(super) fn answer(&self, call: &'static str, answer: Answer) {
        self.answer_after(call, Duration::ZERO, answer);
    }

    pub(super) fn answer_after(&self, call: &'static str, time: Duration, answer: Answer) {
        self.answers.borrow_mut().insert(call, (time, answer));
    }

    pub(super) async fn call(&self, clock: &TestClock, call: &str, step: &StepContext) -> Result<(), HandlerError> {
        if step.id == LUCKY {
            return Ok(());
        }
        self.calls.writer()((call.into(), step.idempotency_key.clone()));
        let (time, answer) = self.answers.borrow().get(call).copied().unwrap_or_default();
        clock.sleep(time).await;
        match answer {
            Answer::Accept => Ok(()),
            Answer::Refuse => Err(HandlerError::give_up("refused")),
            Answer::Fail => Err("offline".into()),
            Answer::Postpone => Err(HandlerError::retry_after(HOUR, "busy")),
            Answer::Panic => panic!("a bug"),
        }
    }
}

pub(super) type Builder = SagaBuilder<(), StepName<()>>;

/// A browser with one database, and a server.
pub(super) struct World {
    storage: MemoryStorage,
    pub(super) faults: Faults,
    pub(super) clock: TestClock,
    pub(super) server: Rc<Server>,
    pub(super) errors: Log<ClientError>,
}

impl World {
    pub(super) fn new() -> Self {
        let storage = MemoryStorage::new();
        let faults = storage.faults("shop");
        Self { storage, faults, clock: TestClock::new(), server: Rc::default(), errors: Log::default() }
    }

    pub(super) async fn tab(&self) -> Result<Client> {
        let builder = Client::builder("shop").storage(&self.storage).clock(&self.clock);
        builder.on_critical_error(self.errors.writer()).open().await
    }

    /// The saga "trip", whose steps and undos call the server.
    pub(super) fn steps(&self, client: &Client, names: &[&'static str]) -> Builder {
        let mut saga = self.add(client.saga("trip"), names[0]);
        for name in &names[1..] {
            saga = self.add(saga, name);
        }
        saga
    }

    pub(super) fn add<Last>(&self, saga: SagaBuilder<(), Last>, name: &'static str) -> Builder {
        let saga = self.add_final(saga, name);
        let server = Rc::clone(&self.server);
        let clock = self.clock.clone();
        saga.undo(async move |(), step| server.call(&clock, &format!("undo {name}"), step).await)
    }

    /// A step without an undo.
    pub(super) fn add_final<Last>(&self, saga: SagaBuilder<(), Last>, name: &'static str) -> Builder {
        let server = Rc::clone(&self.server);
        let clock = self.clock.clone();
        saga.step(name, async move |(), step| server.call(&clock, name, step).await)
    }

    /// The steps a, b and c, in a new tab.
    pub(super) async fn saga(&self) -> Result<Saga<()>> {
        self.steps(&self.tab().await?, &["a", "b", "c"]).await
    }

    /// Advances the clock, and returns the calls that have reached the server since it was last asked.
    pub(super) async fn calls_after(&self, seconds: u64) -> Vec<String> {
        self.clock.advance(secs(seconds)).await;
        self.server.calls.take().into_iter().map(|(call, _)| call).collect()
    }

    pub(super) async fn audit(&self) {
        let found = pocket_broker::engine::audit(&self.storage.store("shop")).await.unwrap();
        assert!(found.is_empty(), "the audit found:\n{}", found.join("\n"));
    }
}

/// The run with the id 1.
pub(super) async fn run<I: serde::de::DeserializeOwned + 'static>(saga: &Saga<I>) -> Run<I> {
    saga.get(1).await.unwrap().unwrap()
}

/// A run's state and history, as in "Undone: a Done, b Refused, a Undone".
pub(super) fn story<I>(run: &Run<I>) -> String {
    let events = run.history.iter().map(|event| match &event.step {
        Some(step) => format!("{step} {:?}", event.outcome),
        None => format!("{:?}", event.outcome),
    });
    format!("{:?}: {}", run.state, events.collect::<Vec<_>>().join(", "))
}
