//! Providers: an issuer with its clients and scopes, its discovery document and its public keys.

use jose::Algorithm;
use logical::PeekView;
use sdk::{
    Changes, Collection, Context, Error, JsonSchema, PathAuth, Reply, Result, Routes, View,
    WriteTarget,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    Named, admits,
    clients::IDS,
    normalize,
    scopes::{self, OPENID, SCOPES},
};
use crate::{
    IdentityBackend,
    endpoints::{Listed, listed},
    oidc::{config, key_ring::ALGORITHMS, keys, plain_json},
};

const PROVIDERS: Collection<Provider> = Collection::new("oidc/provider/");
/// Name of the provider that always exists. It is stored when it is first changed.
const DEFAULT: &str = "default";
/// Maximum number of the scopes of a provider. An access token can name all of them.
const SCOPES_MAX: usize = 64;

#[derive(Default, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(super) struct Provider {
    /// Scheme, host and port of the issuer; empty for the `api_addr` of the active node.
    issuer: String,
    /// IDs of the clients that may use the provider; `*` for all.
    pub(super) allowed_client_ids: Vec<String>,
    /// Names of the scopes that clients can ask for.
    pub(super) scopes_supported: Vec<String>,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the provider.
    name: String,
    #[serde(flatten)]
    changes: Changes<Provider>,
}

#[derive(Deserialize, JsonSchema)]
struct Filter {
    /// Only lists the providers that this client ID may use.
    #[serde(default)]
    allowed_client_id: String,
}

impl Provider {
    pub(super) async fn named(view: &dyn View, name: &str) -> Result<Option<Self>> {
        let built_in = || Self { allowed_client_ids: vec!["*".to_owned()], ..Self::default() };
        Ok(PROVIDERS.get(view, name).await?.or_else(|| (name == DEFAULT).then(built_in)))
    }

    /// Returns the claim `iss`.
    pub(super) fn issuer(&self, backend: &IdentityBackend, cx: Context<'_>, name: &str) -> String {
        self.address(backend, cx, "v1", name)
    }

    /// Returns the URL of the provider below `root`, which is `v1` for the API or `ui/vault` for
    /// the UI.
    fn address(
        &self,
        backend: &IdentityBackend,
        cx: Context<'_>,
        root: &str,
        name: &str,
    ) -> String {
        let base = if self.issuer.is_empty() { &backend.api_address } else { &self.issuer };
        let namespace = &cx.request.namespace.path;
        format!("{}/{root}/{namespace}identity/oidc/provider/{name}", base.trim_end_matches('/'))
    }

    fn shown(self, backend: &IdentityBackend, cx: Context<'_>, name: &str) -> Self {
        Self { issuer: self.issuer(backend, cx, name), ..self }
    }
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes.at("oidc/provider", "Lists the OIDC providers.").list(list);
    routes
        .at("oidc/provider/:name", "Manages an OIDC provider.")
        .exists(exists)
        .read(read)
        .write(write)
        // Terraform's provider also sends the attributes from which it builds `issuer`.
        .tolerates(&["https_enabled", "issuer_host"])
        .delete(delete)
        .changing_dependencies();
    routes
        .at(
            "oidc/provider/:name/.well-known/openid-configuration",
            "Returns the discovery document.",
        )
        .auth(PathAuth::None)
        .read(discovery);
    routes
        .at(
            "oidc/provider/:name/.well-known/keys",
            "Returns the public keys that verify ID tokens.",
        )
        .auth(PathAuth::None)
        .read(publish);
}

/// Returns all providers with their names.
pub(super) async fn all(view: &dyn View) -> Result<Vec<(String, Provider)>> {
    let mut all = super::all(view, PROVIDERS).await?;
    if !PROVIDERS.contains(view, DEFAULT).await? {
        all.extend(Provider::named(view, DEFAULT).await?.map(|it| (DEFAULT.to_owned(), it)));
    }
    Ok(all)
}

async fn list(
    backend: &IdentityBackend,
    cx: Context<'_>,
    filter: Filter,
) -> Result<Reply<Listed<Provider>>> {
    let id = &filter.allowed_client_id;
    let mut all = all(cx.view).await?;
    all.retain(|(_, provider)| id.is_empty() || admits(&provider.allowed_client_ids, id));
    listed(all.into_iter().map(|(name, it)| (name.clone(), it.shown(backend, cx, &name))).collect())
}

async fn exists(_: &IdentityBackend, at: WriteTarget<'_>, input: Named) -> Result<bool> {
    Ok(input.name == DEFAULT || PROVIDERS.contains(at.view, &input.name).await?)
}

async fn read(
    backend: &IdentityBackend,
    cx: Context<'_>,
    Named { name }: Named,
) -> Result<Reply<Provider>> {
    Reply::found(Provider::named(cx.view, &name).await?.map(|it| it.shown(backend, cx, &name)))
}

