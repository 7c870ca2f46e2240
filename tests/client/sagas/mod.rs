//! Sagas. This is the lowest layer that runs one, so it also tests the engine's rules.

/// `#[apply(scenario)]` makes a test of a function that takes a [`support::World`], and audits the database afterwards.
macro_rules! scenario {
    ($(#[$attribute:meta])* async fn $name:ident $($rest:tt)+) => {
        #[test]
        $(#[$attribute])*
        fn $name() {
            async fn test $($rest)+

            pocket_broker::testing::block_on(async {
                let world = World::new();
                test(&world).await.unwrap();
                world.audit().await;
            });
        }
    };
}

mod api;
mod backoff;
mod cancels;
mod costs;
// The manual quotes its layout.
#[rustfmt::skip]
mod example;
mod guards;
mod on_end;
mod outcomes;
mod pivots;
mod releases;
mod support;
mod waits;
