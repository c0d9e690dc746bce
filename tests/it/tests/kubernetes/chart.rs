//! Tests of the Helm chart.

use std::{fs, path::Path, process::Command, time::Duration};

use client::Token;
use config::Config;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::kubernetes::ApiServer;

use super::{
    ACTIVE, SEALED, STANDBY, UNINITIALIZED, labels,
    pods::{self, Pod},
    state,
};
use crate::{
    life::certificate,
    support::{one_recovery_key, repository},
};

const NAMESPACE: &str = "secrets";
/// Name of the objects of the release `test`.
const NAME: &str = "test-strongroom";

/// Runs a command of Helm on the chart. Returns its output, or its errors if it fails.
fn helm(arguments: &[&str], values: &Value, kubeconfig: Option<&Path>) -> Result<String, String> {
    let home = TempDir::new().unwrap();
    let file = home.path().join("values.json");
    fs::write(&file, values.to_string()).unwrap();
    let mut helm = Command::new("helm");
    helm.args(arguments).arg(repository().join("config/helm/strongroom")).arg("-f").arg(file);
    helm.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", home.path());
    helm.envs(kubeconfig.map(|path| ("KUBECONFIG", path)));
    let output = helm.output().expect("helm is missing; `tests/run tools` installs it");
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(text) } else { Err(text) }
}

#[test]
fn wrong_values_are_refused() {
    let plain = json!({"disable": true});
    helm(&["lint", "--strict"], &json!({"image": "i", "tls": plain}), None).unwrap();
    for (values, want) in [
        (json!({"tls": plain}), "image"),
        (json!({"image": "i"}), "set tls.secretName"),
        (json!({"image": "i", "tls": plain, "replica": 3}), "replica"),
        (json!({"image": "i", "tls": plain, "replicas": 0}), "replicas"),
        (json!({"image": "i", "tls": plain, "seals": [{"settings": {}}]}), "type"),
        (json!({"image": "i", "tls": plain, "unsealFromPeers": "yes"}), "unsealFromPeers"),
        (
            json!({"image": "i", "tls": plain, "unsealFromPeers": true, "seals": [{"type": "awskms"}]}),
            "works only with unseal keys",
        ),
    ] {
        let error = helm(&["template"], &values, None).unwrap_err();
        assert!(error.contains(want), "{values}: {error}");
    }
}

#[test]
fn other_values_give_a_valid_configuration() {
    let values = json!({
        "image": "i", "replicas": 1, "tls": {"disable": true}, "listenAddress": "::",
        "seals": [{"type": "awskms", "settings": {"kms_key_id": "a\"<b>", "disabled": false}}],
        "logFormat": "json",
        "extraConfig": "cluster_name = \"a\"\nmax_lease_ttl = 60\nlog_level = \"warn\"",
    });
    let all = helm(&["template"], &values, None).unwrap();
    assert!(!all.contains("PodDisruptionBudget") && !all.contains("/tls"), "{all}");
    assert!(!all.contains("ClusterRole"), "{all}");

    let config = load(&all);
    assert_eq!(config.max_lease_ttl, Duration::from_secs(60));
    assert!(config.listeners[0].tls.is_none() && config.seals.len() == 1);
    assert!(!config.unseal_from_peers);
}

#[test]
fn pods_can_unseal_each_other() {
    let values = json!({"image": "i", "tls": {"disable": true}, "unsealFromPeers": true});
    let all = helm(&["install", "--dry-run=client", "test"], &values, None).unwrap();

    assert!(load(&all).unseal_from_peers);
    assert!(all.contains("Unseal each pod once."), "{all}");
}

