//! `hash` and `random`, which need no key.

use sdk::{
    Context, Error, Reply, Result, Routes, Writes,
    tools::{self, Hash, HashInput},
};

use crate::Transit;

pub(crate) fn routes(routes: &mut Routes<Transit>) {
    routes
        .at("hash", "Returns the hash of the given data.")
        .also_at("hash/:urlalgorithm")
        .write(hash)
        .writes(Writes::Nothing);
    routes
        .at("random", "Returns random bytes.")
        .also_at("random/:urlbytes")
        .also_at("random/:source/:urlbytes")
        .write(tools::random::<Transit>)
        // A single segment can also be the source, so the handler compares this with the path.
        .tolerates(&["bytes"])
        .writes(Writes::Nothing);
}

async fn hash(engine: &Transit, cx: Context<'_>, input: HashInput) -> Result<Reply<Hash>> {
    if cx.request.data.get("input").is_none_or(|input| input.is_null()) {
        return Err(Error::invalid("input missing; send the data in base64"));
    }
    tools::hash(engine, cx, input).await
}
