//! Tests of the auth method `azure` with the test double of Azure.

use client::ApiRequest;
use serde_json::{Map, Value, json};
use tempfile::TempDir;
use testkit::{emulation::Emulation, http::call};

use super::{Answer, Mount, merged};
use crate::support::binary;

const TENANT: &str = "11111111-2222-3333-4444-555555555555";
const AUDIENCE: &str = "https://management.azure.com/";
pub(crate) const MACHINE: &str = "Microsoft.Compute/virtualMachines";
const SCALE_SET: &str = "Microsoft.Compute/virtualMachineScaleSets";
const IDENTITIES: &str = "Microsoft.ManagedIdentity/userAssignedIdentities";

/// The double, and a server with a managed identity.
pub(crate) struct Azure {
    pub(crate) mount: Mount,
    emulation: Emulation,
    _folder: TempDir,
}

/// Returns the ID of a resource in the subscription `sub`.
pub(crate) fn id(group: &str, kind: &str, name: &str) -> String {
    format!("/subscriptions/sub/resourceGroups/{group}/providers/{kind}/{name}")
}

/// Returns the claims for a resource that uses the user-assigned identity `shared`.
pub(crate) fn on(host: &str) -> Value {
    json!({"oid": "shared", "xms_az_rid": host, "xms_mirid": id("prod", IDENTITIES, "shared")})
}

/// Returns what Resource Manager knows. All resources have the identity `shared`.
fn resources() -> Value {
    let assigned = json!({id("prod", IDENTITIES, "shared"): {"principalId": "shared"}});
    let identity = json!({"principalId": "own", "userAssignedIdentities": assigned});
    let at = |location: &str, more: Value| {
        merged(json!({"location": location, "identity": identity}), &more)
    };
    let member =
        json!({"properties": {"virtualMachineScaleSet": {"id": id("prod", SCALE_SET, "flex")}}});
    let versions = ["2023-01-01", "2025-01-01-preview", "2024-04-01"];
    let next = "https://management.azure.com:443/next?api-version=1";
    let all = [
        (id("prod", MACHINE, "web"), at("westeurope", json!({}))),
        (id("prod", MACHINE, "web2"), at("eastus", json!({}))),
        (id("test", MACHINE, "web"), at("eastus", json!({}))),
        (id("prod", SCALE_SET, "uniform"), at("westeurope", json!({}))),
        (id("prod", SCALE_SET, "flex"), json!({"location": "westeurope"})),
        (id("prod", MACHINE, "flex_1"), at("westeurope", member)),
        (id("prod", MACHINE, "flex_2"), at("westeurope", json!({}))),
        (
            id("prod", "Microsoft.Web/sites", "app"),
            at("West Europe", json!({"versions": ["2024-04-01"]})),
        ),
        (
            "/subscriptions/sub/providers/Microsoft.Web".to_owned(),
            json!({"resourceTypes": [{"resourceType": "sites", "apiVersions": versions}]}),
        ),
        (
            id("prod", IDENTITIES, "").trim_end_matches('/').to_owned(),
            json!({"value": [], "nextLink": next}),
        ),
        ("/next".to_owned(), json!({"value": [{"properties": {"principalId": "pod"}}]})),
    ];
    all.into_iter().map(|(path, it)| (path.to_lowercase(), it)).collect::<Map<_, _>>().into()
}

impl Azure {
    pub(crate) async fn start() -> Self {
        let folder = TempDir::new().unwrap();
        let program = "tests/it/tests/machines/azure_logins.py";
        let emulation = Emulation::start(program, &[folder.path().to_str().unwrap()]);
        let url = format!("http://{}", emulation.address());
        let variables = vec![
            ("AZURE_POD_IDENTITY_AUTHORITY_HOST", url.clone()),
            ("AZURE_AD_RESOURCE", AUDIENCE.to_owned()),
            ("SSL_CERT_FILE", folder.path().join("ca.pem").display().to_string()),
        ];
        let mount = Mount::start("azure", &url, variables).await;
        mount.write("config", json!({"tenant_id": TENANT, "retry_delay": 0})).await;
        let azure = Self { mount, emulation, _folder: folder };
        azure.control(json!({"resources": resources()}));
        azure
    }

