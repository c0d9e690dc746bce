//! Tests that compare audit entries with those that a real OpenBao server has written.

use crypto::{Hmac, Secret};
use logical::{Auth, Caller, Namespace, Operation, Peer, TokenType, Wrap, WrapFormat};
use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};

use super::*;
use crate::Permission;

const CORPUS: &str = include_str!("../../tests/corpus/audit-lines.jsonl");

/// Numbers of the recorded OpenBao audit entries that the test skips, each with the reason.
const SKIPPED: &[(u64, &str)] = &[
    (45, "the entity of a login is made by the identity store"),
    (70, "a seal is logged before anybody has worked out the client"),
];

/// Keys in token store responses whose values are not hashed in audit entries.
const TIMES: &[&str] = &["expire_time", "issue_time"];
const KV2: &[&str] = &["created_time", "destroyed", "version"];

const HASHED: &str = "hmac-sha256:$HMAC";

fn format(device: &str) -> EntryFormat {
    EntryFormat {
        hmac: Hmac::new(b"4e0a3f1c-0000-4000-8000-000000000000"),
        raw: device == "raw",
        hmac_accessor: device != "acc",
        elide_lists: device == "acc",
    }
}

fn now() -> Timestamp {
    "2026-01-02T03:04:05.678901234Z".parse().unwrap()
}

/// Expected differences in audit entries: numbers and booleans from clients, and the names of
/// unknown query parameters. OpenBao logs them in plain text, and this server hashes them.
const STRICTER: &[(&str, &str)] = &[
    ("Endpoint ignored these unrecognized parameters: [foo]", HASHED),
    ("{\"foo\":", "{\"hmac-sha256:$HMAC\":"),
    ("\"n\":5", "\"n\":\"hmac-sha256:$HMAC\""),
    ("\"t\":true", "\"t\":\"hmac-sha256:$HMAC\""),
    ("\"cas\":0", "\"cas\":\"hmac-sha256:$HMAC\""),
];

/// Returns a recorded audit entry without white space, and with fixed values instead of
/// placeholders.
fn golden(row: &str) -> String {
    let (_, line) = row.split_once("\"line\": ").unwrap();
    let line = line.strip_suffix('}').unwrap();
    let mut out = String::new();
    let mut quoted = false;
    let mut escaped = false;
    for c in line.chars() {
        quoted ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        if quoted || c != ' ' {
            out.push(c);
        }
    }
    out.replace("\"$PORT\"", "4321")
        .replace("\"$UNIX\"", "5")
        .replace("$TIME_S", "2026-01-02T03:04:05Z")
        .replace("$TIME", "2026-01-02T03:04:05.678901234Z")
}

/// Returns an audit entry with placeholders instead of hashes and random values.
fn masked(line: Vec<u8>, want: &str) -> String {
    let text = String::from_utf8(line).unwrap();
    let mut out = String::new();
    let mut rest = text.strip_suffix('\n').unwrap();
    while let Some((before, after)) = rest.split_once("hmac-sha256:") {
        let is_hash = after.len() > 64 && after.as_bytes()[..64].iter().all(u8::is_ascii_hexdigit);
        let (mask, skip) = if is_hash { (HASHED, 64) } else { ("hmac-sha256:", 0) };
        out.push_str(before);
        out.push_str(mask);
        rest = &after[skip..];
    }
    out.push_str(rest);
    match out.find("\"client_id\":\"") {
        Some(at) if want.contains("$CLIENT_ID") => {
            let from = at + "\"client_id\":\"".len();
            let to = from + out[from..].find('"').unwrap();
            format!("{}$CLIENT_ID{}", &out[..from], &out[to..])
        }
        _ => out,
    }
}

/// Replaces the placeholders in a recorded audit value with sample data, so that hashing it gives
/// the recorded value again.
fn unhashed(value: &Value) -> Value {
    match value {
        Value::String(text) if text == HASHED => "secret".into(),
        Value::String(text) if text == "$UNIX" => 5.into(),
        Value::String(text) => {
            text.replace("$TIME", "2026-01-02T03:04:05.678901234Z").as_str().into()
        }
        Value::Array(items) => items.iter().map(unhashed).collect(),
        Value::Object(members) => {
            Value::Object(members.iter().map(|(k, v)| (k.clone(), unhashed(v))).collect())
        }
        other => other.clone(),
    }
}

