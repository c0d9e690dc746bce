//! Admits new nodes to the cluster of a clustered storage. Only the active node does this.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use activation::{
    Active,
    errors::seal_error,
    storage_calls::{STORAGE_TIMEOUT, member_error, member_op, op, storage_error},
};
use backup::combined_key;
use base64::{Engine, engine::general_purpose::STANDARD};
use logical::{Error, Result};
use peering::SharedKey;
use plugin_api::{Candidate, ErrorKind, Member, NodeIdentity};
use seal::SealConfig;
use tokio::{sync::MutexGuard, time::timeout};

use crate::{
    cluster::lock_cluster::replacement,
    facts::Facts,
    proof::{Admissions, Challenge, ChallengeId, IssuedSecret, JoinSecret, SecretCache},
};

/// Age at which a new secret for joining nodes replaces the previous one. Within this time, all
/// challenges contain the same secret. So requests without a token cause no load on the KMS.
const SECRET_RENEWAL_AGE: Duration = Duration::from_secs(60);
/// Time for which a joining node can answer a challenge of the cluster.
const SECRET_LIFETIME: Duration = Duration::from_secs(120);
/// Time after a failure of the seals during which the node refuses requests for join challenges
/// without calling a KMS.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);

/// Returns a challenge for a node that wants to join the cluster.
pub async fn challenge(facts: &Facts, server_id: &str, nonce: &str) -> Result<Challenge> {
    let clustered = facts.clustered()?;
    let active = &facts.active()?;
    let mut cache = lock_secret(active).await?;
    let members = clustered.members(op()).await.map_err(storage_error)?;
    let issued = current_secret(facts, active, &mut cache, &members).await?;

    let sealed = issued.secret.seal_members(&members, ChallengeId { server_id, nonce });
    Ok(Challenge {
        challenge: STANDARD.encode(&issued.wrapped),
        seal_config: issued.seal_config.clone(),
        members: sealed.map_err(Error::internal)?,
    })
}

/// Returns the wrapped secret for a node that enrolls without a join token, in base64.
pub(crate) async fn enrollment_challenge(facts: &Facts) -> Result<String> {
    let active = &facts.active()?;
    let mut cache = lock_secret(active).await?;
    let members = storage_members(facts).await?.unwrap_or_default();
    Ok(STANDARD.encode(&current_secret(facts, active, &mut cache, &members).await?.wrapped))
}

/// Returns the key that a node derives from the wrapped secret, as long as this is valid.
pub(crate) async fn enrollment_key(facts: &Facts) -> Result<Option<SharedKey>> {
    let active = &facts.active()?;
    let cache = lock_secret(active).await?;
    let members = storage_members(facts).await?.unwrap_or_default();

    let issued = cache.issued.as_ref().filter(|issued| issued.is_valid(SECRET_LIFETIME, &members));
    Ok(issued.map(|issued| issued.secret.enrollment_key()))
}

/// Returns the members of a clustered storage, or `None` if the nodes share a storage.
pub async fn storage_members(facts: &Facts) -> Result<Option<Vec<Member>>> {
    let Some(clustered) = facts.cluster() else { return Ok(None) };
    clustered.members(op()).await.map(Some).map_err(storage_error)
}

/// Returns the cached secret for joining nodes, after replacing it if it is outdated.
async fn current_secret<'c>(
    facts: &Facts,
    active: &Active,
    cache: &'c mut SecretCache,
    members: &[Member],
) -> Result<&'c IssuedSecret> {
    // This is no outage, so its error must not give way to that of the pause after a failure.
    facts.protection.check_proves_membership().map_err(seal_error)?;

    let seal_config = facts.protection.config();
    let seal_config = seal_config.ok_or_else(|| seal_error(seal::Error::NotInitialized))?;
    let issued = cache.issued.take().filter(|issued| {
        issued.is_valid(SECRET_RENEWAL_AGE, members) && issued.seal_config == seal_config
    });
    let issued = match issued {
        Some(issued) => issued,
        None if cache.failed.is_some_and(|at| at.elapsed() < FAILURE_PAUSE) => {
            let why = "no seal of the cluster works at present; retry the request";
            return Err(Error::unavailable(
                why,
                "no seal could encrypt the challenge for a joining node",
            ));
        }
        None => {
            let issued = issue_secret(facts, active, seal_config).await;
            cache.failed = issued.is_err().then(Instant::now);
            issued?
        }
    };

    let issued = cache.issued.insert(issued);
    issued.members.extend(members.iter().map(|member| member.node.id.clone()));
    Ok(issued)
}

/// Adds a new node to the cluster, if its answer to the join challenge is correct.
pub(crate) async fn admit(
    facts: &Facts,
    node: NodeIdentity,
    candidate: Candidate,
    answer: &str,
) -> Result<()> {
    let clustered = facts.clustered()?;
    let active = &facts.active()?;

    // Without this lock, an answer that was checked before a removal could add the node again.
    let _admitting = Admissions::of(active).running.read().await;
    let cache = lock_secret(active).await?;
    let members = clustered.members(op()).await.map_err(storage_error)?;
    let is_correct = cache.issued.as_ref().is_some_and(|issued| {
        issued.is_valid(SECRET_LIFETIME, &members)
            && issued.secret.accepts(&node, candidate, answer)
    });
    if !is_correct {
        return Err(Error::invalid("invalid answer given"));
    }

    // An unreachable node must neither block nor invalidate the secret, which other nodes need.
    drop(cache);
    let id = node.id.clone();
    let candidate = replacement::make_room(facts, &node, candidate).await?;
    let added = clustered.add(member_op(), node, candidate).await;
    // A conflict means that the node was not added. After any other result it may be a member. Its
    // ID is then noted, so that its removal invalidates the secret.
    let is_refused = added.as_ref().is_err_and(|error| error.kind == ErrorKind::Conflict);
    if !is_refused && let Some(issued) = &mut Admissions::of(active).secret.lock().await.issued {
        issued.members.insert(id);
    }
    added.map_err(member_error)
}

/// Creates a new secret for joining nodes, and lets the seals wrap it. This may call a KMS.
async fn issue_secret(
    facts: &Facts,
    active: &Active,
    seal_config: SealConfig,
) -> Result<IssuedSecret> {
    let (secret, bytes) = JoinSecret::generate();
    let kek = combined_key(&facts.protection, &active.barrier).await?;
    let wrapped = facts.protection.wrap(kek.as_ref(), &bytes).await.map_err(seal_error)?;
    let created = Instant::now();
    Ok(IssuedSecret { secret, wrapped, seal_config, created, members: BTreeSet::new() })
}

/// Locks the cached secret for joining nodes. Waits for a limited time, so that requests do not
/// accumulate while a KMS does not respond.
async fn lock_secret(active: &Active) -> Result<MutexGuard<'_, SecretCache>> {
    timeout(STORAGE_TIMEOUT, Admissions::of(active).secret.lock())
        .await
        .map_err(|error| Error::unavailable("the seal does not respond; retry the request", error))
}
