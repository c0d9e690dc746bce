//! Replays the recorded session `tokens`.
//!
//! It leaves out the cubbyhole (58), the text for a wrong network (122), entities (134), and the list
//! of accessors that depends on them (141).

use std::time::Duration;

use logical::{Data, Operation, Result};
use serde_json::{Value, json};

use crate::{
    tests::object,
    tests::{
        recorded::{Line, Placeholders, lines, to_http},
        server::TestServer,
    },
};

const CORPUS: &str = include_str!("../../tests/corpus/tokens.jsonl");

/// Numbers of the recorded requests whose warnings are worded differently than in OpenBao.
const OTHER_WARNINGS: &[u32] = &[37, 57, 137, 138];

/// Number of the recorded request with an unknown parameter, which OpenBao ignores.
const UNKNOWN_PARAMETER: u32 = 36;

const P1: &str = r#"path "secret/*" { capabilities = ["read"] }
path "auth/token/create*" { capabilities = ["create","update","sudo"] }"#;
const P2: &str = r#"path "secret/*" { capabilities = ["read"] }
path "auth/token/create*" { capabilities = ["create","update"] }"#;

fn is_left_out(n: u32) -> bool {
    matches!(n, 58 | 122 | 134 | 141)
}

/// Tokens that were created between the recorded calls: number of the following call, name of the
/// token, name of its parent, and parameters.
fn unrecorded_tokens() -> Vec<(u32, &'static str, &'static str, Value)> {
    let p1 = || json!({"policies": ["p1"]});
    vec![
        (62, "21", "$ROOT", json!({"policies": ["p2"]})),
        (68, "23", "$ROOT", json!({"policies": ["default"]})),
        (69, "24", "$ROOT", json!({"policies": ["p1"], "num_uses": 2})),
        (72, "25", "$ROOT", json!({"policies": ["default"], "num_uses": 2})),
        (75, "26", "$ROOT", json!({"policies": ["p1"], "num_uses": 3})),
        (88, "27", "$ROOT", json!({"policies": ["p1"], "ttl": "1h", "renewable": false})),
        (90, "28", "$ROOT", json!({"policies": ["p1"], "ttl": "1h"})),
        (95, "29", "$TOKEN28", p1()),
        (95, "30", "$TOKEN28", p1()),
        (98, "31", "$ROOT", p1()),
        (98, "32", "$TOKEN31", p1()),
        (106, "accessor", "$ROOT", p1()),
        (110, "33", "$ROOT", json!({"policies": ["p1"], "ttl": "1s"})),
    ]
}

#[tokio::test]
async fn recorded_token_requests_get_the_same_responses() -> Result<()> {
    let server = TestServer::new().await?;
    server.set_policy("p1", P1).await?;
    server.set_policy("p2", P2).await?;
    let mut names = Placeholders::default();
    names.bind("$ROOT", &server.root);
    names.bind("$ACCESSOR1", &server.root_accessor);
    names.bind("$TOKEN1", "s.xxxxxxxxxxxxxxxxxxxxxxxx");
    let lines = lines(CORPUS);
    assert_eq!(lines.len(), 141);
    let mut mismatches = Vec::new();
    for line in lines.iter().filter(|line| !is_left_out(line.n)) {
        prepare(&server, &mut names, line.n).await?;
        let (status, got) = replay(&server, &names, line).await;
        if line.n == UNKNOWN_PARAMETER {
            assert_eq!(status, 400, "{got}");
            continue;
        }
        let mut want = line.response.clone();
        if let (true, Some(members)) = (OTHER_WARNINGS.contains(&line.n), want.as_object_mut()) {
            members.insert("warnings".to_owned(), got.get("warnings").cloned().unwrap_or_default());
        }
        let differ = match status == line.status {
            true => names.differ("", &want, &got),
            false => Some(format!("status: want {}, got {status} {got}", line.status)),
        };
        mismatches.extend(differ.map(|text| format!("{} ({}): {text}", line.n, line.note)));
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    Ok(())
}

async fn prepare(server: &TestServer, names: &mut Placeholders, n: u32) -> Result<()> {
    for (_, number, parent, body) in
        unrecorded_tokens().into_iter().filter(|(before, ..)| *before == n)
    {
        let (token, accessor) = server.create(&names.fill(parent), body).await?;
        match number {
            "accessor" => names.bind("$ACCESSOR30", &accessor),
            number => names.bind(&format!("$TOKEN{number}"), &token),
        }
        match number {
            "28" => names.bind("$ACCESSOR28", &accessor),
            "33" => server.clock.advance(Duration::from_millis(1600)),
            _ => {}
        }
    }
    Ok(())
}

async fn replay(server: &TestServer, names: &Placeholders, line: &Line) -> (u16, Value) {
    let path = names.fill(line.path.trim_start_matches("/v1/"));
    let (path, query) = path.split_once('?').unwrap_or((&path, ""));
    let mut data = object(names.fill_value(&line.body));
    for (name, value) in query.split('&').filter_map(|pair| pair.split_once('=')) {
        data.insert(name.to_owned(), value.into());
    }
    let header = line.headers.get("X-Vault-Token").cloned().or_else(|| {
        let bearer = line.headers.get("Authorization")?.strip_prefix("Bearer ")?;
        Some(bearer.to_owned())
    });
    let token = names.fill(&header.unwrap_or_default());
    let operation = match line.method.as_str() {
        "GET" => Operation::Read,
        "LIST" => Operation::List,
        "DELETE" => Operation::Delete,
        _ => Operation::Update,
    };
    let data = if operation == Operation::Read { Data::new() } else { data };
    let reads = matches!(operation, Operation::Read | Operation::List);
    to_http(reads, server.request(&token, operation, path, data).await)
}
