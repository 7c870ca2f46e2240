//! The transmitter of a route: hands waiting messages to the transport, and sleeps until a commit or the poller wakes
//! it. It must not call the transport inside a storage transaction, or without the route's leader role.
//!
//! It holds the role only while it has something to send. An overlap after a takeover is harmless, because the receiver
//! deduplicates by sequence number or idempotency key. A conversation has at most one call in flight.

pub(crate) mod next;
mod slots;

use std::rc::{Rc, Weak};

use futures_util::future::{Either, LocalBoxFuture, select};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

use crate::base::{CollectVec, EndpointId, Error, Instant, Result, doubled, join_all};
use crate::model::{Report, Services};
use crate::remote::claims::ASK_AGAIN;
use crate::remote::pick::{Handed, Pick, Picked};
use crate::remote::route::{MissedWakeUps, Route, role_of};
use crate::remote::settle::Settle;
use crate::remote::transmitter::slots::Slots;
use crate::remote::transport::SendResult;
use crate::runtime::call::calling;
use crate::runtime::core::Core;
use crate::runtime::election::lead;
use crate::store::{Mode, StoreName};

/// The timeout of a transport call, in milliseconds of real time. The messages are then retried.
pub(crate) const CALL: f64 = 120_000.0;
/// The longest sleep, in milliseconds.
const LONGEST: f64 = 60_000.0;
/// The first pause after a storage failure. It doubles with each failure.
const PAUSE: f64 = 1_000.0;

/// Runs while the route exists and a broker is open. It does not keep the database open.
pub(crate) async fn run(core: Weak<Core>, route: Rc<Route>) {
    let mut failures = 0;
    while let Some(this) = core.upgrade().filter(|this| this.is_open() && !route.is_removed.get()) {
        let woken = route.wake.listen();
        route.is_wanted.set(false);
        let now = this.host.clock.now();
        let next = next_to_transmit(&this, &route).await;
        if !matches!(next, Ok(Some(at)) if at <= now) {
            route.claims.forget_denied();
        }
        let back_off = route.transport.back_off();
        let wait = match next {
            Ok(Some(_)) if back_off > 0.0 => back_off,
            Ok(Some(at)) if at <= now && !route.role.is_held() => {
                lead(this, Rc::clone(&route.role), woken).await;
                continue;
            }
            Ok(Some(at)) if at <= now => match drain(&this, &route).await {
                // Unreadable conversations were skipped. Try them again later.
                Ok(0) if route.role.leads() => {
                    route.unreadable.take();
                    LONGEST
                }
                Ok(_) => {
                    failures = 0;
                    if !route.role.leads() {
                        route.release();
                    }
                    continue;
                }
                Err(error) => report_failure(&this, &mut failures, &error),
            },
            // A retry has a due row, so the poller wakes this task.
            Ok(_) => LONGEST,
            Err(error) => report_failure(&this, &mut failures, &error),
        };
        // An idle transmitter keeps no role.
        let is_denied = route.claims.is_any_denied();
        route.release();
        if !is_denied {
            route.idle.notify();
        }
        let wait = if is_denied { ASK_AGAIN } else { wait };
        if route.is_wanted.get() && failures == 0 {
            continue;
        }
        let sleep = this.host.timer.sleep(wait.min(LONGEST));
        drop(this);
        select(sleep, woken).await;
    }
    route.is_running.set(false);
    route.release();
    route.idle.notify();
}

/// An endpoint, and the result of its transport call.
type Called = (EndpointId, Option<Settle>);

/// Reports the first storage failure of a series, and returns the pause before the next attempt.
fn report_failure(core: &Rc<Core>, failures: &mut u32, error: &Error) -> f64 {
    if *failures == 0 && core.is_open() {
        core.warn("transmission", error.into());
    }
    *failures = failures.saturating_add(1);
    doubled(PAUSE, failures.saturating_sub(1).into(), LONGEST)
}

/// When the route may next send something. 0: at once.
async fn next_to_transmit(core: &Core, route: &Route) -> Result<Option<Instant>> {
    let services = core.routes.services(&route.name);
    core.transact(&[StoreName::Turns], Mode::ReadOnly, async |tx| next::first(tx, &services).await).await
}

