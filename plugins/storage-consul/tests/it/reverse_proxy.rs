//! Tests with a proxy that answers in place of Consul.

use std::time::Duration;

use plugin_api::{Bytes, ErrorKind};
use testkit::{
    consul::Consul,
    reverse_proxy::{ReverseProxy, replies},
};

use crate::support::{assert_fails, op, open_with};

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    const TTL: Duration = Duration::from_secs(60);
    let consul = Consul::start();
    let proxy = ReverseProxy::start(&consul.address());
    let address = proxy.address();
    let opened = open_with(&[("address", &address)], &[]).await.unwrap();
    let (storage, lock) = (opened.storage.unwrap(), opened.ha_lock.unwrap());
    storage.put(op(), "a/b", Bytes::from("v")).await.unwrap();
    lock.acquire(op(), "lock", "one", TTL).await.unwrap().unwrap();

    for reply in replies().filter(|reply| reply.status != 413) {
        proxy.answer(reply);
        for error in [
            storage.get(op(), "a/b").await.err(),
            storage.list(op(), "a/", "", 0).await.err(),
            lock.acquire(op(), "lock", "two", TTL).await.err(),
            lock.renew(op(), "lock", "one", TTL).await.err(),
            lock.release(op(), "lock", "one").await.err(),
            open_with(&[("address", &address)], &[]).await.err(),
        ] {
            assert!(error.as_ref().is_some_and(|it| it.retryable), "{reply:?}: {error:?}");
        }

        let error = storage.delete(op(), "a/b").await.unwrap_err();
        let want = (true, reply.status != 429);
        assert_eq!((error.retryable, error.maybe_applied), want, "{reply:?}: {error:?}");
    }

    proxy.answer(replies().find(|reply| reply.status == 413).unwrap());
    let refused = storage.put(op(), "a/c", Bytes::new()).await;
    assert!(!assert_fails(refused, ErrorKind::TooLarge, "its proxy").maybe_applied);

    proxy.forward();
    assert_eq!(storage.list(op(), "a/", "", 0).await.unwrap().keys, ["b"]);
    assert!(storage.list(op(), "missing/", "", 0).await.unwrap().keys.is_empty());
    assert_eq!(lock.renew(op(), "lock", "one", TTL).await.unwrap(), Some(TTL));
}
