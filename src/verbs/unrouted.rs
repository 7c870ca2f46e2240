//! Explains messages that wait because their service is not defined and has no route.

use std::rc::Rc;

use crate::rules::local_delivery::is_local;
use crate::work::{Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// The cause and the fix, or `None` if the endpoint with this handle has no such messages.
pub(crate) struct WhyUnrouted(pub(crate) Rc<str>);

impl Verb for WhyUnrouted {
    type Output = Option<Rc<str>>;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<Option<Rc<str>>> {
        let Some((conversation, role)) = work.find(&self.0)? else { return Ok(None) };
        let service = conversation.service(role.other());
        let outgoing = conversation.side(role).and_then(|side| side.outgoing.as_ref());
        let routes = &work.context.routes;
        let is_routed = routes.leads_to(service) || routes.elsewhere.borrow().contains(service);
        if is_routed || outgoing.is_none_or(|outgoing| outgoing.handed > 0) || is_local(work, &conversation)? {
            return Ok(None);
        }
        let guess = similar(work, service).map(|name| format!(" Did you mean \"{name}\"?")).unwrap_or_default();
        let is_remote = conversation.far_broker.is_some() || work.catalog.services.contains_key(service);
        let problem = if is_remote { "is in another broker" } else { "is not defined" };
        let text = format!(
            "The service \"{service}\" {problem}, and no open tab or worker has a route to it.{guess} Correct the name, define the service, or add a route."
        );
        Ok(Some(text.into()))
    }
}

/// The service or route whose name is the fewest edits away, if those change at most a third of `wrong`.
pub(crate) fn similar(work: &Work<'_>, wrong: &str) -> Option<Rc<str>> {
    let routes = work.context.routes.names.borrow();
    let names = work.catalog.services.keys().chain(routes.iter());
    let lower = wrong.to_ascii_lowercase();
    let distance = |name: &str| strsim::osa_distance(&lower, &name.to_ascii_lowercase());
    let best = names.filter(|name| ***name != *wrong).min_by_key(|name| distance(name));
    best.filter(|name| distance(name) * 3 <= wrong.len()).cloned()
}
