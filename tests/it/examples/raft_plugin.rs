//! Raft as a native library for the tests. It reuses the crate that the program links, so it costs
//! no second build.

plugin_api::export! {
    provider = storage_raft::RaftProvider,
    manifest = {
        name: "raft",
        kinds: [storage, ha_lock],
        license: "Apache-2.0",
        description: "The nodes store the data themselves and replicate it.",
    },
    declaration = storage_raft::DECLARATION,
}
