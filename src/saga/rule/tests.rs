use super::EventKind::{Cancelled, Done, Expired, Refused, Started, Unanswered, Undone};
use super::*;

/// The steps a, b, c and d, of which c has no undo.
fn history(events: &[(EventKind, &str)]) -> RunHistory {
    let steps = ["a", "b", "c", "d"].map(|name| PlannedStep { name: name.into(), has_undo: name != "c" }).to_vec();
    let events =
        [(Started, "")].iter().chain(events).map(|(kind, step)| Event::new(*kind, Some(&(*step).into()), None));
    RunHistory { plan: Plan { steps, deadline: Some(1.5e12), keep: Some(f64::INFINITY) }, events: events.collect() }
}

#[test]
fn the_next_call_follows_from_the_history() {
    let cases: &[(&[(EventKind, &str)], Next)] = &[
        (&[], Next::Run(0)),
        (&[(Done, "a"), (Done, "b")], Next::Run(2)),
        (&[(Done, "a"), (Done, "b"), (Done, "c"), (Done, "d")], Next::End),
        (&[(Refused, "a")], Next::End),
        (&[(Done, "a"), (Refused, "b")], Next::Undo(0)),
        (&[(Done, "a"), (Expired, "")], Next::Undo(0)),
        (&[(Done, "a"), (Unanswered, "b"), (Refused, "b")], Next::Undo(1)),
        (&[(Done, "a"), (Cancelled, ""), (Done, "b")], Next::Undo(1)),
        (&[(Done, "a"), (Cancelled, ""), (Done, "b"), (Undone, "b")], Next::Undo(0)),
        (&[(Done, "a"), (Refused, "b"), (Undone, "a")], Next::End),
        (&[(Done, "a"), (Done, "b"), (Done, "c"), (Refused, "d")], Next::Undo(1)),
        (&[(Done, "a"), (Done, "b"), (Done, "c"), (Cancelled, ""), (Done, "d")], Next::Undo(3)),
        // Damage has taken the events of a and of the undo of d.
        (&[(Done, "b")], Next::Run(2)),
        (&[(Done, "d"), (Expired, ""), (Undone, "b")], Next::Undo(0)),
    ];
    for (events, next) in cases {
        assert_eq!(history(events).next(&[]), *next, "{events:?}");
    }
}

#[test]
fn an_undo_counts_if_the_run_or_the_release_has_it() {
    let release = [("a", false), ("c", true)].map(|(name, has_undo)| PlannedStep { name: name.into(), has_undo });
    assert_eq!(history(&[(Done, "c"), (Refused, "d")]).next(&release), Next::Undo(2));
    assert_eq!(history(&[(Done, "a"), (Refused, "b")]).next(&release), Next::Undo(0));
}

#[test]
fn an_added_undo_is_recorded_before_its_call_and_then_binds_every_release() {
    let release = [PlannedStep { name: "c".into(), has_undo: true }];
    let mut history = history(&[(Done, "c"), (Refused, "d")]);
    history.events.extend(history.due_event(&release, 0.0));
    assert_eq!(history.next(&[]), Next::Undo(2));
    assert!(history.due_event(&release, 0.0).is_none());
}

#[test]
fn a_plan_survives_its_row() {
    let plan = history(&[]).plan;
    let row = Event::new(Started, None, None).row(Some(&plan), uuid::Uuid::nil(), 0.0);
    let read = RunHistory::of(vec![row]).expect("the row is a start").plan;
    assert_eq!((read.steps, read.deadline), (plan.steps, plan.deadline));
    assert!(read.keep > Some(1e18));
}
