//! Tests of the endpoints.

use logical::{Login, Operation};
use sdk::{Code, Result, testing::Kit};
use serde_json::{Value, json};

/// Hash of `secret`, made by libxcrypt.
const HASH: &str = "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";
/// Hash of 80 times `x`, made by libxcrypt.
const LONG_HASH: &str = "$2y$04$abcdefghijklmnopqrstuubzadhGtS2zEF.gu0yd0opP6cVzb.e0i";

async fn login(kit: &mut Kit, name: &str, password: &str) -> Result<Login> {
    let given = json!({ "password": password });
    Ok(*kit.send(Operation::Update, &format!("login/{name}"), given).await?.login.unwrap())
}

#[tokio::test]
async fn a_user_is_managed_and_logs_in() {
    let mut kit = Kit::new(crate::open());
    kit.write("users/Ada", json!({"password": "one", "token_ttl": 60})).await.unwrap();
    let stored: Value = serde_json::from_slice(&kit.storage.entries()["user/ada"]).unwrap();
    assert!(stored["password_hash"].as_str().unwrap().starts_with("$2a$10$"));
    kit.write("users/ada", json!({"token_max_ttl": 90})).await.unwrap();
    let token = login(&mut kit, "ADA", "one").await.unwrap();
    assert_eq!([&token.metadata["username"], &token.alias.as_ref().unwrap().name], ["ada", "ada"]);
    assert_eq!(kit.renew_login("login/ada", &token).await.unwrap().max_ttl.as_secs(), 90);
    kit.write("users/ada/password", json!({"password_hash": HASH})).await.unwrap();
    kit.write("users/ada/policies", json!({"token_policies": "p"})).await.unwrap();
    assert!(login(&mut kit, "ada", "one").await.is_err());
    assert!(kit.renew_login("login/ada", &token).await.is_err());
    let token = login(&mut kit, "ada", "secret").await.unwrap();
    assert_eq!((token.ttl.as_secs(), token.policies.as_slice()), (60, &["p".to_owned()][..]));
    assert!(!kit.read("users/ada").await.unwrap().to_string().contains("password"));
    let listed = kit.send(Operation::List, "users", Value::Null).await.unwrap();
    assert_eq!(listed.data.unwrap()["keys"], json!(["ada"]));
    kit.send(Operation::Delete, "users/ADA", Value::Null).await.unwrap();
    assert!(kit.renew_login("login/ada", &token).await.unwrap_err().public.contains("deleted"));
    let mut keys = kit.storage.keys();
    keys.retain(|key| !key.starts_with("removals/"));
    assert_eq!(keys, ["name-history/ada"]);
    kit.assert_all_handlers_ran();
}

#[tokio::test]
async fn a_read_shows_the_older_names_that_were_written() {
    let mut kit = Kit::new(crate::open());
    let given = json!({"password_hash": HASH, "policies": "a", "ttl": 5, "max_ttl": 9});
    kit.write("users/a", given).await.unwrap();
    kit.write("users/a", json!({"token_ttl": 6})).await.unwrap();
    kit.write("users/a/policies", json!({"policies": "b"})).await.unwrap();
    let user = kit.read("users/a").await.unwrap();
    let shown = ["policies", "token_policies", "ttl", "token_ttl", "max_ttl"].map(|it| &user[it]);
    assert_eq!(json!(shown), json!([["b"], ["b"], null, 6, 9]));
}

#[tokio::test]
async fn only_new_passwords_are_limited_to_72_bytes() {
    let mut kit = Kit::new(crate::open());
    kit.write("users/a", json!({"password": "x".repeat(72)})).await.unwrap();
    let error = kit.write("users/a", json!({"password": "x".repeat(73)})).await.unwrap_err();
    assert!(error.public.contains("has 73 bytes"), "{error}");
    kit.write("users/a", json!({"password_hash": LONG_HASH})).await.unwrap();
    login(&mut kit, "a", &"x".repeat(80)).await.unwrap();
}

#[tokio::test]
async fn wrong_users_are_not_stored() {
    let mut kit = Kit::new(crate::open());
    let hash = |from: &str, to: &str| json!({"password_hash": HASH.replace(from, to)});
    for (name, given, text) in [
        ("a", json!({"password": ""}), "must provide either"),
        ("a", json!({"password": "x", "password_hash": HASH}), "only one of"),
        ("a", hash("$04$", "$13$"), "has the cost 13"),
        ("a", hash("$04$", "$03$"), "has the cost 3"),
        ("a", hash("$2a$", "$2x$"), "not a valid bcrypt hash"),
        ("a", hash("abc", "ä!"), "not a valid bcrypt hash"),
        ("a", json!({"password": "x", "ttl": 2, "max_ttl": 1}), "cannot be greater"),
        ("a-", json!({"password": "x"}), "a user name consists of"),
        // The lower case of the Kelvin sign is `k`.
        ("\u{212a}", json!({"password": "x"}), "a user name consists of"),
    ] {
        let error = kit.write(&format!("users/{name}"), given).await.unwrap_err();
        assert!(error.code == Code::InvalidRequest && error.public.contains(text), "{error}");
    }
    assert!(kit.storage.keys().is_empty());
}

#[tokio::test]
async fn an_unknown_user_gets_the_answers_for_a_wrong_password() {
    let mut kit = Kit::new(crate::open());
    kit.mount.lockout.threshold = 1;
    kit.write("users/ada", json!({"password_hash": HASH})).await.unwrap();
    for text in ["invalid username or password", "permission denied"] {
        for name in ["ada", "nobody"] {
            assert_eq!(login(&mut kit, name, "wrong").await.unwrap_err().public, text);
        }
    }
    assert!(!format!("{:?}", kit.storage.entries()).contains("nobody"));
    kit.now += kit.mount.lockout.duration;
    kit.work().await.unwrap();
    assert_eq!(kit.storage.keys(), ["name-history/ada", "user/ada"]);
}

#[tokio::test]
async fn a_lockout_does_not_last_until_the_time_of_a_clock_that_was_ahead() {
    let mut kit = Kit::new(crate::open());
    kit.mount.lockout.threshold = 1;
    kit.write("users/ada", json!({"password": "right"})).await.unwrap();
    login(&mut kit, "ada", "wrong").await.unwrap_err();
    kit.now -= logical::AHEAD_MAX;
    assert_eq!(login(&mut kit, "ada", "right").await.unwrap_err().public, "permission denied");
    kit.now -= logical::AHEAD_MAX;
    login(&mut kit, "ada", "right").await.unwrap();
}

#[tokio::test]
async fn an_imported_hash_may_have_a_higher_cost() {
    // Hash of `hashed`, made by libxcrypt.
    let hash = "$2a$13$abcdefghijklmnopqrstuuj0gsCly/WYspabTSWY1aI92YbPLBaCW";
    let mut kit = Kit::new(crate::open());
    kit.mount.lockout.threshold = 1;
    assert!(crate::import::user(&kit.storage, "a", "hashed").is_err());
    crate::import::user(&kit.storage, "a", hash).unwrap();
    login(&mut kit, "a", "hashed").await.unwrap();
    assert_eq!(login(&mut kit, "a", "x").await.unwrap_err().public, "invalid username or password");
    assert_eq!(login(&mut kit, "a", "hashed").await.unwrap_err().code, Code::PermissionDenied);
}
