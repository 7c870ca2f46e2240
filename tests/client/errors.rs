//! The facts of errors.

use pocket_broker::client::{ConversationState, SentBy};

use crate::support::*;

#[apply(mount)]
async fn an_error_names_its_definition(shop: Shop) -> Result<()> {
    let client = &shop.client;
    let define = |sender| client.service::<u32>("Counter").contract("Ordering", [("Order", sender)]);
    let counter = define(SentBy::Initiator).await?;
    let conflict = define(SentBy::Target).await.unwrap_err();
    assert_eq!((conflict.contract(), conflict.service()), (Some("Ordering"), None));
    let no_enum = client.service("Bar").accepts(Contract::<u32, u32>::new("Numbers")).await.unwrap_err();
    assert_eq!(no_enum.contract(), Some("Numbers"));

    counter.begin_dialog("Kitchen").await?;
    let in_use = client.drop_service("Counter").await.unwrap_err();
    assert_eq!((in_use.code(), in_use.service()), (ErrorCode::InUse, Some("Counter")));
    Ok(())
}

#[apply(mount)]
async fn an_error_names_its_argument_state_or_group(shop: Shop) -> Result<()> {
    let client = &shop.client;
    let kitchen = client.service::<u32>("Kitchen").await?;
    let dialog = client.service::<u32>("Counter").await?.begin_dialog("Kitchen").await?;
    assert_eq!(dialog.end().with_error(0, "no").await.unwrap_err().argument(), Some("code"));
    assert_eq!(dialog.end().with_error(1, "").await.unwrap_err().argument(), Some("description"));

    dialog.send(&1).await?;
    let order = kitchen.receive().await?.unwrap();
    let tx = client.begin()?;
    tx.set_group_state(order.group, &1).await?;
    let (locked, ()) =
        futures_util::future::join(client.clear_group_state(order.group), shop.clock.advance(secs(6))).await;
    assert_eq!(locked.unwrap_err().group(), Some(order.group));
    tx.end(order.conversation).await?;
    tx.commit().await?;

    assert_eq!(dialog.send(&2).await.unwrap_err().state(), Some(ConversationState::DisconnectedInbound));
    assert_eq!(client.clear_group_state(order.group).await.unwrap_err().group(), Some(order.group));
    let gone = client.clear_group_state(order.conversation).await.unwrap_err();
    assert_eq!((gone.group(), gone.conversation()), (None, Some(order.conversation)));
    Ok(())
}
