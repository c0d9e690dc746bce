//! Clients that use secrets and tokens on all nodes, including standbys and deposed nodes.

use std::{sync::Arc, time::Duration};

use conformance::Random;
use logical::{Code, Operation, Request, Response, Result};
use node::Node;
use plugin_api::Secret;
use serde_json::json;
use simulation::{
    faults::{millis, one_of},
    history::{History, KEYS, Outcome},
};
use tokio::time::{sleep, timeout};

use crate::servers::{Server, Servers, data};

const CLIENTS: usize = 3;
/// Time after which the client with the tokens gives up a request.
const PATIENCE: Duration = Duration::from_secs(2);

/// Starts the clients, and returns what they will see of the secrets.
pub(crate) fn start(servers: &Servers, random: &mut Random) -> History {
    let history = History::default();
    for _ in 0..CLIENTS {
        tokio::spawn(use_secrets(servers.clone(), history.clone(), Random::new(random.next_u64())));
    }
    tokio::spawn(use_tokens(servers.clone(), Random::new(random.next_u64())));
    history
}

/// Returns any of the servers that consider themselves active.
fn any_active(servers: &Servers, random: &mut Random) -> Option<Arc<Server>> {
    let mut active = servers.all();
    active.retain(|it| it.is_active());
    random.choose(&active).cloned()
}

async fn use_secrets(servers: Servers, history: History, mut random: Random) {
    loop {
        sleep(millis(&mut random, 100, 1500)).await;
        let key = one_of(&mut random, &KEYS);

        if random.percent(60) {
            let Some(server) = random.choose(&servers.all()).cloned() else { continue };
            read(&servers, &history, &server, key).await;
        } else if let Some(server) = any_active(&servers, &mut random) {
            write(&servers, &history, &server, key, random.next_u64() >> 32).await;
        }
    }
}

/// Sends a read. A standby that would forward it fails instead.
async fn serve_read(node: Arc<Node>, request: Request) -> Option<Result<Response>> {
    match node.reads_on_standby() {
        true => node.handle_on_standby(request).await.ok().map(Ok),
        false => Some(node.handle(request).await),
    }
}

pub(crate) async fn read(servers: &Servers, history: &History, server: &Server, key: &'static str) {
    let Some(node) = server.node.get().cloned() else { return };
    let request = servers.request(Operation::Read, &format!("kv/data/{key}"), json!({}));
    let outcome = async move {
        let data = data(serve_read(node, request).await?.ok()?);
        let version = data["metadata"]["version"].as_u64().unwrap_or_default();
        Some(Outcome::Read { version, value: data["data"]["value"].as_u64() })
    };
    history.record(&server.process, key, None, outcome).await;
}

pub(crate) async fn write(
    servers: &Servers,
    history: &History,
    server: &Server,
    key: &'static str,
    value: u64,
) {
    let Some(node) = server.node.get().cloned() else { return };
    let body = json!({"data": {"value": value}});
    let request = servers.request(Operation::Update, &format!("kv/data/{key}"), body);
    let outcome = async move {
        Some(match node.handle(request).await.map(data) {
            Ok(data) => Outcome::Written { version: data["version"].as_u64().unwrap(), value },
            Err(error) if error.code == Code::Unconfirmed => Outcome::UnknownWrite { value },
            Err(_) => Outcome::Refused { value },
        })
    };
    history.record(&server.process, key, Some(Outcome::UnknownWrite { value }), outcome).await;
}

/// Creates tokens and lets all nodes cache them. Then revokes one at a time, and tries it on all nodes.
async fn use_tokens(servers: Servers, mut random: Random) {
    let mut valid: Vec<String> = Vec::new();
    loop {
        sleep(millis(&mut random, 200, 2000)).await;
        let Some(active) = any_active(&servers, &mut random) else { continue };

        if valid.len() < 2 {
            let created =
                servers.write(&active, "auth/token/create", json!({"policies": "default"}));
            let Ok(Ok(created)) = timeout(PATIENCE, created).await else { continue };
            let token = created.auth.unwrap().client_token.expose().clone();
            try_everywhere(&servers, &token, false);
            valid.push(token);
        } else {
            let revoked = servers.write(&active, "auth/token/revoke", json!({"token": valid[0]}));
            if let Ok(Ok(_)) = timeout(PATIENCE, revoked).await {
                try_everywhere(&servers, &valid.remove(0), true);
            }
        }
    }
}

fn try_everywhere(servers: &Servers, token: &str, is_revoked: bool) {
    for server in servers.all() {
        let Some(node) = server.node.get().cloned() else { continue };
        let mut request = servers.request(Operation::Read, "auth/token/lookup-self", json!({}));
        request.token = Some(Secret::new(token.to_owned()));

        server.process.spawn(async move {
            let works = matches!(serve_read(node, request).await, Some(Ok(_)));
            assert!(!(works && is_revoked), "a revoked token works");
        });
    }
}
