//! The cubbyhole engine: private storage for each token.
//!
//! An entry is the JSON object of its data, at `<cubbyhole ID>/<path>`. The revocation of a token
//! deletes the entries of its cubbyhole (`access/src/token/revoke.rs`).

use std::sync::Arc;

use logical::{Caller, PrefixView};
use sdk::{
    Backend, Context, Data, Engine, Error, Keys, LockedText, Reply, Result, Routes, View,
    WriteTarget,
};

use crate::{
    path::{self, AtPath, WholeSecret},
    stored,
};

/// Path at which the cubbyhole of a wrapping token holds the wrapped response.
const WRAPPED_RESPONSE: &str = "response";

/// Member of that entry that has the response instead, if the wrapping token encrypts it.
const LOCKED_RESPONSE: &str = "locked";

/// Policy of wrapping tokens.
const WRAPPING_POLICY: &str = "response-wrapping";

/// Warning for clients that read the wrapped response directly, as old clients do.
const DEPRECATION_WARNING: &str = "Reading from 'cubbyhole/response' is deprecated. Please use \
    sys/wrapping/unwrap to unwrap responses, as it provides additional security checks and other \
    benefits.";

struct Cubbyhole;

impl Engine for Cubbyhole {
    const HELP: &'static str = "Gives each token its own private storage. No other token can read \
        it, not even a root token. The data is deleted when the token expires or is revoked.";
    const FLAGS: &'static [sdk::Flag] = &[sdk::Flag::OnStandbys];
    const HAS_FOLDERS: bool = true;

    fn routes(routes: &mut Routes<Self>) {
        routes
            .at(":path*", "Stores data that only the token that wrote it can read.")
            .read(read)
            .write(write)
            .using_all_parameters()
            // This tells the node that the write stores data in the cubbyhole of the caller's
            // token.
            .filling_cubbyhole()
            .delete(delete)
            .list(list)
            .exists(exists);
    }
}

/// Creates the engine of the mount `cubbyhole/`.
pub fn open() -> Arc<dyn Backend> {
    sdk::backend(Cubbyhole)
}

/// Returns the part of the store that belongs to the caller's token.
fn token_view<'a>(caller: Option<&Caller>, view: &'a dyn View) -> Result<PrefixView<'a>> {
    let caller = caller.ok_or_else(Error::no_token)?;
    if caller.cubbyhole_id.is_empty() {
        let text = "cubbyhole operations are only supported by 'service' type tokens";
        return Err(Error::invalid(text));
    }
    Ok(PrefixView::new(view, format!("{}/", caller.cubbyhole_id)))
}

async fn exists(_: &Cubbyhole, target: WriteTarget<'_>, input: AtPath) -> Result<bool> {
    let view = token_view(target.caller, target.view)?;
    let Some(path) = path::secret(&input.path)? else { return Ok(false) };
    <dyn View>::contains(&view, path).await
}

async fn read(_: &Cubbyhole, cx: Context<'_>, input: AtPath) -> Result<Reply<Data>> {
    let view = token_view(cx.caller, cx.view)?;
    let Some(path) = path::secret(&input.path)? else { return Ok(Reply::none()) };
    let Some(value) = view.get(path).await? else { return Ok(Reply::none()) };

    let is_wrapping = cx.caller.is_some_and(|caller| caller.policies == [WRAPPING_POLICY]);
    let data = stored::members(path, stored::value(path, &value)?)?;
    if path == WRAPPED_RESPONSE && is_wrapping {
        return Ok(wrapped_response(&cx, data)?.with_warning(DEPRECATION_WARNING));
    }
    Ok(Reply::data(data))
}

/// Returns the entry with a wrapped response, and decrypts it if necessary.
fn wrapped_response(cx: &Context<'_>, mut data: Data) -> Result<Reply<Data>> {
    let Some(locked) = data.remove(LOCKED_RESPONSE) else { return Ok(Reply::data(data)) };
    let locked: LockedText = serde_json::from_value(locked).map_err(Error::internal)?;

    let body = cx.request.token.as_ref().and_then(|token| locked.unlock(token.expose()));
    let body = body.ok_or_else(Error::no_token)?;
    data.insert(WRAPPED_RESPONSE.to_owned(), body.expose().as_str().into());
    Ok(Reply::data(data).edit(|response| response.unlocks_secret = true))
}

async fn write(_: &Cubbyhole, cx: Context<'_>, input: WholeSecret) -> Result<Reply> {
    let view = token_view(cx.caller, cx.view)?;
    let path = path::writable(&input.path)?;
    let data = &cx.request.data;
    if data.is_empty() {
        return Err(Error::invalid("missing data fields"));
    }
    view.put(path, sdk::encode(path, data)?)?;
    Ok(Reply::none())
}

async fn delete(_: &Cubbyhole, cx: Context<'_>, input: AtPath) -> Result<Reply> {
    let view = token_view(cx.caller, cx.view)?;
    if let Some(path) = path::secret(&input.path)? {
        view.delete(path)?;
    }
    Ok(Reply::none())
}

async fn list(_: &Cubbyhole, cx: Context<'_>, input: AtPath) -> Result<Reply<Keys>> {
    let view = token_view(cx.caller, cx.view)?;
    let folder = path::folder(&input.path)?;
    Ok(Reply::keys(view.list(&folder, "", 0).await?.keys))
}
