//! Tests of login MFA on real servers. `oathtool` is the authenticator app.

mod clusters;
mod commands;
mod enrolment;
mod groups;
mod names;
mod renewals;

use std::process::Command;

use client::Reply;
use serde_json::{Value, json};

use crate::{import::harness::Api, support::TestServer};

pub(crate) const LOGIN: &str = "POST auth/staff/login/ada";
const TOTP: &str = "identity/mfa/method/totp";
/// A period so long that codes stay valid during a test.
pub(crate) const PERIOD: u64 = 30_000_000;

/// The user `ada` of the auth method `staff`, with a key that all its logins need.
pub(crate) struct User {
    pub(crate) entity: String,
    pub(crate) method: String,
    pub(crate) url: String,
}

impl User {
    pub(crate) async fn create(root: &Api) -> Self {
        let (entity, accessor) = staff(root).await;
        let method = method(root, json!({"method_name": "phone"})).await;
        let url = key(root, &method, &entity).await;
        enforce(root, "staff", &method, json!({"auth_method_accessors": accessor})).await;
        Self { entity, method, url }
    }

    /// Returns the code of the present period, or of a neighbour.
    pub(crate) fn code(&self, periods: i64) -> String {
        code(&self.url, periods)
    }

    /// Logs in with a code in the header.
    pub(crate) async fn log_in(&self, api: &Api, code: &str) -> Reply {
        let header = ("X-Vault-MFA".to_owned(), format!("{}:{code}", self.method));
        api.with_token("").with(|it| it.headers.push(header)).call(LOGIN, password()).await
    }
}

pub(crate) fn password() -> Value {
    json!({"password": "secret"})
}

/// Creates the user without MFA. Returns its entity and the accessor of its auth method.
pub(crate) async fn staff(root: &Api) -> (String, String) {
    root.write("sys/auth/staff", json!({"type": "userpass"})).await;
    root.write("auth/staff/users/ada", json!({"password": "secret", "policies": "own"})).await;
    let entity = text(&root.ok(LOGIN, password()).await["auth"]["entity_id"]);
    (entity, text(&root.read("sys/auth").await["staff/"]["accessor"]))
}

pub(crate) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("no text: {value}")).to_owned()
}

async fn method(root: &Api, mut settings: Value) -> String {
    (settings["issuer"], settings["period"]) = ("Example".into(), PERIOD.into());
    text(&root.write(TOTP, settings).await["method_id"])
}

async fn key(root: &Api, method: &str, entity: &str) -> String {
    let body = json!({"method_id": method, "entity_id": entity});
    text(&root.write(&format!("{TOTP}/admin-generate"), body).await["url"])
}

async fn enforce(root: &Api, name: &str, method: &str, mut targets: Value) {
    targets["mfa_method_ids"] = method.into();
    root.write(&format!("identity/mfa/login-enforcement/{name}"), targets).await;
}

pub(crate) fn code(url: &str, periods: i64) -> String {
    let secret = url.split(['?', '&']).find_map(|it| it.strip_prefix("secret=")).unwrap();
    let time = jiff::Timestamp::now().as_second() + periods * i64::try_from(PERIOD).unwrap();
    let flags = [format!("--time-step-size={PERIOD}s"), format!("--now=@{time}")];
    let output = Command::new("oathtool").args(flags).args(["--totp", "-b", secret]).output();
    String::from_utf8(output.unwrap().stdout).unwrap().trim().to_owned()
}

/// Sends the password. Returns the member `mfa_requirement`.
pub(crate) async fn begin(api: &Api) -> Value {
    let auth = api.with_token("").ok(LOGIN, password()).await["auth"].take();
    assert_eq!((&auth["client_token"], &auth["accessor"]), (&json!(""), &json!("")));
    auth["mfa_requirement"].clone()
}

pub(crate) async fn validate(api: &Api, requirement: &Value, codes: &[(&str, &str)]) -> Reply {
    let payload = Value::from_iter(codes.iter().map(|(method, code)| (*method, json!([code]))));
    let body = json!({"mfa_request_id": requirement["mfa_request_id"], "mfa_payload": payload});
    api.with_token("").call("POST sys/mfa/validate", body).await
}

#[track_caller]
pub(crate) fn token(reply: &Reply) -> String {
    let token = reply.member("auth").and_then(|it| it["client_token"].as_str()).unwrap_or_default();
    assert!(!token.is_empty(), "{} {}", reply.status, reply.text);
    token.to_owned()
}

#[track_caller]
pub(crate) fn refused(reply: &Reply, status: u16, why: &str) {
    let text = &reply.text;
    assert!(reply.status == status && text.contains(why), "{why}: {} {text}", reply.status);
}

pub(crate) async fn dev() -> (TestServer, Api) {
    let (server, root) = TestServer::dev().await;
    (server, Api::of(root))
}

