//! The endpoint `subkeys/`: the keys inside a secret, with `null` instead of the values.

mod shape;

use sdk::{Context, Data, JsonSchema, Outcome, Reply, Result, Routes};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::shape::shape;
use crate::{
    kv::v2::{
        Kv2, data,
        output::{VersionMetadata, audited},
    },
    path, stored,
};

#[derive(Deserialize, JsonSchema)]
struct Read {
    #[serde(flatten)]
    secret: data::Read,
    /// Number of levels to return. 0 means all.
    #[serde(default)]
    depth: i64,
}

#[derive(JsonSchema, Serialize)]
struct Subkeys {
    /// Metadata of the version.
    metadata: VersionMetadata,
    /// The secret with null instead of each value; null if the version is deleted or destroyed.
    #[schemars(with = "Option<Data>")]
    subkeys: Option<Value>,
}

/// Declares the endpoint `subkeys/`.
pub(super) fn routes(routes: &mut Routes<Kv2>) {
    routes.at("subkeys/:path*", "Returns the keys inside a secret, without the values.").read(read);
}

async fn read(kv: &Kv2, cx: Context<'_>, input: Read) -> Result<Reply<Subkeys>> {
    let Some(path) = path::secret(&input.secret.path)? else { return Ok(Reply::none()) };
    let Some(found) = kv.store.find(&cx, path, input.secret.version()).await? else {
        return Ok(Reply::none());
    };

    let levels = match input.depth {
        0 => usize::MAX,
        // Clients expect one level for a negative depth.
        depth => usize::try_from(depth).unwrap_or(1),
    };
    let secret = found.data.map(|data| stored::value(path, data.0.get().as_bytes())).transpose()?;
    let subkeys = secret.map(|secret| shape(secret, levels));

    let outcome = if subkeys.is_some() { Outcome::Done } else { Outcome::NotFound };
    Ok(audited(Reply::new(&Subkeys { metadata: found.metadata, subkeys })?).with_outcome(outcome))
}
