use super::EventKind::{
    Cancelled, Done, Ended, Expired, Pivoted, Refused, Resumed, Signalled, Started, TimedOut, Unanswered, Undone,
    Waiting,
};
use super::*;

type Events<'a> = &'a [(EventKind, &'a str)];

fn step(name: &str, has_undo: bool) -> PlannedStep {
    PlannedStep { name: name.into(), has_undo, ..PlannedStep::default() }
}

fn release(steps: Vec<PlannedStep>) -> Plan {
    Plan { steps, ..Plan::default() }
}

/// The steps a, b, c and d, of which c has no undo.
fn history(events: Events<'_>) -> RunHistory {
    let steps = ["a", "b", "c", "d"].map(|name| step(name, name != "c")).to_vec();
    let events =
        [(Started, "")].iter().chain(events).map(|(kind, step)| Event::new(*kind, Some(&(*step).into()), None));
    let plan = Plan { deadline: Some(1.5e12), keep: Some(f64::INFINITY), ..release(steps) };
    RunHistory { plan, events: events.collect() }
}

#[test]
fn the_next_call_follows_from_the_history() {
    let cases: &[(Events<'_>, Next)] = &[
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
        (&[(Done, "b"), (Signalled, "c")], Next::Run(2)),
        (&[(Done, "b"), (Signalled, "c"), (Resumed, "c")], Next::Run(3)),
        (&[(Done, "a"), (Cancelled, ""), (Done, "b"), (Pivoted, "b")], Next::Run(2)),
        // Damage has taken the events of a and of the undo of d.
        (&[(Done, "b")], Next::Run(2)),
        (&[(Done, "d"), (Expired, ""), (Undone, "b")], Next::Undo(0)),
    ];
    for (events, next) in cases {
        assert_eq!(history(events).next(&Plan::default()), *next, "{events:?}");
    }
}

#[test]
fn an_undo_counts_if_the_run_or_the_release_has_it() {
    let release = release(vec![step("a", false), step("c", true)]);
    assert_eq!(history(&[(Done, "c"), (Refused, "d")]).next(&release), Next::Undo(2));
    assert_eq!(history(&[(Done, "a"), (Refused, "b")]).next(&release), Next::Undo(0));
}

#[test]
fn an_added_undo_is_recorded_before_its_call_and_then_binds_every_release() {
    let release = release(vec![step("c", true)]);
    let mut history = history(&[(Done, "c"), (Refused, "d")]);
    history.events.extend(history.due_event(&release, 0.0));
    assert_eq!(history.next(&Plan::default()), Next::Undo(2));
    assert!(history.due_event(&release, 0.0).is_none());
}

#[test]
fn a_plan_survives_its_row() {
    let mut plan = Plan { has_on_end: true, ..history(&[]).plan };
    plan.steps.push(PlannedStep { is_pivot: true, ..step("e", false) });
    let row = Event::new(Started, None, None).row(Some(&plan), uuid::Uuid::nil(), 0.0);
    let read = RunHistory::of(vec![row]).expect("the row is a start").plan;
    assert_eq!((read.steps, read.deadline, read.has_on_end), (plan.steps, plan.deadline, true));
    assert!(read.keep > Some(1e18));
}

#[test]
fn the_events_of_a_wait_follow_from_the_history() {
    let cases: &[(Events<'_>, bool, &[EventKind])] = &[
        (&[(Done, "b")], false, &[Waiting]),
        (&[(Signalled, "c"), (Done, "b")], false, &[Resumed]),
        (&[(Done, "b"), (Waiting, "c"), (Signalled, "d")], false, &[]),
        (&[(Done, "b"), (Waiting, "c"), (TimedOut, "c")], true, &[]),
        (&[(Done, "b"), (Waiting, "c"), (TimedOut, "c")], false, &[Expired]),
        (&[(Done, "b"), (Pivoted, "b"), (Waiting, "c"), (TimedOut, "c")], false, &[]),
        (&[(Signalled, "c"), (Cancelled, "")], false, &[Ended]),
    ];
    for (events, has_otherwise, due) in cases {
        let wait = PlannedStep { is_wait: true, timeout: Some(1.0), has_otherwise: *has_otherwise, ..step("c", false) };
        let mut history = history(events);
        history.advance(&release(vec![wait]), 0.0);
        let added: Vec<_> = history.events.iter().skip(events.len() + 1).map(|event| event.kind).collect();
        assert_eq!(added, *due, "{events:?}");
    }
}

#[test]
fn a_renamed_step_stands_for_only_one_step_of_a_run() {
    let merged = release(vec![PlannedStep { was: vec!["b".into(), "a".into()], ..step("new", true) }]);
    let own = |name: &str| history(&[]).own(&merged, &name.into()).map(|own| &*own.name);
    assert_eq!([own("a"), own("b")], [None, Some("new")]);
}