    /// Changes the state of the double, and returns the numbers of its requests.
    fn control(&self, changes: Value) -> Value {
        call(&self.emulation.address(), "PUT /control", "", &changes).unwrap().1
    }

    fn token(&self, claims: &Value) -> Value {
        let claims = merged(json!({"aud": AUDIENCE}), claims);
        call(&self.emulation.address(), "POST /token", "", &claims).unwrap().1
    }

    /// Creates a role for all identities of the tenant within these bounds.
    pub(crate) async fn role(&self, name: &str, bounds: Value) {
        let role = merged(json!({"bound_service_principal_ids": "*"}), &bounds);
        self.mount.write(&format!("role/{name}"), role).await;
    }

    /// Logs in with a token that has these claims. The default resource group is `prod`.
    pub(crate) async fn login(&self, role: &str, claims: &Value, names: Value) -> Answer {
        let body = json!({"jwt": self.token(claims), "subscription_id": "sub", "resource_group_name": "prod"});
        self.mount.login(role, merged(body, &names)).await
    }
}

#[tokio::test]
async fn identities_log_in() {
    let azure = Azure::start().await;
    with_wrong_settings(&azure).await;
    as_a_service_principal(&azure).await;
    from_each_kind_of_resource(&azure).await;
    with_each_client(&azure).await;
    with_a_group_and_a_quota(&azure).await;
    with_an_own_audience(&azure).await;
    with_each_identity_of_the_server(&azure).await;
}

async fn with_wrong_settings(azure: &Azure) {
    for (path, body, text) in [
        ("config", json!({"tenant_id": ""}), "tenant_id is required"),
        ("config", json!({"tenant_id": "../a"}), "tenant_id must be"),
        ("config", json!({"environment": "Mars"}), "environment must be"),
        ("config", json!({"client_secret": "a"}), "client_id is required"),
        ("config", json!({"identity_token_audience": "a"}), "is not supported"),
        ("role/a", json!({"token_ttl": 1}), "at least one bound constraint"),
        ("rotate-root", json!({}), "is not supported"),
        ("login", json!({}), "jwt is required"),
    ] {
        azure.mount.try_write(path, body).await.refused(400, text);
    }
    let config = azure.mount.read("config").await;
    assert_eq!(
        json!([config["tenant_id"], config["max_retry_delay"]]),
        json!([TENANT, 60_000_000_000_u64])
    );
}

async fn as_a_service_principal(azure: &Azure) {
    let mount = &azure.mount;
    azure.role("app", json!({"bound_service_principal_ids": "APP", "bound_group_ids": "g1"})).await;
    let claims = json!({"oid": "app", "appid": "client", "groups": ["g0", "g1"]});
    let auth = azure.login("app", &claims, json!({"vm_name": "web"})).await.auth();
    // No claim confirms the names of the request.
    assert_eq!(auth["metadata"], json!({"app_id": "client", "role": "app"}));
    assert_eq!(mount.alias(&auth).await["name"], "app");
    for (changes, status, text) in [
        (json!({"oid": "other"}), 403, "service principal not authorized"),
        (json!({"groups": null}), 403, "groups not authorized"),
        (json!({"aud": "https://vault.azure.net"}), 400, "must be for the resource"),
        (json!({"iss": "https://sts.windows.net/other/"}), 400, "another issuer"),
        (json!({"exp": 1}), 400, "expired"),
        (json!({"exp": null}), 400, "lacks the claim"),
    ] {
        azure
            .login("app", &merged(claims.clone(), &changes), json!({}))
            .await
            .refused(status, text);
    }
    let [good, other] = [&claims, &json!({"oid": "other"})].map(|it| azure.token(it));
    let [good, other] = [&good, &other].map(|it| it.as_str().unwrap().rsplit_once('.').unwrap());
    let mixed = json!({"jwt": format!("{}.{}", good.0, other.1)});
    azure.login("app", &claims, mixed).await.refused(400, "signature");
    mount.renew(&auth).await.auth();
    mount.write("role/app", json!({"bound_locations": "westeurope"})).await;
    mount.renew(&auth).await.refused(403, "location not authorized");
    azure.role("all", json!({"bound_group_ids": "*"})).await;
    azure.login("all", &claims, json!({})).await.refused(403, "both cannot be empty or '*'");
    mount.delete("role/app").await;
    mount.renew(&auth).await.refused(403, "invalid token");
}

