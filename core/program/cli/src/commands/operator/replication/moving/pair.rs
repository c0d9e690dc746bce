//! The two clusters of a move, and the stage that their roles show.

use std::time::Duration;

use client::{ApiRequest, ClientSettings, Reply, TransportKind};
use serde_json::Value;
use terminal::{
    Args, Failure, Outcome, pasted,
    show::text::{printable, shell_word},
};

use super::super::{
    read_token,
    state::{self, Kind, Mode, Replication},
    wait_time,
};
use crate::session::{Session, check_encryption};

/// Default of `-wait`.
const WAIT_DEFAULT: Duration = Duration::from_mins(1);
/// Maximum length of the part of an ID that comes from the name of a cluster.
const NAME_CHARS_MAX: usize = 64;

/// The cluster that serves the clients, and the one that is to replace it.
pub(super) struct Pair {
    pub(super) old: Side,
    pub(super) new: Side,
    /// Time for which a step waits without progress.
    pub(super) patience: Duration,
}

/// One cluster of a move.
pub(super) struct Side {
    pub(super) session: Session,
    /// The address, the storage and the seal.
    pub(super) description: String,
    cluster_name: String,
    cluster_id: String,
}

/// How far a move has come.
pub(super) enum Stage {
    /// The new cluster has no role in replication yet.
    Separate,
    /// The new cluster is the DR secondary with this ID.
    Joined(String),
    /// The old cluster has made its last commit.
    Switched,
}

impl Pair {
    /// Connects to both clusters, and checks that they are unsealed.
    pub(super) fn open(args: &Args) -> Outcome<Self> {
        let address = args.flags.text("to").map(pasted::clean).filter(|it| !it.is_empty());
        let address =
            address.ok_or(Failure::local("Give the address of the new cluster with -to."))?;
        check_encryption(args, &["to-ca-cert"], address)?;
        let token = args.flags.text("to-token").map(|it| read_token("to-token", it)).transpose()?;
        let patience = wait_time(args, WAIT_DEFAULT)?;

        let old = Side::open(Session::open(args)?, "old", |_| {})?;
        // The new cluster never gets the token of the old one.
        let new = Side::open(Session::without_stored_token(args)?, "new", |settings| {
            address.clone_into(&mut settings.address);
            settings.token = token;
            settings.tls_server_name.clear();
            if let Some(path) = args.flags.non_empty("to-ca-cert") {
                settings.ca_cert = Some(path.into());
                settings.ca_cert_pem = None;
            }
        })?;

        // Equal cluster IDs alone do not prove that both addresses lead to one cluster, because a
        // restore copies the ID. Different roles show that there are two.
        let mode = |side: &Side| side.status().ok().map(|status| status.of(Kind::Dr).mode);
        if old.cluster_id == new.cluster_id && mode(&old) == mode(&new) {
            return Err(Failure::Local(format!(
                "{} and {address} lead to the same cluster, or to a restored copy of it. \
                 Give the cluster that serves the clients with -address, and the other one with -to.",
                old.address()
            )));
        }

        Ok(Self { old, new, patience })
    }

    /// Returns the stage of the move. Fails if a cluster has a role that does not fit.
    pub(super) fn stage(&self) -> Outcome<Stage> {
        // The old cluster follows the new one only after its promotion, so it is read first.
        let old = self.old.status().map_err(Failure::Remote)?;
        let new_status = self.new.status().map_err(Failure::Remote)?;
        let old = old.of(Kind::Dr);
        let new = new_status.of(Kind::Dr);
        // Both clusters have the same replication ID, so they replicate the same data.
        let is_related = !old.cluster_id.is_empty() && old.cluster_id == new.cluster_id;

        let problem = match (old.mode, new.mode) {
            (Mode::Secondary, Mode::Primary) if is_related && old.relays => {
                return Ok(Stage::Switched);
            }
            // The old cluster has handed over its role, but the new one may not be promoted yet.
            (Mode::Secondary, _) if is_related && old.relays && old.demoted => {
                return Ok(Stage::Switched);
            }
            (Mode::Secondary, _) => format!(
                "The cluster at {} is a DR secondary. Give the address of its primary with -address.",
                self.old.address()
            ),
            (_, Mode::Secondary) if is_related && old.has_secondary(&new.secondary_id) => {
                return Ok(Stage::Joined(new.secondary_id.clone()));
            }
            (Mode::Primary, Mode::Primary) if is_related => format!(
                "The clusters at {} and {} are both primaries of the same data. Demote the one with \
                 the outdated data, and run \"strongroom operator replication update-primary\" on it.",
                self.old.address(),
                self.new.address()
            ),
            _ if new_status.enabled().next().is_none() => return Ok(Stage::Separate),
            _ => format!(
                "The cluster at {} takes part in replication, but is no DR secondary of the cluster \
                 at {}. Check both addresses, or move to a newly initialized cluster.",
                self.new.address(),
                self.old.address()
            ),
        };
        Err(Failure::Remote(problem))
    }
}

