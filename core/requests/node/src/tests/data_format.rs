//! The gate for features that older releases would misread. Heartbeats simulate the older standbys.

use activation::cluster_record;
use replication::{Kind, link::DATA_FORMAT};
use serde_json::{Value, json};
use sys::HaNode;

use crate::tests::site::{Site, until};

const ENFORCEMENT: &str = "identity/mfa/login-enforcement/all";

fn heartbeat(site: &Site, data_format: u32) {
    site.node.record_heartbeat(HaNode {
        cluster_address: "https://old:8201".to_owned(),
        data_format,
        ..HaNode::default()
    });
}

async fn enforcement(site: &Site) -> Value {
    let method = site.call("identity/mfa/method/totp", "", json!({"issuer": "a"})).await.unwrap();
    json!({"mfa_method_ids": [method["method_id"]], "auth_method_types": ["userpass"]})
}

async fn assert_blocked(site: &Site, body: &Value, peer: &str) {
    let error = site.call(ENFORCEMENT, "", body.clone()).await.unwrap_err();
    assert!(error.to_string().contains(&format!("newer release on {peer}; upgrade")), "{error}");
    assert_eq!(cluster_record::stored_format(&site.active().barrier).await.unwrap(), 1);
}

#[tokio::test]
async fn an_older_standby_blocks_a_feature_until_it_is_upgraded_or_gone() {
    for is_upgraded in [true, false] {
        let mut site = Site::start("west").await;
        heartbeat(&site, 1);
        let body = enforcement(&site).await;
        assert_blocked(&site, &body, "the standby old:8201").await;
        match is_upgraded {
            true => heartbeat(&site, 2),
            false => site.clock.advance(std::time::Duration::from_secs(31)),
        }
        site.write(ENFORCEMENT, body).await;
        site.restart().await;
        assert_eq!(site.active().format.get(), 2);
    }
}

#[tokio::test]
async fn the_standby_of_a_secondary_blocks_a_feature() {
    let (west, mut east) = (Site::start("west").await, Site::start("east").await);
    east.join(Kind::Dr, &west).await;
    heartbeat(&east, 1);
    let is_known = async || west.active().readers().iter().any(|it| it.format == 1);
    until("the primary knows the standby", is_known).await;
    let peer = "the standby old:8201 of the dr secondary east";
    assert_blocked(&west, &enforcement(&west).await, peer).await;
}

#[tokio::test]
async fn a_format_of_a_later_release_is_refused() {
    let site = Site::start("west").await;
    let transaction = site.active().begin();
    cluster_record::raise_format(&transaction, DATA_FORMAT + 1).await.unwrap();
    site.active().commit(transaction).await.unwrap();
    let error = site.unseal_again().await.err().unwrap();
    assert!(error.with_cause().contains("upgrade this node"), "{error}");
}
