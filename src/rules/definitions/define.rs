//! `define`: merges definitions into the stored ones. What they leave out stays, so that an older release of an
//! application can open the database of a newer one.

use std::rc::Rc;

use num_traits::ToPrimitive;

use crate::base::{CollectVec, Error, ErrorCode, Instant, Result, Value};
use crate::model::definitions::{Status, check_name};
use crate::model::expiry::check_time_to_live;
use crate::model::message::system;
use crate::model::{
    Catalog, Contract, DEFAULT, Definitions, FIRST_QUEUE, Kind, MessageType, Number, PriorityRule, Queue,
    QueueDefinition, QueueOptions, SentBy, ServiceDefinition, ServiceOptions, Validation,
};
use crate::rules::local_delivery::deliver_later;
use crate::rules::outcomes;
use crate::store::{Change, StoreName};
use crate::work::{Cached, Interrupt, Needs, ReserveShare, Stores, Verb, VerbResult, Work};

/// `CREATE` for every definition that does not exist yet.
pub(crate) struct Define(pub(crate) Definitions);

impl Verb for Define {
    type Output = ();

    fn check(&self, now: Instant) -> Result<()> {
        for (_, options) in &self.0.queues {
            options.check_units(now)?;
        }
        Ok(())
    }

    fn needs(&self) -> Needs {
        Needs { stores: Stores::All, bytes: 0.0, reserve: ReserveShare::Whole }
    }

    fn run(&self, work: &mut Work<'_>) -> VerbResult<()> {
        let Self(definitions) = self;
        // Messages sent by earlier verbs may be waiting for a service defined here.
        work.after_others()?;
        // Detects a stale catalog before comparing with it.
        work.queue(FIRST_QUEUE)?;
        let mut defining = Defining::from(&work.catalog);
        for (name, validation) in &definitions.message_types {
            defining.message_type(name, *validation)?;
        }
        for (name, entries) in &definitions.contracts {
            defining.contract(name, entries)?;
        }
        for (name, options) in &definitions.queues {
            defining.queue(work, name, options, false)?;
        }
        for (name, options) in &definitions.services {
            defining.service(work, name, options)?;
        }
        for (name, rule) in &definitions.priorities {
            defining.priority(name, rule)?;
        }
        if defining.catalog.services.len() > work.catalog.services.len() {
            deliver_later(work)?;
        }
        defining.finish(work)
    }
}

/// A pending change of definitions: the new catalog, and the writes that store it.
pub(crate) struct Defining {
    catalog: Catalog,
    changes: Vec<Change>,
    new_queues: Vec<u32>,
    dropped_queues: Vec<QueueDefinition>,
}

impl From<&Rc<Catalog>> for Defining {
    fn from(present: &Rc<Catalog>) -> Self {
        Self { catalog: (**present).clone(), changes: Vec::new(), new_queues: Vec::new(), dropped_queues: Vec::new() }
    }
}

impl Defining {
    fn message_type(&mut self, name: &str, validation: Validation) -> Result<()> {
        check_name("message type", name)?;
        if system::is_system(name) {
            return Err(Error::new(
                ErrorCode::InvalidArgument,
                format!("The message type \"{name}\" is the broker's own and can't be defined."),
            )
            .with("argument", "messageTypes"));
        }
        match self.catalog.message_types.get(name) {
            Some(known) if known.validation == validation => Ok(()),
            // Each context checks bodies by its own definitions. Only whether there is a body must not change.
            Some(known) if name == DEFAULT || [known.validation, validation].contains(&Validation::Empty) => {
                let difference = format!("its validation is {}, not {}", known.validation.words(), validation.words());
                Err(conflict("message type", name, &difference))
            }
            _ => {
                let message_type = MessageType { validation };
                self.put(Kind::MessageType, name, message_type.record(name));
                self.catalog.message_types.insert(name.into(), message_type);
                Ok(())
            }
        }
    }

    fn contract(&mut self, name: &str, entries: &[(String, SentBy)]) -> Result<()> {
        check_name("contract", name)?;
        for (position, (message_type, _)) in entries.iter().enumerate() {
            if system::is_system(message_type) {
                return Err(Error::new(ErrorCode::InvalidArgument, format!("The contract \"{name}\" lists \"{message_type}\", which is the broker's own: every contract has it.")).with("argument", "contracts"));
            }
            self.catalog.message_type(message_type)?;
            if entries.iter().take(position).any(|(other, _)| other == message_type) {
                return Err(Error::new(
                    ErrorCode::InvalidArgument,
                    format!("The contract \"{name}\" lists the message type \"{message_type}\" twice."),
                )
                .numbered(8403)
                .with("argument", "contracts"));
            }
        }
        if !entries.iter().any(|(_, sent_by)| *sent_by != SentBy::Target) {
            let text = format!(
                "The contract \"{name}\" has no message type that its initiator may send. Add one that the initiator or any side sends."
            );
            return Err(Error::new(ErrorCode::InvalidArgument, text)
                .numbered(8492)
                .with("argument", "contracts")
                .with("contract", name));
        }
        let mut contract = self.catalog.contracts.get(name).cloned().unwrap_or(Contract { entries: Vec::new() });
        let stored = contract.entries.len();
        for (message_type, sent_by) in entries {
            match contract.entries.iter().find(|(other, _)| **other == **message_type) {
                Some((_, known)) if known == sent_by => {}
                Some((_, known)) => {
                    let difference = format!("\"{message_type}\" is sent by \"{}\"", known.name());
                    return Err(conflict("contract", name, &difference));
                }
                None => contract.entries.push((message_type.as_str().into(), *sent_by)),
            }
        }
        if contract.entries.len() == stored {
            return Ok(());
        }
        self.put(Kind::Contract, name, contract.record(name));
        self.catalog.contracts.insert(name.into(), contract);
        Ok(())
    }

