//! Tests of seals whose settings come from environment variables.

use super::kms::Kms;
use crate::support::{FILE, TestServer, free_address, one_recovery_key};

const KEY: &str = "BAO_STATIC_SEAL_CURRENT_KEY";
const KEY_OF_B: &str = "BAO_STATIC_SEAL_CURRENT_KEY_b";
const SHARED: &str = "the seals \"a\" and \"b\" use the same key";

fn key(digit: char) -> String {
    digit.to_string().repeat(64)
}

fn stanza(name: &str, digit: char) -> String {
    let settings = format!("current_key_id = \"1\" current_key = \"{}\"", key(digit));
    format!("seal \"static\" {{ name = \"{name}\" {settings} }}\n")
}

#[tokio::test]
async fn a_variable_does_not_merge_two_seals_unnoticed() {
    let (a, b) = (stanza("a", '1'), stanza("b", '2'));
    let variables = vec![(KEY, key('3')), (KEY_OF_B, key('3'))];
    let mut server = TestServer::launch_at(free_address(), &format!("{FILE}{a}{b}"), "", variables);
    server.ready().await;
    let keys = server.client(None).init(&one_recovery_key()).await.unwrap();
    server.logged(SHARED).await;
    server.has_seals(&server.client(Some(&keys.root_token)), &["a", "b"]).await;
    server.stop();

    // The seal "b" now has the key of its stanza, although the ID of the key is the same.
    server.variables.pop();
    let records = server.folder().join("data/core/_seals");
    let before = std::fs::read(&records).unwrap();
    std::fs::remove_file(server.folder().join("log")).unwrap();
    server.launch();
    server.until("renew the record", async |_| std::fs::read(&records).unwrap() != before).await;
    server.stop();
    let log = server.log();
    assert!(log.contains(&format!("the seal uses the setting; {KEY_OF_B} replaces it")), "{log}");
    assert!(!log.contains(SHARED) && !log.contains(&key('3')), "{log}");

    // With a wrong key for "a", only the key in the stanza of "b" can unseal the server.
    server.variables = vec![(KEY, key('4'))];
    server.launch();
    server.active().await;
}

#[tokio::test]
async fn a_line_break_after_a_cloud_variable_is_ignored_with_a_warning() {
    let kms = Kms::aws().await;
    let mut variables = kms.variables.clone();
    for (_, value) in &mut variables {
        value.push_str("\r\n");
    }
    variables.push(("AWS_EC2_METADATA_DISABLED", "true".to_owned()));
    variables.push(("PGPASSWORD", "exact\n".to_owned()));
    variables.push(("GOOGLE_CREDENTIALS", "{\n}\n".to_owned()));

    let config = format!("{FILE}{}", kms.stanza(""));
    let server = TestServer::launch_at(free_address(), &config, "", variables);
    server.ready().await;
    server.client(None).init(&one_recovery_key()).await.unwrap();
    server.active().await;

    server.logged("AWS_SECRET_ACCESS_KEY ends with a line break, which bundled providers").await;
    server.logged("PGPASSWORD ends with a line break, which can count as part of the value").await;
    let log = server.log();
    assert!(!log.contains("GOOGLE_CREDENTIALS") && !log.contains("the-secret-key"), "{log}");
}

#[tokio::test]
async fn a_raw_static_key_keeps_its_white_space_in_a_variable_of_any_name() {
    let seal = "seal \"static\" { current_key_id = \"1\" current_key = \"env://AWS_SEAL\" }\n";
    let variables = vec![("AWS_SEAL", format!(" {}\n", "a".repeat(30)))];
    let mut server = TestServer::launch_at(free_address(), &format!("{FILE}{seal}"), "", variables);
    server.ready().await;
    server.client(None).init(&one_recovery_key()).await.unwrap();
    server.stop();

    // This is the same key in hexadecimal.
    server.variables = vec![("AWS_SEAL", format!("20{}0a", "61".repeat(30)))];
    server.launch();
    server.active().await;
}
