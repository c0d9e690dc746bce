//! Proofs by which a cluster and a new node recognize each other.
//!
//! The active node creates a secret, which its seal wraps. Only a node with the same seal can
//! unwrap it. Each side then uses the secret to prove the identities that it sends: the cluster
//! those of its members, and the new node its own. All later connections between the nodes verify
//! these identities. So an attacker who forwards the messages cannot become a member.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use activation::Active;
use base64::{Engine, engine::general_purpose::STANDARD};
use crypto::{Aead, Hmac, Secret, random};
use peering::SharedKey;
use plugin_api::{Candidate, Member, NodeIdentity};
use seal::SealConfig;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Prefix of each secret with which nodes join the cluster. The seals also wrap the checksums of
/// snapshots, which a snapshot contains as plain text. Without this prefix, everybody who has a
/// snapshot could use its checksums as a join challenge.
const LABEL: &[u8] = b"strongroom join secret\0";
/// Number of random bytes in a cluster join secret.
const RANDOM_BYTES: usize = 32;

/// Response to a node that wants to join the cluster.
#[derive(Deserialize, Serialize)]
pub struct Challenge {
    /// Cluster join secret, wrapped by the seal, in base64.
    pub(crate) challenge: String,
    /// Configuration of the cluster's seal.
    pub(crate) seal_config: SealConfig,
    /// Members of the cluster, encrypted with the cluster join secret, in base64.
    pub(crate) members: String,
}

/// What identifies the request of a new node for a [`Challenge`].
#[derive(Clone, Copy)]
pub(crate) struct ChallengeId<'a> {
    pub(crate) server_id: &'a str,
    pub(crate) nonce: &'a str,
}

impl ChallengeId<'_> {
    /// Returns the associated data that binds the encrypted members to this request.
    fn associated_data(self) -> String {
        json!([self.server_id, self.nonce]).to_string()
    }
}

/// Secret that a node must unwrap to join the cluster.
pub(crate) struct JoinSecret(Hmac);

impl JoinSecret {
    /// Creates a cluster join secret. Also returns its bytes, for the seals to wrap.
    pub(crate) fn generate() -> (Self, Secret<Vec<u8>>) {
        let bytes = Secret::new([LABEL, random::secret(RANDOM_BYTES).expose().as_slice()].concat());
        (Self(Hmac::new(bytes.expose())), bytes)
    }

    /// Parses a cluster join secret. Returns `None` if the bytes were wrapped for another purpose.
    pub(crate) fn parse(bytes: &Secret<Vec<u8>>) -> Option<Self> {
        bytes.expose().starts_with(LABEL).then(|| Self(Hmac::new(bytes.expose())))
    }

    /// Encrypts the cluster members for a new node. `request` contains its ID and nonce, so that
    /// the result is useless as the response to any other request.
    pub(crate) fn seal_members(
        &self,
        members: &[Member],
        request: ChallengeId<'_>,
    ) -> crypto::Result<String> {
        let show = |member: &Member| {
            let NodeIdentity { id, address, fingerprint } = &member.node;
            json!([id, address, fingerprint])
        };
        let members = members.iter().map(show).collect::<Value>().to_string();

        let nonce = random::nonce();
        let mut sealed = nonce.to_vec();
        let aad = request.associated_data();
        self.members_key()?.seal_onto(nonce, aad.as_bytes(), members.as_bytes(), &mut sealed)?;
        Ok(STANDARD.encode(sealed))
    }

    /// Decrypts the list of cluster members. Returns `None` if the sender does not know the join
    /// secret.
    pub(crate) fn open_members(
        &self,
        sealed: &str,
        request: ChallengeId<'_>,
    ) -> Option<Vec<NodeIdentity>> {
        let sealed = STANDARD.decode(sealed).ok()?;
        let (&nonce, ciphertext) = sealed.split_first_chunk()?;
        let aad = request.associated_data();
        let members = self.members_key().ok()?.open(nonce, aad.as_bytes(), ciphertext).ok()?;

        let members: Vec<(String, String, String)> = serde_json::from_slice(&members).ok()?;
        let identity = |(id, address, fingerprint)| NodeIdentity { id, address, fingerprint };
        Some(members.into_iter().map(identity).collect())
    }

