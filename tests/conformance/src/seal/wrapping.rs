//! Conformance cases for a seal's encryption and decryption.

use plugin_api::{Blob, ErrorKind, Result, Seal, Secret};
use tokio::task::JoinSet;

use super::{Context, Suite, ensure_decrypts, nonces::ensure_unique_nonces, op};
use crate::case::{Verdict, ensure, equal, fail, join_all, not_required, skip};

/// Plaintext lengths that every seal must support, in bytes.
const SIZES: [usize; 4] = [1, 16, 32, 64];
/// Bytes that a seal may mistake for padding, white space or the end of a text.
const SPECIAL_BYTES: [u8; 6] = [0, 1, b'\n', b' ', 0x80, 0xff];
/// Plaintext lengths that a seal may refuse, in bytes. An RSA key encrypts less than its own length.
const LONG_SIZES: [usize; 3] = [1024, 4096, 1 << 20];

/// Number of concurrent calls in `K09`.
const CALLS: usize = 100;

pub(super) async fn run(suite: &mut Suite<'_>) {
    suite.case("K01", "unwrap returns the wrapped secret, from 1 to 64 bytes", sizes).await;
    suite.case("K02", "wrapping a secret twice uses different nonces", differ).await;
    suite.case("K03", "a changed blob never decrypts to another secret", changed).await;
    suite.case("K04", "a wrong aad always fails, or aad is always ignored", aad).await;
    suite.case("K05", "the status contains the ID of the current key", key_id).await;
    suite.case("K20", "a rotation changes the key ID, and older blobs decrypt", rotation).await;
    suite.case("K06", "blobs of earlier releases can be decrypted", golden).await;
    suite.case("K09", "concurrent calls return the right results", parallel).await;
    suite.case("K15", "two instances decrypt each other's blobs", instances).await;
}

async fn sizes(cx: &Context<'_>) -> Verdict {
    let mut random = cx.random();
    for size in SIZES {
        let plaintext = random.bytes(size);
        let blob = cx.wrap(&plaintext, b"aad").await?;
        ensure_decrypts(&cx.seal, &blob, b"aad", &plaintext, &format!("a secret of {size} bytes"))
            .await?;
        let whole = blob.ciphertext.windows(size).any(|part| part == plaintext);
        ensure(size < 16 || !whole, || "the blob contains the plaintext".into())?;
    }

    for (size, byte) in SIZES.into_iter().flat_map(|size| SPECIAL_BYTES.map(|byte| (size, byte))) {
        let plaintext = vec![byte; size];
        let what = format!("a secret of {size} bytes {byte:#04x}");
        ensure_decrypts(&cx.seal, &cx.wrap(&plaintext, b"").await?, b"", &plaintext, &what).await?;
    }

    let long = LONG_SIZES.map(|size| (size, ErrorKind::TooLarge));
    for (size, kind) in [(0, ErrorKind::InvalidArgument)].into_iter().chain(long) {
        let plaintext = random.bytes(size);
        match cx.wrap(&plaintext, b"").await {
            Ok(blob) => {
                ensure_decrypts(&cx.seal, &blob, b"", &plaintext, &format!("{size} bytes")).await?;
            }
            Err(error) => equal(&format!("{size} bytes"), error.kind, kind)?,
        }
    }
    Ok(())
}

async fn differ(cx: &Context<'_>) -> Verdict {
    let mut blobs = Vec::new();
    for _ in 0..cx.class.sized(20, 200) {
        blobs.push(cx.wrap(b"the same secret", b"").await?);
    }
    ensure_unique_nonces(blobs.iter(), "the calls of one instance")
}

/// Checks the result of unwrapping a modified blob, which must be an error or the original secret.
/// Returns whether it is an error.
fn is_refused(result: Result<Secret<Vec<u8>>>, want: &[u8]) -> Verdict<bool> {
    match result {
        Err(error) if error.kind == ErrorKind::Panicked => fail("a changed blob causes a panic"),
        Err(_) => Ok(true),
        Ok(plaintext) if plaintext.expose() == want => Ok(false),
        Ok(_) => fail("a changed blob decrypts to another secret"),
    }
}

async fn changed(cx: &Context<'_>) -> Verdict {
    const SECRET: &[u8] = b"0123456789abcdef0123456789abcdef";
    let blob = cx.wrap(SECRET, b"aad").await?;
    let mut random = cx.random();

    let bits = (blob.ciphertext.len() + blob.iv.len()) * 8;
    let tried = bits.min(cx.class.sized(128, 4_096));
    for n in 0..tried {
        let bit = if tried == bits { n } else { random.below(bits) };
        let flipped = flip(&blob, bit);
        let result = cx.seal.unwrap(op(), &flipped, b"aad").await;
        let refused = is_refused(result, SECRET)?;
        ensure(refused, || format!("a blob with a flipped bit {bit} can be decrypted"))?;
    }

    for end in [0, 1, blob.ciphertext.len() / 2, blob.ciphertext.len().saturating_sub(1)] {
        let ciphertext = blob.ciphertext.iter().copied().take(end).collect();
        let cut = Blob { ciphertext, ..blob.clone() };
        let refused = is_refused(cx.seal.unwrap(op(), &cut, b"aad").await, SECRET)?;
        ensure(refused, || format!("a blob that was truncated to {end} bytes can be decrypted"))?;
    }

    // A seal may ignore the key ID. A wrong one must not lead to another secret.
    let renamed = Blob { key_id: format!("{}x", blob.key_id), ..blob.clone() };
    is_refused(cx.seal.unwrap(op(), &renamed, b"aad").await, SECRET)?;
    let other = Blob { mechanism: blob.mechanism.wrapping_add(1), ..blob.clone() };
    is_refused(cx.seal.unwrap(op(), &other, b"aad").await, SECRET)?;
    is_refused(cx.seal.unwrap(op(), &Blob::default(), b"aad").await, SECRET)?;

    ensure_decrypts(&cx.seal, &blob, b"aad", SECRET, "the unchanged blob").await
}

