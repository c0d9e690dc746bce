//! Tests of the auth method `github` with a mock of GitHub on loopback, which Vault also uses.

use std::process::Command;

use client::{Client, ClientSettings};
use serde_json::{Value, json};
use testkit::{
    emulation::Emulation,
    http::{call, scripted},
    vault::Vault,
};

use crate::{
    aws_engine::Caller,
    page::Page,
    replication::{
        link::PERFORMANCE,
        site::{Site, Storage},
    },
    support::{TestServer, binary},
};

const LOGIN: &str = "auth/github/login";

/// The mock. `github/double.py` describes its users.
pub(crate) struct GitHub(Emulation);

impl GitHub {
    pub(crate) fn start() -> Self {
        Self(Emulation::start("tests/it/tests/github/double.py", &[]))
    }

    pub(crate) fn url(&self) -> String {
        format!("http://{}/api/v3", self.0.address())
    }

    pub(crate) fn control(&self, changes: Value) {
        call(&self.0.address(), "POST /control", "", &changes).unwrap();
    }

    /// Gives Alice this name and these teams.
    pub(crate) fn change_alice(&self, login: &str, teams: &[&str]) {
        self.control(json!({"alice": {"login": login, "orgs": ["acme"], "teams": teams}}));
    }

    /// Enables the method with mappings, and with an external group for the team `Web`.
    pub(crate) async fn enable(&self, root: &Caller) {
        root.write("sys/auth/github", json!({"type": "github"})).await;
        let config = json!({"organization": "acme", "base_url": self.url(), "ttl": "1h", "token_policies": "base"});
        root.write("auth/github/config", config).await;
        for (path, value) in [
            ("teams/Dev-Ops", "ops, deploy"),
            ("teams/admins", "admin"),
            ("teams/default", "member"),
            ("users/ALICE", "alice"),
        ] {
            root.write(&format!("auth/github/map/{path}"), json!({ "value": value })).await;
        }
        let accessor = root.read("sys/auth/github").await["data"]["accessor"].take();
        let group = json!({"name": "github-web", "type": "external", "policies": "web"});
        let id = root.write("identity/group", group).await["data"]["id"].take();
        let alias = json!({"name": "Web", "mount_accessor": accessor, "canonical_id": id});
        root.write("identity/group-alias", alias).await;
    }
}

pub(crate) fn token_of(user: &str) -> Value {
    json!({"token": format!("token-of-{user}")})
}

async fn log_in(root: &Caller, user: &str) -> Value {
    json!({"token": root.write(LOGIN, token_of(user)).await["auth"]["client_token"]})
}

/// Returns labeled facts about one server.
async fn journey(root: Caller, github: &GitHub) -> Vec<(String, Value)> {
    github.enable(&root).await;
    let mut facts = Vec::new();
    let reads = "GET config,GET map/teams/DEV-OPS,GET map/users/nobody,GET map/teams,LIST map/users,\
                 DELETE map/teams/admins,LIST map/teams";
    for line in reads.split(',') {
        let (status, mut body) = root.send(&line.replace(' ', " auth/github/"), Value::Null).await;
        let mut data = body.get_mut("data").map(Value::take).unwrap_or_default();
        data.as_object_mut().map(|it| it.remove("token_strictly_bind_ip"));
        facts.push((line.to_owned(), json!([status, Some(data).filter(|it| *it != json!({}))])));
    }
    for user in ["alice", "bob"] {
        // Vault cannot renew a token that has both mapped policies and `token_policies`.
        let found = root.write("auth/token/lookup", log_in(&root, user).await).await["data"].take();
        let entity = format!("identity/entity/id/{}", found["entity_id"].as_str().unwrap());
        let alias = root.read(&entity).await["data"]["aliases"][0]["name"].take();
        let fields = ["display_name", "meta", "policies", "identity_policies"].map(|it| &found[it]);
        facts.push((user.to_owned(), json!([fields, alias, found["creation_ttl"]])));
    }
    for user in ["eve", "nobody"] {
        facts.push((
            user.to_owned(),
            (root.send(&format!("POST {LOGIN}"), token_of(user)).await.0 >= 400).into(),
        ));
    }
    facts
}

