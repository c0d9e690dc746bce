//! The IDs of an entry on several servers, and what a new configuration learns from the servers.

use jiff::Timestamp;
use serde_json::json;
use testkit::slapd::{ADMIN, Slapd, WITHOUT_IDS};

use crate::support::{TAKEN, assert_fails, login, mount, replace_ada, warnings};

const DIFFERENT_IDS: &str = "different values of entryUUID";

#[tokio::test]
async fn an_older_entry_at_the_dn_of_a_leaver_needs_a_rebind_on_every_url() {
    let slapd = Slapd::start();
    let mut kit = mount(slapd.config(), json!({})).await;
    kit.now = Timestamp::now();
    let token = login(&mut kit, "ada").await.unwrap();
    replace_ada(&slapd).await;

    // The second URL stands for a replica with the same IDs.
    for url in [slapd.url(), slapd.url().replace("127.0.0.1", "localhost")] {
        kit.write("config", json!({ "url": url })).await.unwrap();
        assert_fails(login(&mut kit, "ada").await, TAKEN);
        assert_fails(kit.renew_login("login/ada", &token).await, "deleted");
    }

    kit.write("rebind", json!({"username": "ada"})).await.unwrap();
    login(&mut kit, "ada").await.unwrap();
}

#[tokio::test]
async fn hidden_ids_get_a_warning_and_a_change_of_their_kind_needs_a_rebind() {
    let slapd = Slapd::start();
    let mut kit = mount(slapd.config(), json!({})).await;
    kit.now = Timestamp::now();
    login(&mut kit, "ada").await.unwrap();

    for binddn in [WITHOUT_IDS, ADMIN] {
        let warning = warnings(&mut kit, "config", json!({ "binddn": binddn })).await;
        assert_eq!(warning.contains("neither entryUUID"), binddn != ADMIN, "{warning}");
        assert_fails(login(&mut kit, "ada").await, "rebind username=ada");

        kit.write("rebind", json!({"all": true})).await.unwrap();
        login(&mut kit, "ada").await.unwrap();
    }

    drop(slapd);
    assert!(warnings(&mut kit, "config", json!({})).await.contains("cannot check"));
}

#[tokio::test]
async fn servers_with_different_ids_get_a_warning() {
    let [first, second] = [Slapd::start(), Slapd::start()];
    let mut kit = mount(first.config(), json!({})).await;

    for (other, disables_bindings, is_expected) in [
        (second.url(), false, true),
        (second.url(), true, false),
        (first.url().replace("127.0.0.1", "localhost"), false, false),
        ("ldap://127.0.0.1:1".to_owned(), false, false),
    ] {
        let url = format!("{},{other}", first.url());
        let config = json!({"url": url, "disable_name_bindings": disables_bindings});

        let warning = warnings(&mut kit, "config", config).await;
        assert_eq!(warning.contains(DIFFERENT_IDS), is_expected, "{url}: {warning}");
    }
}