    pub(crate) fn queue(
        &mut self,
        work: &mut Work<'_>,
        name: &str,
        options: &QueueOptions,
        is_saga: bool,
    ) -> VerbResult<()> {
        check_name(if is_saga { "saga" } else { "queue" }, name)?;
        if self.catalog.queues.contains_key(name) {
            let known = self.catalog.queue_of_kind(name, is_saga)?;
            let mut queue = known.clone();
            set_options(&mut queue, options)?;
            let changed = queue != *known;
            self.put_queue(&queue, changed);
            return Ok(());
        }
        if self.catalog.services.contains_key(name) {
            return Err(conflict(
                "queue",
                name,
                "a service of that name is on another queue, and a queue has a service of its own name",
            )
            .into());
        }
        let number = work.claim(Number::Queue, 1)?.to_u32().ok_or(Interrupt::StaleCatalog)?;
        let mut queue = QueueDefinition { is_saga, ..new_queue(name, number) };
        set_options(&mut queue, options)?;
        if options.status == Some(Status::Off) {
            (queue.receive_enabled, queue.enqueue_enabled) = (false, false);
        }
        let service =
            implicit_service(&queue, work.claim(Number::Service, 1)?.to_u32().ok_or(Interrupt::StaleCatalog)?);
        self.put_queue(&queue, true);
        self.put_service(service);
        self.new_queues.push(number);
        Ok(())
    }

    fn service(&mut self, work: &mut Work<'_>, name: &str, options: &ServiceOptions) -> VerbResult<()> {
        check_name("service", name)?;
        for contract in &options.contracts {
            self.catalog.contract(contract)?;
        }
        let queue = match &options.queue {
            Some(queue) => self.catalog.queue_of_kind(queue, false)?.number,
            None => {
                return Err(
                    Error::invalid_argument("services", &format!("has no queue for the service \"{name}\"")).into()
                );
            }
        };
        let contracts: Vec<Rc<str>> = options.contracts.iter().map(|contract| contract.as_str().into()).collect_vec();
        let Some(known) = self.catalog.services.get(name).cloned() else {
            let number = work.claim(Number::Service, 1)?.to_u32().ok_or(Interrupt::StaleCatalog)?;
            self.put_service(ServiceDefinition { name: name.into(), number, queue, contracts, implicit: false });
            return Ok(());
        };
        if known.queue != queue {
            let on = self.catalog.queue_by_number(known.queue).map_or("?", |queue| &queue.name);
            return Err(conflict("service", name, &format!("it is on the queue \"{on}\"")).into());
        }
        let mut service = ServiceDefinition { implicit: false, ..known.clone() };
        for contract in contracts {
            if !service.contracts.contains(&contract) {
                service.contracts.push(contract);
            }
        }
        if service != known {
            self.put_service(service);
        }
        Ok(())
    }

    fn priority(&mut self, name: &str, rule: &PriorityRule) -> Result<()> {
        check_name("priority", name)?;
        if !(1.0..=10.0).contains(&rule.level) || rule.level.fract() != 0.0 {
            return Err(Error::invalid_argument(
                "priorities",
                &format!("gives \"{name}\" a level that is not a whole number from 1 to 10"),
            ));
        }
        if self.catalog.priorities.get(name) != Some(rule) {
            self.put(Kind::Priority, name, rule.record(name));
            self.catalog.priorities.insert(name.into(), rule.clone());
        }
        Ok(())
    }

    fn put(&mut self, kind: Kind, name: &str, record: Value) {
        self.changes.push(Change::Put(StoreName::Definitions, kind.key(name), record));
    }

    pub(crate) fn put_queue(&mut self, queue: &QueueDefinition, changed: bool) {
        if changed {
            self.put(Kind::Queue, &queue.name, queue.record());
            self.catalog.put_queue(queue.clone());
        }
    }

    pub(crate) fn put_service(&mut self, service: ServiceDefinition) {
        self.put(Kind::Service, &service.name, service.record());
        self.catalog.put_service(service);
    }

