//! Conformance cases for nonces that repeat after a restart.
//!
//! A counter, or a generator with a fixed seed, repeats its first values. So these cases compare the
//! first blobs of new instances and of new processes.

use std::collections::HashSet;

use plugin_api::{Blob, Error, ErrorKind, Result, Seal, Secret};
use serde_json::json;

use super::{Context, Golden, Suite, ensure_decrypts, op};
use crate::case::{Verdict, ensure, skip};

/// The secret of all samples. With the same nonce, it gives the same ciphertext.
///
/// Plugin authors keep samples for `-blobs`, so this secret and their encoding must not change.
const SECRET: &[u8] = b"the same secret in each instance";
/// Number of blobs in a sample.
const BLOBS: usize = 4;

/// The first blobs of a new instance of a seal.
#[derive(Clone, Debug)]
pub struct Sample {
    blobs: Vec<Blob>,
}

impl Sample {
    /// Takes a sample from a seal that has had no calls yet.
    pub async fn of(seal: &dyn Seal) -> Result<Self> {
        let secret = Secret::new(SECRET.to_vec());
        let mut blobs = Vec::new();
        for _ in 0..BLOBS {
            blobs.push(seal.wrap(op(), &secret, b"").await?);
        }
        Ok(Self { blobs })
    }

    /// Returns the sample as one line of text, to pass it to another process.
    pub fn encode(&self) -> String {
        let fields = |it: &Blob| json!([it.ciphertext, it.iv, it.key_id, it.mechanism]);
        let blobs: Vec<_> = self.blobs.iter().map(fields).collect();
        // The second element is unused, but the files that authors keep have it.
        json!([blobs, []]).to_string()
    }

    /// Returns the blobs of a sample that a release of the seal has made, for later releases to decrypt.
    pub fn into_golden(self, release: &str) -> Vec<Golden> {
        let golden = |blob| Golden {
            release: release.to_owned(),
            blob,
            aad: Vec::new(),
            plaintext: SECRET.to_vec(),
        };
        self.blobs.into_iter().map(golden).collect()
    }

    /// Parses the result of [`encode`](Self::encode).
    pub fn decode(text: &str) -> Result<Self> {
        type Fields = (Vec<u8>, Vec<u8>, String, u64);
        let (blobs, _unused): (Vec<Fields>, Vec<u8>) = serde_json::from_str(text)
            .map_err(|error| Error::new(ErrorKind::Corrupt, format!("invalid sample: {error}")))?;
        let blob = |(ciphertext, iv, key_id, mechanism): Fields| Blob {
            ciphertext,
            iv,
            key_id,
            mechanism,
        };
        Ok(Self { blobs: blobs.into_iter().map(blob).collect() })
    }
}

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("K18", "a new instance repeats no nonces", instances).await;
    suite.case("K19", "a new process has the same key, and repeats no nonces", processes).await;
}

async fn instances(cx: &Context<'_>) -> Verdict {
    // One after the other, because each `open` may seed a generator that all instances share.
    let first = Sample::of(&*cx.second().await?).await?;
    let second = Sample::of(&*cx.second().await?).await?;
    ensure_unrelated(&first, &second, "two new instances")
}

async fn processes(cx: &Context<'_>) -> Verdict {
    const RETRIES: usize = 4;

    // At the same time, so that seeds from the clock are likely to be equal.
    let sample = || cx.factory.sample_of_new_process();
    let (mut first, mut second) = tokio::join!(sample(), sample());

    // One start can disturb the other: SoftHSM hides its token while a login rewrites it.
    for _ in 0..RETRIES {
        if first.is_ok() == second.is_ok() {
            break;
        }
        (first, second) = tokio::join!(sample(), sample());
    }

    let samples = match (first, second) {
        (Ok(first), Ok(second)) => first.zip(second),
        // The seal allows only one start at a time.
        (Ok(first), Err(_)) | (Err(_), Ok(first)) => first.zip(sample().await?),
        (Err(error), Err(_)) => return Err(error.into()),
    };
    let Some((first, second)) = samples else {
        return skip("the seal cannot be started in a new process; run strongroom plugin test");
    };
    ensure_unrelated(&first, &second, "two new processes")?;
    for blob in &first.blobs {
        ensure_decrypts(&cx.seal, blob, b"", SECRET, "a blob of another process").await?;
    }
    Ok(())
}

fn ensure_unrelated(first: &Sample, second: &Sample, source: &str) -> Verdict {
    ensure_unique_nonces(first.blobs.iter().chain(&second.blobs), source)
}

/// Fails the case if two blobs of one secret have the same nonce. The ciphertext stands for a nonce
/// that it contains.
pub(super) fn ensure_unique_nonces<'a>(
    blobs: impl Iterator<Item = &'a Blob>,
    source: &str,
) -> Verdict {
    let mut seen = HashSet::new();
    for blob in blobs {
        let is_new = seen.insert(&blob.ciphertext) && (blob.iv.is_empty() || seen.insert(&blob.iv));
        ensure(is_new, || {
            format!("{source} repeat a nonce; take each one from a secure random number generator")
        })?;
    }
    Ok(())
}