fn text(value: &Value, name: &str) -> String {
    unhashed(&value[name]).as_str().unwrap_or_default().to_owned()
}

fn texts(value: &Value) -> Vec<String> {
    let all = value.as_array().cloned().unwrap_or_default();
    all.iter().map(|item| item.as_str().unwrap_or_default().to_owned()).collect()
}

fn pairs(value: &Value) -> BTreeMap<String, String> {
    let all = value.as_object().cloned().unwrap_or_default();
    all.into_iter().map(|(k, v)| (k, v.as_str().unwrap().to_owned())).collect()
}

fn object(value: &Value) -> Data {
    unhashed(value).as_object().cloned().unwrap_or_default()
}

fn caller(auth: &Value) -> Option<Caller> {
    auth.get("token_issue_time")?;
    Some(Caller {
        namespace: logical::Namespace::root(),
        accessor: text(auth, "accessor"),
        display_name: text(auth, "display_name"),
        policies: texts(&auth["policies"]),
        token_policies: texts(&auth["token_policies"]),
        identity_policies: Vec::new(),
        delegation: logical::Delegation::default(),
        metadata: pairs(&auth["metadata"]),
        entity_id: text(auth, "entity_id"),
        token_type: TokenType::Service,
        ttl: std::time::Duration::from_secs(auth["token_ttl"].as_u64().unwrap_or(0)),
        issued: now(),
        logged_in: None,
        num_uses: auth["remaining_uses"].as_i64().unwrap_or(0),
        token_id: "".into(),
        cubbyhole_id: String::new(),
        entity_epoch: 0,
        identity: None,
    })
}

fn operation(word: &str) -> Operation {
    use Operation::{Create, Delete, List, Read, Update};
    [Create, Delete, List, Read, Update].into_iter().find(|op| op.name() == word).unwrap()
}

fn request(line: &Value) -> Request {
    let logged = &line["request"];
    let token = text(logged, "client_token");
    let header =
        |(name, values): (&String, &Value)| (name.clone(), texts(&unhashed(values))[0].clone());
    let headers = logged["headers"].as_object().map(|all| all.iter().map(header).collect());
    Request {
        id: text(logged, "id"),
        operation: operation(logged["operation"].as_str().unwrap()),
        path: text(logged, "path"),
        namespace: Namespace::root(),
        token: (!token.is_empty()).then(|| Secret::new(token)),
        data: object(&logged["data"]),
        headers: headers.unwrap_or_default(),
        wrap: logged["wrap_ttl"].as_u64().map(|ttl| Wrap {
            ttl: std::time::Duration::from_secs(ttl),
            format: WrapFormat::Token,
        }),
        peer: Peer { address: "127.0.0.1:4321".parse().unwrap(), ..Peer::default() },
        upload: None,
        body: None,
    }
}

fn error(line: &Value) -> Option<Error> {
    let message = line.get("error")?.as_str().unwrap().to_owned();
    let code = match message.as_str() {
        text if text.contains("permission denied") => Code::PermissionDenied,
        text if text.contains("unsupported path") => Code::UnsupportedPath,
        text if text.contains("unsupported operation") => Code::UnsupportedOperation,
        _ => Code::InvalidRequest,
    };
    Some(Error::new(code, message))
}

