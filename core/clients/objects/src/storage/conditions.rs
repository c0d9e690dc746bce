//! Checks that a service refuses writes whose conditions do not hold. Some services with the API of
//! S3 ignore the conditions.

use bytes::Bytes;
use object_store::{UpdateVersion, path::Path};
use plugin_api::{Error, ErrorKind, Op, Result};

use super::remote::Remote;

/// Tries two writes of an existing object that must fail. `content` is that of the object, so a
/// service that ignores the conditions changes nothing.
pub(super) async fn check_with(
    remote: &Remote,
    op: Op,
    path: &Path,
    content: &Bytes,
) -> Result<()> {
    let wrong = UpdateVersion {
        e_tag: Some("\"00000000000000000000000000000001\"".to_owned()),
        version: Some("1".to_owned()),
    };

    // The first write requires a missing object, and the second one requires another version.
    for expected in [None, Some(wrong)] {
        if put(remote, op, path, content, expected).await? {
            return Err(unsuitable(remote));
        }
    }
    Ok(())
}

/// Runs [`check_with`] on a temporary object.
pub(super) async fn check(remote: &Remote, op: Op, path: &Path) -> Result<()> {
    let content = Bytes::from_static(b"a test of conditional writes; you can delete this object\n");
    // If the object exists, an earlier check was interrupted.
    put(remote, op, path, &content, None).await?;

    // The object is deleted even if the check fails.
    let checked = check_with(remote, op, path, &content).await;
    let deleted = remote.delete(op, path).await;
    checked.and(deleted)
}

/// Sends a conditional write, and reports whether the service has accepted it.
async fn put(
    remote: &Remote,
    op: Op,
    path: &Path,
    content: &Bytes,
    expected: Option<UpdateVersion>,
) -> Result<bool> {
    match remote.put(op, path, content.clone(), expected).await {
        Err(error) if error.kind == ErrorKind::Unsupported => Err(unsuitable(remote)),
        result => Ok(result?.is_some()),
    }
}

fn unsuitable(remote: &Remote) -> Error {
    let message = format!(
        "the service of {} has no conditional writes, so a second server could damage the data \
         unnoticed; update the service, or use another storage",
        remote.url()
    );
    Error::config(message)
}