/// Sends everything that may be sent now, several conversations at a time. Returns the number of transport calls.
async fn drain(core: &Rc<Core>, route: &Rc<Route>) -> Result<u64> {
    let mut called = 0;
    let mut calls: FuturesUnordered<LocalBoxFuture<'static, Called>> = FuturesUnordered::new();
    let mut slots = Slots::default();
    let mut settled: Vec<Settle> = Vec::new();
    let (mut repaired, mut wraps) = (None, 0);
    loop {
        if route.claims.is_any_stale(&core.routes.services(&route.name)) {
            route.role.leave();
        }
        let goes_on = may_call(core, route) && route.role.leads();
        route.is_wanted.set(false);
        let is_slow = route.transport.is_slow();
        let is_backing_off = route.transport.back_off() > 0.0;
        let has_room = |slots: &Slots| !is_backing_off && slots.free(is_slow) > 0;
        let pick = (goes_on && has_room(&slots)).then(|| pick(core, route, &slots, is_slow));
        let is_picking = pick.is_some();
        let picked = round(core, route, &mut settled, pick).await?;
        let sides: Vec<EndpointId> = picked.handed.iter().map(|handed| handed.side).collect_vec();
        let passed_over = is_picking && route.rotate(&sides, is_slow);
        wraps = if picked.handed.is_empty() { wraps + u32::from(picked.has_wrapped) } else { 0 };
        // Between two wraps every service has been looked at.
        let picks_again =
            passed_over || (picked.is_partial && wraps < 2) || !picked.unclaimed.is_empty() || picked.problem.is_some();
        for service in picked.unclaimed {
            claim(core, route, service).await;
        }
        if let Some((side, error)) = picked.problem
            && !core.repair(&error, &mut repaired).await.unwrap_or(false)
        {
            core.warn("transmission", (&error).into());
            route.unreadable.borrow_mut().push(side);
        }
        // During the commit the route may have been removed or the broker closed. A call begun now would never be abandoned.
        // A leader that is handing over still calls: the pick has stored these messages as sent.
        for handed in picked.handed.into_iter().filter(|_| may_call(core, route)) {
            slots.take(handed.side, handed.is_large);
            calls.push(call(core, route, handed));
            called += 1;
        }
        if slots.defer(&picked.deferred) || picks_again {
            continue;
        }
        wraps = 0;
        loop {
            if calls.is_empty() {
                if settled.is_empty() {
                    return Ok(called);
                }
                break;
            }
            if route.is_wanted.get() && goes_on && has_room(&slots) {
                break;
            }
            let ask_again = if route.claims.is_any_denied() {
                core.host.pulse.timer.sleep(ASK_AGAIN)
            } else {
                std::future::pending().boxed_local()
            };
            match select(calls.next(), select(route.wake.listen(), ask_again)).await {
                Either::Left((Some((side, outcome)), _)) => {
                    slots.release(side);
                    settled.extend(outcome);
                }
                Either::Left((None, _)) => break,
                // Another conversation may have something to send.
                Either::Right(_) if has_room(&slots) => break,
                Either::Right(_) => continue,
            }
            // Calls that have finished meanwhile are settled together.
            while let Some(Some((side, outcome))) = calls.next().now_or_never() {
                slots.release(side);
                settled.extend(outcome);
            }
            break;
        }
    }
}

/// Takes the role of a service for the route "*", or notes that another context holds it.
async fn claim(core: &Rc<Core>, route: &Route, service: Rc<str>) {
    let role = role_of(&service);
    if core.try_lead(&role).await {
        route.claims.hold(service, role);
    } else {
        core.watch_holder(Rc::clone(&role.lock));
        route.claims.deny(service, core.host.pulse.clock.now());
    }
}

fn may_call(core: &Core, route: &Route) -> bool {
    core.is_open() && !route.is_removed.get() && route.role.is_held()
}

