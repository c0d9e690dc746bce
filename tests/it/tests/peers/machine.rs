//! Servers that found a cluster or enroll in one, with certificates of the cluster's authority.

use std::{os::unix::fs::symlink, process::Command, time::Duration};

use client::{Client, ClientSettings, InitRequest};
use enrollment::{Enrollment, Patience, PeerFolder, Proof};
use peering::{Credential, NewNode, Provider, SharedSettings};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{TestServer, Variables, binary, free_address, one_recovery_key};

const TIMEOUT: Duration = Duration::from_secs(120);
pub(super) const PATIENCE: Patience<'static> = Patience { limit: TIMEOUT, on_wait: &|_| {} };

/// Name that the certificates of all data nodes contain.
pub(super) const SHARED_NAME: &str = "vault.example.com";
pub(super) const RAFT: &str =
    "storage \"raft\" {\n path = \"{folder}/data\"\n node_id = \"{id}\"\n}\n";
pub(super) const STATIC_SEAL: &str = "seal \"static\" {\n current_key_id = \"first\"\n \
    current_key = \"AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=\"\n}\n";

/// A machine whose server does not run yet.
pub(super) struct Machine {
    root: TempDir,
    pub(super) folder: PeerFolder,
    pub(super) node: NewNode,
    /// Environment variables of the server.
    pub(super) variables: Variables,
}

/// A machine with a running server.
pub(super) struct Running {
    pub(super) server: TestServer,
    pub(super) folder: PeerFolder,
    pub(super) node: NewNode,
}

/// The first node of a cluster, with the secrets of the initialization.
pub(super) struct Founder {
    pub(super) first: Running,
    pub(super) root: Client,
    pub(super) token: String,
    /// The unseal key. Empty with auto-unseal.
    pub(super) key: String,
}

impl Machine {
    pub(super) fn new(id: &str) -> Self {
        let root = TempDir::new().unwrap();
        let folder = PeerFolder::new(root.path().join("peer"));
        symlink(folder.cert_file(), root.path().join("cert.pem")).unwrap();
        symlink(folder.key_file(), root.path().join("key.pem")).unwrap();
        let node = NewNode {
            node_id: id.to_owned(),
            api_addr: format!("https://{}", free_address()),
            cluster_addr: free_address(),
            ..NewNode::default()
        };
        Self { root, folder, node, variables: Variables::new() }
    }

    pub(super) fn has_files(&self) -> bool {
        self.root.path().join("peer").exists()
    }

    /// Enrolls the machine. The error is the sentence for the operator.
    pub(super) async fn enroll(&self, credential: &Credential) -> Result<Enrollment, String> {
        let proof = Proof::Credential(credential);
        let enrolled = enrollment::enroll(&self.folder, proof, &self.node, &PATIENCE).await;
        enrolled.map_err(|error| error.to_string())
    }

    /// Starts the server with these stanzas.
    pub(super) async fn start(self, stanzas: &str) -> Running {
        let Self { root, folder, node, variables } = self;
        let text = format!(
            "{}peer_directory = {:?}\n",
            stanzas.replace("{id}", &node.node_id),
            root.path().join("peer")
        );
        let listener = format!(" cluster_address = \"{}\"\n", node.cluster_addr);
        let address = node.api_addr.strip_prefix("https://").unwrap().to_owned();
        let server = TestServer::launch_secured(root, address, &text, &listener, variables);
        let running = Running { server, folder, node };
        running.until("answer", async |it| it.seal_status().await.is_ok()).await;
        running
    }

    /// Creates a cluster with its own authority.
    pub(super) async fn found(self, stanzas: &str) -> Founder {
        let provider = |kind: &str| Provider { kind: kind.to_owned(), ..Provider::default() };
        let seal = Provider {
            settings: [("current_key_id".to_owned(), "first".to_owned())].into(),
            secret_names: vec!["current_key".to_owned()],
            ..provider("static")
        };
        let settings = SharedSettings {
            seal: Some(seal),
            tls: provider("own"),
            tls_names: vec![SHARED_NAME.to_owned()],
            ..SharedSettings::default()
        };
        enrollment::prepare_authority(&self.folder, &self.node, &settings).unwrap();
        let first = self.start(stanzas).await;
        let is_auto = stanzas.contains("seal \"");
        let request = if is_auto { one_recovery_key() } else { InitRequest::shamir(1, 1) };
        let keys = first.client("").init(&request).await.unwrap();
        let key = keys.keys.first().cloned().unwrap_or_default();
        if !is_auto {
            first.client("").unseal(&key).await.unwrap();
        }
        let root = first.client(&keys.root_token);
        enrollment::found(&first.folder, &root, &first.node, &settings).await.unwrap();
        Founder { first, root, token: keys.root_token, key }
    }
}

