//! Programs that use the released names of renamed items still compile, and get the same items.
#![cfg(not(target_arch = "wasm32"))]
#![expect(deprecated)]

use std::any::TypeId;
use std::rc::Rc;

use pocket_broker::clock::{Pulse, RealTime};
use pocket_broker::error::Result;
use pocket_broker::ids::{EndpointId, Role, SideId};
use pocket_broker::{Broker, ElectionMessage, MOST_FROM_OUTSIDE, Notice, Notification, RoleNotice};

// The methods only forward, so their signatures are checked here and their behaviour under the new names.
const _: fn(Broker, u64) -> Broker = Broker::with_most_from_outside;
const _: fn(&Broker, &[Rc<str>]) = Broker::hear;
const _: fn(&Broker, &RoleNotice) = Broker::hear_of_role;
const _: fn(&Broker, f64) = Broker::due_elsewhere;
const _: [fn(&Broker); 3] = [Broker::released_elsewhere, Broker::hop_elsewhere, Broker::transmission_elsewhere];
const _: for<'a> fn(&'a Broker) -> Box<dyn Future<Output = Result<()>> + 'a> = |broker| Box::new(broker.hurry());

#[test]
fn a_deprecated_alias_refers_to_the_renamed_item() {
    assert_eq!(TypeId::of::<Notice>(), TypeId::of::<Notification>());
    assert_eq!(TypeId::of::<RoleNotice>(), TypeId::of::<ElectionMessage>());
    assert_eq!(TypeId::of::<Pulse>(), TypeId::of::<RealTime>());
    assert_eq!(MOST_FROM_OUTSIDE, 10_000);
    let initiator = SideId { conversation: 7, role: Role::Initiator };
    assert_eq!(initiator.far(), EndpointId { conversation: 7, role: Role::Target });
}