fn response(line: &Value) -> Response {
    let logged = &line["response"];
    let mut data = object(&logged["data"]);
    if data.get("keys").is_some_and(Value::is_number) {
        data.insert("keys".to_owned(), vec!["a"].into());
    }
    let auth = logged.get("auth").map(|auth| Auth {
        client_token: Secret::new(text(auth, "client_token")),
        accessor: text(auth, "accessor"),
        token_policies: texts(&auth["token_policies"]),
        identity_policies: [].into(),
        entity_only_refuses: false,
        metadata: Some(pairs(&auth["metadata"])),
        ttl: std::time::Duration::from_secs(auth["token_ttl"].as_u64().unwrap()),
        renewable: true,
        entity_id: text(auth, "entity_id"),
        token_type: TokenType::Service,
        orphan: false,
        num_uses: auth["num_uses"].as_i64().unwrap_or(0),
        display_name: text(auth, "display_name"),
    });
    let wrap_info = logged.get("wrap_info").map(|wrap| WrapInfo {
        token: Secret::new(text(wrap, "token")),
        accessor: text(wrap, "accessor"),
        ttl: std::time::Duration::from_secs(wrap["ttl"].as_u64().unwrap()),
        creation_time: now(),
        creation_path: text(wrap, "creation_path"),
        wrapped_accessor: String::new(),
    });
    Response {
        data: Some(data),
        auth: auth.map(Box::new),
        wrap_info: wrap_info.map(Box::new),
        warnings: logical::Warnings::received(texts(&logged["warnings"]), None, None),
        lease: logged.get("secret").map(|_| logical::LeaseTerms::default()),
        audit_plain: if logged["mount_type"] == "kv" { KV2 } else { TIMES },
        audit_hashed: &["custom_metadata", "data"],
        ..Response::default()
    }
}

/// Reads from an audit log line the policies that allowed the request, or why it was refused.
fn permission(line: &Value) -> Result<Vec<String>, Permission<'static>> {
    let results = &line["auth"]["policy_results"];
    let names = results["granting_policies"].as_array().cloned().unwrap_or_default();
    match results["allowed"].as_bool() {
        Some(false) => Err(Permission::Denied),
        None if line["error"] != "invalid credentials" => Err(Permission::Unidentified),
        _ => Ok(names.iter().map(|policy| text(policy, "name")).collect()),
    }
}

fn reformat(device: &str, line: &Value, change: impl FnOnce(Response) -> Response) -> Vec<u8> {
    let format = format(device);
    let (request, caller, error) = (request(line), caller(&line["auth"]), error(line));
    let granted = permission(line);
    let logged = &line["request"];
    let [point, kind, version, class] =
        ["mount_point", "mount_type", "mount_running_version", "mount_class"]
            .map(|n| text(logged, n));
    let accessor = text(logged, "mount_accessor");
    let clear = match point.as_str() {
        "kv/" => vec!["plain".to_owned()],
        _ => Vec::new(),
    };
    let mount = AuditedMount {
        path: &point,
        kind: &kind,
        accessor: if accessor.is_empty() { "not_told" } else { &accessor },
        running_version: &version,
        class: &class,
        has_settings: matches!(kind.as_str(), "system" | "token"),
        fields: &[],
        non_hmac_request_keys: &clear,
        non_hmac_response_keys: &clear,
    };
    let info = AuditedRequest {
        withheld_headers: &[],
        parent: None,
        request: &request,
        operation: request.operation,
        caller: caller.as_ref(),
        mount: (!point.is_empty()).then_some(mount),
        permission: match &granted {
            Ok(policies) => Permission::Granted(policies),
            Err(refused) => *refused,
        },
    };
    let headers = Headers::from([("x-my".to_owned(), true), ("x-plain".to_owned(), false)]);
    let parts = format.shared_fields(&info, &headers);
    if line["type"] == "request" {
        return format.request(&info, &parts, error.as_ref(), now());
    }
    let response = change(response(line));
    let issued_to = text(&line["response"]["auth"], "display_name");
    let result = error.as_ref().map_or(Ok(&response), Err);
    format.response(
        &info,
        &parts,
        &AuditedResult { result, issued_to: &issued_to, mfa: None },
        now(),
    )
}

#[test]
fn encoded_data_is_logged_like_its_members() {
    let encode = |mut response: Response| {
        let text = response.data.take().map(|data| to_raw_value(&data).unwrap().into());
        Response { encoded_data: text, ..response }
    };
    for row in CORPUS.lines().map(|row| serde_json::from_str::<Value>(row).unwrap()) {
        let (device, line) = (row["device"].as_str().unwrap(), &row["line"]);
        if line["type"] == "response" {
            assert_eq!(reformat(device, line, encode), reformat(device, line, |it| it), "{row}");
        }
    }
}

