//! A saga without its functions: what a release defines, and what a run is started with.

use std::rc::Rc;

use serde::Deserialize;

use crate::base::{Error, Instant, Result};
use crate::model::definitions::check_name;
use crate::model::time_units::{check_duration, check_instant};

/// A step of a saga, without its functions. A run stores only the first three fields, and takes the others from the
/// release that works on it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct PlannedStep {
    /// Unique in its saga.
    pub name: Rc<str>,
    /// It can be taken back.
    pub has_undo: bool,
    /// Once it is done, the run only goes forward.
    pub is_pivot: bool,
    /// Its names in earlier releases.
    pub was: Vec<Rc<str>>,
    /// Its result is the value of a signal.
    pub is_wait: bool,
    /// Of a wait, in milliseconds.
    pub timeout: Option<f64>,
    /// After the timeout, its function gives the result.
    pub has_otherwise: bool,
}

impl PlannedStep {
    /// Today's first.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Rc<str>> {
        std::iter::once(&self.name).chain(&self.was)
    }
}

/// What a run is started with, apart from its input. The default stands for a caller that has no release.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Plan {
    pub(crate) steps: Vec<PlannedStep>,
    pub(crate) has_on_end: bool,
    pub(crate) deadline: Option<Instant>,
    /// In milliseconds from its end. Default: 30 days.
    pub(crate) keep: Option<f64>,
}

impl Plan {
    pub(crate) fn step(&self, name: &str) -> Option<&PlannedStep> {
        self.steps.iter().find(|step| *step.name == *name)
    }

    pub(crate) fn check(&self, now: Instant) -> Result<()> {
        if self.steps.is_empty() {
            return Err(Error::invalid_argument("steps", "is empty. A saga needs at least one step"));
        }
        let mut names: Vec<&Rc<str>> = Vec::new();
        let mut has_pivot = false;
        for step in &self.steps {
            let refuse = |argument, problem: &str| {
                Err(Error::invalid_argument(argument, &format!("of the step \"{}\" {problem}", step.name)))
            };
            for name in step.names() {
                check_name("step", name)?;
                if name.contains('\n') {
                    return Err(Error::invalid_argument("step", "has a line break in its name"));
                }
                if names.contains(&name) {
                    let problem =
                        format!("has the name \"{name}\" a second time. A name, also in `was`, stands for one step");
                    return Err(Error::invalid_argument("step", &problem));
                }
                names.push(name);
            }
            if has_pivot && step.is_pivot {
                return refuse("pivot", "is the second. A saga has at most one");
            }
            has_pivot |= step.is_pivot;
            if has_pivot && step.has_undo {
                return refuse("undo", "would never be called, because from its pivot on a run only goes forward");
            }
            if step.has_otherwise && step.timeout.is_none() {
                return refuse("otherwise", "needs a `timeout`, after which it is the result");
            }
            check_duration("timeout", step.timeout, now)?;
        }
        if self.keep.is_some_and(|keep| keep.is_nan() || keep <= 0.0) {
            return Err(Error::invalid_argument("keep", "is not a duration above 0"));
        }
        check_duration("keep", self.keep, now)?;
        check_instant("deadline", self.deadline, now)
    }
}
