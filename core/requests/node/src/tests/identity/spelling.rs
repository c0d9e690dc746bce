//! Tests of logins whose names differ from a stored alias only in case.

use logical::{Code, Result, View};
use serde_json::{Value, json};

use super::{BATCH_MAX, World};

impl World {
    /// Logs a user in as a JWT would, and returns the ID of the entity.
    async fn exact_login(&self, user: &str, groups: &[&str]) -> Result<String> {
        self.write(&format!("auth/dir/users/{user}"), json!({"groups": groups})).await;
        let login = json!({"user": user, "is_case_sensitive": true});
        Ok(self.auth("none", "auth/dir/login", login).await?.entity_id)
    }

    /// Gives the record of an external group the form that 0.6.0 has stored.
    async fn forget_spelling(&self, group: &str) {
        let mount = self.server.namespace().mounts.at("identity").unwrap();
        let key = format!("{}group/id/{group}", mount.data_prefix());
        let active = self.server.active();
        let transaction = active.begin();
        {
            let view = mount::TransactionView(&transaction);
            let mut record: Value =
                serde_json::from_slice(&view.get(&key).await.unwrap().unwrap()).unwrap();
            record["alias"].as_object_mut().unwrap().remove("spelling").unwrap();
            view.put(&key, record.to_string().into()).unwrap();
        }
        active.commit(transaction).await.unwrap();
    }

    async fn refuses_login(&self, user: &str, groups: &[&str], text: &str) {
        let error = self.exact_login(user, groups).await.unwrap_err();
        assert_eq!(error.code, Code::PermissionDenied, "{error}");
        assert!(error.public.contains(text), "{error}");
    }
}

#[tokio::test]
async fn another_spelling_is_neither_the_same_user_or_group_nor_a_new_one() {
    let world = World::start().await;
    let (_, group_alias) = world.external("Admins", &["a"]).await;
    let main = world.exact_login("main", &["Admins"]).await.unwrap();
    let prepared = json!({"name": "Bob", "mount_accessor": world.accessor});
    let prepared = world.create("entity-alias", prepared).await;

    world.refuses_login("Main", &[], r#"your name "Main""#).await;
    world.refuses_login("bob", &[], &prepared).await;
    world.refuses_login("main", &["admins"], &group_alias).await;
    world.refuses_login("cy", &["Admins", "ADMINS"], r#"your group "ADMINS""#).await;
    assert_eq!(world.list("identity/entity/id/").await.len(), 2);
    assert_eq!(world.show("entity", &main).await["group_ids"].as_array().unwrap().len(), 1);

    world.change("entity-alias", &prepared, json!({"name": "bob"})).await;
    let renamed = json!({"name": "admins", "mount_accessor": world.accessor});
    world.change("group-alias", &group_alias, renamed).await;
    world.exact_login("bob", &["admins"]).await.unwrap();
}

#[tokio::test]
async fn an_older_alias_adopts_the_spelling_of_its_next_login() {
    let world = World::start().await;
    // This login does not record a spelling, like those of 0.6.0.
    let (_, ada) = world.login("ada").await;

    // The adoption of these group aliases needs several commits.
    let mut names = Vec::new();
    for number in 0..BATCH_MAX {
        let (group, _) = world.external(&format!("team-{number}"), &[]).await;
        world.forget_spelling(&group).await;
        names.push(format!("Team-{number}"));
    }
    let world = world.restarted().await;
    let names: Vec<&str> = names.iter().map(String::as_str).collect();

    world.refuses_login("ADA", &["team-0", "TEAM-0"], "your group").await;
    assert_eq!(world.exact_login("Ada", &names).await.unwrap(), ada);
    let entity = world.show("entity", &ada).await;
    assert_eq!(entity["group_ids"].as_array().unwrap().len(), BATCH_MAX);
    assert_eq!(entity["aliases"][0]["name"], "ada", "templates keep their value");

    world.refuses_login("ada", &[], "your name").await;
    for name in names {
        world.refuses_login("bob", &[&name.to_lowercase()], "your group").await;
    }

    // An administrator takes an adoption back.
    let path = format!("identity/entity-alias/id/{}", entity["aliases"][0]["id"].as_str().unwrap());
    world.write(&path, json!({"name": "ada"})).await;
    assert_eq!(world.exact_login("ada", &[]).await.unwrap(), ada);
}
