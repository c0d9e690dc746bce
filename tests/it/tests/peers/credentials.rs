//! Tests of the life of a join token, and of everything that the cluster must refuse.

use std::fs;

use client::ApiRequest;
use enrollment::Proof;
use futures_util::future::join_all;
use peering::{ADMIT, CHECK_IN, Credential, CredentialError, ENROLL, Envelope};
use serde_json::{Value, json};

use super::machine::{Founder, Machine, PATIENCE, SHARED_NAME, STATIC_SEAL, create, refused};
use crate::support::{FILE, TestServer, create_token};

const AUDIT: &str = "audit \"file\" \"main\" { options { file_path = \"{folder}/audit\" } }\n";

#[test]
fn a_pasted_credential_is_read_and_a_damaged_one_is_refused() {
    let credential = Credential::generate("cluster", vec!["https://[::1]:8200".to_owned()]);
    let text = credential.encode().expose().clone();
    let (start, end) = text.split_at(60);
    for pasted in [
        format!("\u{feff}\"{text}\"\r\n"),
        format!("'{start}\r\n  {end}'"),
        format!("│ {start} │\n│ {end} │"),
        format!("peer_credential    {start}\\\n{end}"),
    ] {
        assert_eq!(Credential::parse(&pasted).unwrap().encode().expose(), &text);
    }
    for at in "srpeer1_".len()..text.len() {
        assert_eq!(Credential::parse(&text[..at]).unwrap_err(), CredentialError::Damaged);
        let other = if &text[at..=at] == "A" { "B" } else { "A" };
        let changed = format!("{}{other}{}", &text[..at], &text[at + 1..]);
        assert_eq!(Credential::parse(&changed).unwrap_err(), CredentialError::Damaged);
    }
    for foreign in ["", "s.a-token", &text.repeat(100)] {
        assert_eq!(Credential::parse(foreign).unwrap_err(), CredentialError::Foreign);
    }
}

#[tokio::test]
async fn one_machine_wins_a_credential_and_may_repeat() {
    let cluster = Founder::on_raft(Machine::new("first"), AUDIT).await;
    let text = cluster.run("operator peer create -field=peer_credential").unwrap();
    let credential = Credential::parse(&text).unwrap();
    let machines: Vec<_> = (0..12).map(|number| Machine::new(&format!("racer-{number}"))).collect();
    let results = join_all(machines.iter().map(|machine| machine.enroll(&credential))).await;
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 1);
    let winner = &machines[results.iter().position(Result::is_ok).unwrap()];
    let id = &winner.node.node_id;
    let used = format!("another machine has already used the join token, as the node \"{id}\"");
    for (machine, result) in machines.iter().zip(results).filter(|(_, result)| result.is_err()) {
        refused(result, &used);
        assert!(!machine.has_files());
    }

    // The same names do not help without the winner's key.
    let mut twin = Machine::new(id);
    twin.node = winner.node.clone();
    refused(twin.enroll(&credential).await, &used);
    let certificate = fs::read(winner.folder.cert_file()).unwrap();
    fs::remove_file(winner.folder.cert_file()).unwrap();
    let proof = Proof::Credential(&credential);
    enrollment::preview(&winner.folder, proof, false, &PATIENCE).await.unwrap();
    winner.enroll(&credential).await.unwrap();
    assert_eq!(fs::read(winner.folder.cert_file()).unwrap(), certificate);

    let listed = cluster.run("operator peer list").unwrap();
    let row = listed.lines().find(|line| line.starts_with(&credential.id())).unwrap();
    assert!(row.contains("spent") && row.ends_with(id.as_str()), "{listed}");
    assert_eq!(cluster.root.list("sys/peers/nodes").await.unwrap(), ["first", id]);
    let audit = fs::read_to_string(cluster.first.server.folder().join("audit")).unwrap();
    assert_eq!(audit.matches("another machine has already used").count(), 12);
    for log in [audit, cluster.first.server.log()] {
        assert!(!log.contains(text.trim()) && !log.contains("PRIVATE KEY"));
    }
}