    /// Returns a joining node's proof that it knows the secret for joining the cluster, in base64.
    pub(crate) fn answer(&self, node: &NodeIdentity, candidate: Candidate) -> String {
        STANDARD.encode(self.0.sign(&signed_text(node, candidate)))
    }

    /// Reports whether the answer of a joining node proves that it knows the cluster join secret.
    pub(crate) fn accepts(&self, node: &NodeIdentity, candidate: Candidate, answer: &str) -> bool {
        STANDARD
            .decode(answer)
            .is_ok_and(|answer| self.0.verify(&signed_text(node, candidate), &answer))
    }

    /// Derives the key with which a node enrolls without a join token.
    pub(crate) fn enrollment_key(&self) -> SharedKey {
        SharedKey::new(self.0.sign(b"enrollment"))
    }

    /// Derives the key that encrypts the list of cluster members for a joining node. No answer to a
    /// challenge reveals this key, because answers sign only JSON lists.
    fn members_key(&self) -> crypto::Result<Aead> {
        Aead::new(&self.0.sign(b"members"))
    }
}

/// Returns the key with which a node enrolls, after it has unwrapped the cluster's challenge. Returns
/// `None` if the bytes were wrapped for another purpose.
pub fn enrollment_key(unwrapped: &Secret<Vec<u8>>) -> Option<SharedKey> {
    JoinSecret::parse(unwrapped).map(|secret| secret.enrollment_key())
}

/// Result of the active node's last attempt to create a cluster join secret.
#[derive(Default)]
pub(crate) struct SecretCache {
    pub(crate) issued: Option<IssuedSecret>,
    /// Time of the last attempt in which no seal could wrap a cluster join secret.
    pub(crate) failed: Option<Instant>,
}

/// State of the active node for the admission of joining nodes.
#[derive(Default)]
pub(crate) struct Admissions {
    pub(crate) secret: tokio::sync::Mutex<SecretCache>,
    /// Each admission and each check-in holds this lock for reading, and the removal of a member for
    /// writing. So no request that has seen the node as a member undoes its removal.
    pub(crate) running: tokio::sync::RwLock<()>,
}

impl Admissions {
    /// Returns the admissions of an activation.
    pub(crate) fn of(active: &Active) -> &Self {
        active.attached()
    }
}

/// A cluster join secret that the active node has created, and the conditions under which it is
/// valid.
pub(crate) struct IssuedSecret {
    pub(crate) secret: JoinSecret,
    pub(crate) wrapped: Vec<u8>,
    /// The seal that has wrapped the cluster join secret. A rekey replaces it.
    pub(crate) seal_config: SealConfig,
    pub(crate) created: Instant,
    /// IDs of all nodes that have been cluster members since the join secret was created.
    pub(crate) members: BTreeSet<String>,
}

impl IssuedSecret {
    /// Reports whether the secret for joining the cluster is younger than `age`, and no member was
    /// removed since it was created. Otherwise somebody could add a removed node again by repeating
    /// its answer.
    pub(crate) fn is_valid(&self, age: Duration, members: &[Member]) -> bool {
        let is_member = |id: &String| members.iter().any(|member| member.node.id == *id);
        self.created.elapsed() < age && self.members.iter().all(is_member)
    }
}

/// Returns the text that a joining node signs in its answer: everything that the cluster stores
/// about the node.
fn signed_text(node: &NodeIdentity, candidate: Candidate) -> Vec<u8> {
    let NodeIdentity { id, address, fingerprint } = node;
    json!([id, address, fingerprint, candidate == Candidate::NonVoter]).to_string().into_bytes()
}