async fn from_each_kind_of_resource(azure: &Azure) {
    let group = json!({"bound_subscription_ids": "SUB", "bound_resource_groups": "Prod"});
    azure.role("group", group.clone()).await;
    azure.role("west", merged(group, &json!({"bound_locations": "westeurope"}))).await;
    azure.role("sets", json!({"bound_scale_sets": "uniform,flex"})).await;
    let (web, site) = (id("prod", MACHINE, "web"), id("prod", "Microsoft.Web/sites", "app"));
    let (own, pod) = (json!({"oid": "own", "xms_mirid": web}), json!({"oid": "pod"}));
    let machine = |name: &str| on(&id("prod", MACHINE, name));
    for (role, claims, names, refusal) in [
        ("west", own.clone(), json!({"vm_name": "web"}), ""),
        ("west", machine("web"), json!({"vm_name": "WEB"}), ""),
        ("west", on(&site), json!({"resource_id": site}), ""),
        ("sets", on(&id("prod", SCALE_SET, "uniform")), json!({"vmss_name": "uniform"}), ""),
        ("sets", machine("flex_1"), json!({"vmss_name": "flex", "vm_name": "flex_1"}), ""),
        ("group", pod.clone(), json!({}), ""),
        ("group", pod.clone(), json!({"vmss_name": "uniform"}), ""),
        ("west", pod.clone(), json!({"vm_name": "web"}), "location not authorized"),
        ("sets", pod, json!({"vmss_name": "uniform"}), "scale set not authorized"),
        ("group", json!({"oid": "other"}), json!({}), "identities of the resource group"),
        ("sets", machine("flex_2"), json!({"vmss_name": "flex"}), "not in the scale set"),
        ("sets", own.clone(), json!({"vm_name": "web"}), "scale set not authorized"),
        ("west", own.clone(), json!({"subscription_id": "other"}), "subscription not authorized"),
        (
            "west",
            merged(own, &json!({"oid": "old"})),
            json!({"vm_name": "web"}),
            "identities of the",
        ),
        ("west", machine("gone"), json!({"vm_name": "gone"}), "does not know the resource"),
    ] {
        let answer = azure.login(role, &claims, names).await;
        if refusal.is_empty() { drop(answer.auth()) } else { answer.refused(403, refusal) }
    }
    azure
        .login("west", &machine("web"), json!({"vm_name": ".."}))
        .await
        .refused(400, "invalid vm_name");
}

async fn with_each_client(azure: &Azure) {
    let claims = on(&id("prod", MACHINE, "web"));
    let compute = json!({"subscriptionId": "sub", "resourceGroupName": "prod", "name": "web", "vmScaleSetName": ""});
    azure.control(json!({"claims": claims, "compute": compute}));
    let expected = json!({"role": "west", "subscription_id": "sub", "resource_group_name": "prod", "vm_name": "web"});
    let names = "role=west subscription_id=sub resource_group_name=prod vm_name=web";
    let given = format!("{names} jwt={}", azure.token(&claims).as_str().unwrap());
    for (program, line) in [
        (binary(), "login -token-only -method=azure role=west".to_owned()),
        (binary(), format!("login -token-only -method=azure {given}")),
        ("vault".into(), format!("write -field=token auth/azure/login {given}")),
    ] {
        assert_eq!(azure.mount.run(program, &line).await, expected);
    }
}

