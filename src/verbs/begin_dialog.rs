//! BEGIN DIALOG CONVERSATION.

use std::rc::Rc;

use serde::{Deserialize, Serialize};

use crate::base::ids::is_id;
use crate::base::{Bits, Decoded, EndpointId, Error, Result, Role};
use crate::model::definitions::check_name;
use crate::model::{Conversation, DEFAULT, Due, EndpointRecord, MAX_NAME, Number, State, due};
use crate::rules::membership;
use crate::rules::reuse::Reuse;
use crate::store::StoreName;
use crate::verbs::errors;
use crate::work::{Needs, Purpose, ReadSet, ReserveShare, Stores, Then, Verb, VerbResult, Work};

/// The longest lifetime, in milliseconds: 2^31 − 1 seconds.
const MAX_LIFETIME: f64 = 2_147_483_647_000.0;

/// The options of BEGIN DIALOG.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BeginDialog {
    /// `FROM SERVICE`: a service here.
    pub from: String,
    /// `TO SERVICE`: a local or remote service. It is not looked up before the first SEND.
    pub to: String,
    /// `ON CONTRACT`. Default "DEFAULT".
    pub contract: Option<String>,
    /// A broker's instance id, or "current" for this one. Default: as routed.
    pub to_broker: Option<String>,
    /// `RELATED_CONVERSATION`: the handle of a conversation whose group this one joins.
    pub related_conversation: Option<String>,
    /// `RELATED_CONVERSATION_GROUP`: the id of a group, made if there is none.
    pub related_group: Option<String>,
    /// `LIFETIME`, in milliseconds. Default: no limit.
    pub lifetime: Option<f64>,
    /// Returns the open conversation that was begun with the same services, contract and `reuse`, if there is one. The
    /// other options apply only when a new one is begun.
    pub reuse: Option<String>,
}

/// A conversation as it was begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ConversationInfo {
    /// Names this end.
    pub handle: Rc<str>,
    /// Shared by both ends.
    pub conversation_id: Rc<str>,
    /// The group of this end.
    pub group_id: Rc<str>,
    /// This end began it.
    pub is_initiator: bool,
    /// The service at this end.
    pub service: Rc<str>,
    /// The service at the other end.
    pub far_service: Rc<str>,
    /// Its contract.
    pub contract: Rc<str>,
}

impl ConversationInfo {
    pub(crate) fn of(conversation: &Conversation, role: Role) -> Self {
        Self {
            handle: conversation.handle(role),
            conversation_id: Rc::clone(&conversation.id),
            group_id: conversation.group(role),
            is_initiator: role == Role::Initiator,
            service: Rc::clone(conversation.service(role)),
            far_service: Rc::clone(conversation.service(role.other())),
            contract: Rc::clone(&conversation.contract),
        }
    }
}

/// BEGIN DIALOG with the new conversation's number and ids. They are made beforehand, so every run returns the same handle.
pub(crate) struct Begun {
    pub(crate) options: BeginDialog,
    pub(crate) number: u64,
    pub(crate) bits: Bits,
    pub(crate) id: Rc<str>,
}

impl BeginDialog {
    pub(crate) fn check(&self) -> Result<()> {
        check_name("service", &self.from)?;
        check_name("service", &self.to)?;
        check_name("contract", self.contract())?;
        if self.related_conversation.is_some() && self.related_group.is_some() {
            let problem = "can't be given together with a related conversation: one of the two names the group";
            return Err(Error::invalid_argument("relatedGroup", problem));
        }
        if self.related_group.as_deref().is_some_and(|group| !is_id(group)) {
            return Err(Error::invalid_argument("relatedGroup", "is not a group id: group ids are UUIDs"));
        }
        if self.to_broker.as_deref().is_some_and(|broker| broker != "current" && !is_id(broker)) {
            let problem = "is neither \"current\" nor a broker's instance id, which is a UUID";
            return Err(Error::invalid_argument("toBroker", problem));
        }
        let length = self.reuse.as_deref().map(|reuse| reuse.chars().take(MAX_NAME + 1).count());
        if length.is_some_and(|length| !(1..=MAX_NAME).contains(&length)) {
            return Err(Error::invalid_argument("reuse", "is empty or longer than 128 characters"));
        }
        if self.lifetime.is_some_and(|lifetime| !(1.0..=MAX_LIFETIME).contains(&lifetime)) {
            return Err(errors::invalid_lifetime(MAX_LIFETIME));
        }
        Ok(())
    }

