//! Selection of the subkey for which a message is encrypted. Only this file uses the crate `pgp`.

use pgp::{
    composed::{
        Deserializable, MessageBuilder, SignedKeyDetails, SignedPublicKey, SignedPublicSubKey,
    },
    crypto::sym::SymmetricKeyAlgorithm,
    packet::{PublicKey, PublicSubkey, Signature, SignatureType},
    types::{ExpirationDuration, KeyDetails, Timestamp},
};
use rand_core::{Infallible, TryCryptoRng, TryRng};

use crate::{Error, Result, random};

/// The PGP subkey of an operator that can decrypt messages.
#[derive(Clone, Debug)]
pub(super) struct Recipient {
    /// Fingerprint of the primary PGP key.
    fingerprint: String,
    subkey: PublicSubkey,
}

impl Recipient {
    /// Selects the newest subkey that can encrypt, and that the primary key has signed. Without the
    /// signature, anybody could add a subkey to a key with a known fingerprint.
    pub(super) fn parse(key: &[u8]) -> Result<Self> {
        let SignedPublicKey { primary_key: primary, details, public_subkeys } =
            SignedPublicKey::from_bytes(key)
                .map_err(|_| Error::PgpKey("it is not a binary PGP public key"))?;

        let now = Timestamp::now();
        if details.revocation_signatures.iter().any(|sig| sig.verify_key(&primary).is_ok()) {
            return Err(Error::PgpKey("it is revoked"));
        }
        if newest_self_signature(&primary, &details)
            .is_some_and(|sig| is_expired(&primary, sig, now))
        {
            return Err(Error::PgpKey("it has expired"));
        }

        let usable = public_subkeys.into_iter().filter(|subkey| can_encrypt(&primary, subkey, now));
        let subkey = usable.max_by_key(|subkey| subkey.key.created_at());
        let none = Error::PgpKey("it has no valid subkey for encryption");
        let fingerprint = hex::encode(primary.fingerprint().as_bytes());
        Ok(Self { fingerprint, subkey: subkey.ok_or(none)?.key })
    }

    pub(super) fn fingerprint(&self) -> String {
        self.fingerprint.clone()
    }

    pub(super) fn encrypt(&self, plaintext: &[u8]) -> Result<Vec<u8>> {
        let message = || {
            let message = MessageBuilder::from_bytes("", plaintext.to_vec());
            let mut message = message.seipd_v1(&mut ServerRandom, SymmetricKeyAlgorithm::AES256);
            message.encrypt_to_key(&mut ServerRandom, &self.subkey)?;
            message.to_vec(&mut ServerRandom)
        };
        message().map_err(|_| Error::PgpKey("its subkey cannot encrypt"))
    }
}

/// Returns the newest valid signature that a primary key has made for a user ID or for itself.
fn newest_self_signature<'d>(
    primary: &PublicKey,
    details: &'d SignedKeyDetails,
) -> Option<&'d Signature> {
    let of_users = details.users.iter().flat_map(|user| {
        let signatures = user.signatures.iter().filter(|sig| sig.is_certification());
        signatures.filter(|sig| {
            sig.verify_certification(primary, pgp::types::Tag::UserId, &user.id).is_ok()
        })
    });
    let direct = details.direct_signatures.iter().filter(|sig| sig.verify_key(primary).is_ok());
    newest(of_users.chain(direct))
}

/// Reports whether a subkey is signed by the primary key, can encrypt, and is neither revoked nor
/// expired.
fn can_encrypt(primary: &PublicKey, subkey: &SignedPublicSubKey, now: Timestamp) -> bool {
    let signed = |kind| {
        let signatures = subkey.signatures.iter().filter(move |sig| sig.typ() == Some(kind));
        signatures.filter(|sig| sig.verify_subkey_binding(primary, &subkey.key).is_ok())
    };
    let is_revoked = signed(SignatureType::SubkeyRevocation).next().is_some();
    let Some(binding) = newest(signed(SignatureType::SubkeyBinding)) else { return false };

    let flags = binding.key_flags();
    let allows_encryption = flags.encrypt_comms() || flags.encrypt_storage();
    let is_expired = is_expired(&subkey.key, binding, now);
    allows_encryption && subkey.key.algorithm().can_encrypt() && !is_revoked && !is_expired
}

fn newest<'s>(signatures: impl Iterator<Item = &'s Signature>) -> Option<&'s Signature> {
    signatures.max_by_key(|signature| signature.created())
}

/// Reports whether a PGP key has expired. `signature` contains its lifetime, if it has one.
fn is_expired(key: &impl KeyDetails, signature: &Signature, now: Timestamp) -> bool {
    let lifetime = signature.key_expiration_time().and_then(ExpirationDuration::as_secs);
    let age = now.as_secs().saturating_sub(key.created_at().as_secs());
    lifetime.is_some_and(|lifetime| lifetime <= age)
}

/// The random number generator of the server, for the crate `pgp`.
struct ServerRandom;

impl TryRng for ServerRandom {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok(u32::from_ne_bytes(random::bytes()))
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(u64::from_ne_bytes(random::bytes()))
    }

    fn try_fill_bytes(&mut self, out: &mut [u8]) -> Result<(), Infallible> {
        random::fill(out);
        Ok(())
    }
}

impl TryCryptoRng for ServerRandom {}
