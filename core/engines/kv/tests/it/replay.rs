//! Tests that replay recorded OpenBao calls on the secrets engines and compare the responses.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use logical::Operation;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::mount::{Mount, Reply};

const KV1: &str = include_str!("../corpus/kv1.jsonl");
const KV2: &str = include_str!("../corpus/kv2.jsonl");
const CUBBYHOLE: &str = include_str!("../corpus/cubbyhole.jsonl");

/// Recorded OpenBao calls that the replay test skips, by topic and number, with the reason.
const SKIPPED: &[(&str, &[u32], &str)] = &[
    ("kv1", &[11, 12, 13, 15], "the HTTP layer refuses a body that is not a JSON object"),
    ("kv1", &[31], "the HTTP layer refuses a value of ?list"),
    ("kv1", &[51, 52, 55, 56], "the HTTP layer normalizes and refuses paths"),
    ("kv1", &[61], "the HTTP layer responds to OPTIONS"),
    ("kv2", &[1, 163], "a call of sys/"),
    ("kv2", &[45, 46, 103], "the HTTP layer requires the media type of a patch"),
    ("kv2", &[155, 156, 158], "a policy refuses it"),
    ("kv2", &[162], "the pipeline wraps responses"),
    ("cubbyhole", &[15], "there is no token"),
];

/// Responses that differ on purpose, mostly where OpenBao returns 500 or an unusual format for a mistake
/// of the client.
const DEVIATIONS: &[(&str, u32, u16, &str)] = &[
    ("kv2", 26, 400, "an unknown option is rejected"),
    ("kv2", 39, 404, "there is no secret at a path that ends like a folder"),
    ("kv2", 41, 400, "there is nothing to patch in a secret that is null"),
    ("cubbyhole", 9, 400, "a write without data is the client's mistake"),
];

/// Fields of the metadata that only Vault has.
const AUTHORS: [&str; 3] = ["created_by", "deleted_by", "last_updated_by"];

/// Recorded calls whose error text differs from OpenBao's.
const OTHER_ERROR_TEXTS: &[(&str, u32)] = &[("kv2", 21), ("kv2", 52), ("kv2", 73)];

#[derive(Deserialize)]
struct Line {
    n: u32,
    note: String,
    method: String,
    path: String,
    headers: BTreeMap<String, String>,
    #[serde(default)]
    body: Value,
    body_raw: Option<String>,
    status: u16,
    #[serde(default)]
    response: Value,
    #[serde(default)]
    response_empty: bool,
}

/// Replays all recorded API calls of a topic in order.
async fn replay(topic: &str, text: &str, mut server: Server) -> Server {
    let mut ran = 0;
    for line in text.lines() {
        let line = line.replace("OpenBao CLI, use 'bao", "Strongroom CLI, use 'strongroom");
        let line: Line = serde_json::from_str(&line).expect("a line of the corpus");
        if SKIPPED.iter().any(|(t, numbers, _)| *t == topic && numbers.contains(&line.n)) {
            continue;
        }
        server.prepare(topic, line.n).await;
        let reply = server.send(&line).await;
        compare(topic, &line, reply);
        ran += 1;
    }
    let skipped: usize =
        SKIPPED.iter().filter(|(t, ..)| *t == topic).map(|(_, numbers, _)| numbers.len()).sum();
    assert_eq!(ran + skipped, text.lines().count(), "{topic}: a number to skip is not there");
    server
}

struct Server {
    mounts: BTreeMap<&'static str, Mount>,
}

