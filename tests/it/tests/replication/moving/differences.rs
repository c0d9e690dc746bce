//! Tests of what the commands show if the new nodes have other settings than the old ones.

use std::{fs, path::Path};

use tempfile::TempDir;

use super::{check_move, move_line, start_empty};
use crate::{
    cluster::store::StoreKind,
    replication::{
        link::DR,
        shell::Shell,
        site::{SiteSettings, Storage},
    },
    support::free_address,
};

/// Returns the settings of a site that has a second listener with the certificate in a folder.
fn site(name: &'static str, folder: &Path, max_ttl: &str, tls_version: &str) -> SiteSettings {
    let (address, cluster, folder) = (free_address(), free_address(), folder.display());
    let stanzas = format!(
        r#"
        default_lease_ttl = "10m"
        max_lease_ttl = "{max_ttl}"
        listener "tcp" {{
            address = "{address}"
            cluster_address = "{cluster}"
            tls_cert_file = "{folder}/cert.pem"
            tls_key_file = "{folder}/key.pem"
            tls_min_version = "{tls_version}"
        }}
        "#
    );
    SiteSettings { stanzas, ..SiteSettings::new(name, Storage::File) }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_settings_in_effect_are_shown_before_each_switch() {
    let folder = TempDir::new().unwrap();
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    fs::write(folder.path().join("cert.pem"), made.cert.pem()).unwrap();
    fs::write(folder.path().join("key.pem"), made.signing_key.serialize_pem()).unwrap();
    let new = start_empty(site("new", folder.path(), "9h", "tls12"));
    let (old, mut new) = tokio::join!(site("old", folder.path(), "1h", "tls13").start(), new);
    let shell = Shell::new(&old, folder.path());

    let prepared =
        check_move(&old, &new, "-prepare", 0, &["listener.tls_min_version", "max_lease_ttl"]);
    assert!(!prepared.err.contains("can serve"));
    shell.check("replication status -wait=1m", 0, &["differs", "9h0m0s", "1h0m0s"]);
    let id = new.status(DR).await["secondary_id"].clone();
    let declined = ["max_lease_ttl", "needs a confirmation"];
    shell.check(&format!("replication demote -to={id}"), 1, &declined);
    let promote = format!("replication promote -dr-token={}", new.operation_token().await);
    new.until(DR, "know the differences", |it| it["readiness"]["state"] == "differs").await;
    Shell::new(&new, folder.path()).check(&promote, 1, &declined);

    // A reload that is refused changes nothing, and no reload applies a TTL.
    let server = &new[0].server;
    let equal = fs::read_to_string(server.config()).unwrap();
    let equal = equal.replace("\"tls12\"", "\"tls13\"").replace("\"9h\"", "\"1h\"");
    fs::write(server.config(), equal.replace("key.pem", "missing.pem")).unwrap();
    server.reload().await;
    let prepared = shell.json(&move_line(&old, &new, "-prepare"), 0);
    assert_eq!(prepared["warnings"].as_array().unwrap().len(), 2, "{prepared}");
    fs::write(server.config(), equal).unwrap();
    server.reload().await;
    let moved = "Success! The cluster has moved";
    check_move(&old, &new, "", 0, &["max_lease_ttl", moved, "Done, with 1 warning."]);
    check_move(&old, &new, "", 0, &[moved, "An earlier run has switched."]);
    new.token.clone_from(&old.token);
    check_move(&new, &old, "-prepare", 0, &["max_lease_ttl", "Success!", "Done, with 1 warning."]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_with_warnings_asks_only_once() {
    let folder = TempDir::new().unwrap();
    let stanzas = "default_lease_ttl = \"10m\"\n".to_owned();
    let new = start_empty(SiteSettings { stanzas, ..SiteSettings::new("new", Storage::File) });
    let (old, new) = tokio::join!(SiteSettings::new("old", Storage::File).start(), new);

    let line = move_line(&old, &new, "").replace(" -yes", "");
    let line = format!("printf 'yes\\nno\\n' | script -qec '{line}' /dev/null");
    Shell::new(&old, folder.path()).check(&line, 0, &["default_lease_ttl", "Success!"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_raft_nodes_lose_the_failover_of_two_etcd_nodes() {
    let pair = |name, storage| SiteSettings { nodes: 2, ..SiteSettings::new(name, storage) };
    let old = pair("old", Storage::Server(StoreKind::Etcd));
    let (old, mut new) = tokio::join!(old.start(), start_empty(pair("new", Storage::Raft)));

    check_move(&old, &new, "-prepare", 0, &["failover is lost", "add nodes until it has 3"]);
    old.until(DR, "call it ready", |it| it["secondaries"][0]["readiness"]["state"] == "ready")
        .await;
    let moved = check_move(&old, &new, "-format=json", 0, &["failover is lost"]);
    assert!(moved.out.contains("warnings") && !moved.out.contains("failover"), "{}", moved.out);

    new.token.clone_from(&old.token);
    let back = check_move(&new, &old, "-prepare", 0, &["Success!"]);
    assert!(!back.err.contains("add nodes"), "{}", back.err);
}
