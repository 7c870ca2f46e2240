//! One context at a time has a role, even if its holder hangs, routes overlap, or there are no Web Locks.

use std::rc::Rc;

use pocket_broker::engine::Notification;
use pocket_broker::engine::{Broker, ElectionMessage, Locks, RoleKind};

use super::super::custom_store::delivery::{arrived, enqueue_at, settings};
use super::super::delayed::delivery::at;
use super::super::support::custom_store::settle;
use super::super::support::host::ManualTimer;
use super::super::support::shop::Shop;
use super::super::support::transport::{Told, Wire};
use super::super::transmission::outgoing::{far, pass, wire};

/// The shop's own tab is in the middle of a call, and a second tab has a route for the same service.
struct Rivals {
    first: Wire,
    second: Wire,
    tab: Broker,
    pulse: Rc<ManualTimer>,
}

async fn rivals(shop: &Shop, first: &str, second: &str) -> Rivals {
    let first = wire(shop, first);
    first.always(Told::Waits);
    let handle = far(shop, "Elsewhere").await;
    shop.send_many(&handle, "Order", 0..2).await;
    settle().await;
    let (tab, pulse) = shop.another_tab_with_pulse().await;
    let rivals = Rivals { first, second: Wire::default(), tab, pulse };
    rivals.tab.route(second, Rc::new(rivals.second.clone()), 50).expect("there is none yet");
    settle().await;
    assert_eq!((rivals.first.calls().len(), rivals.second.calls().len()), (1, 0), "one batch is in flight");
    rivals
}

impl Rivals {
    /// Time passes for the second tab.
    async fn wait(&self, shop: &Shop, ms: f64) {
        shop.clock().advance(ms);
        self.pulse.advance(ms);
        settle().await;
        pass(shop, 0.0).await;
    }

    async fn assert_taken_over(self) {
        assert_eq!(self.second.calls().concat(), ["Order 0 0", "Order 1 1"]);
        self.tab.close().await;
    }

    /// The second tab calls `transmit`. The first answers its pings for a while, and then falls silent.
    async fn transmit(self, shop: &Shop) {
        let time = async {
            settle().await;
            for _ in 0..4 {
                self.wait(shop, 2_000.0).await;
                shop.broker.on_notification(&Notification {
                    role: Some(ElectionMessage { role: "route:Elsewhere".into(), kind: RoleKind::Ping }),
                    ..Default::default()
                });
                for answer in shop.notices().into_iter().filter_map(|notice| notice.role) {
                    self.tab.on_notification(&Notification { role: Some(answer), ..Default::default() });
                }
            }
            for ms in [1_000.0, 5_000.0] {
                assert!(self.second.calls().is_empty(), "one batch is in flight");
                self.wait(shop, ms).await;
            }
            self.wait(shop, 1_000.0).await;
        };
        let (attempt, ()) = futures_util::future::join(self.tab.transmit(), time).await;
        assert_eq!(attempt.expect("it is open").remaining, 0);
        self.assert_taken_over().await;
    }

    async fn close_the_first(self, shop: &Shop) {
        shop.broker.close().await;
        self.wait(shop, 1_000.0).await;
        self.assert_taken_over().await;
        assert_eq!(shop.locks_held(), 0);
    }
}

#[apply(mount)]
async fn d34_a_route_waits_while_another_tab_transmits_for_the_same_service(shop: &Shop) {
    rivals(shop, "Elsewhere", "Elsewhere").await.close_the_first(shop).await;
}

#[apply(mount)]
async fn d34_a_named_route_waits_for_the_wildcard(shop: &Shop) {
    rivals(shop, "*", "Elsewhere").await.close_the_first(shop).await;
}

#[apply(mount)]
async fn d34_the_wildcard_skips_what_a_named_route_transmits(shop: &Shop) {
    let rivals = rivals(shop, "Elsewhere", "*").await;
    shop.send(&far(shop, "Other").await, "Order", "other").await;
    rivals.tab.on_notification(&Notification { outgoing: true, ..Default::default() });
    settle().await;
    assert_eq!(rivals.second.calls(), [["Order 0 other"]]);
    rivals.close_the_first(shop).await;
}

// Reports: WebKit/WebKit#364, garden-co/classic-jazz#3274
#[apply(mount_with_locks)]
async fn d26_a_transmitter_without_heartbeats_is_taken_over(shop: &Shop) {
    let rivals = rivals(shop, "Elsewhere", "Elsewhere").await;
    rivals.wait(shop, 30_000.0).await;
    assert!(rivals.second.calls().is_empty());
    rivals.second.next(Told::Waits);
    rivals.wait(shop, 150_000.0).await;
    assert_eq!(rivals.second.waiting(), 1);
    shop.host_locks().hear();
    rivals.first.answer();
    settle().await;
    assert!(rivals.first.calls().is_empty(), "the robbed tab begins nothing new");
    rivals.second.answer();
    settle().await;
    rivals.assert_taken_over().await;
}