/// Flips a bit of the ciphertext or the nonce.
fn flip(blob: &Blob, bit: usize) -> Blob {
    let mut flipped = blob.clone();
    let byte = bit / 8;
    let mask = 1_u8 << (bit % 8);

    let target = match byte.checked_sub(blob.ciphertext.len()) {
        None => flipped.ciphertext.get_mut(byte),
        Some(rest) => flipped.iv.get_mut(rest),
    };
    if let Some(byte) = target {
        *byte ^= mask;
    }
    flipped
}

async fn aad(cx: &Context<'_>) -> Verdict {
    const SECRET: &[u8] = b"a secret with aad";
    let mut binds = None;
    for right in [&b"core/seal"[..], b"", &[0, 255, 1], &[b'x'; 2048]] {
        let blob = cx.wrap(SECRET, right).await?;
        ensure_decrypts(&cx.seal, &blob, right, SECRET, "a blob with the right aad").await?;

        for wrong in [&b"core/seaL"[..], b"", b"\0", &[b'x'; 2047]] {
            if wrong == right {
                continue;
            }
            let bound = is_refused(cx.seal.unwrap(op(), &blob, wrong).await, SECRET)?;
            let before = *binds.get_or_insert(bound);
            equal("whether aad is authenticated", bound, before)?;
        }
    }

    match (cx.factory.binds_aad(), binds) {
        (Some(claimed), Some(found)) => equal("whether aad is authenticated", found, claimed),
        _ => Ok(()),
    }
}

/// Wraps a secret. Fails the case unless the status has announced the key ID of the blob.
async fn wrap_with_current_key(seal: &dyn Seal, secret: &[u8], what: &str) -> Verdict<Blob> {
    let status = seal.status(op()).await?;
    ensure(status.healthy, || format!("the seal is not healthy: {}", status.detail))?;
    ensure(!status.key_id.is_empty(), || "the key ID is empty".into())?;
    let blob = seal.wrap(op(), &Secret::new(secret.to_vec()), b"").await?;
    ensure(blob.key_id == status.key_id, || {
        format!("the key ID of {what} is {:?}, but the status has {:?}", blob.key_id, status.key_id)
    })?;
    Ok(blob)
}

async fn key_id(cx: &Context<'_>) -> Verdict {
    wrap_with_current_key(&*cx.seal, b"a secret", "a blob").await.map(drop)
}

async fn rotation(cx: &Context<'_>) -> Verdict {
    const SECRET: &[u8] = b"wrapped around a rotation";
    const OLD: &str = "a blob that is older than the rotation";
    const LATE: &str = "a new blob of the running instance";

    let old = wrap_with_current_key(&*cx.seal, SECRET, OLD).await?;
    let Some(rotated) = cx.factory.rotate().await? else {
        return skip(crate::Lack::Rotation.reason());
    };

    let rotated = cx.recorder.seal(rotated);
    let new = wrap_with_current_key(&*rotated, SECRET, "a new blob").await?;
    ensure(new.key_id != old.key_id, || "the key ID is the same after the rotation".into())?;
    ensure_decrypts(&rotated, &new, b"", SECRET, "a new blob").await?;

    // A running instance may keep the old version of the key, but must name the one that it uses.
    let late = wrap_with_current_key(&*cx.seal, SECRET, LATE).await?;
    for seal in [&rotated, &cx.seal] {
        ensure_decrypts(seal, &old, b"", SECRET, OLD).await?;
        ensure_decrypts(seal, &late, b"", SECRET, LATE).await?;
    }
    Ok(())
}

async fn golden(cx: &Context<'_>) -> Verdict {
    let all = cx.factory.golden();
    if all.is_empty() {
        return not_required(
            "there are no blobs of earlier releases; add -blobs, or implement Factory::golden",
        );
    }
    for golden in all {
        let what = format!("a blob of {}", golden.release);
        ensure_decrypts(&cx.seal, &golden.blob, &golden.aad, &golden.plaintext, &what).await?;
    }
    Ok(())
}

async fn parallel(cx: &Context<'_>) -> Verdict {
    // More calls at once would only test the rate limit of the service.
    for round in 0..cx.class.sized(1, 10) {
        parallel_round(cx, round * CALLS).await?;
    }
    Ok(())
}

async fn parallel_round(cx: &Context<'_>, first: usize) -> Verdict {
    let mut tasks = JoinSet::new();
    for n in first..first + CALLS {
        let seal = cx.seal.clone();
        tasks.spawn(async move {
            let secret = format!("secret number {n}");
            let aad = format!("aad {n}");
            let wrapped = Secret::new(secret.clone().into_bytes());
            let blob = seal.wrap(op(), &wrapped, aad.as_bytes()).await?;
            ensure_decrypts(&seal, &blob, aad.as_bytes(), secret.as_bytes(), &format!("blob {n}"))
                .await
        });
    }
    join_all(tasks).await
}

async fn instances(cx: &Context<'_>) -> Verdict {
    const SECRET: &[u8] = b"wrapped by another instance";
    let first = cx.wrap(SECRET, b"aad").await?;
    let other = cx.recorder.seal(cx.second().await?);
    ensure_decrypts(&other, &first, b"aad", SECRET, "a blob of the first instance").await?;
    let second = other.wrap(op(), &Secret::new(SECRET.to_vec()), b"aad").await?;
    equal("the key ID of the second instance", &second.key_id, &first.key_id)?;
    ensure_decrypts(&cx.seal, &second, b"aad", SECRET, "a blob of the second instance").await
}
