//! Tests that clients keep their tokens and leases when two sites with their own keys change roles.

use conformance::Direction;
use serde_json::{Value, json};

use super::{
    ledger::Ledger,
    link::DR,
    site::{Site, SiteSettings, Storage},
    transfer::{LARGE_BYTES, is_disconnected},
};
use crate::support::create_token;

/// Number of large secrets. A full copy has all of them.
const LARGE_SECRETS: u64 = 6;
const LEASES: &str = "sys/leases/lookup/auth/token/create";

/// The tokens that clients have got so far.
struct Tokens {
    /// The root token of the first primary, which creates the others.
    root: String,
    valid: Vec<String>,
    revoked: Vec<String>,
}

#[tokio::test]
async fn tokens_and_leases_survive_a_failback_with_rotations_and_a_rekey() {
    let seal =
        format!("seal \"static\" {{ current_key_id = \"a\" current_key = \"{:064}\" }}\n", 7);
    let east = SiteSettings { stanzas: seal, ..SiteSettings::new("east", Storage::File) };
    let (mut west, mut east) = tokio::join!(Site::start("west", Storage::Raft), east.start());
    let mut tokens = Tokens { root: west.token.clone(), valid: Vec::new(), revoked: Vec::new() };
    let mut ledger = Ledger::new(LARGE_BYTES);
    ledger.write(&west, LARGE_SECRETS).await;
    ledger.bytes = 16;
    east.join(DR, &west).await;
    west.token.clone_from(&east.token);
    tokens.issue(&west).await;
    rotate_and_rekey(&mut west).await;
    east.write("sys/rotate", json!({})).await;
    tokens.issue(&west).await;
    let leases = west.client().await.list(LEASES).await.unwrap();
    assert_eq!(leases.len(), 2);
    east.catch_up(DR, &west).await;

    west.kill_all();
    east.promote(DR).await;
    assert_eq!(east.client().await.list(LEASES).await.unwrap(), leases);
    tokens.check(&east).await;
    east.write("sys/rotate", json!({})).await;
    tokens.issue(&east).await;
    ledger.write(&east, 10).await;

    west.restart_all().await;
    west.write("sys/replication/dr/primary/demote", json!({})).await;
    west.write("sys/replication/dr/secondary/update-primary", json!({})).await;
    west.catch_up(DR, &east).await;
    let copied = sent(&west, &east);
    ledger.write(&east, 10).await;
    let leases = east.client().await.list(LEASES).await.unwrap();
    east.switch_to(&west).await;
    assert_eq!(west.client().await.list(LEASES).await.unwrap(), leases);
    tokens.check(&west).await;
    ledger.assert_complete(&west).await;
    let bytes = sent(&west, &east) - copied;
    assert!(bytes < LARGE_BYTES * LARGE_SECRETS as usize, "a full copy has sent {bytes} bytes");

    // At its start, the primary greets the former one, which refers it to itself.
    west.kill_all();
    west.restart_all().await;
    ledger.write(&west, 10).await;
    east.catch_up(DR, &west).await;
    assert!(!west.log().contains("no secondary of this one"), "{}", west.log());
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_returning_primary_keeps_its_unsent_commits_until_an_operator_discards_them() {
    let start = |name| Site::start(name, Storage::File);
    let (mut west, mut east) = tokio::join!(start("west"), start("east"));
    let mut ledger = Ledger::new(16);
    east.join(DR, &west).await;
    west.token.clone_from(&east.token);
    west.link().await.down();
    east.until(DR, "lose its link", is_disconnected).await;
    west.write("kv/data/unsent", json!({"data": {"a": "b"}})).await;
    east.promote(DR).await;
    ledger.write(&east, 10).await;

    west.link().await.reset();
    west.write("sys/replication/dr/primary/demote", json!({})).await;
    west.reports(DR, &["not in the history of the primary", "call update-primary"]).await;
    west.write("sys/replication/dr/secondary/update-primary", json!({})).await;
    west.catch_up(DR, &east).await;
    east.switch_to(&west).await;
    ledger.assert_complete(&west).await;
    assert!(west.client().await.read("kv/data/unsent").await.unwrap().is_none());
}

#[tokio::test]
#[ignore = "slow: tests/run full runs it"]
async fn a_secondary_that_is_away_during_a_planned_switch_follows_the_new_primary() {
    let start = |name| Site::start(name, Storage::File);
    let (west, mut east, mut north) = tokio::join!(start("west"), start("east"), start("north"));
    let mut ledger = Ledger::new(16);
    east.join(DR, &west).await;
    north.join(DR, &west).await;
    north.kill_all();
    ledger.write(&west, 10).await;
    west.switch_to(&east).await;
    ledger.write(&east, 10).await;
    north.restart_all().await;
    north.until(DR, "follow east", |status| status["epoch"] == 2).await;
    north.catch_up(DR, &east).await;
    north.promote(DR).await;
    ledger.assert_complete(&north).await;
}

impl Tokens {
    /// Creates a service token, a batch token, and a token that is revoked at once.
    async fn issue(&mut self, site: &Site) {
        let client = site[site.active().await].with_token(&self.root);
        for kind in ["service", "batch"] {
            let parameters = json!({"type": kind, "policies": ["default"], "ttl": "1h"});
            self.valid.push(create_token(&client, parameters).await);
        }
        let revoked = create_token(&client, json!({"policies": ["default"], "ttl": "1h"})).await;
        site.write("auth/token/revoke", json!({"token": revoked})).await;
        self.revoked.push(revoked);
    }

    async fn check(&self, site: &Site) {
        let node = &site[site.active().await];
        for token in &self.valid {
            let client = node.with_token(token);
            let found = client.read("auth/token/lookup-self").await.unwrap().unwrap();
            if found.data().unwrap()["type"] == "service" {
                client.write("auth/token/renew-self", &json!({})).await.unwrap();
            }
        }
        for token in &self.revoked {
            let error = node.with_token(token).read("auth/token/lookup-self").await.unwrap_err();
            assert_eq!(error.status().map(u16::from), Some(403), "{error}");
        }
    }
}

/// Rotates the keyring of a site with a Shamir seal, and replaces its root key and its unseal key.
async fn rotate_and_rekey(site: &mut Site) {
    site.write("sys/rotate", json!({})).await;
    let shares = json!({"secret_shares": 1, "secret_threshold": 1});
    let nonce = site.write("sys/rotate/root/init", shares).await.data().unwrap()["nonce"].clone();
    let update = json!({"key": site.keys.keys[0], "nonce": nonce});
    let rekeyed = site.write("sys/rotate/root/update", update).await;
    let key = rekeyed.data().and_then(|data| data.pointer("/keys/0")).and_then(Value::as_str);
    site.keys.keys = vec![key.unwrap().to_owned()];
}

/// Returns the number of bytes that two single servers have sent to their secondaries.
fn sent(west: &Site, east: &Site) -> usize {
    west[0].link.received(Direction::Down) + east[0].link.received(Direction::Down)
}