async fn write(
    backend: &IdentityBackend,
    cx: Context<'_>,
    Write { name, changes }: Write,
) -> Result<Reply> {
    // The provider `default` cannot be deleted, so a write must replace a damaged record.
    let before = Error::unless_damaged(Provider::named(cx.view, &name).await)?.flatten();
    let mut provider = changes.apply(before.as_ref())?;

    // A read shows the whole claim `iss`, which a client may write back.
    if let Some(before) = before.filter(|it| provider.issuer == it.issuer(backend, cx, &name)) {
        provider.issuer = before.issuer;
    }

    validate(cx.view, &mut provider).await?;
    super::put(cx.view, PROVIDERS, &name, &provider).await?;

    let reply = match scopes::claims(cx.view, &provider.scopes_supported, None, cx.now).await? {
        Ok(_) => Reply::none(),
        Err(claim) => Reply::warning(format!(
            "Several scopes set the claim {claim:?}. A client that asks for them together gets an \
             error."
        )),
    };
    if provider.issuer.is_empty() && !provider.allowed_client_ids.is_empty() {
        return Ok(config::warn_of_default(backend, cx, reply, &format!("provider/{name}")));
    }

    Ok(reply)
}

/// Checks a provider, and normalizes its lists.
async fn validate(view: &dyn View, provider: &mut Provider) -> Result<()> {
    if !provider.issuer.is_empty() {
        config::check_issuer(&provider.issuer)?;
    }

    normalize("allowed_client_ids", &mut provider.allowed_client_ids)?;
    normalize("scopes_supported", &mut provider.scopes_supported)?;
    if provider.scopes_supported.len() > SCOPES_MAX {
        return Err(Error::invalid(format!(
            "scopes_supported can have at most {SCOPES_MAX} items"
        )));
    }

    for scope in &provider.scopes_supported {
        let missing = || Error::invalid(format!("scope {scope:?} does not exist"));
        SCOPES.get(&PeekView(view), scope).await?.ok_or_else(missing)?;
    }

    Ok(())
}

/// Returns the reply to the write of a client, which warns if all its providers have the default issuer.
pub(super) async fn reply_for_client(
    backend: &IdentityBackend,
    cx: Context<'_>,
    id: &str,
) -> Reply {
    if !backend.has_unstable_issuer() {
        return Reply::none();
    }

    let providers = all(&PeekView(cx.view)).await.unwrap_or_default();
    match lacking_issuer(&providers, id) {
        Some(path) => config::warn_of_default(backend, cx, Reply::none(), &path),
        None => Reply::none(),
    }
}

/// Returns the path of a provider with the default issuer on which some client depends.
pub(in crate::oidc) async fn with_default_issuer(view: &dyn View) -> Result<Option<String>> {
    let ids = IDS.page(view, "", 0).await?.keys;
    let providers = if ids.is_empty() { Vec::new() } else { all(view).await? };
    Ok(ids.iter().find_map(|id| lacking_issuer(&providers, id)))
}

/// Returns the path of a client's first provider, if none of its providers has an `issuer`.
fn lacking_issuer(providers: &[(String, Provider)], id: &str) -> Option<String> {
    let usable = || providers.iter().filter(|(_, it)| admits(&it.allowed_client_ids, id));
    let (name, _) = usable().next()?;
    usable().all(|(_, it)| it.issuer.is_empty()).then(|| format!("provider/{name}"))
}

async fn delete(_: &IdentityBackend, cx: Context<'_>, Named { name }: Named) -> Result<Reply> {
    if name == DEFAULT {
        return Err(Error::invalid(format!("deletion of OIDC provider {name:?} not allowed")));
    }
    PROVIDERS.delete(cx.view, &name).map(|()| Reply::none())
}

async fn discovery(
    backend: &IdentityBackend,
    cx: Context<'_>,
    Named { name }: Named,
) -> Result<Reply> {
    let Some(provider) = Provider::named(cx.view, &name).await? else { return Ok(Reply::none()) };

    let issuer = provider.issuer(backend, cx, &name);
    let page = provider.address(backend, cx, "ui/vault", &name);
    let scopes = provider.scopes_supported.iter().map(String::as_str).chain([OPENID]);

    plain_json(&json!({
        "jwks_uri": format!("{issuer}/.well-known/keys"),
        "authorization_endpoint": format!("{page}/authorize"),
        "token_endpoint": format!("{issuer}/token"),
        "userinfo_endpoint": format!("{issuer}/userinfo"),
        "issuer": issuer,
        "request_parameter_supported": false,
        "request_uri_parameter_supported": false,
        "id_token_signing_alg_values_supported": ALGORITHMS.map(Algorithm::name),
        "response_types_supported": ["code"],
        "scopes_supported": Vec::from_iter(scopes),
        "claims_supported": [],
        "subject_types_supported": ["public"],
        "grant_types_supported": ["authorization_code"],
        "token_endpoint_auth_methods_supported":
            ["none", "client_secret_basic", "client_secret_post"],
        "code_challenge_methods_supported": ["plain", "S256"],
    }))
}

async fn publish(_: &IdentityBackend, cx: Context<'_>, Named { name }: Named) -> Result<Reply> {
    let Some(provider) = Provider::named(cx.view, &name).await? else { return Ok(Reply::none()) };

    let used = super::clients::keys_of(cx.view, &provider.allowed_client_ids).await?;
    let keys = keys::public_keys_if(cx.view, cx.now, |name, _| used.contains(name));
    plain_json(&json!({ "keys": keys.await? }))
}
