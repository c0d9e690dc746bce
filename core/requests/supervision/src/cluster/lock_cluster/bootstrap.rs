//! Creates a lock cluster for existing data. There are three ways to authorize that:
//!
//! - The first lock cluster of a stopped cluster needs nothing, as in Vault.
//! - A lock cluster that replaces a lost one needs the unseal or recovery keys.
//! - Beside an active node with another kind of lock, that node asks one of its standbys.

use std::{sync::Arc, time::Duration};

use activation::{
    background::presence,
    errors::seal_error,
    known_nodes,
    storage_calls::{op, storage_error},
};
use crypto::Secret;
use futures_util::future::join_all;
use logical::{Error, Result};
use seal::Authorization;
use serde::Serialize;
use sys::HaNode;
use tokio::{sync::Mutex, time::timeout};

use super::{is_outside, read_marker};
use crate::{
    cluster::sharing::{
        caller::NoAnswer,
        inquiry::{Answer, Question, ask},
        original,
        proof::{Proof, prove_storage},
    },
    facts::{Facts, state::Unsealed, transition::Transition},
};

/// Time after which a former member counts as lost.
const ANSWER_MAX: Duration = Duration::from_secs(5);

const BOOTSTRAPPED: &str =
    "the HA lock is already bootstrapped; add nodes with \"strongroom operator raft join\"";
const BESIDE_ACTIVE_NODE: &str = "a node with another HA lock is active on this storage; write to \
    sys/storage/raft/bootstrap/standby with a token instead, or stop all such nodes first";

/// Lets an active node ask only one standby at a time to create a lock cluster.
#[derive(Default)]
struct Delegation(Mutex<()>);

/// The keys that were entered to replace a lock cluster, while they are too few.
#[derive(Debug, Serialize)]
pub struct KeyProgress {
    /// Number of the keys that were entered.
    pub progress: usize,
    /// Number of the keys that are needed.
    pub required: usize,
}

/// Checks a request without a token. Returns `None` if this node may bootstrap now. This can take
/// longer than the time between two heartbeats.
pub async fn authorize(
    facts: &Arc<Facts>,
    key: Option<Secret<Vec<u8>>>,
) -> Result<Option<KeyProgress>> {
    check_outside(facts)?;
    let unsealed = facts.as_standby().ok_or_else(not_unsealed)?;

    if read_marker(facts.storage.as_ref()).await?.is_some() {
        let key = key.ok_or_else(|| {
            Error::invalid(format!(
                "{BOOTSTRAPPED}. If all its nodes have lost their Raft data, repeat this request \
                 with each required unseal or recovery key in \"key\""
            ))
        })?;

        check_members_are_lost(facts, &unsealed).await?;
        if let Some(progress) = enter_key(facts, &unsealed, key).await? {
            return Ok(Some(progress));
        }
    } else if original::remember_active_node(&unsealed).await {
        // A standby may have created a lock cluster, and may be about to become active.
        check_members_are_lost(facts, &unsealed).await?;
    }

    if presence::is_renewed(facts.storage.as_ref()).await.map_err(storage_error)? {
        return Err(Error::invalid(BESIDE_ACTIVE_NODE));
    }
    Ok(None)
}

/// Creates the lock cluster, with this node as its only member.
pub async fn create(facts: &Facts, _transition: &Transition<'_>) -> Result<()> {
    check_outside(facts)?;
    facts.clustered()?.bootstrap(op()).await.map_err(storage_error)?;

    tracing::info!("this node has created the Raft cluster of its HA lock");
    Ok(())
}

/// Lets a standby of this active node create a lock cluster, and returns its name. Without a `name`,
/// any standby that has a Raft lock may do it.
pub(crate) async fn delegate(facts: &Facts, name: Option<&str>) -> Result<String> {
    if facts.cluster().is_some() {
        return Err(Error::invalid(BOOTSTRAPPED));
    }

    let active = facts.active()?;
    let _one_at_a_time = active.attached::<Delegation>().0.lock().await;
    let mut standbys = facts.current_standbys();
    standbys.retain(|standby| standby.is_lock_member.is_some());

    check_no_founder(facts, &standbys).await?;

    let names: Vec<_> = standbys.iter().map(|standby| standby.name.clone()).collect();
    let Some(standby) = standbys.into_iter().find(|it| name.is_none_or(|name| name == it.name))
    else {
        let remedy = match names.as_slice() {
            [] => "restart one with ha_storage \"raft\", and unseal it".to_owned(),
            names => format!("choose one of {}", names.join(", ")),
        };
        return Err(Error::invalid(format!("no such standby waits for a Raft lock; {remedy}")));
    };

    match ask(facts, &standby.cluster_address, &Question::Bootstrap).await {
        Ok(answer) if answer.is_lock_member => Ok(standby.name),
        Err(NoAnswer::Refused(why) | NoAnswer::Silent(why)) => Err(Error::invalid(why)),
        Ok(_) | Err(_) => Err(Error::invalid(format!(
            "the standby {} cannot bootstrap the HA lock; read its log",
            standby.name
        ))),
    }
}

