//! A round: a pass over each source, merged so that their records enter the broker in the order of their staging.

use std::rc::Rc;

use super::pass::{Pass, Progress};
use super::relay::{Relay, Turn};
use super::source::Source;
use crate::base::{CollectVec, Error, ErrorCode, sort};
use crate::runtime::staged::{Blocked, Sources};

/// What the task keeps for each source.
pub(super) struct State {
    source: Rc<Source>,
    progress: Progress,
    /// Rounds take the records up to this key. The store of leaving pages has one only while it is asked for or fails.
    last_key: Option<f64>,
    is_of_leaving: bool,
    /// The number of the round's read that has last read it.
    read_at: u32,
    reported: Option<String>,
    has_reported_foreign: bool,
}

impl Relay {
    /// Brings `states` up to date with the sources that the broker knows.
    pub(super) async fn discover(&self, states: &mut Vec<State>) {
        let core = &self.broker.core;
        core.sources.refresh(core).await;
        // `openOutbox` can tell only a broker that exists.
        if core.sources.is_new.get() {
            let (outbox, _watchdog) = (Source::own("outbox", &core.host.name), self.watchdog());
            if outbox.connect().await.is_ok_and(|exists| exists) {
                self.source(outbox);
            }
            core.sources.is_new.set(false);
        }
        for name in &*core.sources.names() {
            if !states.iter().any(|state| state.source.name == *name) {
                Source::named(name).map(|source| self.adopt(source));
            }
        }
        for source in self.sources.borrow().iter().skip(states.len()) {
            let is_of_leaving = !Sources::remembers(&source.name);
            let last_key = (!is_of_leaving).then_some(f64::INFINITY);
            let (progress, read_at, reported, has_reported_foreign) = Default::default();
            let source = Rc::clone(source);
            states.push(State { source, progress, last_key, is_of_leaving, read_at, reported, has_reported_foreign });
        }
    }

    /// Serves the turns that wait now, and releases them in their order.
    pub(super) async fn round(&self, states: &mut [State], is_poll: bool) {
        let mut has_calls = false;
        let mut is_thorough = is_poll;
        {
            let mut line = self.line.borrow_mut();
            let mut served = self.served.borrow_mut();
            while line.pop_front_if(|turn| matches!(turn, Turn::Staged(_))).is_some() {}
            let is_known = |source: &Rc<Source>| states.iter().any(|state| Rc::ptr_eq(&state.source, source));
            let may_serve = |turn: &mut Turn| match &*turn {
                Turn::Idle(source, ..) => is_known(source),
                turn => matches!(turn, Turn::Call(_)),
            };
            served.extend(std::iter::from_fn(|| line.pop_front_if(may_serve)));
            for turn in &*served {
                has_calls = true;
                let Turn::Idle(source, key, _) = turn else { continue };
                is_thorough = true;
                for state in states.iter_mut().filter(|state| Rc::ptr_eq(&state.source, source)) {
                    state.last_key = Some(state.last_key.map_or(*key, |last| last.max(*key)));
                }
            }
        }
        let mut active = states.iter_mut().filter(|state| state.last_key.is_some()).collect_vec();
        let mut stopped = active.extract_if(.., |state| !has_calls && state.is_stopped()).collect_vec();
        for state in &mut active {
            state.pass(self).begin(is_thorough);
        }
        while !self.merge(&mut active, is_thorough).await {
            // A record must not overtake an earlier one of a stopped source.
            if active.iter().any(|state| state.progress.head().is_some()) {
                while let Some(state) = stopped.pop() {
                    state.pass(self).begin(is_thorough);
                    active.push(state);
                }
            }
        }
        let mut blocked = Blocked::new();
        for state in &mut active {
            blocked.extend(state.progress.blocked.iter().cloned());
            blocked.extend(
                state
                    .progress
                    .failure
                    .iter()
                    .filter(|error| error.is_storage())
                    .map(|error| ("".into(), error.clone())),
            );
            state.report(self, is_poll, is_thorough);
            state.last_key.take_if(|_| state.is_of_leaving && state.progress.error().is_none());
        }
        self.has_work.set(states.iter().any(|state| state.last_key.is_some()));
        for turn in self.served.take() {
            // The caller may have stopped waiting.
            match turn {
                Turn::Call(call) => drop(call.send(blocked.clone())),
                Turn::Idle(source, _, idle) => {
                    let own = states.iter().find(|state| Rc::ptr_eq(&state.source, &source));
                    drop(idle.send(own.and_then(|state| state.progress.error().cloned()).map_or(Ok(()), Err)));
                }
                Turn::Staged(_) => {}
            }
        }
        if !self.line.borrow().is_empty() {
            self.is_due.set(true);
        }
    }

