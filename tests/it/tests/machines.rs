//! Tests of the auth methods for machines: `kubernetes`, `aws` and `azure`.
//!
//! All services are on loopback. Each process also gets a proxy on loopback for all other hosts.

pub(crate) mod aws;
pub(crate) mod azure;
pub(crate) mod kubernetes;
mod server_identity;

use std::{
    fs,
    io::{BufRead, BufReader},
    net::TcpListener,
    path::Path,
    process::{Command, Stdio},
    sync::mpsc::{Receiver, channel},
};

use client::{ApiRequest, Client};
use serde_json::{Value, json};

use crate::support::{KillOnDrop, TestServer, Variables};

/// A dev server with one auth method at its default path.
pub(crate) struct Mount {
    pub(crate) server: TestServer,
    root: Client,
    kind: &'static str,
}

/// The status and the body of a response.
#[derive(Debug)]
pub(crate) struct Answer(u16, Value);

/// Starts a proxy that closes each connection. Returns its URL, and the first lines of its requests.
fn closed_proxy() -> (String, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (url, (sender, lines)) = (format!("http://{}", listener.local_addr().unwrap()), channel());
    std::thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let mut line = String::new();
            let _ = BufReader::new(&connection).read_line(&mut line);
            let _ = sender.send(line);
        }
    });
    (url, lines)
}

/// Returns the members of `base`, replaced by those of `changes`.
pub(crate) fn merged(mut base: Value, changes: &Value) -> Value {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    base
}

impl Mount {
    /// Starts the server. Its clients get the same `variables`, and `proxy` for all other hosts.
    async fn start(kind: &'static str, proxy: &str, mut variables: Variables) -> Self {
        variables.extend(["HTTPS_PROXY", "HTTP_PROXY"].map(|name| (name, proxy.to_owned())));
        variables.push(("NO_PROXY", "127.0.0.1".to_owned()));
        let (server, root) = TestServer::dev_with(variables).await;
        root.write(&format!("sys/auth/{kind}"), &json!({ "type": kind })).await.unwrap();
        Self { server, root: root.without_retries(), kind }
    }

    async fn send(client: &Client, request: ApiRequest) -> Answer {
        let reply = client.without_retries().send(&request).await.unwrap();
        Answer(reply.status.as_u16(), reply.json.unwrap_or_default())
    }

    pub(crate) async fn try_write(&self, path: &str, body: Value) -> Answer {
        Self::send(&self.root, ApiRequest::post(format!("auth/{}/{path}", self.kind), body)).await
    }

    pub(crate) async fn write(&self, path: &str, body: Value) {
        let answer = self.try_write(path, body).await;
        assert!(answer.0 < 300, "{path}: {answer:?}");
    }

    /// Sends a write that must get status 204, and returns its warnings.
    async fn notice(&self, path: &str, body: Value) -> String {
        let request = ApiRequest::post(format!("auth/{}/{path}", self.kind), body);
        let reply = self.root.send(&request).await.unwrap();
        assert_eq!(reply.status, 204, "{reply:?}");
        reply.header_warning().unwrap_or_default().to_owned()
    }

    /// Returns the data at a path of the auth method, or null.
    async fn read(&self, path: &str) -> Value {
        let request = ApiRequest::get(format!("auth/{}/{path}", self.kind));
        Self::send(&self.root, request).await.1["data"].take()
    }

    async fn delete(&self, path: &str) {
        let request = ApiRequest::delete(format!("auth/{}/{path}", self.kind));
        assert_eq!(Self::send(&self.root, request).await.0, 204);
    }

    pub(crate) async fn login(&self, role: &str, body: Value) -> Answer {
        let body = merged(body, &json!({ "role": role }));
        let request = ApiRequest::post(format!("auth/{}/login", self.kind), body);
        Self::send(&self.server.client(None), request).await
    }

    /// Renews the token of a login.
    pub(crate) async fn renew(&self, auth: &Value) -> Answer {
        let client = self.server.client(auth["client_token"].as_str());
        Self::send(&client, ApiRequest::post("auth/token/renew-self", json!({}))).await
    }

    /// Returns the only alias of the entity of a login.
    async fn alias(&self, auth: &Value) -> Value {
        let path = format!("identity/entity/id/{}", auth["entity_id"].as_str().unwrap());
        Self::send(&self.root, ApiRequest::get(path)).await.1["data"]["aliases"][0].take()
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).stdin(Stdio::null());
        command.env("HOME", self.server.folder()).env("VAULT_ADDR", self.server.url());
        command.envs(self.server.variables.iter().cloned());
        command
    }

    /// Runs a command that prints a token, and returns the metadata of the token.
    async fn run(&self, program: impl AsRef<Path>, line: &str) -> Value {
        let output = self.command(program.as_ref()).args(line.split(' ')).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        self.metadata(&String::from_utf8(output.stdout).unwrap()).await
    }

    /// Runs Vault's agent until it has logged in, and returns the metadata of its token.
    async fn run_agent(&self, settings: Value) -> Value {
        let [config, sink, log] =
            ["agent.json", "sink", "agent.log"].map(|it| self.server.folder().join(it));
        let method = json!([{"type": self.kind, "config": settings}]);
        let sinks = json!([{"sink": {"type": "file", "config": {"path": sink}}}]);
        let auto_auth = json!({"auto_auth": {"method": method, "sinks": sinks}});
        fs::write(&config, auto_auth.to_string()).unwrap();
        let mut command = self.command(Path::new("vault"));
        command.args(["agent", "-config"]).arg(config).stdout(Stdio::null());
        let mut agent =
            KillOnDrop(command.stderr(fs::File::create(&log).unwrap()).spawn().unwrap());
        let token = || fs::read_to_string(&sink).unwrap_or_default();
        let has_failed = || fs::read_to_string(&log).unwrap().contains("[ERROR]");
        while token().is_empty() {
            let is_running = agent.0.try_wait().unwrap().is_none();
            assert!(is_running && !has_failed(), "{}", fs::read_to_string(&log).unwrap());
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
        self.metadata(&token()).await
    }

    async fn metadata(&self, token: &str) -> Value {
        let request = ApiRequest::get("auth/token/lookup-self");
        let mut answer = Self::send(&self.server.client(Some(token.trim())), request).await;
        assert_eq!(answer.0, 200, "{answer:?}");
        answer.1["data"]["meta"].take()
    }
}

impl Answer {
    pub(crate) const fn is_accepted(&self) -> bool {
        self.0 == 200
    }

    /// Returns the member `auth` of an accepted login or renewal.
    #[track_caller]
    pub(crate) fn auth(mut self) -> Value {
        assert!(self.0 == 200 && self.1["auth"]["client_token"].is_string(), "{self:?}");
        self.1["auth"].take()
    }

    #[track_caller]
    pub(crate) fn refused(&self, status: u16, text: &str) {
        let error = self.1["errors"][0].as_str().unwrap_or_default();
        assert!(self.0 == status && error.contains(text), "expected {status} {text:?}: {self:?}");
    }
}