#[tokio::test]
async fn clients_see_what_they_see_with_vault() {
    let (vault, (_server, root), github) =
        (Vault::start(""), TestServer::dev().await, GitHub::start());
    let settings = ClientSettings::at(format!("http://{}", vault.address()));
    let theirs = Caller(Client::from_settings(settings.with_token(vault.root_token())).unwrap());
    for (theirs, ours) in
        journey(theirs, &github).await.iter().zip(&journey(Caller(root), &github).await)
    {
        assert_eq!(theirs, ours);
    }
}

#[tokio::test]
async fn only_members_log_in_and_renewals_ask_again() {
    let ((server, root), github) = (TestServer::dev().await, GitHub::start());
    let root = Caller(root);
    github.enable(&root).await;
    let auth = root.write(LOGIN, token_of("alice")).await["auth"].take();
    // The team `admins` belongs to another organization, and `Dev Ops` is on the last page.
    assert_eq!(
        auth["policies"],
        json!(["alice", "base", "default", "deploy", "member", "ops", "web"])
    );
    wrong_requests(&root, &github).await;
    renewals(&root, &github).await;
    with_the_command(&server);
    root.write("auth/github/config", json!({"organization": "rival"})).await;
    root.refused(LOGIN, token_of("bob"), 400, "not part of required org").await;
    log_in(&root, "eve").await;
    root.write("auth/github/config", json!({"organization_id": 99})).await;
    root.refused(LOGIN, token_of("eve"), 400, "not part of required org").await;
    let second = GitHub::start();
    root.write("auth/github/config", json!({"base_url": second.url()})).await;
    log_in(&root, "eve").await;
    with_another_server(&root).await;
    with_a_secondary_rate_limit(&root).await;
    assert!(!server.log().contains("token-of-"));

    assert_eq!(root.send("DELETE sys/auth/github", Value::Null).await.0, 204);
    let settings = format!("organization=acme base_url={}", github.url());
    let page = Page::read("docs/access/github.md").replace("organization=example-corp", &settings);
    page.replace("token=@token", "token=token-of-bob").follow("Map teams to policies", &server);
}

#[tokio::test]
async fn a_performance_secondary_logs_users_of_a_namespace_in() {
    let (west, mut south) =
        tokio::join!(Site::start("west", Storage::File), Site::start("south", Storage::File));
    let in_team = |client: Client| {
        let settings = ClientSettings { namespace: "team".to_owned(), ..client.settings().clone() };
        Caller(Client::from_settings(settings).unwrap())
    };
    let github = GitHub::start();
    west.write("sys/namespaces/team", json!({})).await;
    github.enable(&in_team(west.client().await)).await;
    south.join(PERFORMANCE, &west).await;
    let team = in_team(south.client().await);
    let token = log_in(&team, "alice").await;
    let renewed = team.write("auth/token/renew", token).await;
    assert_eq!(renewed["auth"]["identity_policies"], json!(["web"]));
}