/// Loads the configuration files in the output of Helm, which must cause no warning.
fn load(all: &str) -> Config {
    let (_, rest) = all.split_once("server.hcl: |\n").unwrap();
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("server.hcl");
    fs::write(&file, rest.split_once("\n---").unwrap().0).unwrap();
    let env = |name: &str| (name == "STRONGROOM_K8S_POD_NAME").then(|| "a".to_owned());
    let extra = all.lines().find_map(|line| line.trim().strip_prefix("user.hcl: ")).unwrap();
    let extra_file = folder.path().join("user.hcl");
    fs::write(&extra_file, serde_json::from_str::<String>(extra).unwrap()).unwrap();
    let loaded = Config::load(&[file, extra_file], &env).unwrap();
    assert_eq!(loaded.warnings, [""; 0]);
    loaded.config
}

/// Installs the chart into a namespace that admits only pods with the strictest security settings.
fn install(api: &ApiServer) {
    let labels = json!({"pod-security.kubernetes.io/enforce": "restricted"});
    let namespace = json!({"metadata": {"name": NAMESPACE, "labels": labels}});
    api.call("POST", "/api/v1/namespaces", &namespace);
    let folder = TempDir::new().unwrap();
    certificate::issue(folder.path(), 1);
    let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    let (chain, key) = (read("cert.pem"), read("key.pem"));
    for (name, files) in [
        ("tls", json!({"tls.crt": chain, "tls.key": key, "ca.crt": chain})),
        ("seal", json!({"key": "ab".repeat(32)})),
    ] {
        let secret = json!({"metadata": {"name": name}, "stringData": files});
        api.call("POST", &format!("/api/v1/namespaces/{NAMESPACE}/secrets"), &secret);
    }
    let seal = json!({"current_key_id": "a", "current_key": "file:///etc/strongroom/seal/key"});
    let values = json!({
        "image": "strongroom:test",
        "tls": {"secretName": "tls", "serverName": certificate::NAME},
        "seals": [{"type": "static", "settings": seal}],
        "extraVolumes": [{"name": "seal", "secret": {"secretName": "seal"}}],
        "extraVolumeMounts": [{"name": "seal", "mountPath": "/etc/strongroom/seal"}],
        "extraEnv": [{"name": "A", "value": "b"}],
        "podLabels": {"component": "server"}, "podAnnotations": {"note": "b"}, "kubernetesAuth": true,
    });
    let notes = helm(&["install", "-n", NAMESPACE, "test"], &values, Some(&api.kubeconfig()));
    assert!(notes.unwrap().contains("test-strongroom-0 -- strongroom operator init"));
    let user = format!("system:serviceaccount:{NAMESPACE}:{NAME}");
    api.await_right(&user, ("authentication.k8s.io", "tokenreviews", "create"));
    for resource in ["namespaces", "serviceaccounts"] {
        api.await_right(&user, ("", resource, "get"));
    }
}

fn get(api: &ApiServer, group: &str, path: &str) -> Value {
    api.call("GET", &format!("/{group}/namespaces/{NAMESPACE}/{path}"), &Value::Null)
}

