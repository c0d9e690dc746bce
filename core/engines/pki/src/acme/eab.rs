//! External account binding: keys with which an operator lets one client create an account.

use std::collections::BTreeMap;

use jose::Jwk;
use keypair::Digest;
use sdk::{
    Collection, Context, Error, JsonSchema, Nothing, Paging, Reply, Routes, Sensitive, View, Writes,
};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::{
    accounts::is_id,
    directory::{Location, add, patterns},
    jws::{Jws, decode},
    problem::{Cause, Result},
    protocol::Signed,
};
use crate::{Pki, x509::format_time};

/// The unused keys by ID, in the local data.
const KEYS: Collection<Unused> = Collection::new(EAB_FOLDER);
pub(crate) const EAB_FOLDER: &str = "acme/eab/";
/// Prefix of each key. Secret scanners know it, and it keeps a key from starting with "-" like a
/// command-line flag.
const PREFIX: &str = "vault-eab-0-";
/// The API's name for keys of HMAC.
pub(super) const KEY_TYPE: &str = "hs";

/// What an account remembers of its key.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Binding {
    pub(super) id: String,
    /// Path of the only directory that accepts the key.
    pub(super) directory: String,
    /// Time of creation in Unix seconds.
    pub(super) created: i64,
}

#[derive(Deserialize, Serialize)]
struct Unused {
    binding: Binding,
    /// The key in base64url, as the client has it.
    key: Sensitive,
}

#[derive(JsonSchema, Serialize)]
struct Details {
    /// Type of the key, always `hs`.
    key_type: &'static str,
    /// Path of the directory that accepts the key.
    acme_directory: String,
    /// Time at which the key was created.
    created_on: String,
}

#[derive(JsonSchema, Serialize)]
struct Created {
    /// ID of the key.
    id: String,
    /// The HMAC key in base64url.
    key: String,
    #[serde(flatten)]
    details: Details,
}

#[derive(JsonSchema, Serialize)]
struct Listed {
    /// IDs of the unused keys.
    keys: Vec<String>,
    /// Details of the keys, by ID.
    key_info: BTreeMap<String, Details>,
}

#[derive(Deserialize, JsonSchema)]
struct Named {
    /// ID of the key.
    key_id: String,
}

impl Binding {
    /// Stores the unused key of this binding. `view` is the view of the mount.
    pub(super) fn save_unused(self, view: &dyn View, key: Sensitive) -> sdk::Result<()> {
        KEYS.put(&view.local(), &self.id.clone(), &Unused { binding: self, key })
    }

    fn details(&self) -> Details {
        Details {
            key_type: KEY_TYPE,
            acme_directory: format!("{}directory", self.directory),
            created_on: format_time(self.created),
        }
    }
}

impl Unused {
    /// Reports whether this key has signed the binding in a request.
    fn has_signed(&self, proof: &Jws, digest: Digest) -> bool {
        let Some(key) = decode(self.key.expose()).map(Zeroizing::new) else { return false };
        proof.is_signed(|text, tag| digest.hmac(&key, text).is_ok_and(|it| crypto::ct_eq(&it, tag)))
    }
}

pub(super) fn routes(routes: &mut Routes<Pki>) {
    add(
        routes,
        patterns!("new-eab"),
        "Creates an external account binding (EAB) key for one ACME client.",
    )
    // A `deny` for one pattern also applies to the other patterns of the same group. The
    // directories with a role and those without one are separate groups, because a key for one
    // gives no access to the other.
    .acting_on(|pattern| if pattern.contains("roles/") { "role" } else { "issuer" })
    // A `deny` for all paths of one of these patterns blocks only that pattern.
    .closing_alone("issuer/:issuer_ref/acme/new-eab")
    .closing_alone("issuer/:issuer_ref/roles/:role/acme/new-eab")
    .write(create)
    .writes(Writes::Local);

    routes.at("eab", "Lists the unused keys for external account binding.").list(list);
    routes
        .at("eab/:key_id", "Deletes an unused key for external account binding.")
        .delete(delete)
        .writes(Writes::Local);
}

/// Verifies the binding in a request for a new account, and deletes its key.
pub(super) async fn redeem(request: &Signed<'_>, proof: &Jws) -> Result<Binding> {
    let header = proof.header(&request.directory.url("new-account"))?;
    let bound = proof.payload::<Jwk>()?.public_key();
    if header.nonce.is_some() || bound.is_none_or(|key| key.der() != request.key.der()) {
        return Cause::Malformed.fail(
            "the external account binding must contain the key of the account, and no nonce",
        );
    }
    let digest = match header.alg.as_str() {
        "HS256" => Digest::Sha256,
        "HS384" => Digest::Sha384,
        "HS512" => Digest::Sha512,
        _ => return Cause::Malformed.fail("the alg of the binding must be HS256, HS384 or HS512"),
    };

    let local = request.cx.view.local();
    let id = header.kid.unwrap_or_default();
    let found = if is_id(&id) { KEYS.get(&local, &id).await? } else { None };
    let valid = found.filter(|it| {
        it.has_signed(proof, digest) && it.binding.directory == request.directory.path
    });
    let Some(unused) = valid else {
        return Cause::Unauthorized.fail(
            "the key of the external account binding is wrong, used, or for another directory; \
             ask the operator for a new one",
        );
    };

    KEYS.delete(&local, &id)?;
    Ok(unused.binding)
}

async fn create(_: &Pki, cx: Context<'_>, _: Nothing) -> sdk::Result<Reply<Created>> {
    let id = crypto::random::uuid();
    let directory = Location::of(cx.path).directory.to_owned();
    let random = Zeroizing::new(jose::base64url(crypto::random::secret(32).expose()));
    let binding = Binding { id: id.clone(), directory, created: cx.now.as_second() };
    let key = [PREFIX, &random].concat();
    let details = binding.details();

    binding.save_unused(cx.view, key.clone().into())?;
    Reply::new(&Created { id, key, details })
}

async fn list(_: &Pki, cx: Context<'_>, paging: Paging) -> sdk::Result<Reply<Listed>> {
    let unused = KEYS.records(&cx.view.local(), &paging.after, paging.limit()).await?;
    let key_info: BTreeMap<_, _> =
        unused.into_iter().map(|(id, it)| (id, it.binding.details())).collect();
    Reply::new(&Listed { keys: key_info.keys().cloned().collect(), key_info })
}

async fn delete(_: &Pki, cx: Context<'_>, Named { key_id }: Named) -> sdk::Result<Reply> {
    if !is_id(&key_id) {
        return Err(Error::invalid("key_id is not valid; use an ID from the list at eab"));
    }
    if !KEYS.contains(&cx.view.local(), &key_id).await? {
        return Ok(Reply::warning(format!("No key id found with id: {key_id}")));
    }
    KEYS.delete(&cx.view.local(), &key_id)?;
    Ok(Reply::none())
}
