//! Tests that the generation of RSA keys delays no other work.

use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use logical::Code;
use serde_json::json;
use tokio::{sync::RwLock, task::unconstrained};

use crate::tests::{
    READ, WRITE,
    server::{Server, TestRequest},
};

/// While the test holds this lock for writing, it occupies all threads for RSA keys.
static GENERATING: RwLock<()> = RwLock::const_new(());

/// A mount queues 128 requests for RSA keys. So the first response to 129 requests is a refusal, and
/// shows that the others wait. They are dropped before they generate a key.
#[tokio::test]
async fn waiting_rsa_keys_delay_no_other_slow_work_of_their_mount() {
    let server = Server::start().await;
    for kind in ["transit", "pki", "ssh"] {
        server.write(&format!("sys/mounts/{kind}"), json!({"type": kind})).await;
    }
    let _blocked = GENERATING.write().await;
    let occupy = || {
        drop(GENERATING.blocking_read());
        Ok(())
    };
    let processors = std::thread::available_parallelism().unwrap().get();
    // Only different namespaces can also occupy the reserve.
    let tenants = (0..processors + 4).map(|namespace| sdk::Tenant::new(namespace, ()));
    let mut occupying: Vec<_> =
        tenants.map(|it| Box::pin(unconstrained(sdk::generate_rsa(it, occupy)))).collect();
    assert!(occupying.iter_mut().all(|it| it.now_or_never().is_none()));

    let write = |path, field: &str, value: &str| {
        let bits = (field == "key_type").then_some(0);
        TestRequest::new(WRITE, path).with(json!({field: value, "key_bits": bits}))
    };
    let p384 = json!({"key_type": "ec", "key_bits": 384});
    for (rsa, other) in [
        (write("transit/keys/a", "type", "rsa-2048"), write("transit/keys/b", "type", "ed25519")),
        (
            TestRequest::new(READ, "transit/wrapping_key"),
            write("transit/keys/c", "type", "ed25519"),
        ),
        (
            write("pki/keys/generate/internal", "key_type", "rsa"),
            TestRequest::new(WRITE, "pki/keys/generate/internal").with(p384),
        ),
        (write("ssh/config/ca", "key_type", "rsa"), write("ssh/config/ca", "key_type", "ed25519")),
        (
            write("identity/oidc/key/a", "algorithm", "RS256"),
            write("identity/oidc/key/b", "algorithm", "ES256"),
        ),
    ] {
        let mut waiting: FuturesUnordered<_> = (0..129).map(|_| server.send(rsa.clone())).collect();
        let refused = waiting.next().await.unwrap().unwrap_err();
        let is_full = refused.code == Code::Unavailable && refused.public.contains("new RSA keys");
        assert!(is_full, "{}: {refused}", rsa.path);
        server.send(other).await.unwrap();
    }
}