    fn reused(&self) -> Option<Reuse<'_>> {
        let reuse = self.reuse.as_deref()?;
        Some(Reuse { from: &self.from, to: &self.to, contract: self.contract(), reuse })
    }

    fn contract(&self) -> &str {
        self.contract.as_deref().unwrap_or(DEFAULT)
    }
}

/// Whether the initiator may still send on it.
fn is_open(conversation: &Conversation) -> bool {
    conversation.side(Role::Initiator).is_some_and(|side| side.state.may_send())
}

pub(crate) struct Dialog {
    pub(crate) info: ConversationInfo,
    /// `reuse` has found it open. Nothing has changed.
    is_reused: bool,
}

impl Verb for Begun {
    type Output = Dialog;

    fn needs(&self) -> Needs {
        Needs { stores: Stores::Plain, bytes: 0.0, reserve: ReserveShare::Nothing }
    }

    /// Creates an initiator endpoint in state SO. The target is not looked up before the first SEND.
    fn run(&self, work: &mut Work<'_>) -> VerbResult<Dialog> {
        let options = &self.options;
        let from = work.look_up(|catalog| catalog.service(&options.from))?;
        work.catalog.check_ordinary(from.number)?;
        work.look_up(|catalog| catalog.contract(options.contract()))?;
        let before = options.reused().map(|reuse| reuse.find(work)).transpose()?.flatten();
        if let Some(open) = before.as_ref().filter(|before| is_open(before)) {
            return self.reuse(work, open);
        }
        let group = self.group(work, from.number)?;

        let conversation = self.new_conversation(work, from.number, group.clone())?;
        work.move_state(&conversation, Role::Initiator, from.number, None, Some(State::StartedOutbound))?;
        if let Some(group) = &group {
            membership::join(work, group, conversation.id_of(Role::Initiator));
        }
        if let Some(due) = Due::lifetime(&conversation) {
            work.put_due(&due, due::lifetime_record(self.number));
        }
        if let Some(reuse) = options.reused() {
            // Read again: joining a group may have changed the previous conversation.
            let before = before.map(|before| work.conversation(before.number)).transpose()?.flatten();
            if let Some(mut before) = before {
                before.reuse = None;
                work.save(before);
            }
            reuse.name(work, self.number);
        }
        let info = ConversationInfo::of(&conversation, Role::Initiator);
        work.save(Box::new(conversation));
        Ok(Dialog { info, is_reused: false })
    }

    fn then(dialog: &Dialog) -> Then {
        Then::keep_if(!dialog.is_reused)
    }
}

impl Begun {
    /// Requests what it reads in a transaction's commit.
    /// In a transaction, the verbs that follow it use the new conversation.
    pub(super) fn prefetch_for_later_verbs(&self, reads: &mut ReadSet) {
        reads.want_conversation(self.number);
        if let Some(related) = self.options.related_conversation.as_deref().and_then(Decoded::parse) {
            reads.want_conversation(related.side.conversation);
        }
        if let Some(reuse) = self.options.reused() {
            reads.want(StoreName::Members, reuse.key());
        }
        for role in [Role::Initiator, Role::Target] {
            membership::want(reads, &self.group_of(role));
        }
    }

