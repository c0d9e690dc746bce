//! Tests of what endpoints declare about their consequences.

use logical::{Data, Operation};
use mount::MountClass;
use serde_json::json;

use crate::tests::server::Server;

/// The words only find forgotten declarations. The server does not look at them.
#[tokio::test]
async fn each_endpoint_that_is_named_like_a_removal_may_use_the_reserve() {
    const WORDS: [&str; 5] = ["revoke", "delete", "destroy", "tidy", "trim"];
    const FREE_NOTHING: [&str; 3] = ["sys/leases/tidy", "auth/token/tidy", "pki/config/auto-tidy"];

    let server = Server::start().await;
    server.write("sys/mounts/kv", json!({"type": "kv-v2"})).await;
    for kind in catalog::backend_types() {
        let table = if kind.class == MountClass::Auth { "auth" } else { "mounts" };
        server.write(&format!("sys/{table}/{}", kind.name), json!({"type": kind.name})).await;
    }

    let mut checked = 0;
    for mount in server.namespace().mounts.routes().all() {
        for endpoint in mount.backend.describe().endpoints {
            let pattern = endpoint.pattern.0;
            let path = format!("{}{pattern}", mount.path());
            let is_named = pattern.split(['/', '-']).any(|word| WORDS.contains(&word))
                && !FREE_NOTHING.contains(&path.as_str());
            for operation in endpoint.operations.iter().map(|it| it.operation) {
                if operation == Operation::Delete || (is_named && operation.writes()) {
                    let info = mount.backend.endpoint(pattern, operation);
                    assert!((info.consequences.may_use_reserve)(&info, &Data::new()), "{path}");
                    checked += 1;
                }
            }
        }
    }
    assert!(checked > 80, "{checked}");
}
