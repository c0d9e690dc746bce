//! `sys/tools`: hashes and random bytes.

use sdk::{
    Flag, Routes, Writes,
    tools::{hash, random},
};

use crate::Services;

pub(crate) fn routes(routes: &mut Routes<Services>) {
    routes
        .at("tools/hash", "Returns the hash of the given data.")
        .also_at("tools/hash/:urlalgorithm")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .write(hash::<Services>)
        .writes(Writes::Nothing);
    routes
        .at("tools/random", "Returns random bytes.")
        .also_at("tools/random/:urlbytes")
        .also_at("tools/random/:source/:urlbytes")
        .flags(&[Flag::InNamespaces, Flag::OnStandbys])
        .write(random::<Services>)
        // A single segment can also be the source, so the handler compares this with the path.
        .tolerates(&["bytes"])
        .writes(Writes::Nothing);
}
