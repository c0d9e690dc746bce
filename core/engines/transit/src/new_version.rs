//! Adds a generated version to a key, when the key is created or rotated.

use jiff::Timestamp;
use keypair::KeyKind;
use sdk::{Context, Result};

use crate::{
    kind::KeyType,
    record::{Record, Version},
};

/// Checks a key's settings, and then adds a random version. The caller stores the key.
pub(crate) async fn add_version(cx: &Context<'_>, name: &str, key: &mut Record) -> Result<()> {
    key.check(name)?;
    let generate = |kind: &KeyType| Version::generate(*kind, 0, Timestamp::UNIX_EPOCH);
    let mut version = match key.kind.pair() {
        Some(KeyKind::Rsa(_)) => Version::clone(&*cx.generate_rsa(key.kind, generate).await?),
        Some(_) => Version::clone(&*cx.compute(key.kind, generate).await?),
        None => Version::generate(key.kind, key.key_size, cx.now)?,
    };

    version.created = cx.now;
    key.imported = false;
    key.push(version).map(drop)
}
