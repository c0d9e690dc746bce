//! Runs Keycloak on loopback, with one realm that has two clients and a user.

use std::{
    fs::{self, File},
    net::TcpListener,
    process::{Child, Command},
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{http, oidc::CLIENT_SECRET, target};

/// ID of the client, whose secret is [`CLIENT_SECRET`].
pub const CLIENT_ID: &str = "strongroom";
/// Name and password of the user, who is in the group `red`.
pub const USER: &str = "ada";

const TIMEOUT: Duration = Duration::from_secs(900);
const FLAGS: &str = "start-dev --import-realm --db=dev-mem --cache=local --http-host=127.0.0.1";

/// A running Keycloak. Dropping it ends its process.
pub struct Keycloak {
    process: Child,
    address: String,
    folder: TempDir,
}

impl Keycloak {
    /// Starts Keycloak, which takes a minute or more. Its realm also gets `second_client`.
    pub fn start(second_client: &Value) -> Self {
        let folder = tempfile::tempdir().unwrap();
        // Keycloak writes into its own folder.
        let (source, home) = (target().join("tools/keycloak"), folder.path().join("home"));
        let copied = Command::new("cp").arg("-RL").args([&source, &home]).status().unwrap();
        assert!(copied.success(), "install Keycloak with: tests/run keycloak_program");
        fs::create_dir_all(home.join("data/import")).unwrap();
        fs::write(home.join("data/import/test-realm.json"), realm(second_client).to_string())
            .unwrap();
        let mut log = String::new();
        let mut folder = Some(folder);
        // Another process may take the port between its choice and the start of the program.
        for _ in 0..3 {
            let mut keycloak = Self::launch(folder.take().unwrap());
            if keycloak.becomes_ready() {
                return keycloak;
            }
            log = fs::read_to_string(keycloak.folder.path().join("log")).unwrap();
            folder = Some(std::mem::replace(&mut keycloak.folder, tempfile::tempdir().unwrap()));
        }
        unreachable!("Keycloak has ended:\n{log}")
    }

    /// Returns the issuer, which is also the discovery URL.
    pub fn url(&self) -> String {
        format!("http://{}/realms/test", self.address)
    }

    fn launch(folder: TempDir) -> Self {
        let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let log = File::create(folder.path().join("log")).unwrap();
        let process = Command::new(folder.path().join("home/bin/kc.sh"))
            .args(FLAGS.split(' '))
            .arg(format!("--http-port={}", address.port()))
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        Self { process, address: address.to_string(), folder }
    }

    /// Waits until the realm exists. Returns false if the program ends before.
    fn becomes_ready(&mut self) -> bool {
        let start = Instant::now();
        while self.process.try_wait().unwrap().is_none() {
            let log = fs::read_to_string(self.folder.path().join("log")).unwrap();
            let ask = || http::call(&self.address, "GET /realms/test", "none", &Value::Null);
            if log.contains("Listening on") && matches!(ask(), Ok((200, _))) {
                return true;
            }
            assert!(start.elapsed() < TIMEOUT, "Keycloak does not start:\n{log}");
            sleep(Duration::from_millis(500));
        }
        false
    }
}

impl Drop for Keycloak {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn realm(second_client: &Value) -> Value {
    let groups = json!({
        "name": "groups", "protocol": "openid-connect",
        "protocolMapper": "oidc-group-membership-mapper",
        "config": {"claim.name": "groups", "full.path": "false", "userinfo.token.claim": "true"},
    });
    json!({
        "realm": "test", "enabled": true, "groups": [{"name": "red"}],
        "clients": [{
            "clientId": CLIENT_ID, "secret": CLIENT_SECRET, "protocolMappers": [groups],
            "redirectUris": ["http://127.0.0.1/oidc/callback"],
            "attributes": {"pkce.code.challenge.method": "S256"},
        }, second_client],
        "users": [{
            "username": USER, "enabled": true, "groups": ["red"], "email": "ada@test.invalid",
            "firstName": "Test", "lastName": "User",
            "credentials": [{"type": "password", "value": USER}],
        }],
    })
}
