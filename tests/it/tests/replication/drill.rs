//! Runs the commands of `docs/clusters/replication.md` on three clusters, while clients write.
//!
//! A comment `# prints: …` after a command states its output.

use std::{
    collections::BTreeSet,
    fs,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Instant,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use client::Client;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::task::JoinSet;

use super::{
    link::{DR, PERFORMANCE},
    shell::Shell,
    site::{Site, SiteSettings, Storage},
};
use crate::{auto_unseal::kms::Kms, cluster::store::StoreKind, page::Page};

const PAGE: &str = "docs/clusters/replication.md";
/// The address that the page gives to the cluster `east`.
const EAST: &str = "https://east.example.com:8201";
const WRITERS: usize = 4;

#[tokio::test(flavor = "multi_thread")]
async fn the_manual_works_on_raft_with_static_seals() {
    follow_the_manual([("west", 1), ("east", 2), ("south", 3)].map(with_static_seal)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow: tests/run full runs it"]
async fn the_manual_works_from_raft_with_azure_to_postgresql_with_aws() {
    let (azure, aws) = tokio::join!(Kms::azure(), Kms::aws());
    let site = |name, storage, nodes, kms: &Kms| SiteSettings {
        nodes,
        stanzas: kms.stanza(""),
        variables: kms.variables.clone(),
        ..SiteSettings::new(name, storage)
    };
    let west = site("west", Storage::Raft, 3, &azure);
    let east = site("east", Storage::Server(StoreKind::Postgresql), 2, &aws);
    follow_the_manual([west, east, SiteSettings::new("south", Storage::Raft)]).await;
}

fn with_static_seal((name, key): (&'static str, u8)) -> SiteSettings {
    let key = BASE64_STANDARD.encode([key; 32]);
    let stanzas =
        format!("seal \"static\" {{\n current_key_id = \"k\"\n current_key = \"{key}\"\n}}\n");
    SiteSettings { stanzas, ..SiteSettings::new(name, Storage::Raft) }
}

async fn follow_the_manual([west, east, south]: [SiteSettings; 3]) {
    let (mut west, mut east, mut south) = tokio::join!(west.start(), east.start(), south.start());
    let mut reader = Reader::new(&west, &east, &south);
    for section in ["Before you start", "Add a DR secondary", "Add a performance secondary"] {
        reader.follow(section);
    }
    let shared = west.shared_token().await;
    (east.token, south.token) = (shared.clone(), shared);
    reader.follow("Check replication status and lag");
    reader.follow("Prepare a drill");

    let survivors = lose_the_primary(&mut reader, &mut west, &east).await;
    west.restart_all().await;
    assert_rejects_clients(&west, &reader.client_token()).await;
    reader.follow("Bring the former primary back");
    let after_switch = switch_back(&mut reader, &east, &west).await;
    assert!(after_switch.is_superset(&survivors));

    south.catch_up(PERFORMANCE, &west).await;
    assert_eq!(keys(&south.client().await).await, after_switch);
    south.write("drill/south", json!({"value": "forwarded"})).await;
    assert!(keys(&west.client().await).await.contains("south"));

    reader.follow("Test a secondary");
    let position = west.status(DR).await["merkle_root"].clone();
    east.until(DR, "discard its writes", |status| status["merkle_root"] == position).await;
    reader.follow("Disable replication");
    assert_eq!(west.status(DR).await["mode"], "disabled");
    assert_eq!(reader.unread, Vec::<String>::new());
}

/// Kills the primary under load, and promotes `east`. Returns the secrets that have survived.
async fn lose_the_primary(reader: &mut Reader, west: &mut Site, east: &Site) -> BTreeSet<String> {
    let load = Load::start(west, &reader.client_token(), "a").await;
    let replicated = load.counts();
    east.catch_up(DR, west).await;
    west.kill_all();
    let acknowledged = load.end().await;
    reader.follow("Promote the secondary");

    let found = keys(&east[east.active().await].with_token(&reader.client_token())).await;
    for (writer, (least, most)) in replicated.into_iter().zip(acknowledged).enumerate() {
        let unbroken = (0..).take_while(|n| found.contains(&format!("a{writer}-{n}"))).count();
        let all = found.iter().filter(|key| key.starts_with(&format!("a{writer}-"))).count();
        assert_eq!(unbroken, all, "the writes of client {writer} have a gap");
        // The kill can swallow the response to one more write.
        assert!((least..=most + 1).contains(&(all as u64)), "{all} is not in {least}..={most}");
    }
    found
}

/// Waits until each node of the former primary reports its outage, and checks that it serves nothing.
async fn assert_rejects_clients(west: &Site, token: &str) {
    let start = Instant::now();
    for node in west.nodes() {
        let client = node.with_token(token);
        loop {
            let health = client.send(&client::ApiRequest::get("sys/health")).await.unwrap();
            if health.status.as_u16() == 503 && health.text.contains("replication demote") {
                break;
            }
            west.pause(start, &format!("west reports no outage: {}", health.text)).await;
        }

        let error = client.read("drill/probe").await.unwrap_err().to_string();
        assert!(error.contains("operator replication demote -kind=dr"), "{error}");
    }
}

/// Switches from `east` to `west` under load. Returns the secrets of `west`.
async fn switch_back(reader: &mut Reader, east: &Site, west: &Site) -> BTreeSet<String> {
    let load = Load::start(east, &reader.client_token(), "b").await;
    let logged = east.log();
    reader.follow("Fail back with a planned switchover");
    for warning in ["no secondary of this one", "does not know the dr secondary"] {
        assert_eq!(east.log().matches(warning).count(), logged.matches(warning).count());
    }
    let acknowledged = load.end().await;
    let found = keys(&west[west.active().await].with_token(&reader.client_token())).await;
    for (writer, count) in acknowledged.into_iter().enumerate() {
        let missing = (0..count).find(|n| !found.contains(&format!("b{writer}-{n}")));
        assert_eq!(missing, None, "the switch has lost a write of client {writer}");
    }
    found
}

async fn keys(client: &Client) -> BTreeSet<String> {
    let reply = client.send(&client::ApiRequest::list("drill")).await.unwrap().check().unwrap();
    let keys: Value = reply.data().unwrap()["keys"].clone();
    serde_json::from_value(keys).unwrap()
}

/// An operator who follows the page, with one shell for each cluster.
struct Reader {
    page: Page,
    /// The sections whose commands have not run yet.
    unread: Vec<String>,
    shells: [(&'static str, Shell); 3],
    /// The cluster address of the first node of `east`.
    east: String,
    folder: TempDir,
}

impl Reader {
    fn new(west: &Site, east: &Site, south: &Site) -> Self {
        let (page, folder) = (Page::read(PAGE), TempDir::new().unwrap());
        fs::write(folder.path().join("password.txt"), "the password of the operator").unwrap();
        let shells = [west, east, south].map(|site| (site.name, Shell::new(site, folder.path())));
        let mut unread = page.headings();
        unread.retain(|heading| !page.steps(heading).is_empty());
        Self { page, unread, shells, east: format!("https://{}", east[0].link.address()), folder }
    }

    fn follow(&mut self, section: &str) {
        for step in self.page.steps(section) {
            let (_, shell) = self.shells.iter().find(|(name, _)| *name == step.place).unwrap();
            let command = step.command.replace(EAST, &self.east);
            assert!(!command.contains("example.com"), "no replacement in {command:?}");
            let printed = shell.check(&command, 0, &[]).out;
            if !step.comment.is_empty() {
                assert_eq!(step.comment, format!("prints: {printed}"), "{command}");
            }
        }
        self.unread.retain(|heading| heading != section);
    }

    /// Returns the token that the drill has created on the first primary.
    fn client_token(&self) -> String {
        fs::read_to_string(self.folder.path().join("client.token")).unwrap()
    }
}

/// Clients that each write numbered secrets, one after the other, until a request fails.
struct Load {
    tasks: JoinSet<()>,
    /// The number of acknowledged writes of each client.
    counts: Arc<[AtomicU64; WRITERS]>,
}

impl Load {
    /// Starts the clients, and waits until each has written some secrets.
    async fn start(site: &Site, token: &str, prefix: &'static str) -> Self {
        let client = site[site.active().await].with_token(token);
        let mut load = Self { tasks: JoinSet::new(), counts: Arc::default() };
        for writer in 0..WRITERS {
            let (client, counts) = (client.clone(), Arc::clone(&load.counts));
            load.tasks.spawn(async move {
                let path = || format!("drill/{prefix}{writer}-{}", counts[writer].load(SeqCst));
                while client.write(&path(), &json!({"value": "load"})).await.is_ok() {
                    counts[writer].fetch_add(1, SeqCst);
                }
            });
        }
        let start = Instant::now();
        while load.counts().iter().any(|count| *count < 10) {
            site.pause(start, "the clients cannot write").await;
        }
        load
    }

    fn counts(&self) -> [u64; WRITERS] {
        self.counts.each_ref().map(|count| count.load(SeqCst))
    }

    /// Waits until a request of each client has failed. Returns the final counts.
    async fn end(mut self) -> [u64; WRITERS] {
        while let Some(ended) = self.tasks.join_next().await {
            ended.unwrap();
        }
        self.counts()
    }
}
