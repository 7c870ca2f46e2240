//! Composes a random round. A handler's transaction stays open from its receive until a later round ends it.

use pocket_broker::engine::error::ErrorCode;

use super::{Checked, Handler, Run, handled};
use crate::related::calls::{Answer, Call, Id};
use crate::related::client::Caller;
use crate::related::dice::LONGEST_STEP;
use crate::related::model::Place;
use crate::related::world::{Planned, TABS};

impl Run {
    pub(super) fn any_round(&mut self) -> Checked {
        let mut tab = self.dice.chance.below(TABS);
        let victim = self.dice.chance.one_in(4).then_some(tab);
        let mut calls = Vec::new();
        let time = self.dice.pick(&[30, LONGEST_STEP]);
        if self.dice.chance.one_in(5) && self.pass(time) {
            calls.push(self.plan(tab, Call::Poll));
        }
        // The model must know what a receive got, and leaves expiry to the poll.
        let may_receive = victim.is_none() && calls.is_empty();
        let mut starting = Vec::new();
        for _ in 0..self.dice.pick(&[1, 2, 2, 3, 4]) {
            let receive = self.dice.receive(&self.models[0]);
            match self.dice.chance.below(20) {
                0..=4 if !self.handlers.is_empty() => {
                    let handler = self.handlers.remove(self.dice.chance.below(self.handlers.len()));
                    let end = self.end(handler);
                    tab = end.tab;
                    // In one tab, only a cancel that is called first can win.
                    if self.dice.chance.one_in(6) {
                        calls.push(self.cancel_running(&handled(std::slice::from_ref(&end.call))));
                    }
                    calls.push(end.clone());
                    if may_receive && matches!(end.call, Call::Commit(_)) && self.dice.chance.one_in(2) {
                        let next = self.begin(tab, 0);
                        let caller = Caller { previous: end.caller.transaction, ..next.caller.clone() };
                        starting.push((calls.len(), next));
                        calls.push(Planned { tab, caller, call: receive });
                    }
                }
                0..=7 if may_receive => {
                    let mut handler = self.begin(tab, 0);
                    if self.dice.chance.one_in(6) {
                        let call = Call::Enqueue(self.dice.enqueue(false));
                        self.add(&mut handler, call);
                    }
                    let call = match receive {
                        Call::Receive { queue, top, .. } if self.dice.chance.one_in(2) => {
                            handler.is_batch = true;
                            Call::Receive { is_batch: true, queue, top: top + 2 }
                        }
                        receive => receive,
                    };
                    calls.push(Planned { tab, caller: handler.caller.clone(), call });
                    starting.push((calls.len() - 1, handler));
                }
                8 if may_receive => {
                    let call = if self.dice.chance.one_in(4) { Call::ReceiveFailed } else { receive };
                    calls.push(self.plan(tab, call));
                }
                9 => calls.push(self.begin(tab, 4).commit()),
                _ => {
                    let call = self.dice.call(&self.models[0]);
                    calls.push(self.plan(tab, call));
                }
            }
            tab = (tab + self.dice.pick(&[0, 0, 1])) % TABS;
        }
        self.add_cancel_and_checks(&mut calls, &starting);
        let answers = self.round(&calls, victim)?;
        for (index, mut handler) in starting {
            match &answers[index] {
                Answer::Ids(ids) if !ids.is_empty() => {
                    handler.calls.push(Call::Handled(ids.clone()));
                    self.handlers.push(handler);
                }
                _ => handler.caller.transaction.iter().for_each(|transaction| transaction.rollback()),
            }
        }
        self.handlers.retain(Handler::is_open);
        Ok(())
    }

    /// A check may also begin while its transaction's receive is under way.
    fn add_cancel_and_checks(&mut self, calls: &mut Vec<Planned>, starting: &[(usize, Handler)]) {
        let running = self.models[0].ids(|it| it.place == Place::Running || (it.is_free() && !starting.is_empty()));
        if !running.is_empty() && self.dice.chance.one_in(8) {
            calls.push(self.cancel_running(&running));
        }
        let handlers = self.handlers.iter().chain(starting.iter().map(|(_, handler)| handler));
        // Each call doubles the search for an order.
        calls.extend(handlers.filter(|_| self.dice.chance.one_in(8)).take(1).map(Handler::check));
    }

    fn cancel_running(&mut self, ids: &[Id]) -> Planned {
        let (tab, call) = (self.dice.chance.below(TABS), self.dice.cancel_running(&self.models[0], ids));
        self.plan(tab, call)
    }

    fn begin(&mut self, tab: usize, verbs: usize) -> Handler {
        let mut caller = self.world.caller(tab);
        caller.transaction = Some(caller.broker.begin().expect("the broker is open"));
        let mut handler = Handler { tab, caller, is_batch: false, calls: Vec::new() };
        self.add_any(&mut handler, verbs);
        handler
    }

    fn add_any(&mut self, handler: &mut Handler, verbs: usize) {
        for _ in 0..verbs {
            let call = self.dice.verb(&self.models[0]);
            self.add(handler, call);
        }
    }

    /// Makes a call in a transaction, which has no effect before the commit.
    fn add(&mut self, handler: &mut Handler, call: Call) {
        let planned = Planned { tab: handler.tab, caller: handler.caller.clone(), call: call.clone() };
        match self.world.race(&[planned], None).0.remove(0) {
            Answer::Done | Answer::Ids(_) | Answer::Count(1) => handler.calls.push(call),
            Answer::Failed | Answer::Count(0) | Answer::Refused(ErrorCode::QueueFull) => {}
            answer => panic!("{call:?} in a transaction gives {answer:?}"),
        }
    }

    fn end(&mut self, mut handler: Handler) -> Planned {
        let ids = handled(&handler.calls);
        let queue = self.models[0].lane_of(ids[0]).expect("it was received").queue;
        if self.dice.chance.one_in(3) {
            let call = Call::Fail { is_batch: handler.is_batch, queue, ids, verdict: self.dice.verdict() };
            return Planned { call, ..handler.commit() };
        }
        if self.dice.chance.one_in(if ids.len() > 1 { 2 } else { 4 }) {
            let items = ids.iter().map(|id| (*id, self.dice.chance.one_in(2).then(|| self.dice.verdict()))).collect();
            *handler.calls.last_mut().expect("it ends with its receive") = Call::Judged { queue, items };
        }
        let verbs = self.dice.pick(&[0, 0, 1, 2]);
        self.add_any(&mut handler, verbs);
        handler.commit()
    }
}
