//! The releases of the saga. The server and the notes know a step by its first name.

use pocket_broker::engine::PlannedStep;

use self::Role::{Final, Pivot, Undoable, Wait};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Role {
    Undoable,
    /// It has no undo.
    Final,
    Pivot,
    Wait {
        timeout: Option<f64>,
        has_otherwise: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Release {
    pub(super) steps: &'static [(&'static str, Role)],
    pub(super) has_on_end: bool,
}

const APPROVAL: Role = Wait { timeout: None, has_otherwise: false };
const TIP: Role = Wait { timeout: Some(2_000.0), has_otherwise: true };
const CONFIRMATION: Role = Wait { timeout: Some(8_000.0), has_otherwise: false };
const PICKUP: Role = Wait { timeout: Some(4_000.0), has_otherwise: false };
const SURVEY: Role = Wait { timeout: Some(500.0), has_otherwise: true };

/// The first name of the pivot, in every release that has one.
pub(super) const PIVOT: &str = "capture";
/// Each new name, and what it was.
const RENAMED: [(&str, &str); 4] = [("vat", "tax"), ("gratuity", "tip"), ("settle", PIVOT), ("consent", "approval")];

/// The last one has every function of the others.
pub(super) const RELEASES: [Release; 7] = [
    Release {
        steps: &[("parts", Undoable), ("mail", Final), ("charge", Undoable), ("report", Final)],
        has_on_end: false,
    },
    Release {
        steps: &[("parts", Undoable), ("tax", Undoable), ("mail", Final), ("charge", Undoable)],
        has_on_end: false,
    },
    Release { steps: &[("charge", Undoable), ("parts", Final), ("tip", TIP), ("report", Undoable)], has_on_end: false },
    Release {
        steps: &[("tax", Undoable), ("tip", TIP), ("capture", Pivot), ("pickup", PICKUP), ("survey", SURVEY)],
        has_on_end: true,
    },
    Release { steps: &[("vat", Undoable), ("settle", Pivot), ("gratuity", TIP), ("print", Final)], has_on_end: true },
    Release {
        steps: &[("approval", APPROVAL), ("parts", Undoable), ("tax", Undoable), ("confirmation", CONFIRMATION)],
        has_on_end: true,
    },
    Release {
        steps: &[
            ("consent", APPROVAL),
            ("parts", Undoable),
            ("vat", Undoable),
            ("gratuity", TIP),
            ("confirmation", CONFIRMATION),
            ("mail", Undoable),
            ("charge", Undoable),
            ("report", Undoable),
            ("settle", Pivot),
            ("pickup", PICKUP),
            ("survey", SURVEY),
            ("print", Final),
        ],
        has_on_end: true,
    },
];

pub(super) fn first_name(step: &str) -> &str {
    RENAMED.iter().find(|(name, _)| *name == step).map_or(step, |(_, was)| was)
}

impl Role {
    pub(super) fn is_wait(self) -> bool {
        matches!(self, Wait { .. })
    }

    pub(super) fn timeout(self) -> Option<f64> {
        if let Wait { timeout, .. } = self { timeout } else { None }
    }

    /// It is a wait whose timeout gives no result.
    pub(super) fn can_expire(self) -> bool {
        matches!(self, Wait { timeout: Some(_), has_otherwise: false })
    }
}

impl Release {
    /// The place of a step, under any of its names.
    pub(super) fn index(self, step: &str) -> Option<usize> {
        self.steps.iter().position(|(name, _)| first_name(name) == first_name(step))
    }

    pub(super) fn role(self, step: &str) -> Option<Role> {
        self.index(step).map(|index| self.steps[index].1)
    }

    pub(super) fn is_after_pivot(self, step: &str) -> bool {
        self.index(PIVOT).is_some_and(|pivot| self.index(step) > Some(pivot))
    }

    /// What it calls the step that a run has stored under this name.
    pub(super) fn name_for(self, stored: &'static str) -> &'static str {
        self.steps.iter().find(|(name, _)| first_name(name) == stored).map_or(stored, |(name, _)| name)
    }

    pub(super) fn plan(self) -> Vec<PlannedStep> {
        let step = |&(name, role): &(&str, Role)| PlannedStep {
            name: name.into(),
            has_undo: role == Undoable,
            is_pivot: role == Pivot,
            was: RENAMED.iter().filter(|(new, _)| *new == name).map(|(_, was)| (*was).into()).collect(),
            is_wait: role.is_wait(),
            timeout: role.timeout(),
            has_otherwise: matches!(role, Wait { has_otherwise: true, .. }),
        };
        self.steps.iter().map(step).collect()
    }
}
