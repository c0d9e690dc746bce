//! The seal, which uses Tang's McCallum-Relyea exchange.
//!
//! Tang has the exchange key `S = s·G`. To wrap a secret, the seal picks `c`, encrypts with `c·S`,
//! and stores only `C = c·G`. To unwrap it, the seal picks `e`, and sends `C + e·G`. Tang multiplies
//! that point by `s`, and subtracting `e·S` leaves `c·S`. Neither Tang nor the network learns `c·S`.

use async_trait::async_trait;
use getrandom::SysRng;
use p521::{ProjectivePoint, PublicKey, SecretKey, elliptic_curve::Generate};
use plugin_api::{Blob, Error, ErrorKind, Op, Result, Seal, SealStatus, Secret};

use crate::{
    api::Api,
    jwe::{self, Jwe, PLAINTEXT_BYTES_MAX, Parties},
    jwk,
};

/// A seal that wraps secrets for a Tang server. The key ID is the thumbprint of the exchange key.
pub(crate) struct TangSeal {
    pub(crate) api: Api,
    /// Thumbprint of the signing key that must vouch for the exchange key.
    pub(crate) thumbprint: String,
}

#[async_trait]
impl Seal for TangSeal {
    async fn status(&self, op: Op) -> Result<SealStatus> {
        let key = self.api.exchange_key(op, &self.thumbprint).await?;
        Ok(SealStatus { healthy: true, key_id: jwk::thumbprint(&key), detail: String::new() })
    }

    /// Fetches the exchange key each time, so that it never encrypts with a key that Tang has deleted.
    async fn wrap(&self, op: Op, plaintext: &Secret<Vec<u8>>, aad: &[u8]) -> Result<Blob> {
        if plaintext.expose().len() > PLAINTEXT_BYTES_MAX {
            let message = format!("the seal encrypts at most {PLAINTEXT_BYTES_MAX} bytes");
            return Err(Error::new(ErrorKind::TooLarge, message));
        }
        let server = self.api.exchange_key(op, &self.thumbprint).await?;

        let (ephemeral, nonce) = (random::<SecretKey>()?, random()?);
        let parties = Parties { server, client: ephemeral.public_key() };
        let text = to_key(multiply(&server, &ephemeral))
            .and_then(|shared| {
                jwe::encrypt(&parties, &shared, nonce, &self.api.url, plaintext, aad)
            })
            .ok_or_else(|| Error::new(ErrorKind::Internal, "the seal cannot encrypt the secret"))?;

        Ok(Blob { ciphertext: text.into(), key_id: jwk::thumbprint(&server), ..Blob::default() })
    }

    /// Needs no advertisement: the request reveals nothing, and AES-GCM detects a wrong response.
    async fn unwrap(&self, op: Op, blob: &Blob, aad: &[u8]) -> Result<Secret<Vec<u8>>> {
        let malformed = || {
            let message = "the wrapped secret is damaged, or the seal \"tang\" has not made it";
            Error::new(ErrorKind::Corrupt, message)
        };
        let jwe = Jwe::parse(&blob.ciphertext, aad).ok_or_else(malformed)?;
        let Parties { server, client } = jwe.parties;

        let blinding = random::<SecretKey>()?;
        let blinded = client.to_projective() + blinding.public_key().to_projective();
        let blinded = to_key(blinded).ok_or_else(malformed)?;
        let product = self.api.multiply(op, &server, &blinded).await?;

        let shared = to_key(product.to_projective() - multiply(&server, &blinding));
        shared.and_then(|shared| jwe.decrypt(&shared)).ok_or_else(|| {
            let message = format!(
                "the response of {} does not decrypt the wrapped secret; check that no other \
                 machine answers in Tang's place, or else restore the damaged data",
                self.api.url
            );
            Error::new(ErrorKind::Corrupt, message).maybe_applied()
        })
    }
}

/// Multiplies a point by a private key, in constant time.
fn multiply(point: &PublicKey, key: &SecretKey) -> ProjectivePoint {
    point.to_projective() * *key.to_nonzero_scalar()
}

/// Converts a point to a key. Returns `None` for the point at infinity.
fn to_key(point: ProjectivePoint) -> Option<PublicKey> {
    PublicKey::from_affine(point.to_affine()).ok()
}

/// Generates a value with the random number generator of the operating system.
fn random<T: Generate>() -> Result<T> {
    T::try_generate_from_rng(&mut SysRng).map_err(|error| {
        Error::new(ErrorKind::Internal, format!("the system gives no random bytes: {error}"))
    })
}
