//! Stands in for the controllers and the kubelet: runs the pods of a StatefulSet as processes.
//!
//! Folders replace the volumes, and loopback ports replace the DNS names of the pods.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    process::Command,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use client::{ApiRequest, Client, ClientSettings};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::kubernetes::ApiServer;

use crate::support::{KillOnDrop, binary, free_address};

/// A running pod.
pub(super) struct Pod {
    pub(super) name: String,
    /// A client with the variables of the pod, like a command that runs in it.
    pub(super) client: Client,
    pub(super) process: KillOnDrop,
    container: Value,
    folder: TempDir,
}

/// Pairs of a text and its replacement.
type Replacements = Vec<(String, String)>;

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

fn replace(text: &str, replacements: &Replacements) -> String {
    replacements.iter().fold(text.to_owned(), |text, (old, new)| text.replace(old, new))
}

/// Creates all pods of a StatefulSet in the API server, and starts their processes.
pub(super) fn run(api: &ApiServer, set: &Value) -> Vec<Pod> {
    let (metadata, spec) = (&set["metadata"], &set["spec"]);
    let namespace = text(&metadata["namespace"]);
    let names = (0..spec["replicas"].as_u64().unwrap())
        .map(|number| format!("{}-{number}", text(&metadata["name"])));
    let domain = format!("{}.{namespace}.svc.cluster.local", text(&spec["serviceName"]));
    let addresses = |name: &str, port| (format!("{name}.{domain}:{port}"), free_address());
    let names: Vec<_> = names.collect();
    let network: Replacements =
        names.iter().flat_map(|name| [addresses(name, 8200), addresses(name, 8201)]).collect();
    let start = |(name, own): (&String, &[(String, String)])| {
        let mut pod = spec["template"].clone();
        pod["metadata"]["name"] = json!(name);
        let claim = &spec["volumeClaimTemplates"][0]["metadata"]["name"];
        let volume = json!({"name": claim, "persistentVolumeClaim": {"claimName": name}});
        pod["spec"]["volumes"].as_array_mut().unwrap().push(volume);
        let pod = api.call("POST", &format!("/api/v1/namespaces/{namespace}/pods"), &pod);
        let mut replacements = network.clone();
        replacements.push(("0.0.0.0:8200".into(), own[0].1.clone()));
        replacements.push(("0.0.0.0:8201".into(), own[1].1.clone()));
        Pod::start(api, &pod, replacements)
    };
    names.iter().zip(network.chunks(2)).map(start).collect()
}

impl Pod {
    fn start(api: &ApiServer, pod: &Value, mut replacements: Replacements) -> Self {
        let folder = TempDir::new().unwrap();
        let container = pod["spec"]["containers"][0].clone();
        let root = folder.path().display().to_string();
        // All temporary folders begin with /tmp, so this mount is replaced first.
        replacements.insert(0, ("/tmp".into(), format!("{root}/tmp")));
        for mount in list(&container["volumeMounts"]).iter().filter(|it| it["name"] != "tmp") {
            let path = text(&mount["mountPath"]);
            replacements.push((path.into(), format!("{root}{path}")));
        }
        for mount in list(&container["volumeMounts"]) {
            let path = replace(text(&mount["mountPath"]), &replacements);
            fs::create_dir_all(&path).unwrap();
            for (name, content) in files(api, pod, &mount["name"]) {
                let is_config = name.ends_with(".hcl");
                let content = if is_config { replace(&content, &replacements) } else { content };
                fs::write(format!("{path}/{name}"), content).unwrap();
            }
        }
        let mut variables = variables(pod, &container);
        variables.values_mut().for_each(|value| *value = replace(value, &replacements));
        let namespace = text(&pod["metadata"]["namespace"]);
        let account = api.account(namespace, text(&pod["spec"]["serviceAccountName"]));
        let log = File::create(folder.path().join("log")).unwrap();
        let mut command = Command::new(binary());
        command.args(list(&container["args"]).iter().map(|it| replace(text(it), &replacements)));
        command.env_clear().envs(&variables).envs(account.variables());
        let process =
            KillOnDrop(command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap());
        let variable = |name: &str| variables.get(&format!("STRONGROOM_{name}")).cloned();
        let settings = ClientSettings::from_lookup(&variable).unwrap();
        assert_eq!(settings.address, replace("https://0.0.0.0:8200", &replacements));
        let client = Client::from_settings(settings).unwrap().without_retries();
        Self { name: text(&pod["metadata"]["name"]).into(), client, process, container, folder }
    }

    /// Reports whether a probe of the container succeeds, such as `readinessProbe`.
    pub(super) async fn passes(&self, probe: &str) -> bool {
        let get = &self.container[probe]["httpGet"];
        assert_eq!((text(&get["scheme"]), text(&get["port"])), ("HTTPS", "api"));
        let target = text(&get["path"]).strip_prefix("/v1/").unwrap();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));

        let mut request = ApiRequest::get(path);
        for pair in query.split_terminator('&') {
            let (name, value) = pair.split_once('=').unwrap();
            request = request.query(name, value);
        }
        self.client.send(&request).await.is_ok_and(|reply| reply.status.is_success())
    }

    pub(super) fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }
}

/// Returns the names and contents of the files in a volume of a pod.
fn files(api: &ApiServer, pod: &Value, volume: &Value) -> BTreeMap<String, String> {
    let volume = list(&pod["spec"]["volumes"]).iter().find(|it| it["name"] == *volume).unwrap();
    let data = |kind: &str, name: &str| -> BTreeMap<String, String> {
        let path =
            format!("/api/v1/namespaces/{}/{kind}/{name}", text(&pod["metadata"]["namespace"]));
        serde_json::from_value(api.call("GET", &path, &Value::Null)["data"].take()).unwrap()
    };
    if let Some(name) = volume["configMap"]["name"].as_str() {
        return data("configmaps", name);
    }
    let secret = volume["secret"]["secretName"].as_str().map(|name| data("secrets", name));
    let decode = |content: String| String::from_utf8(STANDARD.decode(content).unwrap()).unwrap();
    secret.into_iter().flatten().map(|(name, content)| (name, decode(content))).collect()
}

/// Returns the variables of a container. `$(NAME)` refers to an earlier variable.
fn variables(pod: &Value, container: &Value) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::<String, String>::new();
    for variable in list(&container["env"]) {
        let value = match variable["valueFrom"]["fieldRef"]["fieldPath"].as_str() {
            Some(path) => path.split('.').fold(pod, |value, key| &value[key]),
            None => &variable["value"],
        };
        let earlier = variables.iter().map(|(name, value)| (format!("$({name})"), value.clone()));
        let value = replace(text(value), &earlier.collect());
        variables.insert(text(&variable["name"]).into(), value);
    }
    variables
}
