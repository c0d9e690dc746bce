//! The outages of `docs/reference/storage/common.md`.

use serde_json::json;
use testkit::poll;

use super::{
    form::{Form, Provider},
    lab::{Lab, STATIC_SEAL},
};
use crate::cluster::store::{Store, StoreKind};

/// A server recovers by itself from an outage while it runs, and from one while it starts.
pub(super) async fn storage_outage(form: Form) {
    let provider = Provider::etcd(form);
    let mut etcd = Store::start(StoreKind::Etcd).await;
    let address = etcd.address();
    let plugin =
        provider.plugin_stanza(&format!("grant \"tcp\" \"db\" {{ address = {address:?} }}"));
    let scheme = if form == Form::Bundled { "http://" } else { "" };
    let storage = format!(
        "storage {:?} {{\n address = \"{scheme}{address}\"\n ha_enabled = false\n}}\n",
        provider.label
    );
    let mut lab = Lab::start(&format!("{plugin}{storage}{STATIC_SEAL}")).await;
    let secret = json!({"n": 2});

    etcd.crash();
    lab.root.write("kv/b", &secret).await.unwrap_err();
    etcd.start_again().await;
    lab.server.until("write again", async |_| lab.root.write("kv/b", &secret).await.is_ok()).await;

    lab.kill();
    etcd.crash();
    let earlier = lab.server.log().len();
    lab.server.launch();
    poll::block_until("the log names the outage", || {
        assert!(lab.server.exit_status().is_err(), "the server does not wait for its storage");
        // A provider notices the outage either in `open` or in its first read.
        let log = lab.server.log().split_off(earlier);
        log.contains("the server waits") || log.contains("retrying until it answers")
    });

    etcd.start_again().await;
    lab.expect_secret().await;
    assert_eq!(lab.root.read("kv/b").await.unwrap().unwrap().data(), Some(&secret));
}
