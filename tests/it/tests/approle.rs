//! Tests of `approle` and of token roles on a real server, also with `vault agent`.

use std::{
    fs,
    process::{Command, Stdio},
};

use client::{ApiRequest, Client};
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::support::{KillOnDrop, RAFT, TestServer, binary, mount_kv};

/// Configuration of the agent. It gets its secret ID wrapped, and renders a secret into a file.
const AGENT: &str = r#"
vault { address = "{address}" }
auto_auth {
  method "approle" {
    config = {
      role_id_file_path = "role-id"
      secret_id_file_path = "secret-id"
      secret_id_response_wrapping_path = "auth/approle/role/app/secret-id"
    }
  }
  sink "file" { config = { path = "token" } }
}
template {
  destination = "rendered"
  contents = "{{ with secret \"kv/app\" }}{{ .Data.password }}{{ end }}"
}
"#;

/// Enables `approle` with the role `app`, whose role ID is `id`.
async fn enable(root: &Client, mut role: Value) {
    role["role_id"] = "id".into();
    root.write("sys/auth/approle", &json!({"type": "approle"})).await.unwrap();
    root.write("auth/approle/role/app", &role).await.unwrap();
}

async fn secret_id(root: &Client, parameters: Value) -> String {
    let created = root.write("auth/approle/role/app/secret-id", &parameters).await.unwrap();
    created.data().unwrap()["secret_id"].as_str().unwrap().to_owned()
}

/// Returns `auth` of a login, or the status of its error.
async fn login(client: &Client, secret_id: &str) -> Result<Value, u16> {
    let body = json!({"role_id": "id", "secret_id": secret_id});
    match client.write("auth/approle/login", &body).await {
        Ok(reply) => Ok(reply.member("auth").unwrap().clone()),
        Err(error) => Err(error.status().unwrap_or_else(|| panic!("{error}")).as_u16()),
    }
}

#[tokio::test]
async fn concurrent_logins_get_only_the_uses_of_their_secret_id() {
    let (server, root, _) = TestServer::unsealed(RAFT).await;
    enable(&root, json!({})).await;
    let unlimited = json!({"user_lockout_config": {"lockout_disable": true}});
    root.write("sys/auth/approle/tune", &unlimited).await.unwrap();
    // Creating a client blocks the thread, which must not delay the other logins.
    let client = server.client(None);
    for kind in ["service", "batch"] {
        root.write("auth/approle/role/app", &json!({ "token_type": kind })).await.unwrap();
        for (num_uses, admitted) in [(1, 1), (3, 3), (0, 24)] {
            let secret = secret_id(&root, json!({ "num_uses": num_uses })).await;
            let results = join_all((0..24).map(|_| login(&client, &secret))).await;
            let refused: Vec<_> = results.into_iter().filter_map(Result::err).collect();
            assert_eq!(refused, vec![400; 24 - admitted], "{kind} tokens, {num_uses} uses");
        }
    }
}