/// Returns the names of the pods that have all these labels.
fn selected(api: &ApiServer, selector: &Value) -> Vec<String> {
    let pairs = selector.as_object().unwrap().iter();
    let pairs: Vec<_> =
        pairs.map(|(key, value)| format!("{key}={}", value.as_str().unwrap())).collect();
    let list = get(api, "api/v1", &format!("pods?labelSelector={}", pairs.join(",")));
    let items = list["items"].as_array().unwrap().iter();
    items.map(|pod| pod["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

async fn until(pods: &[Pod], what: &str, done: impl AsyncFn() -> bool) {
    let logs = || pods.iter().map(Pod::log).collect::<Vec<_>>().join("\n");
    testkit::poll::until_or(|| format!("the pods did not {what}\n{}", logs()), done).await;
}

/// Reports whether the active and standby Services of another chart select exactly their pods.
/// The selectors are those that vault-helm 0.34.1 and openbao-helm 0.29.2 render for this release.
fn services_match(api: &ApiServer, chart: &str, pods: &[Pod], active: &[String]) -> bool {
    // Of the selected labels in the pod templates, only the name differs between the charts.
    let set_chart = |name: &str| {
        let patch = json!({"metadata": {"labels": {"app.kubernetes.io/name": name}}});
        for pod in pods {
            api.call("PATCH", &format!("/api/v1/namespaces/{NAMESPACE}/pods/{}", pod.name), &patch);
        }
    };
    set_chart(chart);
    let are_equal = [true, false].into_iter().all(|is_active| {
        let mut selector = json!({
            "app.kubernetes.io/name": chart,
            "app.kubernetes.io/instance": "test",
            "component": "server",
        });
        selector[format!("{chart}-active")] = json!(is_active.to_string());
        let names = pods.iter().map(|pod| pod.name.clone());
        names.filter(|name| active.contains(name) == is_active).eq(selected(api, &selector))
    });
    set_chart("strongroom");
    are_equal
}

/// Waits until the active service selects exactly the active node, and all other pods are ready
/// standbys. Returns the index of the active pod.
async fn settled(api: &ApiServer, pods: &[Pod]) -> usize {
    let selector =
        get(api, "api/v1", &format!("services/{NAME}-active"))["spec"]["selector"].take();
    let active = std::cell::Cell::new(0);
    until(pods, "agree with their labels", async || {
        let names = selected(api, &selector);
        let Some(index) = pods.iter().position(|pod| names == [pod.name.as_str()]) else {
            return false;
        };
        active.set(index);
        for (number, pod) in pods.iter().enumerate() {
            // `health` asks a standby for the status 299.
            let (want, status) = if number == index { (ACTIVE, 200) } else { (STANDBY, 299) };
            let agrees = state(&labels(api, NAMESPACE, &pod.name)) == Some(want)
                && pod.client.health().await.is_ok_and(|reply| reply.status.as_u16() == status);
            if !agrees || !pod.passes("readinessProbe").await {
                return false;
            }
        }
        ["vault", "openbao"].into_iter().all(|chart| services_match(api, chart, pods, &names))
    })
    .await;
    active.get()
}

pub(super) async fn the_installed_chart_forms_a_cluster(api: &ApiServer) {
    install(api);
    let mut pods = pods::run(api, &get(api, "apis/apps/v1", &format!("statefulsets/{NAME}")));
    let shows = |pod: &Pod, want| state(&labels(api, NAMESPACE, &pod.name)) == Some(want);
    until(&pods, "start", async || pods.iter().all(|pod| shows(pod, UNINITIALIZED))).await;
    for pod in &pods {
        assert!(pod.passes("startupProbe").await && pod.passes("livenessProbe").await);
        assert!(!pod.passes("readinessProbe").await);
        assert!(!pod.log().contains("has no effect") && !pod.log().contains("unknown or"));
    }
    let budget = get(api, "apis/policy/v1", &format!("poddisruptionbudgets/{NAME}"));
    assert_eq!(selected(api, &budget["spec"]["selector"]["matchLabels"]).len(), 3);
    assert!(!api.is_allowed(NAMESPACE, NAME, "patch", "other"));

    let keys = pods[0].client.init(&one_recovery_key()).await.unwrap();
    let root = |pod: &Pod| pod.client.with_token(Token::parse(&keys.root_token));
    until(&pods, "become voters", async || {
        let reply = root(&pods[0]).read("sys/storage/raft/configuration").await.ok().flatten();
        let servers = reply.and_then(|it| it.data()?["config"]["servers"].as_array().cloned());
        let voters = servers.iter().flatten().filter(|server| server["voter"] == true);
        voters.filter(|server| pods.iter().any(|pod| server["node_id"] == pod.name)).count() == 3
    })
    .await;

    // The kubelet stops the active pod.
    let mut stopped = pods.remove(settled(api, &pods).await);
    let id = stopped.process.0.id().to_string();
    assert!(Command::new("kill").args(["-TERM", &id]).status().unwrap().success());
    assert!(stopped.process.0.wait().unwrap().success());
    until(&pods, "label the stopped pod", async || shows(&stopped, SEALED)).await;
    let active = settled(api, &pods).await;
    let standby = root(&pods[1 - active]);
    until(&pods, "forward requests", async || standby.read("sys/mounts").await.is_ok()).await;
}