async fn with_a_group_and_a_quota(azure: &Azure) {
    let root = &azure.mount.root;
    let post = async |path: &str, body| Mount::send(root, ApiRequest::post(path, body)).await.1;
    let mounts = Mount::send(root, ApiRequest::get("sys/auth")).await.1;
    let group = post("identity/group", json!({"type": "external", "policies": "team"})).await;
    let (accessor, id) = (&mounts["data"]["azure/"]["accessor"], &group["data"]["id"]);
    post(
        "identity/group-alias",
        json!({"name": "g1", "mount_accessor": accessor, "canonical_id": id}),
    )
    .await;
    azure.role("limited", json!({})).await;
    let quota = json!({"path": "auth/azure", "role": "limited", "rate": 1, "interval": "1h"});
    post("sys/quotas/rate-limit/limited", quota).await;
    let claims = json!({"oid": "member", "groups": ["g1"]});
    assert_eq!(
        azure.login("limited", &claims, json!({})).await.auth()["identity_policies"],
        json!(["team"])
    );
    azure.login("Limited", &claims, json!({})).await.refused(429, "");
}

/// Tokens for an application of the tenant do not name their machine.
async fn with_an_own_audience(azure: &Azure) {
    for (path, body) in [("config", json!({"resource": "api://own"})), ("role/west", json!({}))] {
        assert!(azure.mount.notice(path, body).await.contains("system-assigned"), "{path}");
    }
    let login = async |role, identity, name| {
        let claims = json!({"aud": "api://own", "oid": identity});
        azure.login(role, &claims, json!({ "vm_name": name })).await
    };
    assert_eq!(login("west", "own", "web").await.auth()["metadata"]["vm_name"], "web");
    login("west", "own", "web2").await.refused(403, "location not authorized");
    for (identity, name) in [("shared", "web"), ("pod", "web"), ("pod", "")] {
        login("group", identity, name).await.refused(403, "system-assigned");
    }
    let in_set = async |identity, name| {
        let claims = json!({"aud": "api://own", "oid": identity});
        azure.login("sets", &claims, json!({"vm_name": name, "vmss_name": "flex"})).await
    };
    assert_eq!(in_set("own", "flex_1").await.auth()["metadata"]["vmss_name"], "flex");
    for (identity, name) in [("own", "flex_2"), ("own", "gone"), ("shared", "flex_1")] {
        in_set(identity, name).await.refused(403, "system-assigned");
    }
    azure.mount.write("config", json!({"resource": ""})).await;
}

async fn with_each_identity_of_the_server(azure: &Azure) {
    let (mount, claims) = (&azure.mount, on(&id("prod", MACHINE, "web")));
    let login = async || azure.login("west", &claims, json!({"vm_name": "web"})).await;
    azure.control(json!({"identities": ["node"], "applications": {"app": {"secret": "canary"}}}));
    mount.write("config", json!({"client_id": "node"})).await;
    azure.control(json!({"faults": {"identity": {"status": 410, "times": 2}}}));
    login().await.auth();
    mount.write("config", json!({"client_id": "app", "client_secret": "wrong"})).await;
    login().await.refused(502, "Invalid client secret");
    mount.write("config", json!({"client_secret": "canary"})).await;
    assert!(!mount.read("config").await.to_string().contains("canary"));
    azure.control(json!({"faults": {"token": {"status": 429, "times": 2}}}));
    login().await.auth();
    let before = azure.control(json!({"faults": {"manager": {"status": 429, "times": 3}}}));
    login().await.auth();
    let after = azure.control(json!({"faults": {"manager": {"status": 403}}}));
    assert_eq!(before["token"], after["token"]);
    login().await.refused(403, "Microsoft.Compute/virtualMachines/read");
    mount.write("config", json!({"resource": "api://own"})).await;
    login().await.refused(400, "must be for the resource \"api://own\"");
    mount.delete("config").await;
    login().await.refused(400, "tenant_id is required");
}