async fn wrong_requests(root: &Caller, github: &GitHub) {
    for (path, body, text) in [
        ("login", token_of("eve"), "not part of required org"),
        ("login", token_of("nobody"), "refuses the token"),
        ("login", token_of("a\r\nX: b"), "without blanks"),
        ("login", token_of(&"a".repeat(5000)), "1 to 4096"),
        ("config", json!({"organization": "unknown"}), "set organization_id"),
        ("config", json!({"organization": "../user"}), "the name in its URL"),
        ("config", json!({"base_url": "github.example.com"}), "base_url must be"),
        ("map/teams/Dev Ops", json!({"value": "a"}), "use the slug"),
        ("map/users/\u{212a}im", json!({"value": "a"}), "ASCII"),
    ] {
        root.refused(&format!("auth/github/{path}"), body, 400, text).await;
    }
    // Without one of its teams, a token could lack a policy that denies something.
    github.control(json!({"failing_page": 3}));
    root.refused(LOGIN, token_of("alice"), 502, "status 500").await;
    github.control(json!({"failing_page": 0}));
    root.write("auth/github/map/users/bob", json!({"value": "root"})).await;
    assert_eq!(root.send(&format!("POST {LOGIN}"), token_of("bob")).await.0, 400);
    root.write("auth/github/map/users/bob", json!({"value": ["a", "b"]})).await;
    root.write("auth/github/config", json!({"token_bound_cidrs": "10.0.0.0/8"})).await;
    root.refused(LOGIN, token_of("bob"), 403, "permission denied").await;
    root.write("auth/github/config", json!({"token_bound_cidrs": []})).await;
}

async fn renewals(root: &Caller, github: &GitHub) {
    let (token, renew) = (log_in(root, "alice").await, "auth/token/renew");
    github.change_alice("Alice", &["acme/Dev Ops"]);
    root.write(renew, token.clone()).await;
    let found = root.write("auth/token/lookup", token.clone()).await;
    assert!(
        !found.to_string().contains("\"web\"") && !found.to_string().contains("token-of-"),
        "{found}"
    );
    github.change_alice("Alice", &[]);
    root.refused(renew, token.clone(), 400, "policies have changed").await;
    github.change_alice("Alicia", &["acme/Dev Ops"]);
    root.refused(renew, token.clone(), 400, "name of the user has changed").await;
    github.control(json!({"alice": {"login": "Alice", "orgs": [], "teams": []}}));
    root.refused(renew, token.clone(), 400, "not part of required org").await;
    github.control(json!({"alice": null}));
    root.refused(renew, token, 400, "refuses the token").await;
}

fn with_the_command(server: &TestServer) {
    let run = |variable: &str, arguments: &[&str]| {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", server.folder()).env("VAULT_ADDR", server.url());
        command.env("VAULT_AUTH_GITHUB_TOKEN", variable).stdin(std::process::Stdio::null());
        let login = ["login", "-method=github", "-no-store", "-non-interactive"];
        command.args(login).args(arguments).output().unwrap()
    };
    for output in [run("token-of-bob\n", &[]), run("token-of-eve", &["token=token-of-bob"])] {
        assert!(String::from_utf8_lossy(&output.stdout).contains("bob"), "{output:?}");
    }
    assert!(!run("", &[]).status.success());
}

/// Checks that neither a link nor a redirect sends the token of a user to another server.
async fn with_another_server(root: &Caller) {
    let (other, seen) = scripted(&[("200", "[]")]).unwrap();
    let (link, moved) = (
        format!("200 OK\r\nlink: <{other}/a>; rel=\"next\""),
        format!("302 Found\r\nlocation: {other}/a"),
    );
    let user = r#"{"id": 1, "login": "eve"}"#;
    let (url, heads) =
        scripted(&[("200", user), (link.as_str(), "[]"), (moved.as_str(), "")]).unwrap();
    root.write("auth/github/config", json!({"base_url": url, "organization_id": 3})).await;
    root.refused(LOGIN, token_of("eve"), 502, "status 302").await;
    assert!(heads.try_iter().last().unwrap().starts_with("GET /user/orgs?per_page=100&page=2 "));
    assert!(seen.try_recv().is_err());
}

async fn with_a_secondary_rate_limit(root: &Caller) {
    let body = r#"{"message": "You have exceeded a secondary rate limit."}"#;
    let (url, _) = scripted(&[("403 Forbidden\r\nx-ratelimit-remaining: 4000", body)]).unwrap();
    root.write("auth/github/config", json!({"base_url": url, "organization_id": 3})).await;
    root.refused(LOGIN, token_of("eve"), 502, "secondary rate limit").await;
}