    pub(crate) fn drop_service(&mut self, name: &str) {
        self.changes.push(Change::Delete(StoreName::Definitions, Kind::Service.key(name)));
        self.catalog.drop_service(name);
    }

    pub(crate) fn drop_queue(&mut self, queue: QueueDefinition) {
        self.changes.push(Change::Delete(StoreName::Definitions, Kind::Queue.key(&queue.name)));
        self.catalog.drop_queue(&queue.name);
        self.dropped_queues.push(queue);
    }

    /// Writes the changes and gives every queue record a new stamp. Another context learns that its catalog is stale
    /// when it reads a record with that stamp, or finds that of a dropped queue missing.
    pub(crate) fn finish(mut self, work: &mut Work<'_>) -> VerbResult<()> {
        if self.changes.is_empty() {
            return Ok(());
        }
        let stamp = work.claim(Number::Stamp, 1)?;
        self.catalog.stamp = stamp;
        let numbers: Vec<u32> = self.catalog.queues.values().map(|queue| queue.number).collect_vec();
        let dropped = self.dropped_queues.iter().map(|queue| queue.number);
        let known = numbers.iter().copied().filter(|number| !self.new_queues.contains(number));
        work.need([], known.chain(dropped))?;
        outcomes::reconfigure(work, &self.catalog)?;
        for number in self.new_queues {
            work.changes
                .queues
                .insert(number, Cached { stored: None, current: Some(Queue::new(number, stamp)), dirty: true });
        }
        for number in numbers {
            work.change_queue(number, |queue| queue.stamp = stamp);
        }
        for queue in &self.dropped_queues {
            work.changes.remove_queue(queue.number);
            work.changes.notification.touch_all(&queue.name);
        }
        for change in self.changes {
            work.write(change);
        }
        for name in self.catalog.queues.keys() {
            work.changes.notification.touch_all(name);
        }
        work.catalog = Rc::new(self.catalog);
        Ok(())
    }
}

pub(crate) fn new_queue(name: &str, number: u32) -> QueueDefinition {
    QueueDefinition {
        name: name.into(),
        number,
        receive_enabled: true,
        enqueue_enabled: true,
        retention: false,
        max_rows: None,
        max_age: None,
        poison_message_handling: true,
        archive: false,
        activation: true,
        body: Validation::None,
        time_to_live: f64::INFINITY,
        max_length: f64::INFINITY,
        keep_outcomes: 0.0,
        is_saga: false,
    }
}

pub(crate) fn implicit_service(queue: &QueueDefinition, number: u32) -> ServiceDefinition {
    ServiceDefinition {
        name: Rc::clone(&queue.name),
        number,
        queue: queue.number,
        contracts: if queue.is_saga { Vec::new() } else { vec![DEFAULT.into()] },
        implicit: true,
    }
}

/// 2^53, up to which a JavaScript number holds every integer exactly.
const MAX_BOUND: f64 = 9_007_199_254_740_992.0;

pub(crate) fn set_options(queue: &mut QueueDefinition, options: &QueueOptions) -> Result<()> {
    for (argument, bound) in [("maxRows", options.max_rows), ("maxAge", options.max_age)] {
        if bound.is_some_and(|bound| !(0.0..=MAX_BOUND).contains(&bound)) {
            return Err(Error::invalid_argument(argument, "is not a number from 0 to 2^53"));
        }
    }
    check_time_to_live(options.time_to_live)?;
    if options.max_length.is_some_and(|length| !(length >= 0.0 && length.floor() == length)) {
        return Err(Error::invalid_argument("maxLength", "is not a whole number from 0 on"));
    }
    if let Some(ms) = options.keep_outcomes.filter(|ms| ms.is_nan() || *ms < 0.0) {
        return Err(Error::invalid_duration("keepOutcomes", ms));
    }
    queue.keep_outcomes = options.keep_outcomes.unwrap_or(queue.keep_outcomes);
    queue.time_to_live = options.time_to_live.unwrap_or(queue.time_to_live);
    queue.max_length = options.max_length.unwrap_or(queue.max_length);
    if let Some(retention) = options.retention {
        queue.retention = retention;
        queue.max_rows = options.max_rows.and_then(|rows| rows.to_u64());
        queue.max_age = options.max_age.and_then(|age| age.to_u64());
    }
    queue.poison_message_handling = options.poison_message_handling.unwrap_or(queue.poison_message_handling);
    queue.archive = options.archive.unwrap_or(queue.archive);
    queue.activation = options.activation.map_or(queue.activation, |activation| activation == Status::On);
    queue.body = options.body.unwrap_or(queue.body);
    Ok(())
}

fn conflict(what: &'static str, name: &str, difference: &str) -> Error {
    Error::new(
        ErrorCode::DefinitionConflict,
        format!("The {what} \"{name}\" exists and is defined differently: {difference}. Keep what is stored, or use another name."),
    )
    .with("kind", what)
    .with("name", name)
    .with("difference", difference)
}