impl Server {
    fn new(mounts: impl IntoIterator<Item = (&'static str, Mount)>) -> Self {
        Self { mounts: mounts.into_iter().collect() }
    }

    /// Makes the unrecorded setup calls that preceded call `n` of a recorded OpenBao session.
    async fn prepare(&mut self, topic: &str, n: u32) {
        match (topic, n) {
            ("kv1", 26) => {
                for path in ["d/1", "d/2", "d/3", "d/sub/x", "d", "z"] {
                    self.write("kv", path, json!({"v": path})).await;
                }
            }
            // Only OpenBao has accepted the unknown option of the call before.
            ("kv2", 27) => self.write("s", "data/opt", json!({"data": {"a": 1}})).await,
            ("kv2", 62) => {
                for i in 0..3 {
                    self.write("s", "data/b", json!({"data": {"i": i}})).await;
                }
            }
            // These calls store a `max_versions` below the mount's, which only OpenBao accepts. So
            // the mount has no limit during them.
            ("kv2", 90 | 118 | 148) => self.write("s", "config", json!({"max_versions": 0})).await,
            ("kv2", 91 | 119 | 149) => self.write("s", "config", json!({"max_versions": 4})).await,
            ("kv2", 120) => {
                for path in ["dir/x", "dir/y", "dir/z", "dir/sub/q"] {
                    self.write("s", &format!("data/{path}"), json!({"data": {"v": path}})).await;
                }
            }
            ("kv2", 147) => {
                for i in 0..12 {
                    self.write("s", "data/prune", json!({"data": {"i": i}})).await;
                }
            }
            ("kv2", 160) => {
                self.write("s", "metadata/short", json!({"delete_version_after": "1s"})).await;
            }
            ("kv2", 161) => {
                let mount = self.mounts.get_mut("s").expect("the mount");
                mount.kit.now += SignedDuration::from_millis(1300);
            }
            ("kv2", 164) => {
                self.write("up", "k", json!({"a": "b"})).await;
                let mount = self.mounts.get_mut("up").expect("the mount");
                mount.upgrade();
            }
            ("kv2", 165) => {
                let mount = self.mounts.get_mut("up").expect("the mount");
                mount.work().await;
            }
            _ => {}
        }
    }

    async fn write(&mut self, mount: &str, path: &str, data: Value) {
        let mount = self.mounts.get_mut(mount).expect("a mount");
        let reply = mount.send(Operation::Update, path, data).await;
        assert!(reply.status < 300, "writing {path}: {reply:?}");
    }

    async fn send(&mut self, line: &Line) -> Reply {
        let target = line.path.strip_prefix("/v1/").expect("the usual prefix");
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let path = decode(path);
        let (mount, path) = path.split_once('/').unwrap_or((&path, ""));
        let query: Map<String, Value> = query
            .split('&')
            .filter_map(|pair| pair.split_once('='))
            .map(|(name, value)| (name.to_owned(), decode(value).into()))
            .collect();
        let has = |word, value: &str| query.get(word).is_some_and(|given| given == value);
        let operation = match line.method.as_str() {
            "GET" if has("list", "true") || has("list", "1") => Operation::List,
            "GET" if has("scan", "true") => Operation::Scan,
            "GET" => Operation::Read,
            "LIST" => Operation::List,
            "SCAN" => Operation::Scan,
            "PUT" | "POST" => Operation::Update,
            "PATCH" => Operation::Patch,
            "DELETE" => Operation::Delete,
            "HEAD" => Operation::Header,
            other => panic!("the engines know no method {other}"),
        };
        let body = match &line.body_raw {
            Some(raw) => serde_json::from_str(raw).expect("a body that can be read"),
            None => line.body.clone(),
        };
        let data = if operation.writes() { body } else { Value::Object(query) };
        let cubbyhole = line.headers.get("X-Vault-Token").expect("a token").trim_start_matches('$');
        let mount = self.mounts.get_mut(mount).expect("a mount of this topic");
        mount.send_as(cubbyhole, operation, path, data).await
    }
}

fn compare(topic: &str, line: &Line, reply: Reply) {
    let at = format!("{topic} {}: {}", line.n, line.note);
    if let Some((.., status, _)) = DEVIATIONS.iter().find(|d| (d.0, d.1) == (topic, line.n)) {
        assert_eq!(reply.status, *status, "{at}");
        return;
    }
    assert_eq!(reply.status, line.status, "{at}: {:?}", reply.body);
    if line.response_empty {
        // A response to HEAD never has a body.
        assert!(reply.body.is_none() || line.method == "HEAD", "{at}: {:?}", reply.body);
        return;
    }
    let got = reply.body.unwrap_or_else(|| panic!("{at}: there is no body"));
    if let Some(errors) = line.response.get("errors") {
        if !OTHER_ERROR_TEXTS.contains(&(topic, line.n)) {
            assert_eq!(got.get("errors"), Some(errors), "{at}");
        }
        return;
    }
    for member in ["data", "warnings", "lease_duration"] {
        let (want, got) = (&line.response[member], &got[member]);
        assert!(matches(want, got), "{at}: {member}: want {want}, got {got}");
    }
}

/// Compares a response with the recorded one. `$TIME` stands for any time.
fn matches(want: &Value, got: &Value) -> bool {
    match (want, got) {
        (Value::String(want), Value::String(got)) if want == "$TIME" => {
            got.parse::<Timestamp>().is_ok()
        }
        (Value::Object(want), Value::Object(got)) => {
            want.len() == got.keys().filter(|name| !AUTHORS.contains(&name.as_str())).count()
                && want.iter().all(|(name, w)| got.get(name).is_some_and(|g| matches(w, g)))
        }
        // The recording contains only the numbers of some versions.
        (Value::Array(want), Value::Object(got)) => {
            want.len() == got.len()
                && want.iter().filter_map(Value::as_str).all(|number| got.contains_key(number))
        }
        _ => want == got,
    }
}

fn decode(text: &str) -> String {
    let mut out = Vec::new();
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        if byte != b'%' {
            out.push(byte);
            continue;
        }
        let digits: String = bytes.by_ref().take(2).map(char::from).collect();
        out.push(u8::from_str_radix(&digits, 16).expect("two digits after a percent sign"));
    }
    String::from_utf8(out).expect("a path in UTF-8")
}

#[tokio::test]
async fn recorded_kv1_requests_get_the_same_responses() {
    let server = replay("kv1", KV1, Server::new([("kv", Mount::kv("1"))])).await;
    server.mounts["kv"].kit.assert_all_handlers_ran();
}

#[tokio::test]
async fn recorded_kv2_requests_get_the_same_responses() {
    let server = Server::new([("s", Mount::kv("2")), ("up", Mount::kv("1"))]);
    replay("kv2", KV2, server).await.mounts["s"].kit.assert_all_handlers_ran();
}

#[tokio::test]
async fn recorded_cubbyhole_requests_get_the_same_responses() {
    let mount = Mount::of(engine_kv::cubbyhole::open());
    let server = replay("cubbyhole", CUBBYHOLE, Server::new([("cubbyhole", mount)])).await;
    server.mounts["cubbyhole"].kit.assert_all_handlers_ran();
}

#[test]
fn placeholders_match_recorded_values() {
    assert!(matches(&json!({"a": "$TIME"}), &json!({"a": "2026-01-02T03:04:05.5Z"})));
    assert!(!matches(&json!({"a": "$TIME"}), &json!({"a": ""})));
    assert!(!matches(&json!({"a": 1}), &json!({"a": 1, "b": 2})));
}
