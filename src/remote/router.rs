//! The routes of a context, as the core calls them.

use std::any::Any;
use std::cell::RefCell;
use std::rc::Rc;

use futures_util::future::{Either, LocalBoxFuture, select};

use super::route::Route;
use super::transmitter;
use crate::base::{CollectVec, Error, join_all};
use crate::context::election::Election;
use crate::model::Tally;
use crate::runtime::core::Core;
use crate::runtime::ports::{Background, Router};

/// How often the leader of a route in another context is pinged, in milliseconds.
const PING_INTERVAL: f64 = 1_000.0;

#[derive(Default)]
pub(super) struct Transmitters(RefCell<Vec<Rc<Route>>>);

impl Transmitters {
    /// Those of a database. From the first call on, the core knows them.
    pub(super) fn of(core: &Core) -> Rc<Self> {
        let router = core.router.get_or_init(|| Rc::<Self>::default());
        Rc::<dyn Any>::downcast(router.clone()).unwrap_or_default()
    }

    pub(super) fn routes(&self) -> Vec<Rc<Route>> {
        self.0.borrow().clone()
    }

    pub(super) fn add(&self, core: &Rc<Core>, route: Route) {
        self.0.borrow_mut().push(Rc::new(route));
        self.on_change(core);
        self.start(core);
    }

    pub(super) fn remove(&self, core: &Core, is_meant: &dyn Fn(&Route) -> bool) {
        for route in self.routes().iter().filter(|route| is_meant(route)) {
            self.0.borrow_mut().retain(|other| !Rc::ptr_eq(other, route));
            route.is_removed.set(true);
            route.close();
            self.on_change(core);
        }
    }

    /// The route "*" may cover other services now.
    fn on_change(&self, core: &Core) {
        core.routes.names.replace(self.0.borrow().iter().map(|route| Rc::clone(&route.name)).collect_vec());
        self.on_role_lost();
    }

    /// Resolves when no route of this context has anything to send now. Returns how many messages were sent.
    pub(super) async fn transmit_due(&self, core: &Core) -> u64 {
        let routes = self.routes();
        let attempts = routes.iter().map(async |route| {
            let before = route.sent();
            let mut idle = route.wake();
            // The route's leader may be another context, and may be frozen.
            while let Either::Right((_, waiting)) = select(idle, core.host.pulse.timer.sleep(PING_INTERVAL)).await {
                for role in route.awaited() {
                    core.ping(&role).await;
                }
                idle = waiting;
            }
            route.sent() - before
        });
        let sent = join_all(attempts).await.into_iter().sum();
        core.silent.take();
        sent
    }
}

impl Background for Transmitters {
    fn start(&self, core: &Rc<Core>) {
        for route in self.routes() {
            if core.is_open() && !route.is_running.replace(true) {
                (core.host.spawn)(Box::pin(transmitter::run(Rc::downgrade(core), route)));
            }
        }
    }

    fn wake(&self, _is_eager: bool) {
        for route in self.routes() {
            route.want();
        }
    }

    fn stop(&self) {
        for route in self.routes() {
            route.close();
        }
    }

    fn roles(&self) -> Vec<Rc<Election>> {
        self.routes()
            .iter()
            .flat_map(|route| std::iter::once(Rc::clone(&route.role)).chain(route.claims.roles()))
            .collect_vec()
    }

    fn on_role_lost(&self) {
        for route in self.routes() {
            route.notify();
        }
    }

    fn poll<'a>(&'a self, core: &'a Rc<Core>) -> LocalBoxFuture<'a, (u64, Option<Error>)> {
        Box::pin(async { (self.transmit_due(core).await, None) })
    }
}

impl Router for Transmitters {
    fn resume_running(&self) {
        for route in self.routes() {
            route.wake_ups.resumes.update(|count| count + 1);
        }
    }

    fn remove_routes_of(&self, core: &Core, tally: &Rc<Tally>) {
        self.remove(core, &|route| Rc::ptr_eq(&route.tally, tally));
    }
}
