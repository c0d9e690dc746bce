//! Sets up a node that joins a cluster.

use std::time::Duration;

use client::{Client, ClientSettings};
use config::Config;
use serde_json::Value;
use server::peer::{self, Admission, Credential, EnrollResponse, Patience, Standing};
use terminal::{Failure, Outcome};

use super::{
    Wizard, configuration, files,
    local_node::{LocalNode, STEP_TIMEOUT},
    plan::{Plan, Role},
    questions::JOIN_TIMEOUT,
    record::{self, Record},
    report, unseal,
    wording::sentence,
};

/// Default time to wait for a cluster that has just issued a credential.
pub(super) const CREDENTIAL_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit of the request for the cluster's time. It also limits the error of the measurement.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(3);
const CLOCK_OFFSET_SECONDS_MAX: i64 = 5;

/// What a node needs to join a cluster: its proof, and a time limit.
pub(super) struct Invitation {
    pub(super) proof: Proof,
    /// Time to wait for a cluster that does not respond.
    pub(super) limit: Duration,
}

/// What shows the cluster that the node may join.
pub(super) enum Proof {
    Credential(Credential),
    /// The node has the KMS key of the cluster at these addresses. `config` has the seal.
    Seal {
        addresses: Vec<String>,
        config: Box<Config>,
        ca_pem: Option<String>,
    },
}

impl Invitation {
    /// Returns the addresses of the cluster, as URLs or as `HOST:PORT`.
    pub(super) fn addresses(&self) -> &[String] {
        match &self.proof {
            Proof::Credential(credential) => credential.addresses(),
            Proof::Seal { addresses, .. } => addresses,
        }
    }

    /// Returns the authority that must have issued the cluster's certificates, if one is given.
    pub(super) fn ca_pem(&self) -> Option<String> {
        match &self.proof {
            Proof::Credential(_) => None,
            Proof::Seal { ca_pem, .. } => ca_pem.clone(),
        }
    }

    fn admission<'a>(&'a self, wizard: &'a Wizard) -> Admission<'a> {
        match &self.proof {
            Proof::Credential(credential) => Admission::Credential(credential),
            Proof::Seal { addresses, config, ca_pem } => Admission::Seal {
                addresses,
                config,
                providers: &wizard.providers,
                ca_pem: ca_pem.as_deref(),
            },
        }
    }

    /// Returns the settings of the cluster, if it would admit the node. Does not use up the
    /// credential.
    pub(super) fn preview(&self, wizard: &Wizard, role: Role) -> server::Result<EnrollResponse> {
        let folder = wizard.layout.peer_folder();
        let admission = self.admission(wizard);
        wizard.dialog.during("Waiting for the cluster", |on_wait| {
            let patience = Patience { limit: self.limit, on_wait };
            let preview = peer::preview(&folder, &admission, role == Role::Witness, &patience);
            wizard.runtime.block_on(preview)
        })
    }

    /// Passes a question to the active node. Returns `None` if that node gives no answer.
    pub(super) async fn ask(
        &self,
        wizard: &Wizard,
        question: Value,
    ) -> server::Result<Option<Value>> {
        let patience = Patience { limit: self.limit, on_wait: &|_| {} };
        peer::ask(&wizard.layout.peer_folder(), &self.admission(wizard), question, &patience).await
    }
}

/// Asks the cluster to admit the node, and then sets it up.
pub(super) fn begin(wizard: &Wizard, record: Record, invitation: &Invitation) -> Outcome {
    // After a failure, only the record is discarded. The node's private key stays: if the cluster
    // has used up the credential, only this key can repeat the enrollment.
    enroll(wizard, &record.plan, invitation).inspect_err(|_| record::discard(&wizard.layout))?;
    finish(wizard, record)
}

/// Spends the credential, and writes the enrollment to the folder of the node.
pub(super) fn enroll(wizard: &Wizard, plan: &Plan, invitation: &Invitation) -> Outcome {
    let folder = wizard.layout.peer_folder();
    let admission = invitation.admission(wizard);
    files::create_folder(&wizard.layout.peer_path())?;

    let enrolled = wizard.dialog.during("Joining the cluster", |on_wait| {
        let patience = Patience { limit: invitation.limit, on_wait };
        wizard.runtime.block_on(peer::enroll(&folder, &admission, &plan.new_node(), &patience))
    });
    let enrollment = enrolled.map_err(|error| Failure::Remote(sentence(&error.to_string())))?;
    wizard.dialog.step("The cluster has admitted this node.");

    let offset = enrollment.addresses.first().and_then(|url| clock_offset(wizard, url));
    if let Some(seconds) = offset.filter(|seconds| seconds.abs() > CLOCK_OFFSET_SECONDS_MAX) {
        wizard.dialog.warn(&format!(
            "The clock of this machine is {} s {} that of the cluster; synchronize them, because \
             tokens expire by the clock of the active node.",
            seconds.abs(),
            if seconds > 0 { "ahead of" } else { "behind" }
        ));
    }
    Ok(())
}

/// Returns the seconds by which the local clock is ahead of that of another node.
fn clock_offset(wizard: &Wizard, url: &str) -> Option<i64> {
    // The request has no secret, and its response only selects a warning.
    let settings = ClientSettings {
        tls_skip_verify: true,
        max_retries: 0,
        timeout: CLOCK_TIMEOUT,
        ..ClientSettings::at(url)
    };
    let health = wizard.runtime.block_on(Client::from_settings(settings).ok()?.health()).ok()?;
    let remote = jiff::Timestamp::from_second(health.member("server_time_utc")?.as_i64()?).ok()?;
    Some(jiff::Timestamp::now().as_second() - remote.as_second())
}

