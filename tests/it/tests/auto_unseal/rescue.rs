//! Tests that a running server notices a seal that could not unseal it, and that one command helps.

use std::{fs, process::Command};

use client::{ApiRequest, Client, InitRequest};
use serde_json::json;

use super::{kms::Kms, services::Service};
use crate::support::{
    FILE, TestServer, Variables, binary, create_token, free_address, mount_kv, one_recovery_key,
};

const OFTEN: &str =
    " health_check_interval = \"200ms\"\n health_check_interval_unhealthy = \"200ms\"\n";
const WRAPPED: &str = "hsm/_barrier-unseal-keys";

struct Lab {
    server: TestServer,
    token: String,
}

impl Lab {
    async fn start(stanza: &str, variables: Variables) -> Self {
        let text = format!("{FILE}{}", stanza.replacen("{\n", &format!("{{\n{OFTEN}"), 1));
        let server = TestServer::launch_at(free_address(), &text, "", variables);
        server.ready().await;
        let token = server.client(None).init(&one_recovery_key()).await.unwrap().root_token;
        server.active().await;
        let lab = Self { server, token };
        mount_kv(&lab.root()).await;
        lab.root().write("kv/a", &json!({"n": 1})).await.unwrap();
        lab
    }

    fn root(&self) -> Client {
        self.server.client(Some(&self.token))
    }