/// Fails if one of the standbys has created a lock cluster already.
async fn check_no_founder(facts: &Facts, standbys: &[HaNode]) -> Result<()> {
    for standby in standbys {
        // The last heartbeat of the founder may be older than its cluster.
        let is_member = match ask(facts, &standby.cluster_address, &Question::State).await {
            Ok(answer) => answer.is_lock_member,
            Err(_) => standby.is_lock_member == Some(true),
        };
        if is_member {
            return Err(Error::invalid(format!(
                "the standby {} has bootstrapped the HA lock already; the other nodes can join \
                 when it is active",
                standby.name
            )));
        }
    }
    Ok(())
}

/// Fails unless this node is unsealed, has a Raft lock, and has never been a member of it.
fn check_outside(facts: &Facts) -> Result<()> {
    facts.clustered()?;
    if facts.lock_storage().is_none() {
        return Err(Error::invalid(
            "no bootstrap is needed, because sys/init creates the cluster; to add a node, use \
             sys/storage/raft/join on the new node, or retry_join in its configuration",
        ));
    }
    if facts.state.load().unsealed().is_none() {
        return Err(not_unsealed());
    }
    if !is_outside(facts) {
        return Err(Error::invalid(BOOTSTRAPPED));
    }
    Ok(())
}

fn not_unsealed() -> Error {
    Error::invalid("node must be unsealed to bootstrap")
}

/// Fails if a known node is active, or still belongs to a lock cluster.
async fn check_members_are_lost(facts: &Arc<Facts>, unsealed: &Arc<Unsealed>) -> Result<()> {
    // The nodes that a copy names are those of the original.
    if original::is_running(unsealed) {
        return Ok(());
    }

    let known = known_nodes::read(&unsealed.barrier.begin()).await?;
    let mut addresses: Vec<_> = known.into_iter().map(|node| node.cluster_address).collect();
    addresses.extend(unsealed.sharing.last_record().map(|record| record.cluster_addr));

    let mut questions = Vec::new();
    for address in &addresses {
        questions.push(timeout(ANSWER_MAX, ask(facts, address, &Question::State)));
    }

    let mut result = Ok(());
    for (address, answer) in addresses.iter().zip(join_all(questions).await) {
        let Ok(answer) = answer else { continue };

        if let Ok(active) = &answer
            && active.is_active()
            && matches!(
                prove_storage(facts, unsealed, address, &active.node).await,
                Proof::OtherStorage
            )
        {
            // The lock cluster that answers serves another storage.
            if active.is_lock_member {
                return Ok(());
            }
            continue;
        }
        result = result.and_then(|()| check_member_is_lost(address, answer));
    }
    result
}

/// Fails if the node at `address` is active or is a member of a lock cluster. A node that
/// rejects the question counts as a member.
fn check_member_is_lost(address: &str, answer: Result<Answer, NoAnswer>) -> Result<()> {
    match answer {
        Err(NoAnswer::Refused(_) | NoAnswer::Silent(_)) => return Ok(()),
        Ok(answer) if !answer.is_lock_member && answer.is_active() => {
            return Err(Error::invalid(BESIDE_ACTIVE_NODE));
        }
        Ok(answer) if !answer.is_lock_member => return Ok(()),
        Ok(_) | Err(NoAnswer::Rejected(_)) => {}
    }

    // The request has no token, so only the log gets the address.
    tracing::warn!(
        member = address,
        "refused a bootstrap, because a member of the HA lock answers"
    );
    Err(Error::invalid(
        "another node still has the Raft data of the HA lock, as the log of this node says; join \
         its cluster, recover it with peers.json, or stop it and delete that data",
    ))
}

/// Adds an unseal or recovery key. Returns `None` if the keys are complete and correct.
async fn enter_key(
    facts: &Facts,
    unsealed: &Unsealed,
    key: Secret<Vec<u8>>,
) -> Result<Option<KeyProgress>> {
    let protection = &facts.protection;
    let mut attempt = unsealed.lock_replacement.lock().await;
    let authorization = match attempt.take().filter(|it| it.is_current(protection)) {
        Some(authorization) => authorization,
        None => Authorization::begin(protection).map_err(seal_error)?,
    };
    let authorization = attempt.insert(authorization);

    let nonce = authorization.nonce().to_owned();
    let transaction = unsealed.barrier.begin();
    let storage = facts.storage.as_ref();
    let entered = authorization.enter_key(protection, storage, &transaction, &nonce, key).await;

    if entered.map_err(key_error)? {
        *attempt = None;
        return Ok(None);
    }

    Ok(Some(KeyProgress { progress: authorization.progress(), required: authorization.required() }))
}

fn key_error(error: seal::Error) -> Error {
    match error {
        seal::Error::RepeatedKey => {
            Error::invalid("this key was entered already; enter another one")
        }
        error if error.is_wrong_key() => Error::invalid("a key is wrong; enter all keys again"),
        error => seal_error(error),
    }
}
