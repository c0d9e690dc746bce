//! The procedures of `docs/seals/` and `docs/reference/seals/common.md`.

use std::{fs, mem, time::Instant};

use client::Client;
use serde_json::json;

use super::{
    form::Form,
    lab::{Kms, Lab, STATIC_SEAL},
};
use crate::support::FILE;

/// The keys and the further settings of two named seals.
const A: (&str, &str) = ("a", "name = \"a\"\n key_id_prefix = \"a\"");
const B: (&str, &str) = ("b", "name = \"b\"\n key_id_prefix = \"b\"\n priority = 2");

/// The server starts without its KMS, whether or not the seal contacts it in `open`.
pub(super) async fn kms_outage_at_startup(form: Form) {
    let kms = Kms::start(form).await;
    let mut lab = Lab::start(&kms.config(&[("a", "")])).await;

    for settings in ["disable_renewal = true", ""] {
        lab.configure(&kms.config(&[("a", settings)]));
        kms.links[0].down();
        lab.await_seal_health(false).await;
        lab.expect_secret().await;
        lab.restart_sealed().await;

        kms.links[0].pass();
        lab.expect_secret().await;
        lab.await_seal_health(true).await;
    }
}

/// The second seal unseals. After the outage, the first one protects a root key from that time.
pub(super) async fn kms_outage_with_a_second_seal(form: Form) {
    let kms = Kms::start(form).await;
    let mut lab = Lab::start(&kms.config(&[A, B])).await;
    lab.await_seals(&["a", "b"]).await;

    kms.links[0].down();
    lab.expect_cold_start().await;
    lab.await_seal_health(false).await;
    lab.root.write("sys/rotate/root", &json!({})).await.unwrap();

    kms.links[0].pass();
    lab.await_seal_health(true).await;
    kms.delete_key("b").await;
    lab.expect_cold_start().await;
}

/// An unsealed server moves to a key with another name, and then to a new key with the same name.
pub(super) async fn lost_key(form: Form) {
    let kms = Kms::start(form).await;
    let mut lab = Lab::start(&kms.config(&[("a", "")])).await;

    kms.delete_key("a").await;
    lab.await_seal_health(false).await;
    lab.reload(&kms.config(&[("b", "")])).await;
    lab.operator("seals rewrap");
    lab.await_seal_health(true).await;
    lab.expect_cold_start().await;

    kms.delete_key("b").await;
    lab.await_seal_health(false).await;
    kms.create_key("b").await;
    lab.operator("seals rewrap");
    lab.await_seal_health(true).await;
    lab.expect_cold_start().await;
}

/// The emergency seal moves a sealed server to a new key.
pub(super) async fn lost_key_while_sealed(form: Form) {
    let kms = Kms::start(form).await;
    let mut lab = Lab::start(&kms.config(&[A])).await;
    let created = lab.operator("seals create -n=1 -t=1 -format=json emergency");
    let key = created["data"]["keys_base64"][0].as_str().unwrap();

    kms.delete_key("a").await;
    lab.configure(&kms.config(&[B]));
    lab.restart_sealed().await;
    let start = Instant::now();
    let state = lab.operator(&format!("unseal -format=json -seal=emergency {key}"));
    // The command waits up to 3 seconds for the new seal.
    let has_timed_out = start.elapsed().as_secs() >= 3;
    assert!(has_timed_out || !state.to_string().contains("does not work"), "{state}");
    lab.await_seals(&["b", "emergency"]).await;

    lab.operator("seals delete emergency");
    lab.await_seals(&["b"]).await;
    lab.expect_cold_start().await;
}

/// The server moves to a new key version when it becomes active, and on `seals rewrap`.
pub(super) async fn key_rotation(form: Form) {
    let kms = Kms::start(form).await;
    let mut lab = Lab::start(&kms.config(&[("a", "")])).await;
    let core = lab.server.folder().join("data/core");
    let files = [core.join("hsm/_barrier-unseal-keys"), core.join("_recovery-key")];
    let stored = || files.each_ref().map(|file| fs::read(file).unwrap());
    let before = stored();

    kms.write("transit/keys/a/rotate", json!({})).await;
    lab.restart().await;
    let is_rewrapped = || stored().iter().zip(&before).all(|(new, old)| new != old);
    lab.server.until("wrap its keys again", async |_| is_rewrapped()).await;
    kms.write("transit/keys/a/config", json!({"min_decryption_version": 2})).await;
    lab.expect_cold_start().await;

    kms.write("transit/keys/a/rotate", json!({})).await;
    lab.operator("seals rewrap");
    kms.write("transit/keys/a/config", json!({"min_decryption_version": 3})).await;
    lab.expect_cold_start().await;
}