#[tokio::test]
async fn no_token_exists_until_the_second_step_which_works_once() {
    let (_server, root) = dev().await;
    let user = User::create(&root).await;
    let tokens = async || root.ok("LIST auth/token/accessors", Value::Null).await["data"].take();
    let before = tokens().await;
    let pending = begin(&root).await;
    let offered =
        json!({"type": "totp", "id": user.method, "name": "phone", "uses_passcode": true});
    assert_eq!(pending["mfa_constraints"], json!({"staff": {"any": [offered]}}));
    refused(&validate(&root, &pending, &[]).await, 403, "has no code");
    refused(&validate(&root, &pending, &[("phone", "")]).await, 403, "has no code");
    refused(
        &validate(&root, &pending, &[("phone", &user.code(2))]).await,
        403,
        "failed to validate",
    );
    assert_eq!(tokens().await, before);

    let holder =
        root.with_token(&token(&validate(&root, &pending, &[("phone", &user.code(0))]).await));
    let found = holder.read("auth/token/lookup-self").await;
    assert_eq!(found["policies"], json!(["default", "own"]));
    assert_eq!(
        (text(&found["entity_id"]), &found["path"]),
        (user.entity.clone(), &json!(&LOGIN[5..]))
    );
    holder.write("auth/token/renew-self", json!({})).await;
    refused(
        &validate(&root, &pending, &[("phone", &user.code(1))]).await,
        400,
        "invalid request ID",
    );
    root.ok("DELETE sys/auth/staff", Value::Null).await;
    assert_eq!(holder.status("GET auth/token/lookup-self", Value::Null).await, 403);
}

#[tokio::test]
async fn a_wrong_password_neither_uses_a_code_nor_counts_as_a_guess() {
    let (_server, root) = dev().await;
    let user = User::create(&root).await;
    let header = ("X-Vault-MFA".to_owned(), format!("phone:{}", user.code(0)));
    let stranger = root.with_token("").with(|it| it.headers.push(header));
    assert_eq!(stranger.status(LOGIN, json!({"password": "wrong"})).await, 400);
    token(&stranger.call(LOGIN, password()).await);
}

#[tokio::test]
async fn a_login_that_a_quota_refuses_has_used_its_code_and_goes_on_with_the_next() {
    let (_server, root) = dev().await;
    let user = User::create(&root).await;
    // The login that has created the entity has the only lease.
    let quota = "sys/quotas/lease-count/staff";
    root.write(quota, json!({"path": "auth/staff/", "max_leases": 1})).await;
    let (pending, code) = (begin(&root).await, user.code(0));
    refused(&validate(&root, &pending, &[("phone", &code)]).await, 429, "quota");
    root.ok(&format!("DELETE {quota}"), Value::Null).await;
    refused(&validate(&root, &pending, &[("phone", &code)]).await, 403, "already used");
    token(&validate(&root, &pending, &[("phone", &user.code(1))]).await);
}

#[tokio::test]
async fn changes_between_the_two_steps_count() {
    let (_server, root) = dev().await;
    let user = User::create(&root).await;
    let (pending, code) = (begin(&root).await, user.code(0));
    let (entity, phone) = (format!("identity/entity/id/{}", user.entity), [("phone", &*code)]);
    root.write(&entity, json!({"disabled": true})).await;
    refused(&validate(&root, &pending, &phone).await, 403, "permission denied");
    root.write(&entity, json!({"disabled": false})).await;

    let second = method(&root, json!({})).await;
    enforce(&root, "new", &second, json!({"identity_entity_ids": user.entity})).await;
    refused(&validate(&root, &pending, &phone).await, 403, "enforcement new");
    let later = begin(&root).await;
    root.ok("DELETE identity/mfa/login-enforcement/new", Value::Null).await;
    refused(&validate(&root, &later, &phone).await, 400, "have changed; log in again");

    root.ok("DELETE sys/auth/staff", Value::Null).await;
    root.write("sys/auth/staff", json!({"type": "userpass"})).await;
    refused(&validate(&root, &pending, &phone).await, 400, "was disabled or moved");
}

#[tokio::test]
async fn each_kind_of_target_demands_a_code_also_after_a_merge() {
    let (_server, root) = dev().await;
    let (entity, _) = staff(&root).await;
    let id = async |path: &str, body| text(&root.write(path, body).await["id"]);
    let inner = id("identity/group", json!({"member_entity_ids": entity})).await;
    let outer = id("identity/group", json!({"member_group_ids": inner})).await;
    let other = id("identity/entity", json!({"name": "other"})).await;
    let method = method(&root, json!({})).await;
    let url = key(&root, &method, &entity).await;
    enforce(&root, "unrelated", &method, json!({"identity_entity_ids": other})).await;
    token(&root.call(LOGIN, password()).await);
    root.ok("DELETE identity/mfa/login-enforcement/unrelated", Value::Null).await;

    enforce(&root, "type", &method, json!({"auth_method_types": "userpass"})).await;
    enforce(&root, "group", &method, json!({"identity_group_ids": outer})).await;
    enforce(&root, "entity", &method, json!({"identity_entity_ids": entity})).await;
    let merge = json!({"from_entity_ids": entity, "to_entity_id": other});
    root.write("identity/entity/merge", merge).await;
    let pending = begin(&root).await;
    let names = Vec::from_iter(pending["mfa_constraints"].as_object().unwrap().keys());
    assert_eq!(names.len(), 3, "{names:?}");
    token(&validate(&root, &pending, &[(&method, &code(&url, 0))]).await);
}

