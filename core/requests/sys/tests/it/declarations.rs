//! Tests of what the `sys/` endpoints declare for policies.

use logical::Operation;
use policy::ParameterConverter;
use serde_json::json;

use crate::server::Server;

#[tokio::test]
async fn policies_see_parameters_as_the_handlers_use_them() {
    let sys = Server::start(&[]).await.sys();
    for (path, name, sent, used_name, used) in [
        ("auth/a", "options", json!("a=b"), "options", json!({ "a": "b" })),
        ("mounts/a/tune", "max_lease_ttl", json!("1h"), "max_lease_ttl", json!(3600)),
        ("policy/a", "rules", json!("text"), "policy", json!("text")),
        ("policies/acl/a", "ttl", json!("1m"), "ttl", json!(60)),
        ("renew", "increment", json!("1m"), "increment", json!(60)),
        ("revoke-prefix/a", "sync", json!("false"), "sync", json!(false)),
        ("capabilities", "path", json!("a,b"), "path", json!(["a", "b"])),
    ] {
        let seen = sys.endpoint(path, Operation::Update).convert(name, &sent);
        assert_eq!((seen.name.as_str(), seen.value), (used_name, used), "{path}");
    }

    let mount = sys.endpoint("mounts/a", Operation::Update);
    assert!(mount.convert("config", &json!({})).nested);
    assert_eq!(mount.stands_for("plugin_name", &json!("kv")), Some("type"));
}