    fn new_conversation(&self, work: &mut Work<'_>, service: u32, group: Option<Rc<str>>) -> VerbResult<Conversation> {
        let options = &self.options;
        let lifetime = match options.lifetime {
            Some(lifetime) => Some((work.now + lifetime, Some(work.claim(Number::Stamp, 1)?))),
            None => None,
        };
        let priority = work.catalog.priority(options.contract(), &options.from, &options.to);
        Ok(Conversation {
            number: self.number,
            bits: self.bits,
            id: Rc::clone(&self.id),
            contract: options.contract().into(),
            created_at: work.now,
            lifetime,
            initiator_service: options.from.as_str().into(),
            target_service: options.to.as_str().into(),
            to_broker: options.to_broker.as_deref().map(|broker| match broker.to_ascii_lowercase() {
                // This broker's own id is stored as "current".
                own if *own == *work.context.instance_id => "current".into(),
                other => other.into(),
            }),
            far_broker: None,
            local: None,
            initiator: Some(EndpointRecord::new(service, State::StartedOutbound, priority, group)),
            target: None,
            reuse: options.reuse.as_deref().map(Rc::from),
            lane: None,
            closes: None,
        })
    }

    /// Returns the open dialog. In a transaction's commit that is a conflict: the caller was already given another handle.
    fn reuse(&self, work: &Work<'_>, open: &Conversation) -> VerbResult<Dialog> {
        if let Purpose::CommitOf(_) = work.purpose {
            let reuse = self.options.reuse.as_deref().unwrap_or_default();
            return work.reject(errors::reuse_conflict(reuse, &open.handle(Role::Initiator)));
        }
        Ok(Dialog { info: ConversationInfo::of(open, Role::Initiator), is_reused: true })
    }

    /// The explicit group that the conversation joins, if any.
    fn group(&self, work: &mut Work<'_>, service: u32) -> VerbResult<Option<Rc<str>>> {
        let (group, member) = if let Some(related) = &self.options.related_conversation {
            let (conversation, role) = work.endpoint(related)?;
            (conversation.group(role), Some((conversation, role)))
        } else if let Some(group) = &self.options.related_group {
            let group: Rc<str> = group.to_ascii_lowercase().into();
            let member = membership::any_member(work, &group)?;
            (group, member)
        } else {
            return self.own_group(work, service);
        };
        match member {
            Some(member) => self.join(work, &group, member, service)?,
            None => membership::check_new(work, &group)?,
        }
        self.target_group(work)?;
        Ok(Some(group))
    }

    /// The conversation's own group becomes explicit if it has a member already. That happens when the transaction
    /// revealed the group's id and another dialog was begun in it before the commit.
    fn own_group(&self, work: &mut Work<'_>, service: u32) -> VerbResult<Option<Rc<str>>> {
        if !matches!(work.purpose, Purpose::CommitOf(_)) {
            return Ok(None);
        }
        let group = self.group_of(Role::Initiator);
        self.target_group(work)?;
        let Some(member) = membership::any_member(work, &group)? else { return Ok(None) };
        self.join(work, &group, member, service)?;
        Ok(Some(group))
    }

    /// Fails if a group was created with the id that is reserved for the target's group.
    fn target_group(&self, work: &mut Work<'_>) -> VerbResult<()> {
        if !matches!(work.purpose, Purpose::CommitOf(_)) {
            return Ok(());
        }
        let group = self.group_of(Role::Target);
        match membership::any_member(work, &group)? {
            Some(_) => Err(membership::is_kept(work, &group).into()),
            None => Ok(()),
        }
    }

    fn group_of(&self, role: Role) -> Rc<str> {
        Decoded { side: EndpointId { conversation: self.number, role }, is_group: true, bits: self.bits }.text()
    }

    /// Prepares a member's group for the new conversation, which must be of the same service.
    fn join(
        &self,
        work: &mut Work<'_>,
        group: &Rc<str>,
        (conversation, role): (Box<Conversation>, Role),
        service: u32,
    ) -> VerbResult<()> {
        if conversation.side(role).is_some_and(|side| side.service != service) {
            return work.reject(errors::begun_in_foreign_group(group, conversation.service(role), &self.options.from));
        }
        membership::open(work, group, conversation, role)
    }
}
