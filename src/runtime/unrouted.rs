//! Warns of a service name that is not defined and has no route, as after a misspelling.
//!
//! An application may add its routes later, or only in a worker. So the warning waits, and the other contexts are asked.

use std::cell::RefCell;
use std::rc::Rc;

use futures_util::FutureExt;
use futures_util::future::{Either, select};

use crate::base::{Decoded, Notifier};
use crate::model::{ElectionMessage, Notification, RoleKind};
use crate::runtime::core::Core;
use crate::verbs::unrouted::WhyUnrouted;
use crate::work::ChangeSet;

/// The milliseconds that an application has to add the route.
const GRACE: f64 = 3_000.0;
/// A ping for this role, followed by a service's name, asks who has a route to the service.
const ASKED: &str = "routed:";
/// The most services that are watched at once.
const WATCHED: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Unrouted {
    /// The services whose grace time is running.
    watched: RefCell<Vec<Rc<str>>>,
    /// Ends the grace times without a warning.
    pub(crate) closing: Notifier,
}

impl Core {
    /// After a commit: starts the grace time of each service that it could not send to for want of a route.
    pub(super) fn watch_unrouted(self: &Rc<Self>, changes: &ChangeSet) {
        for (handle, _) in &changes.notification.unsent {
            let Some(Decoded { side, .. }) = Decoded::parse(handle) else { continue };
            let conversation = changes.conversations.get(&side.conversation).and_then(|cached| cached.current.as_ref());
            let Some(service) = conversation.map(|conversation| conversation.service(side.role.other())) else {
                continue;
            };
            let watched = self.unrouted.watched.borrow();
            let is_new = watched.len() < WATCHED && !watched.contains(service);
            drop(watched);
            if is_new && self.warnings.log.get().is_some() && !self.routes.leads_to(service) {
                self.watch(Rc::clone(service), Rc::clone(handle));
            }
        }
    }

    fn watch(self: &Rc<Self>, service: Rc<str>, handle: Rc<str>) {
        self.unrouted.watched.borrow_mut().push(Rc::clone(&service));
        self.routes.elsewhere.borrow_mut().retain(|other| *other != service);
        self.publish_routed(&service, RoleKind::Ping);
        // A test's clock may stand still, or run ahead.
        let grace = select(self.host.timer.sleep(GRACE), self.host.pulse.timer.sleep(GRACE));
        let closing = self.unrouted.closing.listen();
        let core = Rc::downgrade(self);
        let task = async move {
            let is_over = matches!(select(grace, closing).await, Either::Left(_));
            let Some(core) = core.upgrade() else { return };
            core.unrouted.watched.borrow_mut().retain(|other| *other != service);
            // A failure of the storage is reported by the calls that it fails.
            if is_over && let Ok(Some(text)) = core.commit_own(WhyUnrouted(handle)).await {
                core.warnings.once("route", &format!("Messages wait in the transmission queue. {text}"));
            }
        };
        (self.host.spawn)(task.boxed_local());
    }

    /// Answers another context's question, or notes its answer.
    pub(super) fn on_routed_message(&self, message: &ElectionMessage) {
        let Some(service) = message.role.strip_prefix(ASKED) else { return };
        let is_watched = self.unrouted.watched.borrow().iter().any(|other| **other == *service);
        match message.kind {
            RoleKind::Ping if self.routes.leads_to(service) => self.publish_routed(service, RoleKind::Pong),
            RoleKind::Pong if is_watched => self.routes.elsewhere.borrow_mut().push(service.into()),
            _ => {}
        }
    }

    fn publish_routed(&self, service: &str, kind: RoleKind) {
        let role = Some(ElectionMessage { role: format!("{ASKED}{service}").into(), kind });
        (self.host.wake)(&Notification { role, ..Notification::default() });
    }
}