#[tokio::test]
async fn expired_revoked_unknown_and_foreign_credentials_are_refused() {
    let start = || Founder::on_raft(Machine::new("first"), "");
    let (cluster, other) = tokio::join!(start(), start());
    let (machine, url) = (Machine::new("new"), &cluster.first.node.api_addr);
    let short = create(&cluster.root, json!({"ttl": "1s"})).await;
    let is_expired = async |_: &_| cluster.run("operator peer list").unwrap().contains("expired");
    cluster.first.until("let the credential expire", is_expired).await;
    refused(machine.enroll(&short).await, "has expired at ");

    let revoked = cluster.credential().await;
    let whole = revoked.encode().expose().clone();
    refused(cluster.run(&format!("operator peer revoke {}", &whole[..70])), "incomplete");
    let output = cluster.run(&format!("operator peer revoke {whole}")).unwrap();
    assert_eq!(output.trim(), format!("Success! Revoked the join token: {}", revoked.id()));
    refused(machine.enroll(&revoked).await, "was revoked; create a new one");
    refused(cluster.run("operator peer revoke 0123"), "no join token with this ID");
    refused(cluster.run("operator peer revoke 0123"), "Error revoking the join token");

    let invented = Credential::generate(revoked.cluster_id(), vec![url.clone()]);
    refused(machine.enroll(&invented).await, "does not know this join token");
    let foreign = create(&other.root, json!({"addresses": [url]})).await;
    refused(machine.enroll(&foreign).await, &format!("{url} belongs to another cluster"));
    assert!(!machine.has_files());

    // An address that has passed to another cluster does not hide the right one.
    let both = json!({"addresses": [other.first.node.api_addr, url]});
    let credential = create(&cluster.root, both).await;
    let enrolled = machine.enroll(&credential).await.unwrap();
    // A revocation stops a join that has begun.
    cluster.run(&format!("operator peer revoke {}", credential.id())).unwrap();
    let again = ApiRequest::delete(format!("sys/peers/credentials/{}", credential.id()));
    let reply = cluster.root.send(&again).await.unwrap();
    assert!(
        reply
            .header_warning()
            .unwrap()
            .contains("certificate that the node has received stays valid")
    );
    let checked = enrollment::check_in(&machine.folder, &enrolled).await;
    refused(checked.map_err(|error| error.to_string()), "is not enrolled");
    refused(cluster.run("operator peer create -ttl=16m"), "not be longer than 15m");
    refused(cluster.run("operator peer create -join-address=a/b"), "is not a URL");
}

#[tokio::test]
async fn mistakes_of_a_new_node_do_not_spend_the_credential() {
    let cluster = Founder::on_raft(Machine::new("first"), STATIC_SEAL).await;
    let (credential, first) = (cluster.credential().await, &cluster.first.node);
    let mut machine = Machine::new("first");
    refused(machine.enroll(&credential).await, "operator raft remove-peer first");
    machine.node.node_id = "second".to_owned();
    let valid = machine.node.clone();
    machine.node.api_addr.clone_from(&first.api_addr);
    refused(machine.enroll(&credential).await, "already has the address");
    machine.node = valid.clone();
    machine.node.cluster_addr.clone_from(&first.cluster_addr);
    refused(machine.enroll(&credential).await, "already has the address");
    machine.node = valid.clone();
    machine.node.names = vec!["*.example.com".to_owned()];
    refused(machine.enroll(&credential).await, "is not a host name");
    machine.node = valid;
    let reserved = create(&cluster.root, json!({"node_id": "third"})).await;
    refused(machine.enroll(&reserved).await, "only for the node \"third\"");

    let proof = Proof::Credential(&credential);
    let preview = |witness| enrollment::preview(&machine.folder, proof, witness, &PATIENCE);
    let data = preview(false).await.unwrap().settings;
    let witness = preview(true).await.unwrap().settings;
    assert_eq!(data.seal.as_ref().unwrap().secret_names, ["current_key"]);
    assert_eq!((data.storage.kind.as_str(), &data.tls_names[0][..]), ("raft", SHARED_NAME));
    assert!(witness.seal.is_none() && witness.tls_names.is_empty());
    assert!(!machine.has_files());
    assert_eq!(machine.enroll(&credential).await.unwrap().settings, data);

    // A repeat may correct a name, and leaves one record.
    machine.node.node_id = "corrected".to_owned();
    machine.enroll(&credential).await.unwrap();
    assert_eq!(cluster.root.list("sys/peers/nodes").await.unwrap(), ["corrected", "first"]);
}

