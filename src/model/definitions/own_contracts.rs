//! Tells the messages that one release of the application knows from those that only another does. The catalog can't,
//! because it keeps the definitions of all releases.

use std::cell::RefCell;
use std::rc::Rc;

use super::{DEFAULT, Definitions};
use crate::base::{CollectVec, Map};
use crate::model::message::system;

type Names = RefCell<Map<Rc<str>, Vec<Rc<str>>>>;

/// The contracts and services that one release has defined.
#[derive(Debug, Default)]
pub(crate) struct OwnContracts {
    /// By contract.
    types: Names,
    /// By service. Another context may have defined these contracts.
    accepted: Names,
}

impl OwnContracts {
    pub(crate) fn add(&self, Definitions { contracts, services, .. }: &Definitions) {
        for (contract, entries) in contracts {
            let types = entries.iter().map(|(name, _)| name.as_str().into());
            self.types.borrow_mut().change(contract.as_str().into(), |known| extend(known, types));
        }
        for (service, options) in services {
            self.accepted.borrow_mut().change(service.as_str().into(), |known| extend(known, [DEFAULT.into()]));
            self.accept(service, options.contracts.iter().map(|name| name.as_str().into()).collect_vec());
        }
    }

    /// Adds contracts to a service, if the release has defined that.
    pub(crate) fn accept(&self, service: &str, contracts: Vec<Rc<str>>) {
        if let Some(known) = self.accepted.borrow_mut().get_mut(service) {
            extend(known, contracts);
        }
    }

    /// Whether it has defined no contract, and so takes any message.
    pub(crate) fn is_empty(&self) -> bool {
        self.types.borrow().is_empty()
    }

    /// Why the release can't take a message that is addressed to `service`. `None`: it can.
    pub(crate) fn lack(&self, service: &str, contract: &str, message_type: &str) -> Option<Rc<str>> {
        let lacks = |names: &Vec<Rc<str>>, name: &str| !names.iter().any(|own| **own == *name);
        let is_unknown = match self.types.borrow().get(contract) {
            Some(types) => lacks(types, message_type) && !system::is_system(message_type),
            None => !self.is_empty() && self.accepted.borrow().get(service).is_some_and(|own| lacks(own, contract)),
        };
        is_unknown.then(|| {
            format!(
                "This release does not define the message type \"{message_type}\" in the contract \"{contract}\". The message waits for one that does."
            )
            .into()
        })
    }
}

fn extend(known: &mut Vec<Rc<str>>, names: impl IntoIterator<Item = Rc<str>>) {
    for name in names {
        if !known.contains(&name) {
            known.push(name);
        }
    }
}