impl Side {
    /// Connects to one cluster, and fails unless it can take part in a move. `word` is `old` or
    /// `new`, for messages. `change` adapts the client's settings to this cluster.
    fn open(
        session: Session,
        word: &str,
        change: impl FnOnce(&mut ClientSettings),
    ) -> Outcome<Self> {
        let session = session.without_wrapping().with_settings(|settings| {
            settings.namespace.clear();
            change(settings);
        })?;

        let context = format!("Error reading the status of the {word} cluster");
        let reply = session.send(&ApiRequest::get("sys/seal-status"))?.and_then(Reply::check);
        let reply = reply.map_err(|error| match error.transport_kind() {
            Some(TransportKind::Untrusted) if word == "new" => Failure::Remote(format!(
                "{context}: {error}\n\n-to-ca-cert names the new cluster's authority."
            )),
            _ => Failure::request(&context, &error),
        })?;

        let text = |name| printable(reply.member(name).and_then(Value::as_str).unwrap_or_default());
        let address = &session.client().settings().address;
        if let Some(problem) = obstacle(&reply) {
            return Err(Failure::Remote(format!("The {word} cluster at {address} {problem}.")));
        }

        let description =
            format!("{address} (storage {}, seal {})", text("storage_type"), text("type"));
        Ok(Self {
            session,
            description,
            cluster_name: text("cluster_name"),
            cluster_id: text("cluster_id"),
        })
    }

    pub(super) fn address(&self) -> &str {
        &self.session.client().settings().address
    }

    /// Returns a space and a flag with the file of this cluster's authority, if it has one.
    pub(super) fn authority_flag(&self, name: &str) -> String {
        let ClientSettings { address, ca_cert, .. } = self.session.client().settings();
        let file = ca_cert.as_ref().filter(|_| !plugin_api::plaintext::is_http(address));
        file.map(|file| format!(" -{name}={}", shell_word(&file.to_string_lossy())))
            .unwrap_or_default()
    }

    /// Reads the status of replication once. The error is a complete message.
    pub(super) fn status(&self) -> Result<Replication, String> {
        Replication::parse(self.session.send_once(&ApiRequest::get(state::PATH)))
    }

    /// Returns the ID under which this cluster joins. It is the same in each run. Both clusters may
    /// have the same name, so the name alone would not do.
    pub(super) fn secondary_id(&self) -> String {
        let name = self.cluster_name.chars().filter(|c| c.is_ascii_alphanumeric() || *c == '-');
        let name: String = name.take(NAME_CHARS_MAX).collect();
        let suffix: String = self.cluster_id.chars().take(8).collect();
        format!("{name}-{suffix}").trim_start_matches('-').to_owned()
    }
}

/// Returns why a cluster with this seal status cannot take part in a move.
fn obstacle(status: &Reply) -> Option<&'static str> {
    let is = |name| status.member(name) == Some(&Value::Bool(true));
    if !is("initialized") {
        Some("is not initialized. Run \"strongroom operator init\" on it")
    } else if is("sealed") {
        Some("is sealed. Unseal it")
    } else if status.member("cluster_id").is_none() {
        Some("has no active node yet. Try again in a moment")
    } else {
        None
    }
}