    /// Takes one step of the passes, and returns whether they have ended.
    async fn merge(&self, active: &mut [&mut State], is_thorough: bool) -> bool {
        let changed = self.broker.core.sources.changed.listen();
        if self.broker.is_closed() {
            return true;
        } else if self.is_suspended.get() {
            let _ = changed.await;
            return false;
        }
        // A source that was empty may have got a record before the one that another has given since.
        let reads = active.iter().map(|state| state.read_at).max().unwrap_or_default();
        let newest = active.iter().filter(|state| state.progress.head().is_some()).map(|state| state.read_at).max();
        let needs_read = |State { progress, read_at, .. }: &State| {
            !progress.is_over() && progress.head().is_none() && (!progress.is_read || Some(*read_at) < newest)
        };
        if let Some(state) = active.iter_mut().find(|state| needs_read(state)) {
            state.read_at = reads.wrapping_add(1);
            state.pass(self).read().await;
            return false;
        }
        let head = |state: &State| state.progress.head().unwrap_or(f64::INFINITY);
        sort::by(active, |one: &&mut State, other| head(one).total_cmp(&head(other)));
        if let [first, others @ ..] = active
            && first.progress.head().is_some()
        {
            let (until, last_key) = (others.first().map_or(f64::INFINITY, |next| head(next)), first.last_key);
            first.pass(self).relay_batch(until, last_key.unwrap_or_default()).await;
            return false;
        }
        for state in active {
            if !state.pass(self).finish(is_thorough).await {
                return false;
            }
        }
        true
    }
}

impl State {
    fn pass<'a>(&'a mut self, relay: &'a Relay) -> Pass<'a> {
        Pass { relay, source: &self.source, progress: &mut self.progress }
    }

    /// The application has stopped its relays, so only calls and the records of other sources move its records.
    fn is_stopped(&self) -> bool {
        self.source.relays.get() == Some(0) && !self.is_of_leaving
    }

    /// Reports each cause once. If no relay was started, only a poll does: the application may still be defining its queues.
    fn report(&mut self, relay: &Relay, is_poll: bool, is_thorough: bool) {
        let (broker, Source { database, store, relays, .. }) = (&relay.broker, &*self.source);
        let is_asked = relays.get().is_some();
        if broker.is_closed() || !(is_asked || is_poll) {
            return;
        }
        let error = self.progress.error().filter(|error| is_asked || error.code() != ErrorCode::InvalidArgument);
        let text = error.map(Error::to_string);
        if let Some(error) = error.filter(|_| text != self.reported) {
            broker.warn("relay", error.into());
        }
        self.reported = text;
        if is_asked && self.progress.has_seen_foreign && !std::mem::replace(&mut self.has_reported_foreign, true) {
            let text = format!(
                "The store \"{store}\" of the database \"{database}\" has records that are not staged messages. The relay leaves them alone. Name the store that `stage` writes to, keep other data in another one, and let no add-on encrypt it."
            );
            broker.warn("relay", (&Error::new(ErrorCode::InvalidArgument, text)).into());
        }
        // It fails no call, because a library such as Dexie creates its database only when that is first used.
        if is_asked && is_thorough && self.progress.is_missing && !database.starts_with("pocket-broker:") {
            let text = format!("The relay finds no database \"{database}\", and waits for it. Check its spelling.");
            broker.core.warnings.once(&self.source.name, &text);
        }
    }
}
