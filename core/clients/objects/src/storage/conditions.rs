//! Checks that a service accepts a write exactly if its condition holds. Some services with the API
//! of S3 ignore the conditions, and Ceph rejects each ETag that has its quotes.

use std::time::Duration;

use bytes::Bytes;
use object_store::{UpdateVersion, path::Path};
use plugin_api::{Error, ErrorKind, Op, Result};
use tokio::time::sleep;

use super::remote::Remote;

const CONTENT: Bytes =
    Bytes::from_static(b"a test of conditional writes; you can delete this object\n");
/// Pause after a throttled request. GCS takes one write of an object per second.
const THROTTLED_PAUSE: Duration = Duration::from_secs(1);

/// Checks the conditional writes on a temporary object, and chooses the form of ETags for `remote`.
pub(super) async fn check(remote: &Remote, op: Op, path: &Path) -> Result<()> {
    let created = match put(remote, op, path, None).await? {
        Some(tag) => Some(tag),
        // An earlier check was interrupted.
        None => remote.head(op, path).await?,
    };
    let tag = created.ok_or_else(|| no_conditional_writes(remote))?;

    // The object is deleted even if the check fails.
    let checked = check_swaps(remote, op, path, tag).await;
    let deleted = retry_while_throttled(op, || remote.delete(op, path)).await;
    checked.and(deleted)
}

/// Tries one write that must succeed and two that must fail, on an object that has this `tag`.
async fn check_swaps(remote: &Remote, op: Op, path: &Path, tag: UpdateVersion) -> Result<()> {
    // The write that must succeed is tried with a quoted ETag first, and then without the quotes.
    remote.use_bare_etags(false);
    if put(remote, op, path, Some(tag.clone())).await?.is_none() {
        remote.use_bare_etags(true);
        put(remote, op, path, Some(tag)).await?.ok_or_else(|| no_conditional_writes(remote))?;
    }

    let wrong = UpdateVersion {
        e_tag: Some("\"00000000000000000000000000000001\"".to_owned()),
        version: Some("1".to_owned()),
    };

    // The first write requires a missing object, and the second one requires another version.
    for expected in [None, Some(wrong)] {
        if put(remote, op, path, expected).await?.is_some() {
            return Err(no_conditional_writes(remote));
        }
    }
    Ok(())
}

/// Sends a conditional write. Returns the new tag if the service has accepted the write.
async fn put(
    remote: &Remote,
    op: Op,
    path: &Path,
    expected: Option<UpdateVersion>,
) -> Result<Option<UpdateVersion>> {
    match retry_while_throttled(op, || remote.put(op, path, CONTENT, expected.clone())).await {
        Err(error) if error.kind == ErrorKind::Unsupported => Err(no_conditional_writes(remote)),
        result => result,
    }
}

/// Repeats a request while the service throttles it and the deadline allows.
async fn retry_while_throttled<T, F>(op: Op, request: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    loop {
        match request().await {
            Err(it) if it.kind == ErrorKind::RateLimited && op.remaining() > THROTTLED_PAUSE => {}
            result => return result,
        }
        sleep(THROTTLED_PAUSE).await;
    }
}

fn no_conditional_writes(remote: &Remote) -> Error {
    let message = format!(
        "the service of {} has no conditional writes, so a second server could damage the data \
         unnoticed; update the service, or use another storage",
        remote.url()
    );
    Error::config(message)
}
