//! Tests of `service_registration "consul"` with a real agent.

use client::InitRequest;
use serde_json::{Value, json};
use testkit::consul::{Consul, acl};

use crate::{
    replication::{
        link::DR,
        site::{Site, SiteSettings, Storage},
    },
    support::{INMEM, TestServer, cluster_listener, free_address},
};

/// The policy that the manual gives.
const POLICY: &str = r#"service "vault" { policy = "write" }"#;

fn stanza(consul: &Consul, settings: &str) -> String {
    format!(
        "service_registration \"consul\" {{\n address = {:?}\n{settings}\n}}\n",
        consul.address()
    )
}

fn get(consul: &Consul, path: &str) -> Value {
    consul.call("GET", &format!("/v1/agent/{path}"), &Value::Null)
}

fn service_id(server: &TestServer) -> String {
    format!("vault:{}", server.address())
}

/// Returns the secret of a new token with these rules.
fn token(consul: &Consul, name: &str, rules: &str) -> String {
    consul.call("PUT", "/v1/acl/policy", &json!({"Name": name, "Rules": rules}));
    let token = consul.call("PUT", "/v1/acl/token", &json!({"Policies": [{"Name": name}]}));
    token["SecretID"].as_str().unwrap().to_owned()
}

/// Waits until the service of a server has these tags, and its check has this status.
async fn shows(consul: &Consul, server: &TestServer, tags: &[&str], status: &str) {
    let id = service_id(server);
    let is_shown = async |_: &_| {
        let check = &get(consul, "checks")[format!("{id}:vault-sealed-check")];
        get(consul, "services")[&id]["Tags"] == json!(tags) && check["Status"] == status
    };
    server.until(&format!("register with {tags:?} as {status}"), is_shown).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tags_and_checks_follow_the_nodes_of_a_cluster() {
    let consul = Consul::start();
    let text = format!("{}{}", consul.stanza(), stanza(&consul, "check_timeout = \"2s\""));
    let mut first = TestServer::with_listener(&text, &cluster_listener()).await;
    shows(&consul, &first, &["standby"], "critical").await;
    let keys = first.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    shows(&consul, &first, &["standby", "initialized"], "critical").await;
    first.unseal(&keys).await;
    shows(&consul, &first, &["active", "initialized"], "passing").await;
    let second = TestServer::with_listener(&text, &cluster_listener()).await;
    second.client(None).unseal(&keys.keys[0]).await.unwrap();
    shows(&consul, &second, &["standby", "initialized"], "passing").await;

    assert!(first.stop().success());
    assert_eq!(get(&consul, "services")[service_id(&first)], Value::Null);
    shows(&consul, &second, &["active", "initialized"], "passing").await;
    assert_eq!(get(&consul, "checks").as_object().unwrap().len(), 1);

    // The server registers again after the agent has lost the service.
    let deregister = format!("/v1/agent/service/deregister/{}", service_id(&second));
    consul.call("PUT", &deregister, &Value::Null);
    shows(&consul, &second, &["active", "initialized"], "passing").await;
    second.signal("KILL");
    shows(&consul, &second, &["active", "initialized"], "critical").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_apply_and_only_invalid_ones_stop_the_server() {
    let consul = Consul::start_with(&json!({"acl": acl()}));
    let start = async |settings: &str| {
        TestServer::unsealed(&format!("{INMEM}{}", stanza(&consul, settings))).await
    };
    let reader = format!("token = {:?}", token(&consul, "read", &POLICY.replace("write", "read")));
    let secret = token(&consul, "write", POLICY);
    let token = format!("token = {secret:?}\n");
    let reserved = format!("{token}service_meta {{ consul-a = \"b\" }}");
    for (settings, warning) in [
        (reader.as_str(), "set a token whose policy has service \"vault\""),
        ("token = \"00000000-0000-4000-8000-000000000001\"", "(ACL not found); check the token"),
        (reserved.as_str(), "check service_meta"),
    ] {
        start(settings).await.0.logged(warning).await;
    }
    for (settings, error) in [
        ("tokn = \"a\"", "or write \"token\""),
        ("service = \"a/b\"", "at most 63 letters"),
        ("check_timeout = \"1ms\"", "from 1s to 1h"),
        ("service_meta = \"a\"", "must be an object"),
    ] {
        let text = format!("{INMEM}{}", stanza(&consul, settings));
        let mut server = TestServer::launch_at(free_address(), &text, "", Vec::new());
        assert!(!server.ended().success() && server.log().contains(error), "{}", server.log());
    }
    let _disabled = start(&format!("{token}disable_registration = true")).await;
    let more =
        "service_tags = \"b, a\"\nservice_address = \"a.test\"\nservice_meta { team = \"ops\" }";
    let (mut server, root, _) = start(&format!("{token}{more}")).await;
    shows(&consul, &server, &["a", "b", "active", "initialized"], "passing").await;
    let services = get(&consul, "services");
    assert_eq!(services.as_object().unwrap().len(), 1, "{services}");
    let service = &services[service_id(&server)];
    assert_eq!(service["Address"], "a.test");
    assert_eq!(format!("127.0.0.1:{}", service["Port"]), server.address());
    assert_eq!(service["Meta"], json!({"external-source": "vault", "team": "ops"}));

    root.write("sys/seal", &json!({})).await.unwrap();
    shows(&consul, &server, &["a", "b", "standby", "initialized"], "critical").await;
    let catalog = || consul.call("GET", "/v1/catalog/service/vault", &Value::Null);
    testkit::poll::until_true(|| catalog()[0]["ServiceID"] == service_id(&server)).await;
    assert!(server.stop().success());
    testkit::poll::until_true(|| catalog() == json!([])).await;
    assert!(!server.log().contains(&secret) && !server.log().contains("cannot update the service"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_tag_active_follows_the_dr_primary() {
    let consul = Consul::start();
    // With this timeout, a server sends only the changes of its state.
    let start = |name: &'static str| {
        let stanzas = stanza(&consul, "check_timeout = \"1h\"");
        SiteSettings { stanzas, ..SiteSettings::new(name, Storage::File) }.start()
    };
    let (west, mut east): (Site, Site) = tokio::join!(start("west"), start("east"));
    east.join(DR, &west).await;
    shows(&consul, &west[0].server, &["active", "initialized"], "passing").await;
    shows(&consul, &east[0].server, &["dr-secondary", "initialized"], "passing").await;
    west.switch_to(&east).await;
    shows(&consul, &west[0].server, &["dr-secondary", "initialized"], "passing").await;
    shows(&consul, &east[0].server, &["active", "initialized"], "passing").await;

    // A server that stops does not mind that the agent has lost its service.
    let server = &mut east[0].server;
    consul.call(
        "PUT",
        &format!("/v1/agent/service/deregister/{}", service_id(server)),
        &Value::Null,
    );
    assert!(server.stop().success());
    assert!(!server.log().contains("cannot update the service"), "{}", server.log_tail());
}
