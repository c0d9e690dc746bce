//! Test of a server with two seals of one type, whose keys come from environment variables.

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
