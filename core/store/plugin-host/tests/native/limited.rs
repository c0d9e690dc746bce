//! Tests of a plugin that leaves its concurrency and its unknown settings to the server.

use std::{sync::Arc, time::Duration};

use plugin_api::{ErrorKind, Op, Storage, key::LOCK_KEY};
use plugin_host::{LoadedPlugin, ProviderKind, load};
use tokio::task::JoinSet;

use crate::fixtures::{op, open, spec};

/// What `limited.c` has counted until the end of a call.
struct Counts {
    peak: u32,
    number: u32,
}

fn limited() -> Option<LoadedPlugin> {
    let source = "core/store/plugin-host/tests/native/limited.c";
    let path = testkit::native::c(source, &["-Wno-unused-parameter"])?;
    Some(load(&spec(ProviderKind::Storage, &path)).unwrap())
}

async fn get(storage: Arc<dyn Storage>, key: &str) -> Counts {
    let message = storage.get(op(), key).await.unwrap_err().message;
    let (peak, number) = message.split_once(' ').unwrap();
    Counts { peak: peak.parse().unwrap(), number: number.parse().unwrap() }
}

#[tokio::test]
async fn the_limit_holds_for_all_instances_and_the_lock_goes_first() {
    let Some(loaded) = limited() else { return };
    let mut storages = Vec::new();
    for _ in 0..3 {
        storages.push(open(&loaded, &[]).await.unwrap().storage.unwrap());
    }
    let closed = storages.pop().unwrap();

    // A call still counts after its caller has given up.
    for _ in 0..4 {
        closed.get(Op::within(Duration::from_millis(2)), "a").await.unwrap_err();
    }

    let mut calls = JoinSet::new();
    for storage in storages.iter().cycle().take(60) {
        calls.spawn(get(Arc::clone(storage), "a"));
    }
    tokio::task::yield_now().await;

    let lock = get(storages.pop().unwrap(), LOCK_KEY).await;
    assert!(lock.number < 30, "the lock was call {}", lock.number);

    closed.close().await.unwrap();
    calls.join_all().await;
    assert_eq!(get(storages.pop().unwrap(), "a").await.peak, 2);
}

#[tokio::test]
async fn the_server_rejects_unknown_settings() {
    let Some(loaded) = limited() else { return };
    open(&loaded, &[("ha_enabled", "false")]).await.unwrap();

    // The plugin would ignore both settings.
    for (name, words) in [("adress", "is not known here"), ("ha_enabled", "compare and swap")] {
        let error = open(&loaded, &[(name, "true")]).await.err().unwrap();
        assert_eq!(error.kind, ErrorKind::ConfigInvalid);
        assert!(error.message.contains(words), "{error}");
    }
}