/// Starts a node that the cluster has admitted, and waits until it is a member.
pub(super) fn finish(wizard: &Wizard, record: Record) -> Outcome {
    let layout = &wizard.layout;
    let plan = &record.plan;
    configuration::install(layout, plan)?;
    wizard.dialog.step(&format!("The configuration is in {}.", layout.config_file().display()));

    let node = LocalNode::new(wizard, plan)?;
    node.start()?;
    if node.is_removed() {
        return Err(Failure::Local(format!(
            "The node was removed from its cluster; stop its server, move {} away, and run the \
             command again.",
            layout.storage_folder(plan.node_storage()).display()
        )));
    }

    wait_for_data(wizard, plan, &node)?;
    // A node without its vote may still replay the log, and so have the keys from before a rekey.
    if plan.storage.is_clustered() {
        wait_for_vote(wizard, plan, &node)?;
    }

    unseal::if_possible(wizard, plan, &node)?;
    // Only an unsealed node joins the cluster of an HA lock.
    if plan.clustered_lock().is_some() && node.is_unsealed() {
        wait_for_lock(wizard, plan, &node)?;
    }
    check_membership(wizard, plan, &node)?;
    record.finish(layout)?;

    // The report warns if this node makes a Raft cluster of exactly two.
    let is_other = |address: &&String| **address != plan.url();
    let others = layout.enrollment()?.map(|it| it.addresses.iter().filter(is_other).count());
    let is_second =
        plan.role == Role::Member && plan.node_storage().is_clustered() && others == Some(1);
    report::node(wizard, plan, &node, is_second)
}

/// Fails if the node votes in a Raft cluster, but not in the one that has admitted it.
fn check_membership(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>) -> Outcome {
    let layout = &wizard.layout;
    let Some(enrollment) = layout.enrollment()?.filter(|_| node.is_voter()) else { return Ok(()) };

    match wizard.runtime.block_on(peer::standing(&layout.peer_folder(), &enrollment)).0 {
        Standing::Member => Ok(()),
        Standing::Unknown => Err(Failure::remote(
            "No active node confirms that this node is a member; run the command again later.",
        )),
        Standing::Enrolled | Standing::Refused => Err(Failure::Local(format!(
            "The node belongs to another Raft cluster than the one that has admitted it; stop its \
             server, move {} away, and run the command again.",
            layout.storage_folder(plan.node_storage()).display()
        ))),
    }
}

/// Waits until the node has the data of the cluster.
fn wait_for_data(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>) -> Outcome {
    let advice = if plan.storage.is_clustered() {
        connection_advice(plan)
    } else {
        "check that its storage is that of the cluster".to_owned()
    };
    let limit = wizard.answers.duration(JOIN_TIMEOUT)?.unwrap_or(STEP_TIMEOUT);

    node.wait_with_advice("receive the data", &advice, limit, |node| match plan.role {
        Role::Witness => node.health().is_some_and(|reply| reply.status.is_success()),
        // A node knows the threshold `t` of the unseal keys only once it has the data.
        Role::First | Role::Member => node.status().is_some_and(|status| status.t > 0),
    })?;
    wizard.dialog.step("The node has the data of the cluster.");
    Ok(())
}

/// Reports whether an unsealed node will join the cluster of its HA lock by itself. Warns if that
/// cluster refuses the node.
pub(super) fn is_about_to_join_lock(
    wizard: &Wizard,
    plan: &Plan,
    node: &LocalNode<'_>,
) -> Outcome<bool> {
    if plan.clustered_lock().is_none() || node.is_voter() {
        return Ok(false);
    }
    let Some(enrollment) = wizard.layout.enrollment()? else { return Ok(false) };

    let folder = wizard.layout.peer_folder();
    let (standing, _) = wizard.runtime.block_on(peer::standing(&folder, &enrollment));
    if standing == Standing::Refused {
        wizard.dialog.warn(
            "The cluster rejects the enrollment of this node, for example after its removal, so it \
             does not join the HA lock; run the command again with -join and a new join token.",
        );
    }
    Ok(matches!(standing, Standing::Enrolled | Standing::Member))
}

/// Waits until the node votes in the cluster of its HA lock, unless it can get no vote.
pub(super) fn wait_for_lock(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>) -> Outcome {
    let goal = "get its vote from autopilot";
    let advice = connection_advice(plan);
    node.wait_with_advice(goal, &advice, STEP_TIMEOUT, |node| !node.awaits_lock())?;

    if node.is_voter() {
        wizard.dialog.step("The node votes.");
    }
    Ok(())
}

/// Waits until the node votes in the cluster of its storage.
fn wait_for_vote(wizard: &Wizard, plan: &Plan, node: &LocalNode<'_>) -> Outcome {
    let goal = "get its vote from autopilot";
    node.wait_with_advice(goal, &connection_advice(plan), STEP_TIMEOUT, LocalNode::is_voter)?;

    wizard.dialog.step("The node votes.");
    Ok(())
}

fn connection_advice(plan: &Plan) -> String {
    format!("check that the other nodes can connect to {}", plan.node.cluster.advertised)
}