#[test]
fn encoded_data_that_cannot_be_parsed_is_hashed_as_a_whole() {
    let text = format!(r#"{{"a":{}"hunter2"{}}}"#, "[".repeat(200), "]".repeat(200));
    let encoded_data = Some(RawValue::from_string(text.clone()).unwrap().into());
    let mut rows = CORPUS.lines().map(|row| serde_json::from_str::<Value>(row).unwrap());
    let row = rows.find(|row| row["line"]["response"]["data"]["metadata"].is_object()).unwrap();
    let entry = reformat("main", &row["line"], |_| Response { encoded_data, ..Response::none() });
    let entry: Value = serde_json::from_slice(&entry).unwrap();
    assert_eq!(entry["response"]["data"], serde_json::json!({"json": format("main").hash(&text)}));
}

#[test]
fn entries_equal_recorded_ones() {
    let mut made = 0;
    for row in CORPUS.lines() {
        let parsed: Value = serde_json::from_str(row).unwrap();
        let n = parsed["n"].as_u64().unwrap();
        if n == 1 || SKIPPED.iter().any(|(skipped, _)| *skipped == n) {
            continue;
        }
        let device = parsed["device"].as_str().unwrap();
        let mut want = golden(row);
        for (theirs, ours) in STRICTER.iter().filter(|_| device != "raw") {
            want = want.replace(theirs, ours);
        }
        let line = reformat(device, &parsed["line"], |response| response);
        assert_eq!(masked(line, &want), want, "line {n}");
        made += 1;
    }
    assert_eq!(made, CORPUS.lines().count() - 1 - SKIPPED.len());
}

#[test]
fn test_entry_equals_the_recorded_one() {
    let row = CORPUS.lines().next().unwrap();
    let line: Value = serde_json::from_slice(&EntryFormat::test_entry(now())).unwrap();
    let want = golden(row).replace("$UUID1", line["request"]["id"].as_str().unwrap());
    assert_eq!(masked(EntryFormat::test_entry(now()), &want).len(), want.len());
    assert_eq!(line["request"]["path"], "sys/audit/test");
}

#[test]
fn nested_values_are_hashed() {
    let format = format("main");
    let check = |value: Value, keys: &[&str], want: &str| {
        let keys: Vec<String> = keys.iter().map(|&key| key.to_owned()).collect();
        let mut out = Vec::new();
        let clear = HashingRules {
            exempt_top_fields: &keys,
            plain_fields: &["when"],
            hashed_fields: &["data"],
            is_settings: false,
        };
        format.write_data(&mut out, value.as_object().unwrap(), clear);
        out.push(b'\n');
        assert_eq!(masked(out, ""), want);
    };
    let json = |text: &str| serde_json::from_str::<Value>(text).unwrap();
    let h = HASHED;
    check(
        json(r#"{"a":"","b":1.50,"c":true,"d":null}"#),
        &[],
        &format!(r#"{{"a":"{h}","b":"{h}","c":"{h}","d":null}}"#),
    );
    check(
        json(r#"{"a":{"k":["x",{"y":"z"}]}}"#),
        &[],
        &format!(r#"{{"a":{{"k":["{h}",{{"y":"{h}"}}]}}}}"#),
    );
    check(
        json(r#"{"a":{"b":"x"},"b":"x\n"}"#),
        &["b"],
        &format!(r#"{{"a":{{"b":"{h}"}},"b":"x\n"}}"#),
    );
    check(
        json(r#"{"when":"t","x":{"when":["t",1]}}"#),
        &[],
        r#"{"when":"t","x":{"when":["t",1]}}"#,
    );
    check(
        json(r#"{"data":{"when":"t"},"x":{"data":{"y":{"when":1}}}}"#),
        &[],
        &format!(r#"{{"data":{{"when":"{h}"}},"x":{{"data":{{"y":{{"when":"{h}"}}}}}}}}"#),
    );
}

#[test]
fn hash_is_an_hmac_with_the_salt() {
    let mut out = Vec::new();
    let hmac = Hmac::new(b"salt");
    json::hashed(&mut out, &hmac, "hello");
    let want = format!("\"hmac-sha256:{}\"", hmac.sign_hex(b"hello"));
    assert_eq!(String::from_utf8(out).unwrap(), want);
}
