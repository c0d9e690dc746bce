//! Guards for clusters that join a primary, or leave one that still runs.

use std::time::{Duration, Instant};

use serde_json::json;
use tempfile::TempDir;
use testkit::postgresql;

use super::restore::connect;
use crate::replication::{
    link::DR,
    shell::Shell,
    site::{Site, SiteSettings, Storage},
};

const REVOKE: &str = "strongroom lease revoke -sync -prefix ssh/";

/// Creates two leases below `ssh/`. `namespace` is empty, or ends with a slash.
async fn create_leases(site: &Site, namespace: &str) {
    site.write(&format!("{namespace}sys/mounts/ssh"), json!({"type": "ssh"})).await;
    let role = json!({"key_type": "otp", "default_user": "app", "cidr_list": "127.0.0.0/8"});
    site.write(&format!("{namespace}ssh/roles/app"), role).await;
    for _ in 0..2 {
        site.write(&format!("{namespace}ssh/creds/app"), json!({"ip": "127.0.0.1"})).await;
    }
}

async fn until_held(site: &Site, is_held: bool) {
    let start = Instant::now();
    loop {
        let reply = site.client().await.read("sys/hold").await.unwrap().unwrap();
        let reasons = reply.data().unwrap()["reasons"].to_string();
        if reasons.contains("west is still a primary") == is_held {
            return;
        }
        site.pause(start, &reasons).await;
    }
}

/// Returns a primary with leases, and its DR secondary.
async fn pair() -> (Site, Site) {
    let (west, mut east) =
        tokio::join!(Site::start("west", Storage::File), Site::start("east", Storage::File));
    create_leases(&west, "").await;
    east.join(DR, &west).await;
    (west, east)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_secondary_holds_its_work_until_its_primary_is_demoted() {
    let ((west, mut east), folder) = (pair().await, TempDir::new().unwrap());
    let (shell, login) =
        (Shell::new(&east, folder.path()), format!("STRONGROOM_TOKEN={}", east.token));
    shell.check("replication disable", 1, &["rotate the same passwords"]);
    shell.check("replication promote", 1, &["holds its rotations"]);
    east.promote(DR).await;
    until_held(&east, true).await;
    east.kill_all();
    east.restart_all().await;
    until_held(&east, true).await;
    east.write("kv/data/a", json!({"data": {"n": 1}})).await;
    east.write("sys/leases/revoke-prefix/ssh", json!({"sync": false})).await;
    let list = format!("{login} strongroom list sys/leases/lookup/ssh/creds");
    shell.check(&list, 0, &["app/"]);

    west.write("sys/replication/dr/primary/demote", json!({})).await;
    until_held(&east, false).await;
    shell.check(&format!("{login} {REVOKE}"), 0, &[]);
    shell.check(&list, 2, &["No value found"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_after_the_loss_of_the_primary_holds_nothing() {
    let (mut west, east) = pair().await;
    west.kill_all();
    east.promote(DR).await;
    let hold = east.client().await.read("sys/hold").await.unwrap().unwrap();
    assert_eq!(hold.data().unwrap()["reasons"], json!([]));
    let reply = east.write("sys/leases/revoke-prefix/ssh", json!({"sync": true})).await;
    assert!(!reply.header_warning().is_some_and(|text| text.contains("hold")), "{reply:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn a_distant_primary_does_not_count_as_lost() {
    let link_delay = Some(Duration::from_secs(1));
    let west = SiteSettings { link_delay, ..SiteSettings::new("west", Storage::File) };
    let (west, mut east) = tokio::join!(west.start(), Site::start("east", Storage::File));
    east.join(DR, &west).await;

    east.promote(DR).await;
    until_held(&east, true).await;
}

/// Returns a primary with a connection and a static role below `db/`, and its DR secondary.
async fn pair_with(database: &postgresql::Server) -> (Site, Site) {
    for user in ["admin", "app", "other"] {
        database.sql(&format!("CREATE ROLE {user} SUPERUSER LOGIN PASSWORD 'first'")).unwrap();
    }
    let (west, mut east) =
        tokio::join!(Site::start("west", Storage::File), Site::start("east", Storage::File));
    west.write("sys/mounts/db", json!({"type": "database"})).await;
    connect(&west.client().await, "db/config/a", &database.address(), "admin").await;
    let role = json!({"db_name": "a", "username": "app", "rotation_period": "1h"});
    west.write("db/static-roles/app", role).await;
    east.join(DR, &west).await;
    (west, east)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_secondary_rejects_rotations_while_its_primary_runs() {
    let database = postgresql::Server::start().unwrap();
    let (_west, east) = pair_with(&database).await;
    east.promote(DR).await;
    until_held(&east, true).await;
    let client = east.client().await;
    let role = json!({"db_name": "a", "username": "other", "rotation_period": "1h"});
    for (path, body) in [
        ("db/rotate-root/a", json!({})),
        ("db/rotate-role/app", json!({})),
        ("db/static-roles/other", role),
    ] {
        let error = client.write(path, &body).await.unwrap_err().to_string();
        assert!(error.contains("demote west first"), "{path}: {error}");
    }
    assert!(database.accepts("admin", "first") && database.accepts("other", "first"));
    let create = "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'";
    east.write("db/roles/new", json!({"db_name": "a", "creation_statements": [create]})).await;
    client.read("db/creds/new").await.unwrap().unwrap();

    east.write("sys/hold/release", json!({})).await;
    let reply = east.write("db/rotate-root/a", json!({})).await;
    assert!(
        reply.header_warning().unwrap().contains("the cluster west is not connected"),
        "{reply:?}"
    );
    assert!(!database.accepts("admin", "first"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotation_works_right_after_an_emergency_promotion() {
    let database = postgresql::Server::start().unwrap();
    let (mut west, east) = pair_with(&database).await;
    west.kill_all();
    east.promote(DR).await;
    east.write("db/rotate-root/a", json!({})).await;
    assert!(!database.accepts("admin", "first"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_join_counts_the_leases_that_it_would_not_revoke() {
    let (site, folder) = (Site::start("south", Storage::File).await, TempDir::new().unwrap());
    let (shell, join) =
        (Shell::new(&site, folder.path()), "strongroom operator replication join x");
    site.write("sys/namespaces/team", json!({})).await;
    site.write("auth/token/create", json!({"ttl": "1h"})).await;
    create_leases(&site, "").await;
    create_leases(&site, "team/").await;
    let in_team = "strongroom lease revoke -namespace=team/ -sync -prefix ssh/";
    shell.check(join, 1, &["deletes 4 lease(s) without revoking", REVOKE, in_team]);
    let login = "STRONGROOM_TOKEN=$(strongroom token create -policy=default -field=token)";
    shell.check(&format!("{login} {join}"), 1, &["could not count them"]);
    let once = "STRONGROOM_TOKEN=once";
    site.write("auth/token/create", json!({"id": "once", "num_uses": 1})).await;
    shell.check(&format!("{once} {join}"), 1, &["could not count them"]);
    shell.check(&format!("{once} strongroom token lookup"), 0, &[]);
    let script = "STRONGROOM_TOKEN=$(strongroom token create -policy=root -use-limit=2 -field=token) \
                  strongroom operator replication join -yes s.AnotherToken";
    shell.check(script, 2, &["without revoking", "not an activation token"]);

    shell.check(&format!("{REVOKE}; {in_team}"), 0, &[]);
    assert!(!shell.check(join, 1, &["Nothing was changed"]).err.contains("lease"));
}