fn pick(core: &Core, route: &Route, slots: &Slots, is_slow: bool) -> Pick {
    let mut services = core.routes.services(&route.name);
    let mut claimed = None;
    if let Services::AllBut(others) = &mut services {
        others.append(&mut route.claims.denied(core.host.pulse.clock.now()));
        // A service called "*" has the role that this route already holds.
        claimed = Some([route.claims.services(), vec![Rc::clone(&route.name)]].concat());
    }
    Pick {
        services,
        claimed,
        after: route.after.borrow().clone(),
        via: Rc::clone(&route.name),
        except: [slots.skipped().as_slice(), &route.unreadable.borrow(), &route.probed.borrow()].concat(),
        sides: slots.free(is_slow),
        large: slots.free_for_large(),
        batch: route.batch,
        wants_pauses: route.transport.wants_pauses(),
        takes_early: route.transport.takes_early(),
    }
}

/// Stores the transport's results and picks the next messages, in one storage transaction. A result that cannot be
/// stored becomes a retry, which the next round stores.
async fn round(core: &Rc<Core>, route: &Route, settled: &mut Vec<Settle>, pick: Option<Pick>) -> Result<Picked> {
    let settling: Vec<_> = std::mem::take(settled)
        .into_iter()
        .map(|settle| {
            let (side, first, is_failure) = (settle.side, settle.first, settle.is_failure);
            calling::<u64>(core.commit_repaired(Rc::new(settle)))
                .map(move |result| (side, first, is_failure, result))
                .boxed_local()
        })
        .collect_vec();
    let picking = pick.map(|pick| calling::<Picked>(core.commit_repaired(Rc::new(pick))));
    let mut failed = None;
    for (side, first, is_failure, result) in join_all(settling).await {
        match result {
            Ok(sent) => route.sent.set(route.sent.get() + sent),
            Err(error) if is_failure || error.is_storage() => failed = Some(error),
            Err(error) => {
                let reason = format!("What came of it could not be stored: {error}").into();
                let results = vec![SendResult::Retry { after: None, reason }];
                let (report, reported_at) = (Report::default(), core.host.clock.now());
                let missed = MissedWakeUps::from_now(route);
                settled.push(Settle { side, first, results, is_failure: true, report, reported_at, missed });
            }
        }
    }
    let mut picked = match picking {
        Some(picking) => picking.await?,
        None => return failed.map_or(Ok(Picked::default()), Err),
    };
    // The results are lost, so their messages will be sent again. The receiver deduplicates them.
    if let Some(error) = failed {
        return Err(error);
    }
    if picked.after.is_some() {
        route.after.replace(picked.after.take());
    }
    // A conversation sends nothing more until its last result is stored.
    let is_known = |handed: &Handed| settled.iter().all(|settle| settle.side != handed.side);
    picked.handed.retain(is_known);
    Ok(picked)
}

/// One call of the transport. Its result is `None` if the call was abandoned.
fn call(core: &Core, route: &Route, handed: Handed) -> LocalBoxFuture<'static, Called> {
    let (side, first, count) = (handed.side, handed.first, handed.envelopes.len());
    let closed = route.closing.listen();
    let missed = MissedWakeUps::from_now(route);
    let sending = if handed.is_early {
        route.transport.send_early(handed.envelopes, handed.history)
    } else {
        route.transport.send(handed.envelopes, handed.history)
    };
    let (transport, timer) = (Rc::clone(&route.transport), Rc::clone(&core.host.pulse.timer));
    let clock = Rc::clone(&core.host.clock);
    let first_limit = timer.sleep(CALL);
    let limit = async move {
        first_limit.await;
        while transport.needs_more_time() {
            timer.sleep(CALL).await;
        }
    };
    async move {
        let retry = |reason: Rc<str>| SendResult::Retry { after: None, reason };
        let failed = |reason| (vec![retry(reason)], Report::default());
        let (mut results, report) = match select(closed, select(sending, limit.boxed_local())).await {
            Either::Left(_) => return (side, None),
            Either::Right((Either::Left((Ok(results), _)), _)) => results,
            Either::Right((Either::Left((Err(error), _)), _)) => failed(error.to_string().into()),
            Either::Right((Either::Right(_), _)) => failed("The transport has not answered for 120 s.".into()),
        };
        results.truncate(count);
        if results.len() < count {
            results.push(retry("The transport gave fewer results than there were messages.".into()));
        }
        (side, Some(Settle { side, first, results, is_failure: false, report, reported_at: clock.now(), missed }))
    }
    .boxed_local()
}
