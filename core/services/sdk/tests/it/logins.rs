//! Tests of logins: token parameters, verdicts, renewals and lockout.

use std::time::Duration;

use logical::{Login, Operation, TokenType};
use sdk::{
    Alias, AuthMethod, BackgroundCall, Code, Collection, Context, Engine, JsonSchema, Lockout,
    LoginTerms, PathAuth, Renewal, Resource, Result, Routes, Subject, TokenParams, Verdict, Writes,
    testing::Kit,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const ROLES: Collection<Role> = Collection::new("role/");
const MINUTE: Duration = Duration::from_secs(60);

struct Pins;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
struct Role {
    pin: u32,
    #[serde(flatten)]
    token: TokenParams,
}

#[derive(Deserialize, JsonSchema)]
struct Credentials {
    name: String,
    pin: u32,
}

impl Engine for Pins {
    const HELP: &'static str = "Pins.";

    fn routes(routes: &mut Routes<Self>) {
        let roles = Resource::new(ROLES).validate(|role| role.token.validate());
        routes.resource("role/:name", "A role.", roles);
        routes.at("login/:name", "Logs in.").login(log_in);
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        Lockout::tidy(call).await
    }
}

async fn log_in(_: &Pins, cx: Context<'_>, given: Credentials) -> Result<Verdict<String>> {
    let role = ROLES.get(cx.view, &given.name).await?;
    let lockout = Lockout::read(&cx, &given.name, role.is_some()).await?;
    if lockout.is_locked() {
        return Ok(Verdict::denied());
    }
    let Some(role) = role.filter(|role| role.pin == given.pin) else {
        lockout.count_failure()?;
        return Ok(Verdict::refused(Code::InvalidRequest, "wrong pin"));
    };
    lockout.reset()?;
    let groups = vec![Alias { name: "staff".to_owned(), ..Alias::default() }];
    let policies = vec!["Staff".to_owned()];
    let subject = Subject { groups, policies, ..Subject::named(&given.name) };
    Ok(role.token.accept(&cx, subject, given.name))
}

impl AuthMethod for Pins {
    type Session = String;

    async fn renew(&self, cx: Renewal<'_>, name: String) -> Result<LoginTerms> {
        ROLES.get(cx.view, &name).await?.unwrap().token.renew(&cx, &["Staff".to_owned()])
    }
}

async fn kit(role: Value) -> Kit {
    let mut kit = Kit::new(sdk::backend(Pins));
    kit.write("role/a", role).await.unwrap();
    kit
}

async fn login(kit: &mut Kit, name: &str, pin: u32) -> Result<Login, Code> {
    let response = kit.send(Operation::Update, &format!("login/{name}"), json!({"pin": pin})).await;
    response.map(|response| *response.login.unwrap()).map_err(|error| error.code)
}

async fn fail(kit: &mut Kit, name: &str, times: usize) {
    for _ in 0..times {
        assert_eq!(login(kit, name, 9).await.unwrap_err(), Code::InvalidRequest);
    }
}

#[tokio::test]
async fn the_token_parameters_become_the_login() {
    let mut kit = kit(json!({
        "ttl": "1m", "max_ttl": "2m", "token_explicit_max_ttl": "3m", "period": "4m", "num_uses": "5",
        "policies": "B,a", "token_no_default_policy": true, "token_type": "service",
    }))
    .await;
    let info = kit.backend.endpoint("login/a", Operation::Update);
    assert_eq!((info.auth, info.writes), (PathAuth::None, Writes::Local));
    let got = login(&mut kit, "a", 0).await.unwrap();
    let times = [got.ttl, got.max_ttl, got.explicit_max_ttl, got.period];
    assert_eq!(times, [1, 2, 3, 4].map(|minutes| minutes * MINUTE));
    assert_eq!((got.num_uses, got.token_type), (5, Some(TokenType::Service)));
    assert_eq!(got.policies, ["a", "b", "Staff"]);
    assert!(got.no_default_policy && got.renewable);
    assert_eq!([&got.alias.unwrap().name, &got.groups[0].name], ["a", "staff"]);
    let response = kit.send(Operation::Update, "login/a", json!({"pin": 0, "other": 1})).await;
    assert_eq!(response.unwrap().warnings.body().len(), 1);
    kit.write("role/a", json!({"token_type": ""})).await.unwrap();
    assert_eq!(login(&mut kit, "a", 0).await.unwrap().token_type, None);
}

#[tokio::test]
async fn contradictory_token_parameters_are_refused() {
    let many: Vec<String> = (0..1001).map(|it| it.to_string()).collect();
    for (role, text) in [
        (json!({"token_type": "batch", "token_period": 1}), "periodic tokens"),
        (json!({"token_type": "batch", "token_num_uses": 1}), "limited use count"),
        (json!({"token_ttl": 2, "token_max_ttl": 1}), "cannot be greater"),
        (json!({"token_strictly_bind_ip": true, "token_bound_cidrs": "::1"}), "set only one"),
        (json!({"token_type": "other"}), "\"token_type\""),
        (json!({"token_num_uses": -1}), "\"token_num_uses\""),
        (json!({"token_policies": many}), "at most 1000"),
    ] {
        let error = kit(json!({})).await.write("role/a", role).await.unwrap_err();
        assert!(error.code == Code::InvalidRequest && error.public.contains(text), "{error}");
    }
}

#[tokio::test]
async fn logins_and_tokens_are_bound_to_networks() {
    let mut kit = kit(json!({"token_bound_cidrs": "10.0.0.0/8"})).await;
    assert_eq!(login(&mut kit, "a", 0).await.unwrap_err(), Code::PermissionDenied);
    kit.peer.address = "[::ffff:10.1.2.3]:1".parse().unwrap();
    assert_eq!(login(&mut kit, "a", 0).await.unwrap().bound_cidrs, ["10.0.0.0/8"]);
    let strict = json!({"token_bound_cidrs": "", "token_strictly_bind_ip": true});
    kit.write("role/a", strict).await.unwrap();
    assert_eq!(login(&mut kit, "a", 0).await.unwrap().bound_cidrs, ["10.1.2.3"]);
}

#[tokio::test]
async fn a_renewal_gets_new_terms_but_no_new_policies() {
    let mut kit = kit(json!({"token_policies": "a"})).await;
    let token = login(&mut kit, "a", 0).await.unwrap();
    kit.write("role/a", json!({"token_period": 60, "token_policies": "a,default"})).await.unwrap();
    assert_eq!(kit.renew_login("login/a", &token).await.unwrap().period, MINUTE);
    for policies in ["", "a,b"] {
        kit.write("role/a", json!({"token_policies": policies})).await.unwrap();
        let error = kit.renew_login("login/a", &token).await.unwrap_err();
        assert!(error.public.contains("policies have changed"), "{error}");
    }
}

#[tokio::test]
async fn known_and_unknown_names_are_locked_alike() {
    for name in ["a", "unknown"] {
        let mut kit = kit(json!({})).await;
        fail(&mut kit, name, 4).await;
        kit.now += 15 * MINUTE;
        fail(&mut kit, name, 5).await;
        kit.now += 14 * MINUTE;
        kit.work().await.unwrap();
        assert_eq!(login(&mut kit, name, 0).await.unwrap_err(), Code::PermissionDenied);
        let locked = Lockout::locked(&kit.storage, &kit.mount, kit.now).await.unwrap();
        assert_eq!(locked, Vec::from_iter((name == "a").then_some("a")));
        kit.now += MINUTE;
        fail(&mut kit, name, 1).await;
        kit.now += 15 * MINUTE;
        kit.work().await.unwrap();
        assert_eq!(kit.storage.keys(), ["role/a"]);
    }
}

#[tokio::test]
async fn a_login_an_operator_or_the_mount_ends_the_count() {
    let mut kit = kit(json!({})).await;
    kit.mount.lockout.threshold = 2;
    for _ in 0..2 {
        fail(&mut kit, "a", 1).await;
        login(&mut kit, "a", 0).await.unwrap();
    }
    fail(&mut kit, "a", 2).await;
    assert_eq!(login(&mut kit, "a", 0).await.unwrap_err(), Code::PermissionDenied);
    Lockout::unlock(&kit.storage, "a").unwrap();
    fail(&mut kit, "a", 2).await;
    kit.mount.lockout.is_disabled = true;
    fail(&mut kit, "a", 3).await;
    login(&mut kit, "a", 0).await.unwrap();
}

#[tokio::test]
async fn unknown_names_need_limited_space() {
    let mut kit = kit(json!({})).await;
    let mut keys = std::collections::BTreeSet::new();
    for number in 0..1500 {
        fail(&mut kit, &format!("name{number}"), 1).await;
        keys.extend(std::mem::take(&mut kit.storage).keys());
    }
    assert!(keys.len() <= 1024, "{}", keys.len());
    for number in 0..150 {
        fail(&mut kit, &format!("name{number}"), 1).await;
    }
    kit.now += 15 * MINUTE;
    kit.work().await.unwrap();
    assert!(!kit.storage.keys().is_empty());
    kit.work().await.unwrap();
    assert!(kit.storage.keys().is_empty());
}

#[tokio::test]
async fn a_patch_with_null_under_an_older_name_resets_the_field() {
    let mut kit = kit(json!({"token_ttl": 5, "token_max_ttl": 9, "token_period": 3})).await;
    let patch = json!({"ttl": null, "period": null, "token_period": 4});
    kit.send(Operation::Patch, "role/a", patch).await.unwrap();
    let role = kit.read("role/a").await.unwrap();
    assert_eq!([&role["token_ttl"], &role["token_max_ttl"], &role["token_period"]], [0, 9, 4]);
}
