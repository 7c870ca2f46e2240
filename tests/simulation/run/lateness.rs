//! A delayed message is late by at most 60 s plus the fault: once nothing is wrong any more, it goes within a minute.
//! A lost hint is no excuse, and neither is the death of a tab while another one is there.

use pocket_broker::engine::clock::Clock;

use super::{Run, Tab};
use crate::origin::Kind;

impl Tab {
    fn is_well(&self) -> bool {
        self.is_open.get() && !self.is_frozen && !self.is_away && !self.is_doomed && self.faults.held() == 0
    }
}

impl Run {
    /// The storage has failed, or the clock was set.
    pub(super) fn excuse(&self) {
        self.origin.journal.waiting.excuse();
        self.origin.shelf.iter().for_each(|shelf| shelf.excuse());
    }

    /// Time passes, as nobody has anything to do.
    pub(super) fn pass_time(&self, to: f64) {
        let origin = &self.origin;
        let from = origin.time.now();
        let ahead = origin.clock.now() - from;
        origin.time.advance_to(to, self.may_run());
        for tab in &self.tabs {
            if tab.planned.replace(tab.faults.planned()) > tab.faults.planned() {
                self.excuse();
            }
        }
        if !self.tabs.iter().any(Tab::is_well) {
            return self.excuse();
        }
        if let Some(late) = origin.journal.waiting.pass(from + ahead, to + ahead) {
            origin.report(Kind::Late, format!("overdue in the built-in store: {late:?}"));
        }
        let Some(shelf) = &origin.shelf else { return };
        // A tab that is stuck may be the leader, unless it has let go of everything.
        if self.tabs.iter().any(|tab| tab.is_open.get() && !tab.is_well() && !tab.is_away) {
            shelf.excuse();
        } else if let Some(late) = shelf.pass(from, to, ahead) {
            origin.report(Kind::Late, format!("overdue in the custom store: {late}"));
        }
    }
}