/// SIGHUP adds and removes seals, but does not give the only seal another key while it works.
pub(super) async fn added_and_removed_seal(form: Form) {
    let kms = Kms::start(form).await;
    let mut lab = Lab::start(&format!("{STATIC_SEAL}{FILE}")).await;

    lab.reload(&(kms.config(&[A]) + STATIC_SEAL)).await;
    lab.await_seals(&["static", "a"]).await;
    lab.reload(&kms.config(&[A])).await;
    lab.await_seals(&["a"]).await;

    // The rejected key must not protect a new root key.
    lab.reload(&kms.config(&[("b", A.1)])).await;
    lab.root.write("sys/rotate/root", &json!({})).await.unwrap();
    lab.configure(&kms.config(&[A]));
    lab.expect_cold_start().await;

    lab.reload(&kms.config(&[A, B])).await;
    lab.await_seals(&["a", "b"]).await;
    lab.reload(&kms.config(&[B])).await;
    lab.await_seals(&["b"]).await;
    kms.delete_key("a").await;
    lab.expect_cold_start().await;
}

/// The server migrates from Shamir to a KMS key, to another key, and back to Shamir.
pub(super) async fn migration(form: Form) {
    let kms = Kms::start(form).await;
    let mut lab = Lab::start(FILE).await;

    migrate(&mut lab, &kms.config(&[("a", "")])).await;
    lab.expect_cold_start().await;

    migrate(&mut lab, &kms.config(&[("a", "disabled = true"), ("b", "")])).await;
    kms.delete_key("a").await;
    lab.configure(&kms.config(&[("b", "")]));
    lab.expect_cold_start().await;

    migrate(&mut lab, &kms.config(&[("b", "disabled = true")])).await;
    kms.delete_key("b").await;
    lab.configure(FILE);
    lab.restart().await;
    lab.operator(&format!("unseal {}", lab.key));
    lab.expect_secret().await;
}

async fn migrate(lab: &mut Lab, providers: &str) {
    lab.configure(providers);
    lab.restart().await;
    lab.operator(&format!("unseal -migrate {}", lab.key));

    let is_done = async |client: &Client| {
        let status = client.read("sys/seal-status").await.unwrap().unwrap();
        status.member("migration") == Some(&json!(false))
    };
    lab.server.until("finish the migration", is_done).await;
}

/// SIGHUP applies a new token in the stanza, before or after the old one is revoked.
pub(super) async fn rotated_token(form: Form) {
    let mut kms = Kms::start(form).await;
    let mut lab = Lab::start(&kms.config(&[("a", "")])).await;

    let second = kms.create_token().await;
    let first = mem::replace(&mut kms.token, second);
    lab.reload(&kms.config(&[("a", "")])).await;
    kms.revoke(&first).await;
    lab.root.write("sys/rotate/root", &json!({})).await.unwrap();

    kms.revoke(&kms.token).await;
    lab.await_seal_health(false).await;
    kms.token = kms.create_token().await;
    lab.reload(&kms.config(&[("a", "")])).await;
    lab.await_seal_health(true).await;
    lab.root.write("sys/rotate/root", &json!({})).await.unwrap();

    lab.expect_cold_start().await;
    assert!(![first, kms.token].iter().any(|token| lab.server.log().contains(token)));
}

/// A new token in a file needs no signal, even if the server has started with a revoked one.
pub(super) async fn rotated_token_file(form: Form) {
    let mut kms = Kms::start(form).await;
    let file = kms.files.path().join("token");
    fs::write(&file, &kms.token).unwrap();
    kms.token = format!("file://{}", file.display());
    let mut lab = Lab::start(&kms.config(&[("a", "")])).await;

    kms.revoke(&fs::read_to_string(&file).unwrap()).await;
    lab.await_seal_health(false).await;
    fs::write(&file, kms.create_token().await).unwrap();
    lab.await_seal_health(true).await;

    kms.revoke(&fs::read_to_string(&file).unwrap()).await;
    lab.restart_sealed().await;
    fs::write(&file, kms.create_token().await).unwrap();
    lab.expect_secret().await;
}

/// A seal that cannot open again is only reported, as long as its running instance works.
#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_token_file_is_only_reported() {
    // The plugin reads the file for each request, so its running instance would fail too.
    let mut kms = Kms::start(Form::Bundled).await;
    let file = kms.files.path().join("token");
    let token = mem::replace(&mut kms.token, format!("file://{}", file.display()));
    fs::write(&file, &token).unwrap();
    let mut lab = Lab::start(&kms.config(&[("a", "")])).await;

    fs::remove_file(&file).unwrap();
    lab.await_seal_health(false).await;
    lab.operator(&format!("raft snapshot save {}", file.with_extension("snap").display()));
    lab.root.write("sys/rotate/root", &json!({})).await.unwrap();
    let rekey = lab.operator("rekey -target=recovery -init -n=1 -t=1 -format=json");
    let nonce = rekey["nonce"].as_str().unwrap();
    let done =
        lab.operator(&format!("rekey -target=recovery -format=json -nonce={nonce} {}", lab.key));
    done["keys"][0].as_str().unwrap().clone_into(&mut lab.key);

    kms.token = token;
    lab.reload(&kms.config(&[("b", "")])).await;
    assert!(lab.server.log().contains("the changed seal cannot decrypt the root key"));

    lab.reload(&kms.config(&[("a", "")])).await;
    lab.await_seal_health(true).await;
    lab.expect_cold_start().await;
}
