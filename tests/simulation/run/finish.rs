//! The end of a run: everything that is left is done, and nothing is left over.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::FutureExt;

use super::{Run, Summary, open};
use crate::actor::Actor;
use crate::look::is_under_way;
use crate::origin::{Kind, Violation};

impl Run {
    /// All tabs go; one comes and does what is left: everything that can be received is received.
    pub(super) fn finish(mut self) -> Result<Summary, Violation> {
        self.calm_down()?;
        self.thaw(|_| true);
        self.close_tabs()?;
        self.origin.shelf.iter().for_each(|shelf| shelf.heal());
        if self.origin.has_jumps {
            self.origin.clock.set(600_000.0);
            self.excuse();
        }
        let tab = self.new_tab();
        let (origin, id, host) = (Rc::clone(&self.origin), tab.id, self.host_of(&tab));
        self.is_at_rest = self.origin.shelf.is_some();
        let is_done = Rc::new(Cell::new(false));
        let done = Rc::clone(&is_done);
        let is_open = Rc::clone(&tab.is_open);
        self.tabs.push(tab);
        let work = async move {
            let broker = open(&origin, id, host).await;
            is_open.set(true);
            let actor = Actor { origin, tab: id, broker: Rc::clone(&broker) };
            actor.do_the_rest().await;
            broker.close().await;
            done.set(true);
        };
        self.origin.tasks.spawn(id, work.boxed_local());
        while !is_done.get() {
            if !self.turn() {
                return Err(Violation { kind: Kind::Hangs, text: "what is left can't be done".into() });
            }
        }
        self.calm_down()?;
        self.check()?;
        if self.origin.shelf.as_ref().is_some_and(|shelf| !shelf.is_empty()) || is_under_way(&self.store) {
            return Err(Violation { kind: Kind::Lost, text: "the store keeps something for ever".into() });
        }
        if self.models.iter().any(|model| !model.delayed.is_empty()) {
            return Err(Violation { kind: Kind::Lost, text: "something is delayed for ever".into() });
        }
        let mut sides = self.models.iter().flat_map(|model| model.world.sides.values());
        if let Some(side) = sides.find(|side| !side.unread().is_empty()) {
            return Err(Violation { kind: Kind::Lost, text: format!("something can't be received: {side:?}") });
        }
        Ok(Summary { turns: self.origin.readers.turn.get(), commits: self.origin.journal.len(), lives: self.lives })
    }

    /// Closes every broker: whatever its application is doing, `close` comes to an end, and lets go of everything.
    fn close_tabs(&mut self) -> Result<(), Violation> {
        self.origin.note_robberies();
        for tab in &self.tabs {
            let Some(broker) = tab.broker.take() else { continue };
            tab.is_open.set(false);
            // Its transactions are rolled back without being asked.
            self.origin.readers.crash(tab.id);
            self.origin.tasks.spawn(tab.id, async move { broker.close().await }.boxed_local());
        }
        self.calm_down()?;
        while !self.tabs.is_empty() {
            self.crash(0);
        }
        match self.origin.locks.held() {
            0 => Ok(()),
            held => Err(Violation { kind: Kind::Hangs, text: format!("{held} locks are held by nobody") }),
        }
    }
}