#[tokio::test]
async fn a_parent_demands_codes_in_its_namespaces() {
    let (_server, root) = dev().await;
    root.write("sys/namespaces/team", json!({})).await;
    let team = root.with(|it| it.namespace = "team".to_owned());
    let (entity, _) = staff(&team).await;
    let method = method(&root, json!({})).await;
    enforce(&root, "all", &method, json!({"auth_method_types": "userpass"})).await;
    // The tenant can neither see nor replace the rule.
    team.ok("DELETE identity/mfa/login-enforcement/all", Value::Null).await;
    assert_eq!(team.status("LIST identity/mfa/login-enforcement", Value::Null).await, 404);

    let code = code(&key(&team, &method, &entity).await, 0);
    let pending = begin(&team).await;
    assert!(pending["mfa_constraints"]["../all"].is_object(), "{pending}");
    refused(&validate(&root, &pending, &[(&method, &code)]).await, 400, "another namespace");
    let holder = team.with_token(&token(&validate(&team, &pending, &[(&method, &code)]).await));
    assert_eq!(holder.read("auth/token/lookup-self").await["namespace_path"], "team/");
}

#[tokio::test]
async fn a_wrapped_login_needs_its_code() {
    let (_server, root) = dev().await;
    let user = User::create(&root).await;
    let wrapping = root.with(|it| it.wrap_ttl = "1m".to_owned());
    let unwrap = async |reply: Reply| {
        let holder = root.with_token(&text(&reply.member("wrap_info").unwrap()["token"]));
        holder.call("POST sys/wrapping/unwrap", json!({})).await
    };
    let first = unwrap(wrapping.with_token("").call(LOGIN, password()).await).await;
    let auth = first.member("auth").unwrap();
    assert_eq!(auth["client_token"], "");
    let second = validate(&wrapping, &auth["mfa_requirement"], &[("phone", &user.code(0))]).await;
    token(&unwrap(second).await);
}

#[tokio::test]
async fn a_write_does_not_restore_a_deleted_method_with_its_keys() {
    let (_server, root) = dev().await;
    let id = "11111111-2222-3333-4444-555555555555";
    let path = format!("{TOTP}/{id}");
    let user = User::create(&root).await;
    let created = root.call(&format!("POST {path}"), json!({"issuer": "a"})).await;
    assert!(created.header_warning().unwrap().contains("one was created"));
    key(&root, id, &user.entity).await;
    root.ok(&format!("DELETE {path}"), Value::Null).await;
    let reply = root.call(&format!("POST {path}"), json!({"issuer": "a"})).await;
    refused(&reply, 400, "belongs to a deleted method");
}

#[tokio::test]
async fn wrong_settings_are_refused_with_their_cause() {
    let (_server, root) = dev().await;
    let User { method, .. } = User::create(&root).await;
    let rule = "POST identity/mfa/login-enforcement/x";
    let with = |name: &str, value: &str| json!({"mfa_method_ids": method, name: value});
    for (line, body, why) in [
        ("POST identity/mfa/method/duo", json!({}), "MFA with duo is not supported"),
        ("POST identity/mfa/method/okta", json!({}), "MFA with okta is not supported"),
        ("POST identity/mfa/method/pingid", json!({}), "MFA with pingid is not supported"),
        ("POST identity/mfa/method/totp", json!({}), "issuer must be set"),
        ("POST identity/mfa/method/totp", json!({"issuer": "a", "skew": 2}), "skew must be"),
        ("POST identity/mfa/method/totp", json!({"issuer": "a", "key_size": 15}), "at least 16"),
        (&format!("POST {TOTP}/{method}"), json!({"issuer": "a", "key_size": 1}), "at least 16"),
        (&format!("DELETE {TOTP}/{method}"), Value::Null, "still uses this method"),
        (rule, json!({"auth_method_types": "userpass"}), "missing method ids"),
        (rule, json!({"mfa_method_ids": method}), "must be specified"),
        (rule, with("auth_method_accessors", "staff/"), "does not exist"),
        (rule, with("auth_method_types", "userpas"), "does not exist"),
        (rule, with("identity_group_ids", "admins"), "does not exist"),
        ("POST sys/mfa/validate", json!({"mfa_request_id": "../a"}), "invalid request ID"),
        (
            "POST sys/mfa/validate",
            json!({"mfa_request_id": "a", "mfa_payload": {"a": 1}}),
            "payload",
        ),
    ] {
        refused(&root.call(line, body).await, 400, why);
    }
}
