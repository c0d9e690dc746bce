//! Tests of a seal plugin whose service rejects its credentials.

use std::{fs, path::Path, time::SystemTime};

use crate::{
    plugin::projects::{Projects, plugin_stanza},
    support::{FILE, TestServer, one_recovery_key},
};

/// Starts a server with the C template of a seal, which rejects unwraps while `flag` exists.
async fn rejected(projects: &Projects, flag: &Path, declared: &str) -> TestServer {
    let check = "  uint8_t want[TAG], differ = 0;";
    let rejection = format!(
        "FILE *flag = fopen({flag:?}, \"r\");
         if (flag) {{ fclose(flag); answer(call, SR_UNAUTHENTICATED, \"wrong PIN\", NULL); return; }}
         {check}"
    );
    let key_id = "} else if (named(settings[i], \"key_id\")";
    let accept_pin = format!("}} else if (named(settings[i], \"pin\")) {{ {key_id}");
    let settings = r#"\"settings\":["#;
    let declaration = format!("{}{settings}", declared.replace('"', "\\\""));
    let changes = [(check, &*rejection), (key_id, &accept_pin), (settings, &declaration)];
    let file = projects.modified("seal", "seal.c", &changes);

    fs::write(projects.path("key"), "ab".repeat(32)).unwrap();
    let plugin = plugin_stanza("seal", "hsm", Path::new(&file), "trust = \"full\"");
    let key = format!("file://{}", projects.path("key").display());
    let seal = format!("seal \"hsm\" {{\n key_id = \"a\"\n key = {key:?}\n pin = \"1234\"\n}}\n");
    let mut server = TestServer::with_config(&format!("{FILE}{plugin}{seal}")).await;
    server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;

    server.stop();
    fs::write(flag, "").unwrap();
    server.start_again().await;
    server.logged("auto unseal failed: seal: wrong PIN").await;
    fs::remove_file(flag).unwrap();
    server
}

#[tokio::test]
async fn the_log_says_once_that_the_attempts_have_ended() {
    let projects = Projects::new();
    let declared = r#""retry_rejected_credentials":false,"#;
    let server = rejected(&projects, &projects.path("flag"), declared).await;

    let log = server.log();
    let (_first_run, log) = log.rsplit_once("plugin loaded").unwrap();
    assert_eq!(log.matches("which are not tried again").count(), 1, "{log}");
    assert!(!log.contains("retry"), "{log}");

    let key = fs::File::open(projects.path("key")).unwrap();
    key.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    server.active().await;
}

#[tokio::test]
async fn a_declaration_wins_over_the_name_of_a_setting() {
    let projects = Projects::new();
    let declared = r#""retry_rejected_credentials":true,"#;
    let server = rejected(&projects, &projects.path("flag"), declared).await;

    server.active().await;
    assert!(!server.log().contains("not tried again"));
}