#[apply(mount_with_locks)]
async fn d26_the_wildcard_takes_over_a_named_route_without_heartbeats(shop: &Shop) {
    let rivals = rivals(shop, "Elsewhere", "*").await;
    rivals.wait(shop, 30_000.0).await;
    rivals.wait(shop, 150_000.0).await;
    rivals.assert_taken_over().await;
}

#[apply(mount_with_locks)]
async fn d26_a_busy_transmitter_keeps_its_role(shop: &Shop) {
    let rivals = rivals(shop, "Elsewhere", "Elsewhere").await;
    rivals.first.ask_for_more_time();
    for _ in 0..4 {
        shop.clock().advance(60_000.0);
        shop.pulse().advance(60_000.0);
        settle().await;
        rivals.pulse.fire();
        settle().await;
    }
    assert!(rivals.second.calls().is_empty());
    rivals.close_the_first(shop).await;
}

#[apply(mount_with_leases)]
async fn d26_the_lease_of_a_route_lasts_while_it_is_renewed(shop: &Shop) {
    let rivals = rivals(shop, "Elsewhere", "Elsewhere").await;
    for _ in 0..4 {
        rivals.wait(shop, 5_000.0).await;
        shop.pulse().advance(5_000.0);
        settle().await;
    }
    assert!(rivals.second.calls().is_empty());
    rivals.wait(shop, 15_000.0).await;
    rivals.assert_taken_over().await;
}

#[apply(mount_with_locks)]
async fn d26_a_poller_without_heartbeats_is_taken_over(shop: &Shop) {
    let _wedged = shop.host_locks().of_tab(99).lock("role:poller").await;
    let tab = shop.tab_with(settings(), &shop.elsewhere()).await;
    enqueue_at(shop, &tab, "m1", at(1_000.0)).await;
    for ms in [30_000.0, 150_000.0] {
        pass(shop, ms).await;
        assert!(arrived(shop).await.is_empty());
        shop.pulse().advance(ms);
        settle().await;
    }
    assert_eq!(arrived(shop).await, ["m1"]);
    tab.close().await;
}

#[apply(mount_with_locks)]
async fn d26_a_frozen_poller_is_replaced_at_once(shop: &Shop) {
    let elsewhere = shop.elsewhere();
    let first = shop.tab_with(settings(), &elsewhere).await;
    enqueue_at(shop, &first, "m1", at(1_000.0)).await;
    let second = shop.tab_with(settings(), &elsewhere).await;
    settle().await;
    shop.clock().advance(1_000.0);
    first.suspend();
    settle().await;
    assert_eq!(arrived(shop).await, ["m1"], "no timer has fired");
    first.close().await;
    second.close().await;
}

#[apply(mount)]
async fn transmit_by_a_named_route_takes_over_only_if_pings_go_unanswered(shop: &Shop) {
    rivals(shop, "*", "Elsewhere").await.transmit(shop).await;
}

#[apply(mount)]
async fn transmit_by_the_wildcard_takes_over_only_if_pings_go_unanswered(shop: &Shop) {
    rivals(shop, "Elsewhere", "*").await.transmit(shop).await;
}

#[apply(mount_with_leases)]
async fn the_lease_of_a_route_ends_when_the_clock_is_set_back(shop: &Shop) {
    let rivals = rivals(shop, "Elsewhere", "Elsewhere").await;
    shop.clock().advance(-60_000.0);
    rivals.wait(shop, 1_000.0).await;
    rivals.assert_taken_over().await;
}

#[apply(mount_with_locks)]
async fn a_context_does_not_take_over_its_own_role(shop: &Shop) {
    let (first, second, other) = (wire(shop, "Elsewhere"), Wire::default(), shop.broker.another());
    // When calls time out, other conversations follow, so the role is never given up.
    first.always(Told::Hangs);
    for _ in 0..20 {
        shop.send(&far(shop, "Elsewhere").await, "Order", "m").await;
    }
    other.route("Elsewhere", Rc::new(second.clone()), 50).expect("it has none yet");
    for ms in [0.0, 30_000.0, 150_000.0] {
        shop.clock().advance(ms);
        shop.pulse().advance(ms);
        settle().await;
    }
    assert!(second.calls().is_empty());
    other.close().await;
}