#[tokio::test]
async fn requests_without_a_secret_store_nothing_and_get_no_certificate() {
    let cluster = Founder::on_raft(Machine::new("first"), STATIC_SEAL).await;
    let (nobody, real) = (cluster.first.client(""), cluster.credential().await);
    let index = async || {
        let leader = nobody.read("sys/leader").await.unwrap().unwrap();
        leader.member("raft_committed_index").unwrap().as_u64().unwrap()
    };
    let before = index().await;
    let mut guessed = Credential::generate(real.cluster_id(), real.addresses().to_vec()).ticket();
    for id in [real.id(), "first".to_owned(), String::new(), "../config".to_owned()] {
        guessed.id = id;
        for path in [ENROLL, CHECK_IN, ADMIT] {
            let request = guessed.request(path, &()).unwrap();
            let long =
                Envelope { message: "A".repeat(100_000), ..guessed.request(path, &()).unwrap() };
            for body in [json!(request), json!(long), json!({}), json!({"message": [1]})] {
                let reply = nobody.send(&ApiRequest::put(path, body)).await.unwrap();
                assert_eq!(reply.status.as_u16(), 400, "{path}: {}", reply.text);
            }
        }
    }
    // A few writes of the server's own maintenance may fall into this time.
    assert!(index().await < before + 6);
    assert_eq!(cluster.root.list("sys/peers/nodes").await.unwrap(), ["first"]);

    let policy = json!({"policy": r#"path "sys/peers/*" { capabilities = ["update", "read"] }"#});
    cluster.root.write("sys/policies/acl/no-sudo", &policy).await.unwrap();
    let token = create_token(&cluster.root, json!({"policies": ["no-sudo"]})).await;
    for token in ["", &token] {
        refused(cluster.first.run(token, "operator peer create"), "permission denied");
        refused(cluster.first.run(token, "read sys/peers/config"), "permission denied");
    }
}

#[tokio::test]
async fn the_cluster_stores_no_secret_setting_and_a_limited_number_of_credentials() {
    let cluster = Founder::on_raft(Machine::new("first"), "").await;
    let write = async |path: &str, body: Value| {
        cluster.root.write(&format!("sys/peers/{path}"), &body).await.map_err(|it| it.to_string())
    };
    let seal = json!({"seal": {"kind": "pkcs11", "settings": {"pin": "1234"}}});
    refused(write("config", seal).await, "the setting pin is secret");
    let key = peering::Authority::generate().unwrap().to_pem();
    refused(write("config", json!({"authority_key": key.expose()})).await, "another certificate");
    refused(write("config", json!({"ca_pem": ""})).await, "the certificate of this key");
    assert!(!cluster.run("read -format=json sys/peers/config").unwrap().contains("PRIVATE KEY"));
    assert!(!cluster.first.server.folder().join("peer/authority-key.pem").exists());

    // The last one replaces the credential that the first node has spent.
    for _ in 0..100 {
        write("credentials", json!({})).await.unwrap();
    }
    refused(write("credentials", json!({})).await, "100 unused join tokens");
    assert_eq!(cluster.root.list("sys/peers/credentials").await.unwrap().len(), 100);

    let (_server, single, _) = TestServer::unsealed(FILE).await;
    let created = enrollment::create_credential(&single).await;
    refused(created.map_err(|error| error.to_string()), "has no HA lock");
}

#[tokio::test]
async fn a_restore_revives_no_credential_and_forgets_no_node() {
    let cluster = Founder::on_raft(Machine::new("first"), "").await;
    Machine::new("removed").enroll(&cluster.credential().await).await.unwrap();
    let (spent, revoked) = (cluster.credential().await, cluster.credential().await);
    let file = cluster.first.server.folder().join("a.snap").display().to_string();
    cluster.run(&format!("operator snapshot save {file}")).unwrap();
    cluster.run("operator rotate").unwrap();
    Machine::new("newer").enroll(&spent).await.unwrap();
    cluster.run(&format!("operator peer revoke {}", revoked.id())).unwrap();
    cluster.run("delete sys/peers/nodes/removed").unwrap();
    cluster.run("write sys/peers/config snapshot_folder=/changed").unwrap();

    cluster.run(&format!("operator snapshot restore {file}")).unwrap();
    refused(Machine::new("other").enroll(&spent).await, "has already used");
    refused(Machine::new("other").enroll(&revoked).await, "was revoked");
    assert_eq!(cluster.root.list("sys/peers/nodes").await.unwrap(), ["first", "newer"]);
    assert!(cluster.run("read sys/peers/config").unwrap().contains("/changed"));
}

#[tokio::test]
async fn a_restore_repairs_a_malformed_record_of_the_peers() {
    let cluster = Founder::on_raft(Machine::new("first"), "\nraw_storage_endpoint = true\n").await;
    let file = cluster.first.server.folder().join("a.snap").display().to_string();
    cluster.run(&format!("operator snapshot save {file}")).unwrap();
    cluster.run("write sys/raw/core/peers/config value=malformed").unwrap();
    cluster.run("read sys/peers/config").unwrap_err();
    cluster.run(&format!("operator snapshot restore {file}")).unwrap();
    cluster.run("read sys/peers/config").unwrap();
}
