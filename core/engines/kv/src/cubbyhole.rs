//! The cubbyhole engine: private storage for each token.
//!
//! An entry is the JSON object of its data, at `<cubbyhole ID>/<path>`. The revocation of a token
//! deletes the entries of its cubbyhole (`access/src/token/revoke.rs`).

use std::sync::Arc;

use logical::{
    Backend, Call, Caller, Data, Error, Operation, Path, PrefixView, Response, Result, Table, View,
    WriteTarget,
};

use crate::{entry, path};

/// Path at which the cubbyhole of a wrapping token holds the wrapped response.
const WRAPPED_RESPONSE: &str = "response";

/// Policy of wrapping tokens.
const WRAPPING_POLICY: &str = "response-wrapping";

/// Warning for clients that read the wrapped response directly, as old clients do.
const DEPRECATION_WARNING: &str = "Reading from 'cubbyhole/response' is deprecated. Please use \
    sys/wrapping/unwrap to unwrap responses, as it provides additional security checks and other \
    benefits.";

/// Creates the engine of the mount `cubbyhole/`.
pub fn open() -> Arc<dyn Backend> {
    let path = Path::new(":path*")
        .help("Stores data that only the token that wrote it can read.")
        .on(Operation::Read, |(), call, _| Box::pin(read(call)))
        .on(Operation::Update, |(), call, _| Box::pin(write(call)))
        .on(Operation::Delete, |(), call, _| Box::pin(delete(call)))
        .on(Operation::List, |(), call, _| Box::pin(list(call)))
        .exists(|(), target, _| Box::pin(exists(target)));
    Arc::new(Table::new(vec![path]))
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

async fn exists(target: WriteTarget<'_>) -> Result<bool> {
    let view = token_view(target.caller, target.view)?;
    let Some(path) = path::secret(target.path)? else { return Ok(false) };
    Ok(view.get(path).await?.is_some())
}

async fn read(call: Call<'_>) -> Result<Response> {
    let view = token_view(call.caller, call.view)?;
    let Some(path) = path::secret(call.path)? else { return Ok(Response::none()) };
    let Some(value) = view.get(path).await? else { return Ok(Response::none()) };
    let response = entry::decode::<Data>(path, &value).map(Response::data)?;
    Ok(match path == WRAPPED_RESPONSE && is_wrapping(call) {
        true => response.with_warning(DEPRECATION_WARNING),
        false => response,
    })
}

/// Reports whether the caller's token is a wrapping token.
fn is_wrapping(call: Call<'_>) -> bool {
    let policies = call.caller.map(|caller| caller.policies.as_slice());
    policies.is_some_and(|policies| policies == [WRAPPING_POLICY])
}

async fn write(call: Call<'_>) -> Result<Response> {
    let view = token_view(call.caller, call.view)?;
    let path = path::writable(call.path)?;
    let data = &call.request.data;
    if data.is_empty() {
        return Err(Error::invalid("missing data fields"));
    }
    view.put(path, entry::encode(path, data)?)?;
    Ok(Response::none())
}

async fn delete(call: Call<'_>) -> Result<Response> {
    let view = token_view(call.caller, call.view)?;
    if let Some(path) = path::secret(call.path)? {
        view.delete(path)?;
    }
    Ok(Response::none())
}

async fn list(call: Call<'_>) -> Result<Response> {
    let view = token_view(call.caller, call.view)?;
    let folder = path::folder(call.path)?;
    Ok(Response::keys(view.list(&folder, "", 0).await?.keys))
}
