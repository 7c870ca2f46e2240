use pocket_broker::client::{Row, RowStatus};

use crate::support::*;

async fn ask(shop: &Shop, question: &str) -> Result<Conversation<String>> {
    let dialog = shop.client.service("Counter").retention(true).await?.begin_dialog("Kitchen").await?;
    dialog.send(question).await?;
    shop.clock.advance(secs(1)).await;
    Ok(dialog)
}

fn texts(rows: Vec<Row>) -> Vec<String> {
    let text = |row: Row| match row.message().unwrap().body {
        DialogEvent::Message(text) => text,
        event => format!("{event:?}"),
    };
    rows.into_iter().map(text).collect()
}

async fn audited_kitchen(client: &Client) -> Result<(Service<String>, Worker)> {
    let kitchen = client.service::<String>("Kitchen").retention(true).await?;
    let worker = kitchen.activate_with(async |message, tx| {
        if let DialogEvent::Message(dish) = message.body {
            tx.send(message.conversation, &format!("Your {dish} is ready")).await?;
        }
        Ok(tx.end(message.conversation).with_archive().await?)
    });
    Ok((kitchen, worker))
}

#[apply(mount)]
async fn the_archive_has_what_the_ending_transaction_received_and_sent(shop: Shop) -> Result<()> {
    let (client, mut audit) = (&shop.client, Vec::new());
    let (kitchen, _worker) = audited_kitchen(client).await?;
    ask(&shop, "soup").await?;
    let mut upload = async |status, message: Message<_>| -> Result<()> {
        audit.push((status, message.body));
        Ok(())
    };

    let before = client.now();
    for row in client.archive().await? {
        upload(row.status(), row.message::<String>()?).await?;
    }
    client.purge_archive(before).await?;

    let [question, reply] = ["soup", "Your soup is ready"].map(|text| DialogEvent::Message(text.into()));
    assert_eq!(audit, [(RowStatus::RetainedReceived, question), (RowStatus::RetainedSent, reply)]);
    assert!(kitchen.select().await?.is_empty() && client.archive().await?.is_empty());
    Ok(())
}

#[apply(mount)]
async fn a_failed_attempt_archives_nothing(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service::<String>("Kitchen").retention(true).await?;
    let _worker = kitchen.activate_with(async |message, tx| {
        tx.send(message.conversation, &format!("attempt {}", message.attempts)).await?;
        tx.end(message.conversation).with_error(7, "no soup").with_archive().await?;
        if message.attempts == 0 { Err("busy".into()) } else { Ok(()) }
    });
    ask(&shop, "soup").await?;
    let error = r#"Error { code: 7, description: "no soup" }"#;
    assert_eq!(texts(kitchen.archive().await?), ["soup", "attempt 1", error]);
    Ok(())
}

#[apply(mount)]
async fn the_archive_is_read_by_service_or_conversation_and_purged_by_time(shop: Shop) -> Result<()> {
    let (kitchen, _worker) = audited_kitchen(&shop.client).await?;
    let (soup, tea) = (ask(&shop, "soup").await?, ask(&shop, "tea").await?);
    soup.end().with_archive().await?;
    tea.end().with_archive().await?;
    assert_eq!(texts(kitchen.archive().await?), ["soup", "Your soup is ready", "tea", "Your tea is ready"]);
    assert_eq!(texts(tea.archive().await?), ["tea", "Your tea is ready", "Ended"]);

    let now = shop.client.now();
    assert_eq!(shop.client.purge_archive(now).await?, 4);
    let left = shop.client.archive().await?;
    let origins = Vec::from_iter(left.iter().map(|row| (row.archived_from(), row.archived_at())));
    assert_eq!(origins, [(Some("Counter"), Some(now)); 6]);
    Ok(())
}

#[apply(mount)]
async fn a_handler_undoes_its_steps_from_the_retained_messages(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service::<String>("Kitchen").retention(true).await?;
    let _worker = kitchen.activate_with(async |message, tx| {
        let DialogEvent::Message(dish) = message.body else { return Ok(()) };
        tx.send(message.conversation, &format!("cook {dish}")).await?;
        if dish == "tea" {
            for row in tx.retained(message.conversation).reverse().await? {
                if row.status() == RowStatus::RetainedSent
                    && let DialogEvent::Message(step) = row.message::<String>()?.body
                {
                    tx.send(message.conversation, &format!("undo {step}")).await?;
                }
            }
        }
        Ok(())
    });
    let dialog = ask(&shop, "soup").await?;
    dialog.send("tea").await?;
    shop.clock.advance(secs(1)).await;
    let record = ["soup", "cook soup", "tea", "cook tea", "undo cook tea", "undo cook soup"];
    assert_eq!(texts(kitchen.select().await?), record);

    let tx = shop.client.begin()?;
    assert_eq!(texts(tx.retained(&dialog).whole_group().message_type("DEFAULT").await?), ["soup", "tea"]);
    assert!(tx.retained(&dialog).message_type("Other").await?.is_empty());
    let plain = shop.client.service::<String>("Bar").await?.begin_dialog("Kitchen").await?;
    assert_has(tx.retained(&plain).await.unwrap_err(), "`retention(true)`");
    Ok(())
}

#[apply(mount)]
async fn a_message_that_its_handler_has_failed_is_not_retained(shop: Shop) -> Result<()> {
    let kitchen = shop.client.service::<String>("Kitchen").retention(true).await?;
    let seen = Log::default();
    let log = seen.writer();
    let _worker = kitchen.activate_with(async move |message, tx| {
        if message.attempts == 0 {
            tx.fail(message.id, "busy")?;
        }
        log(texts(tx.retained(message.conversation).await?));
        Ok(())
    });
    ask(&shop, "soup").await?;
    assert_eq!(seen.take(), [vec![], vec!["soup"]]);
    Ok(())
}
