//! Unpacks the stores in `tests/golden`, and starts servers on them.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
};

use client::{ApiRequest, Client, Method, Reply, Transfer};
use serde_json::Value;
use tempfile::TempDir;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

use crate::support::{TestServer, Variables, free_address, repository};

/// Endpoint that restores a snapshot without checking its seal.
pub(super) const FORCE: &str = "sys/storage/raft/snapshot-force";

/// Content of each file below a folder, by relative path. A folder has no content.
pub(super) type Tree = BTreeMap<String, Option<Vec<u8>>>;

/// A copy of a store from `tests/golden` in a temporary folder.
pub(crate) struct Fixture {
    folder: TempDir,
    /// Content of `facts.json`: keys, tokens and recorded responses.
    pub(crate) facts: Value,
}

impl Fixture {
    /// Unpacks an archive or copies a folder. `name` is its path in `tests/golden`.
    pub(crate) fn new(name: &str) -> Self {
        let (source, folder) = (golden(name), TempDir::new().unwrap());
        match source.is_dir() {
            true => copy(&source, folder.path()),
            false => run(Command::new("tar").arg("-xzf").arg(source).arg("-C").arg(folder.path())),
        }
        let facts = fs::read(folder.path().join("facts.json")).unwrap();
        Self { folder, facts: serde_json::from_slice(&facts).unwrap() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns the stanza of the storage `file` on the data of this fixture.
    pub(crate) fn file_stanza(&self) -> String {
        format!("storage \"file\" {{ path = {:?} }}\n", self.path("data"))
    }

    /// Returns a list of texts from `facts.json`.
    pub(crate) fn texts(&self, name: &str) -> Vec<&str> {
        self.facts[name].as_array().unwrap().iter().map(|text| text.as_str().unwrap()).collect()
    }

    pub(super) fn token(&self, name: &str) -> &str {
        self.facts["tokens"][name].as_str().unwrap()
    }

    /// Enters the unseal keys unless the store has an auto-unseal. Waits until the server is active.
    pub(super) async fn unseal(&self, server: &TestServer) {
        if self.texts("seals").is_empty() {
            for key in self.texts("keys") {
                server.client(None).unseal(key).await.unwrap();
            }
        }
        server.active().await;
    }
}

/// Returns the path of a file or folder in `tests/golden`.
pub(super) fn golden(name: &str) -> PathBuf {
    repository().join("tests/golden").join(name)
}

/// Copies the content of a folder into another one.
pub(super) fn copy(from: &Path, to: &Path) {
    run(Command::new("cp").arg("-r").arg(from.join(".")).arg(to));
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

/// Reads all files and folders below a folder.
pub(super) fn tree(root: &Path) -> Tree {
    let (mut tree, mut folders) = (Tree::new(), vec![root.to_owned()]);
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let name = path.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
            tree.insert(name, path.is_file().then(|| fs::read(&path).unwrap()));
            folders.extend(path.is_dir().then_some(path));
        }
    }
    tree
}

/// Checks that a folder still has exactly these files and folders, with the same content.
pub(super) fn assert_unchanged(root: &Path, before: &Tree) {
    let after = tree(root);
    let names = before.keys().chain(after.keys());
    let changed: Vec<_> = names.filter(|name| before.get(*name) != after.get(*name)).collect();
    assert!(changed.is_empty(), "changed: {changed:?}");
}

/// Checks that a server with this configuration ends with an error that contains these texts.
pub(super) async fn assert_refused(config: &str, texts: &[&str]) {
    let mut server = TestServer::launch_at(free_address(), config, "", Variables::new());
    let error = async |client: &Client| {
        assert!(client.seal_status().await.is_err(), "the server has started");
        texts.iter().all(|text| server.log().contains(text))
    };
    server.until(&format!("report {texts:?}"), error).await;
    assert_eq!(server.ended().code(), Some(1));
}

/// Listens on an address that a store contains until the test ends. Relays to `target`.
pub(super) async fn relay(stored: &str, target: String) {
    let bind = async || TcpListener::bind(stored).await.map_err(|it| format!("{stored}: {it}"));
    let listener = testkit::poll::retry_async(bind).await;
    tokio::spawn(async move {
        loop {
            let Ok((mut client, _)) = listener.accept().await else { continue };
            let Ok(mut server) = TcpStream::connect(&target).await else { continue };
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
}

/// Sends a snapshot to an endpoint that restores it.
pub(super) async fn restore(root: &Client, endpoint: &str, snapshot: &Path) -> Reply {
    let request = ApiRequest::new(Method::POST, endpoint).query("as_original", "true");
    let file = File::open(snapshot).unwrap();
    root.transfer(&request, Transfer::Upload(&file)).await.unwrap()
}