impl Running {
    /// Returns the settings of a client that trusts only the cluster's authority.
    pub(super) fn settings(&self, token: &str) -> ClientSettings {
        let (ca_cert, url) = (Some(self.folder.ca_file()), self.node.api_addr.as_str());
        ClientSettings { ca_cert, max_retries: 0, ..ClientSettings::at(url) }.with_token(token)
    }

    pub(super) fn client(&self, token: &str) -> Client {
        Client::from_settings(self.settings(token)).unwrap()
    }

    /// Waits until a condition is true. Each check gets a client with a new connection.
    pub(super) async fn until(&self, what: &str, done: impl AsyncFn(&Client) -> bool) {
        let failure = || format!("{} did not {what}", self.node.node_id);
        testkit::poll::until_or(failure, async || done(&self.client("")).await).await;
    }

    /// Runs `strongroom` against this server. Returns the output, or the error output.
    pub(super) fn run(&self, token: &str, line: &str) -> Result<String, String> {
        let mut command = Command::new(binary());
        command.env_clear().env("HOME", self.server.folder()).args(line.split(' '));
        command.env("STRONGROOM_ADDR", &self.node.api_addr).env("STRONGROOM_TOKEN", token);
        let output = command.env("STRONGROOM_CACERT", self.folder.ca_file()).output().unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8(output.stdout).unwrap()),
            false => Err(String::from_utf8(output.stderr).unwrap()),
        }
    }

    /// Waits until this node reports a member as a voter.
    pub(super) async fn sees_voter(&self, token: &str, id: &str) {
        let votes = async |_: &Client| {
            let reply = self.client(token).read("sys/storage/raft/configuration").await;
            let data = reply.ok().flatten().and_then(|it| it.data().cloned()).unwrap_or_default();
            let mut servers = data["config"]["servers"].as_array().into_iter().flatten();
            servers.any(|server| server["node_id"] == id && server["voter"] == true)
        };
        self.until(&format!("give {id} a vote"), votes).await;
    }
}

impl Founder {
    /// Creates a cluster on Raft whose new members get their vote at once.
    pub(super) async fn on_raft(first: Machine, stanzas: &str) -> Self {
        let founder = first.found(&format!("{RAFT}{stanzas}")).await;
        let quick = json!({"server_stabilization_time": "1s"});
        founder.root.write("sys/storage/raft/autopilot/configuration", &quick).await.unwrap();
        founder
    }

    pub(super) async fn credential(&self) -> Credential {
        create(&self.root, json!({})).await
    }

    /// Enrolls a machine and starts its server. Returns when it votes.
    pub(super) async fn add(&self, machine: Machine, stanzas: &str) -> Running {
        machine.enroll(&self.credential().await).await.unwrap();
        let running = machine.start(&format!("{RAFT}{stanzas}")).await;
        self.first.sees_voter(&self.token, &running.node.node_id).await;
        running
    }

    pub(super) fn run(&self, line: &str) -> Result<String, String> {
        self.first.run(&self.token, line)
    }
}

/// Creates a join token with these parameters.
pub(super) async fn create(root: &Client, parameters: Value) -> Credential {
    let reply = root.write("sys/peers/credentials", &parameters).await.unwrap();
    Credential::parse(reply.data().unwrap()["peer_credential"].as_str().unwrap()).unwrap()
}

/// Returns the variables that move the clock of a server, for example by `+10m`.
pub(super) fn clock(offset: &str) -> Variables {
    vec![
        ("LD_PRELOAD", testkit::system::faketime()),
        ("FAKETIME", offset.to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ]
}

/// Checks that an operation has failed with an error that contains a text.
#[track_caller]
pub(super) fn refused<T>(result: Result<T, String>, text: &str) {
    let Err(error) = result else { panic!("no error with {text:?}") };
    assert!(error.contains(text), "{text:?} is not in {error:?}");
}
