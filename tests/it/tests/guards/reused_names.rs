//! A new userpass user with the name of a deleted one neither inherits nor sheds the old entity.

use serde_json::{Value, json};

use crate::{
    import::harness::Api,
    mfa::{dev, text},
    replication::{
        link::PERFORMANCE,
        site::{Site, Storage},
    },
};

/// The hash of `secret` with the lowest cost, which keeps the many logins fast.
const HASH: &str = "$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";

/// A userpass mount.
struct Staff {
    api: Api,
    path: &'static str,
    accessor: String,
}

impl Staff {
    async fn enable(api: &Api, path: &'static str, is_local: bool) -> Self {
        let settings = format!("sys/auth/{path}");
        api.write(&settings, json!({"type": "userpass", "local": is_local})).await;
        Self { api: api.with(|_| ()), path, accessor: text(&api.read(&settings).await["accessor"]) }
    }

    async fn create(&self, name: &str) {
        self.api
            .write(&format!("auth/{}/users/{name}", self.path), json!({"password_hash": HASH}))
            .await;
    }

    async fn replace(&self, name: &str) {
        self.api.ok(&format!("DELETE auth/{}/users/{name}", self.path), Value::Null).await;
        self.create(name).await;
    }

    /// Returns the entity of a login, or the path of the alias that its error names.
    async fn log_in(&self, name: &str) -> Result<String, String> {
        let line = format!("POST auth/{}/login/{name}", self.path);
        let reply = self.api.call(&line, json!({"password": "secret"})).await;
        if reply.status == 200 {
            return Ok(text(&reply.json.unwrap()["auth"]["entity_id"]));
        }

        assert!(reply.status == 403 && reply.text.contains("of a deleted user"), "{}", reply.text);
        let start = reply.text.find("identity/entity-alias/id/").unwrap();
        Err(reply.text[start..].split('\\').next().unwrap().to_owned())
    }
}

#[tokio::test]
async fn an_entity_with_anything_of_its_own_waits_for_an_administrator() {
    const TOTP: &str = "identity/mfa/method/totp";
    let (_server, root) = dev().await;
    let staff = Staff::enable(&root, "staff", false).await;
    let other = Staff::enable(&root, "other", false).await.accessor;
    let method = text(&root.write(TOTP, json!({"issuer": "a"})).await["method_id"]);

    // Each blank entity is left behind, so the next case starts with a new one.
    staff.create("ada").await;
    let first = staff.log_in("ada").await.unwrap();
    staff.create("ada").await;
    assert_eq!(staff.log_in("ada").await.as_ref(), Ok(&first));
    staff.replace("ada").await;
    let mut entity = staff.log_in("ada").await.unwrap();
    assert_ne!(entity, first);

    for (path, body) in [
        ("identity/entity", json!({"id": "ID", "policies": "any"})),
        ("identity/entity", json!({"id": "ID", "disabled": true})),
        ("identity/entity", json!({"id": "ID", "metadata": {"team": "blue"}})),
        ("identity/group", json!({"member_entity_ids": "ID"})),
        (
            "identity/entity-alias",
            json!({"canonical_id": "ID", "name": "a", "mount_accessor": other}),
        ),
        ("identity/oidc/assignment/a", json!({"entity_ids": "ID"})),
        (
            "identity/mfa/method/totp/admin-generate",
            json!({"entity_id": "ID", "method_id": method}),
        ),
        (
            "identity/mfa/login-enforcement/a",
            json!({"identity_entity_ids": "ID", "mfa_method_ids": method}),
        ),
    ] {
        root.write(path, body.to_string().replace("ID", &entity).parse().unwrap()).await;
        staff.replace("ada").await;
        let alias = staff.log_in("ada").await.unwrap_err();

        root.ok(&format!("DELETE {alias}"), Value::Null).await;
        let next = staff.log_in("ada").await.unwrap();
        assert_ne!(next, entity, "{body}");
        entity = next;
    }

    // An alias works if it was prepared while the name was free, but not for a further user.
    let entity = text(&root.write("identity/entity", json!({"policies": "any"})).await["id"]);
    let alias = json!({"name": "bob", "mount_accessor": staff.accessor, "canonical_id": entity});
    root.write("identity/entity-alias", alias.clone()).await;
    staff.create("bob").await;
    assert_eq!(staff.log_in("bob").await.as_ref(), Ok(&entity));
    staff.replace("bob").await;
    staff.log_in("bob").await.unwrap_err();

    root.ok("DELETE auth/staff/users/bob", Value::Null).await;
    root.write("identity/entity-alias", alias).await;
    staff.create("bob").await;
    assert_eq!(staff.log_in("bob").await, Ok(entity));
}

#[tokio::test]
async fn a_performance_secondary_applies_the_rule_to_shared_and_local_users() {
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    south.join(PERFORMANCE, &west).await;
    let secondary = Api::of(south.client().await);

    for (path, is_local) in [("shared", false), ("local", true)] {
        let staff = Staff::enable(&secondary, path, is_local).await;
        staff.create("ada").await;
        let first = staff.log_in("ada").await.unwrap();
        staff.replace("ada").await;
        let second = staff.log_in("ada").await.unwrap();
        assert_ne!(second, first);

        secondary.write("identity/entity", json!({"id": second, "policies": "any"})).await;
        staff.replace("ada").await;
        let alias = staff.log_in("ada").await.unwrap_err();
        secondary.write(&alias, json!({})).await;
        assert_eq!(staff.log_in("ada").await, Ok(second));
    }
}