#[tokio::test]
async fn vault_agent_logs_in_renders_a_secret_and_logs_in_again() {
    let (server, root) = TestServer::dev().await;
    mount_kv(&root).await;
    enable(&root, json!({"token_policies": "app", "token_ttl": 4, "secret_id_ttl": "1h"})).await;
    let policy = json!({"policy": r#"path "kv/app" { capabilities = ["read"] }"#});
    root.write("sys/policies/acl/app", &policy).await.unwrap();
    root.write("kv/app", &json!({"password": "first"})).await.unwrap();
    let wrapping = root.with_wrap_ttl("10m");
    let wrapped = wrapping.write("auth/approle/role/app/secret-id", &json!({})).await.unwrap();
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    let token = wrapped.member("wrap_info").unwrap()["token"].as_str().unwrap();
    fs::write(file("role-id"), "id\n").unwrap();
    fs::write(file("secret-id"), token).unwrap();
    fs::write(file("agent.hcl"), AGENT.replace("{address}", &server.url())).unwrap();
    let mut command = Command::new("vault");
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", folder.path());
    command.args(["agent", "-config=agent.hcl"]).current_dir(folder.path());
    let _agent = KillOnDrop(command.stdout(Stdio::null()).spawn().unwrap());
    let text = |name: &str| fs::read_to_string(file(name)).unwrap_or_default();
    let is_ready = async |_: &Client| text("rendered") == "first" && !text("token").is_empty();
    server.until("serve the agent", is_ready).await;
    let first = text("token");
    root.write("kv/app", &json!({"password": "second"})).await.unwrap();
    root.write("sys/leases/revoke-prefix/auth/approle/login", &json!({})).await.unwrap();
    let is_renewed = async |_: &Client| text("rendered") == "second" && text("token") != first;
    server.until("let the agent log in again", is_renewed).await;
}

#[tokio::test]
async fn the_command_line_reads_the_ids_as_people_save_them() {
    let (server, root) = TestServer::dev().await;
    enable(&root, json!({"token_policies": "app"})).await;
    let (home, secret) = (tempfile::tempdir().unwrap(), secret_id(&root, json!({})).await);
    let utf16: Vec<u8> =
        format!("\u{feff}{secret}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(home.path().join("secret"), utf16).unwrap();
    fs::write(home.path().join("role"), "\u{feff}id \r\n").unwrap();
    let run = |line: &str| {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", home.path()).env("STRONGROOM_ADDR", server.url());
        let output = command.current_dir(home.path()).args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    run("login -method=approle -path=other mount=approle role_id=@role secret_id=@secret");
    let shown: Value = serde_json::from_str(&run("token lookup -format=json")).unwrap();
    assert_eq!(shown["data"]["meta"], json!({"role_name": "app"}));
    assert!(run("auth help approle").contains("secret_id=ID"));
}

#[tokio::test]
async fn a_deleted_role_leaves_only_the_record_of_its_removal() {
    let config = "storage \"inmem\" {}\nraw_storage_endpoint = true\n";
    let (server, root, _) = TestServer::unsealed(config).await;
    enable(&root, json!({"secret_id_ttl": "1h"})).await;
    join_all((0..70).map(|_| secret_id(&root, json!({})))).await;
    let mount = root.read("sys/auth/approle").await.unwrap().unwrap();
    let folder = format!("sys/raw/auth/{}", mount.data().unwrap()["uuid"].as_str().unwrap());
    let names = async || {
        root.send(&ApiRequest::list(&folder)).await.unwrap().data().unwrap()["keys"].clone()
    };
    assert!(names().await.as_array().unwrap().contains(&json!("role/")));
    root.delete("auth/approle/role/app").await.unwrap();
    server.until("delete the secret IDs", async |_| names().await == json!(["removals/"])).await;
}

#[tokio::test]
async fn the_configuration_sets_the_lockout_and_a_variable_disables_it() {
    let config = format!(
        "{}user_lockout \"all\" {{ lockout_threshold = 1 }}
        user_lockout \"approle\" {{ lockout_threshold = 2 }}\n",
        crate::support::FILE
    );
    let (mut server, root, keys) = TestServer::unsealed(&config).await;
    enable(&root, json!({"secret_id_num_uses": 9})).await;
    let secret = secret_id(&root, json!({})).await;
    // Tuning another rule keeps the threshold of the configuration.
    let longer = json!({"user_lockout_config": {"lockout_duration": "1h"}});
    root.write("sys/auth/approle/tune", &longer).await.unwrap();
    for (given, want) in [("x", Some(400)), (&secret, None), ("x", Some(400)), ("x", Some(400))] {
        assert_eq!(login(&server.client(None), given).await.err(), want);
    }
    assert_eq!(login(&server.client(None), &secret).await, Err(403));
    let locked = root.read("sys/locked-users").await.unwrap().unwrap();
    let mount = &locked.data().unwrap()["by_namespace"][0]["mount_accessors"][0];
    assert_eq!(mount["alias_identifiers"], json!(["id"]));
    server.variables.push(("VAULT_DISABLE_USER_LOCKOUT", "true".to_owned()));
    server.restart().await;
    server.unseal(&keys).await;
    login(&server.client(None), &secret).await.unwrap();
}

#[tokio::test]
async fn a_token_role_gives_an_entity_and_a_path_for_revocations() {
    let (server, root) = TestServer::dev().await;
    let role =
        json!({"allowed_entity_aliases": "Job-*", "allowed_policies": "a", "path_suffix": "v1"});
    root.write("auth/token/roles/jobs", &role).await.unwrap();
    let create = async |alias: &str| {
        let created = root.write("auth/token/create/jobs", &json!({ "entity_alias": alias })).await;
        created.map(|reply| reply.member("auth").unwrap().clone())
    };
    assert_eq!(create("admin").await.unwrap_err().errors(), ["invalid 'entity_alias' value"]);
    let old = create("job-1").await.unwrap();
    root.write("auth/token/roles/jobs", &json!({"path_suffix": "v2"})).await.unwrap();
    let new = create("JOB-1").await.unwrap();
    assert_eq!(old["entity_id"], new["entity_id"]);
    root.write("sys/leases/revoke-prefix/auth/token/create/jobs/v1", &json!({})).await.unwrap();
    let works = async |auth: &Value| {
        server.client(auth["client_token"].as_str()).read("auth/token/lookup-self").await.is_ok()
    };
    assert!(!works(&old).await && works(&new).await);
    let entity = format!("identity/entity/id/{}", new["entity_id"].as_str().unwrap());
    root.write(&entity, &json!({"disabled": true})).await.unwrap();
    assert!(!works(&new).await && create("job-1").await.is_err());
}
