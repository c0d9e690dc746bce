//! KV version 2: secrets with several versions and with metadata.
//!
//! `data/` holds the secrets and `metadata/` their metadata. `delete/`, `undelete/` and `destroy/`
//! change versions. `subkeys/` returns the keys inside a secret without the values.

use logical::{Call, Operation};
use sdk::{BackgroundCall, Context, Engine, Nothing, Outcome, Reply, Result, Routes, Writes};

mod archival;
mod author;
mod background;
mod cas;
mod compression;
mod config;
mod custom;
mod data;
mod delete;
mod features;
pub mod import;
mod listing;
mod merge;
mod metadata;
mod output;
mod record;
mod store;
mod subkeys;
pub(super) mod transfer;

pub use crate::kv::v2::custom::{
    CUSTOM_METADATA_KEY_BYTES_MAX, CUSTOM_METADATA_KEYS_MAX, CUSTOM_METADATA_VALUE_BYTES_MAX,
};
pub use crate::kv::v2::features::FEATURES;
use crate::kv::v2::store::Store;
pub(super) use crate::kv::v2::store::{RECORDS, path_of_entry};

/// Engine of a KV version 2 mount.
#[derive(Default)]
pub(super) struct Kv2 {
    store: Store,
}

impl Engine for Kv2 {
    const HELP: &'static str = "Stores secrets as JSON objects, and keeps their earlier versions. \
        A deleted version can be restored until it is destroyed. With check-and-set, a write \
        succeeds only if nobody has changed the secret in the meantime.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const HAS_FOLDERS: bool = true;
    const HAS_KV_ROUTES: bool = true;
    const IF_ABSENT: Option<&'static str> = Some(super::NO_SECRET);

    fn routes(routes: &mut Routes<Self>) {
        data::routes(routes);
        config::routes(routes);
        delete::routes(routes);
        metadata::routes(routes);
        listing::routes(routes);
        subkeys::routes(routes);

        let unknown = routes.at(":path*", "Unknown path. Secrets are under data/ and metadata/.");
        // This endpoint matches last. It accepts any parameters, and is left out of the help.
        unknown.free_form().hidden();
        for (operation, _) in COMMANDS {
            unknown.on(operation, unknown_path).writes(Writes::Nothing);
        }

        routes.internal_task(background::resume);
    }

    async fn periodic(&self, call: BackgroundCall<'_>) -> Result<()> {
        if call.is_primary { background::upgrade(&self.store, call.view).await } else { Ok(()) }
    }

    /// Answers "not found" for a path such as `data/` that names no secret, unless the request
    /// lists.
    fn intercept(call: &Call<'_>) -> Option<Result<Reply>> {
        if call.operation.lists() || !is_root(call.path) {
            return None;
        }

        let text = "Non-listing operations on the root of a K/V v2 mount are not supported.";
        Some(Ok(Reply::warning(text).with_outcome(Outcome::NotFound)))
    }
}

/// Reports whether a path names only a KV endpoint, such as `data/`, and no secret.
fn is_root(path: &str) -> bool {
    matches!(
        path.strip_suffix('/').unwrap_or(path),
        "data" | "delete" | "undelete" | "destroy" | "metadata" | "detailed-metadata" | "subkeys"
    )
}

/// The subcommand of `kv` for each operation.
const COMMANDS: [(Operation, &str); 6] = [
    (Operation::Read, "get"),
    (Operation::Update, "put"),
    (Operation::Patch, "patch"),
    (Operation::Delete, "delete"),
    (Operation::List, "list"),
    (Operation::Scan, "scan"),
];

/// Handles all unknown paths of a KV version 2 mount. Usually the client treats the mount as
/// version 1.
async fn unknown_path(_: &Kv2, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    let command = COMMANDS.iter().find(|(operation, _)| *operation == cx.operation);
    let verb = command.map_or("put", |(_, verb)| verb);
    let text = format!(
        "Invalid path for a versioned K/V secrets engine. See the API docs for the appropriate \
         API endpoints to use. If using the Strongroom CLI, use 'strongroom kv {verb}' for this \
         operation."
    );
    Ok(Reply::warning(text).with_outcome(Outcome::NotFound))
}
