//! The macros that turn a test function into one test per kind of store. Write `#[apply(mount)]` above the function.

/// Mounts a test that takes a [`Shop`](super::support::shop::Shop) on every kind of store. It ends with an audit of the database.
macro_rules! mount {
    ($($test:tt)+) => {
        mount_on! { { $($test)+ } => {
            #[cfg(not(target_arch = "wasm32"))]
            mounted! { memory, Bench::memory() }

            // As on plain http, where an origin has no locks. In browsers the package's tests do that.
            #[cfg(not(target_arch = "wasm32"))]
            mounted! { without_locks, Bench::memory().with_leases() }

            #[cfg(target_arch = "wasm32")]
            mounted! { indexed_db, Bench::indexed_db() }
        }}
    };
}

/// The same for tests that count what leases cost, or that need locks that can be waited for.
macro_rules! mount_with_locks {
    ($($test:tt)+) => {
        mount_on! { { $($test)+ } => {
            #[cfg(not(target_arch = "wasm32"))]
            mounted! { memory, Bench::memory() }

            #[cfg(target_arch = "wasm32")]
            mounted! { indexed_db, Bench::indexed_db() }
        }}
    };
}

/// The same for tests of leases.
macro_rules! mount_with_leases {
    ($($test:tt)+) => {
        mount_on! { { $($test)+ } => {
            #[cfg(not(target_arch = "wasm32"))]
            mounted! { memory, Bench::memory().with_leases() }

            #[cfg(target_arch = "wasm32")]
            mounted! { indexed_db, Bench::indexed_db().with_leases() }
        }}
    };
}

/// Keeps the function, and adds a module of the same name with one test for each kind of store.
macro_rules! mount_on {
    ({ $(#[$attribute:meta])* async fn $name:ident $($rest:tt)+ } => { $($mounted:tt)+ }) => {
        $(#[$attribute])*
        async fn $name $($rest)+

        mod $name {
            use crate::conformance::support::{Bench, shop::ShopTest};

            const TEST: ShopTest = |shop| Box::pin(super::$name(shop));

            $($mounted)+
        }
    };
}

/// Runs `TEST` on one kind of store. All tests pass one type of future, so that the executor is compiled once and not for each of them.
macro_rules! mounted {
    ($name:ident, $bench:expr) => {
        #[cfg(not(target_arch = "wasm32"))]
        #[test]
        fn $name() {
            crate::conformance::support::host::block_on(crate::conformance::support::shop::run(|| $bench, TEST));
        }

        #[cfg(target_arch = "wasm32")]
        #[wasm_bindgen_test::wasm_bindgen_test]
        async fn $name() {
            crate::conformance::support::shop::run(|| $bench, TEST).await;
        }
    };
}