    /// Runs `strongroom operator`, and checks its exit code and a part of its output.
    fn operator(&self, arguments: &str, code: i32, part: &str) {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", self.server.folder());
        command.env("STRONGROOM_ADDR", self.server.url()).env("STRONGROOM_TOKEN", &self.token);
        command.current_dir(self.server.folder()).arg("operator").args(arguments.split(' '));
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.code() == Some(code) && text.contains(part), "{arguments}: {text}");
    }

    fn stored(&self, name: &str) -> Vec<u8> {
        fs::read(self.server.folder().join("data/core").join(name)).unwrap()
    }

    /// Changes a few bits in the value of an entry, which its file has in base64.
    fn damage(&self, name: &str) {
        let mut file = self.stored(name);
        let at = br#"{"Value":""#.len() + if name == "_seal-config" { 0 } else { 30 };
        file[at] = if file[at] == b'A' { b'B' } else { b'A' };
        let (new, core) =
            (self.server.folder().join("new"), self.server.folder().join("data/core"));
        fs::write(&new, file).unwrap();
        fs::rename(new, core.join(name)).unwrap();
    }

    async fn until_failing(&self, is_failing: bool) {
        let reports = async |client: &Client| {
            let health = client.health().await.unwrap();
            assert_eq!(health.status, 200);
            let parts = ["\"seal_healthy\":false", "do not restart", "operator seals rewrap"];
            parts.iter().all(|part| health.text.contains(part) == is_failing)
        };
        self.server.until("report the health of its seal", reports).await;
    }

    /// Checks that all reports show the fault, and that the rewrap ends it.
    async fn rescue(&self) {
        self.operator("verify", 3, "operator seals rewrap");
        self.until_failing(true).await;
        self.operator("raft snapshot save a.snap", 2, "no seal opens it");
        self.operator("seals rewrap", 0, "Success!");
        self.until_failing(false).await;
        self.operator("verify", 0, "Success!");
    }

    /// Restarts without the key of `seal-07` and without snapshots, and unseals with an emergency key.
    async fn replace_lost_seal(&mut self) {
        let split = json!({"secret_shares": 1, "secret_threshold": 1});
        let created = self.root().write("sys/seals/emergency", &split).await.unwrap();
        let key = created.data().unwrap()["keys"][0].as_str().unwrap();

        let text = fs::read_to_string(self.server.config()).unwrap();
        let text = text.replace("seal-07", "seal-08").replace(&"07".repeat(32), &"08".repeat(32));
        fs::write(self.server.config(), text).unwrap();
        self.server.kill_and_restart().await;
        for file in fs::read_dir(self.server.folder().join("daily")).into_iter().flatten() {
            fs::remove_file(file.unwrap().path()).unwrap();
        }

        self.operator(&format!("unseal -seal=emergency {key}"), 0, "");
        self.until_only_new_seal().await;
    }

    async fn until_only_new_seal(&self) {
        let is_replaced = async |_: &Client| {
            let reply = self.root().send(&ApiRequest::get("sys/seals")).await.unwrap();
            reply.text.contains("seal-08") && !reply.text.contains("seal-07")
        };
        self.server.until("replace its seal", is_replaced).await;
    }

    async fn schedule(&self) {
        let folder = self.server.folder().join("daily");
        fs::create_dir(&folder).unwrap();
        let schedule = json!({"interval": "24h", "path_prefix": folder});
        self.root().write("sys/storage/raft/snapshot-auto/config/daily", &schedule).await.unwrap();
    }

    async fn until_scheduled(&self, field: &str, part: &str) {
        let is_shown = async |_: &Client| {
            let status = self.root().read("sys/storage/raft/snapshot-auto/status/daily").await;
            status.unwrap().unwrap().data().unwrap()[field].to_string().contains(part)
        };
        self.server.until(&format!("report {part}"), is_shown).await;
    }

    async fn restart(&mut self) {
        self.server.kill_and_restart().await;
        self.server.active().await;
        assert_eq!(self.root().read("kv/a").await.unwrap().unwrap().data().unwrap()["n"], 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_key_protects_nothing_until_an_operator_accepts_it() {
    let kms = Lab::start(&static_seal(&"07".repeat(32)), Vec::new()).await;
    let write = async |path: &str, body| drop(kms.root().write(path, &body).await.unwrap());
    write("sys/mounts/transit", json!({"type": "transit"})).await;
    write("transit/keys/seal", json!({})).await;
    // The second key then has another ID, like a rotated one.
    write("transit/keys/seal/rotate", json!({})).await;
    let stanza = transit_seal(&kms.server, &kms.token);
    let mut lab = Lab::start(&stanza, Vec::new()).await;
    lab.operator("verify", 0, "Success!");
    lab.operator("raft snapshot save old.snap", 0, "");
    let wrapped = lab.stored(WRAPPED);

    write("transit/keys/seal/config", json!({"deletion_allowed": true})).await;
    kms.root().delete("transit/keys/seal").await.unwrap();
    lab.until_failing(true).await;
    lab.operator("seals rewrap", 2, "still does not work");
    write("transit/keys/seal", json!({})).await;
    // A new activation maintains the records of the seals.
    lab.operator("raft snapshot restore -force -allow-unsaved old.snap", 0, "");
    lab.server.logged("does not unwrap the stored root key").await;
    lab.root().write("sys/rotate/root", &json!({})).await.unwrap_err();
    assert!(lab.stored(WRAPPED) == wrapped && !lab.server.log().contains("works again"));
    lab.rescue().await;
    lab.operator("raft snapshot save new.snap", 0, "");
    let config = lab.server.config();
    lab.operator(&format!("snapshot verify -config={} new.snap", config.display()), 0, "Success!");

    // The operator has accepted the key, so the server renews a record with another key ID itself.
    lab.operator("raft snapshot restore -force old.snap", 0, "");
    lab.server.until("wrap its root key", async |_: &Client| lab.stored(WRAPPED) != wrapped).await;
    lab.restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_periodic_check_finds_a_damaged_root_key_of_a_cloud_seal() {
    let (aws, azure, google) = tokio::join!(Kms::aws(), Kms::azure(), Service::google());
    for (stanza, variables) in [
        (aws.stanza(""), &aws.variables),
        (azure.stanza(""), &azure.variables),
        (google.stanza.clone(), &google.variables),
    ] {
        let mut lab = Lab::start(&stanza, variables.clone()).await;
        lab.damage(WRAPPED);
        lab.until_failing(true).await;
        lab.rescue().await;
        lab.restart().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_that_an_unseal_reads_is_checked() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "07".repeat(32)).unwrap();
    let stanza = static_seal(&format!("file://{}", file.path().display()));
    let mut lab = Lab::start(&stanza, Vec::new()).await;
    for entry in [WRAPPED, "_keyring", "_seal-config"] {
        lab.damage(entry);
        lab.until_failing(true).await;
        lab.rescue().await;
        lab.restart().await;
    }
    // The storage itself calls an empty file corrupt.
    let core = lab.server.folder().join("data/core");
    for entry in [WRAPPED, "_keyring"] {
        fs::write(core.join(entry), "").unwrap();
        lab.until_failing(true).await;
        lab.operator("verify", 3, "the storage cannot read it");
        lab.operator("seals rewrap", 0, "Success!");
    }
    // The node keeps its keys through the reload for a new role.
    lab.damage("_keyring");
    lab.root().write("sys/replication/dr/primary/enable", &json!({})).await.unwrap();
    lab.rescue().await;
    lab.operator("seals create emergency", 0, "");
    lab.restart().await;
    fs::remove_file(core.join("_seals")).unwrap();
    lab.rescue().await;
    lab.restart().await;
    lab.operator("seals list", 0, "emergency");
    for (key, is_failing) in [("08", true), ("07", false)] {
        fs::write(&file, key.repeat(32)).unwrap();
        lab.operator("verify", if is_failing { 3 } else { 0 }, "");
        lab.until_failing(is_failing).await;
        lab.operator("raft snapshot save a.snap", 0, "");
    }
    // A server that was restarted too early does not call its seal healthy.
    lab.damage(WRAPPED);
    lab.server.restart().await;
    lab.server.logged("auto unseal failed").await;
    let status = lab.root().send(&ApiRequest::get("sys/seal-backend-status")).await.unwrap();
    assert_eq!(status.member("healthy"), Some(&json!(false)));
}

#[tokio::test(flavor = "multi_thread")]
async fn unseal_keys_stay_valid_and_schedules_save_again_after_a_rewrap() {
    let server = TestServer::launch_at(free_address(), FILE, "", Vec::new());
    server.ready().await;
    let keys = server.client(None).init(&InitRequest::shamir(1, 1)).await.unwrap();
    server.unseal(&keys).await;
    let mut lab = Lab { server, token: keys.root_token.clone() };
    let folder = tempfile::tempdir().unwrap();
    let schedule = json!({"interval": "24h", "retain": 2, "storage_type": "local",
        "path_prefix": folder.path(), "local_max_space": 1 << 30});
    lab.root().write("sys/storage/raft/snapshot-auto/config/daily", &schedule).await.unwrap();
    let saved = || {
        let files = fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path());
        files.filter(|file| file.extension().is_some_and(|it| it == "snap")).count()
    };
    lab.server.until("save a snapshot", async |_: &Client| saved() == 1).await;
    lab.damage(WRAPPED);
    lab.rescue().await;
    lab.operator("seals rewrap", 0, "nothing was changed");
    lab.server.until("save another snapshot", async |_: &Client| saved() == 2).await;
    lab.server.kill_and_restart().await;
    lab.server.unseal(&keys).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_stays_retired_after_a_restore() {
    let mut lab = Lab::start(&static_seal(&"07".repeat(32)), Vec::new()).await;
    let original = fs::read_to_string(lab.server.config()).unwrap();
    let configure = |lab: &Lab, id: &str| {
        let text = original.replace("_id = \"a\"", &format!("_id = \"{id}\""));
        fs::write(lab.server.config(), text).unwrap();
    };
    lab.operator("raft snapshot save old.snap", 0, "");
    for id in ["second", "third"] {
        configure(&lab, id);
        lab.restart().await;
        lab.operator("seals rewrap", 0, "Success!");
    }

    lab.operator("raft snapshot restore -force old.snap", 0, "");
    configure(&lab, "second");
    lab.restart().await;
    lab.server.logged("the seal has the retired key").await;
    lab.operator("seals rewrap", 0, "to the retired key \"second\"");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_brings_no_seal_back_that_was_removed_before_the_start() {
    let mut lab = Lab::start(&named_seal("07"), Vec::new()).await;
    lab.operator("raft snapshot save old.snap", 0, "");
    lab.replace_lost_seal().await;
    lab.restart().await;

    lab.operator("raft snapshot restore -force old.snap", 0, "");
    lab.until_only_new_seal().await;
    lab.restart().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_waits_for_the_new_seal_after_an_emergency_unseal() {
    let mut lab = Lab::start(&named_seal("07"), Vec::new()).await;
    lab.schedule().await;
    lab.replace_lost_seal().await;

    lab.until_scheduled("last_snapshot_url", ".snap").await;
    assert!(!lab.server.log().contains("cannot save a snapshot"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_names_a_key_that_does_not_encrypt() {
    let (server, kms) = TestServer::dev().await;
    kms.write("sys/mounts/transit", &json!({"type": "transit"})).await.unwrap();
    kms.write("transit/keys/seal", &json!({})).await.unwrap();
    let allow = async |path: &str| {
        let policy = format!("path \"transit/{path}/seal\" {{ capabilities = [\"update\"] }}");
        kms.write("sys/policies/acl/seal", &json!({"policy": policy})).await.unwrap();
    };
    allow("+").await;
    let token = create_token(&kms, json!({"policies": ["seal"]})).await;
    let lab = Lab::start(&transit_seal(&server, &token), Vec::new()).await;

    allow("decrypt").await;
    lab.schedule().await;
    lab.until_scheduled("last_snapshot_error", "the key in its seal stanza").await;
    assert!(!lab.server.log().contains("check the destination"));
}

fn transit_seal(kms: &TestServer, token: &str) -> String {
    format!(
        "seal \"transit\" {{\n address = \"{}\"\n token = \"{token}\"\n mount_path = \"transit/\"\n \
         key_name = \"seal\"\n}}\n",
        kms.url()
    )
}

fn named_seal(byte: &str) -> String {
    static_seal(&byte.repeat(32)).replace('}', &format!("name = \"seal-{byte}\"\n}}"))
}

fn static_seal(key: &str) -> String {
    format!("seal \"static\" {{\n current_key_id = \"a\"\n current_key = \"{key}\"\n}}\n")
}
