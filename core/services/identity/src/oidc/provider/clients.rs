//! Clients: the applications to which users log in.

use std::collections::BTreeSet;

use logical::PeekView;
use sdk::{
    Base64, Changes, Collection, Context, Data, Error, JsonSchema, Nothing, Reply, Result, Routes,
    Seconds, Sensitive, View, WriteTarget,
};
use serde::{Deserialize, Serialize};
use url::{Host, Url};

use super::{Named, assignments, normalize, providers};
use crate::{
    IdentityBackend,
    endpoints::{Listed, listed},
    oidc::{
        key_ring::{DAY, DEFAULT_KEY, KEYS, KeyRing},
        keys,
    },
};

const CLIENTS: Collection<Client> = Collection::new("oidc/client/");
/// Index from the ID of a client to its name.
pub(super) const IDS: Collection<String> = Collection::new("oidc/client-id/");

const CONFIDENTIAL: &str = "confidential";
const PUBLIC: &str = "public";
/// Maximum number of the assignments of a client. Each login reads them.
const ASSIGNMENTS_MAX: usize = 256;

#[derive(Deserialize, Serialize)]
pub(super) struct Client {
    pub(super) settings: Settings,
    pub(super) id: String,
    /// Empty for a public client.
    secret: Sensitive,
    /// The key that authenticates the client's access tokens.
    pub(super) token_key: Base64,
}

#[derive(Clone, Deserialize, JsonSchema, Serialize)]
#[serde(default)]
pub(super) struct Settings {
    /// Allowed redirect URIs. On loopback addresses, any port is allowed.
    redirect_uris: Vec<String>,
    /// Names of the assignments whose users may log in; "allow_all" for all.
    pub(super) assignments: Vec<String>,
    /// Name of the key that signs the ID tokens. It cannot be changed.
    pub(super) key: String,
    /// TTL of the ID tokens. The default is 24 hours.
    pub(super) id_token_ttl: Seconds,
    /// TTL of the access tokens. The default is 24 hours.
    pub(super) access_token_ttl: Seconds,
    /// "confidential" (the default), or "public" for a client that uses PKCE instead of a secret.
    client_type: String,
}

#[derive(Deserialize, JsonSchema)]
struct Write {
    /// Name of the client.
    name: String,
    #[serde(flatten)]
    changes: Changes<Settings>,
}

#[derive(JsonSchema, Serialize)]
struct Shown {
    #[serde(flatten)]
    settings: Settings,
    /// ID of the client.
    client_id: String,
    /// Secret of a confidential client. Omitted from lists.
    #[serde(skip_serializing_if = "String::is_empty")]
    client_secret: String,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            redirect_uris: Vec::new(),
            assignments: Vec::new(),
            key: DEFAULT_KEY.to_owned(),
            id_token_ttl: DAY,
            access_token_ttl: DAY,
            client_type: CONFIDENTIAL.to_owned(),
        }
    }
}

impl Client {
    fn new(settings: Settings, id: String, secret: Sensitive) -> Self {
        Self { settings, id, secret, token_key: Base64(crypto::random::bytes::<32>().to_vec()) }
    }

    pub(super) async fn by_id(view: &dyn View, id: &str) -> Result<Option<Self>> {
        let view = PeekView(view);
        if !is_client_id(id) {
            return Ok(None);
        }

        let Some(name) = IDS.get(&view, id).await? else { return Ok(None) };
        Ok(CLIENTS.get(&view, &name).await?.filter(|client| client.id == id))
    }

    pub(super) fn is_public(&self) -> bool {
        self.settings.client_type == PUBLIC
    }

    /// Reports whether a request with this secret comes from the client. A public one needs none.
    pub(super) fn accepts(&self, secret: &str) -> bool {
        let digest = |text: &str| crypto::sha256(text.as_bytes());
        self.is_public()
            || (!secret.is_empty() && crypto::ct_eq(&digest(secret), &digest(self.secret.expose())))
    }

    /// Reports whether users may be sent to an address. Native applications choose their port when
    /// they start (RFC 8252, section 7.3).
    pub(super) fn may_redirect(&self, address: &str) -> bool {
        let local = loopback_without_port(address);
        let matches = |allowed: &String| {
            allowed == address || (local.is_some() && loopback_without_port(allowed) == local)
        };
        Url::parse(address).is_ok() && self.settings.redirect_uris.iter().any(matches)
    }
}

/// Returns a loopback address without its port, or `None` for any other text.
fn loopback_without_port(text: &str) -> Option<Url> {
    let mut url = Url::parse(text).ok()?;
    let is_loopback = match url.host()? {
        Host::Domain(name) => name == "localhost",
        Host::Ipv4(ip) => ip.is_loopback(),
        Host::Ipv6(ip) => ip.is_loopback(),
    };

    (is_loopback && url.set_port(None).is_ok()).then_some(url)
}

fn is_client_id(text: &str) -> bool {
    (1..=64).contains(&text.len()) && text.bytes().all(|it| it.is_ascii_alphanumeric())
}

pub(super) fn routes(routes: &mut Routes<IdentityBackend>) {
    routes.at("oidc/client", "Lists the clients of the OIDC provider.").list(list);
    routes
        .at("oidc/client/:name", "Manages an OIDC client application.")
        .exists(exists)
        .read(read)
        .write(write)
        .lacks(&["client_credentials"])
        // The handler rejects `false`.
        .tolerates(&["authorization_code"])
        .delete(delete)
        .changing_dependencies();
}

/// Returns the names of the clients that meet a condition.
pub(super) async fn names(
    view: &dyn View,
    is_wanted: impl Fn(&Client) -> bool,
) -> Result<Vec<String>> {
    let all = super::all(view, CLIENTS).await?.into_iter();
    Ok(all.filter(|(_, client)| is_wanted(client)).map(|(name, _)| name).collect())
}

/// Returns the names of the clients that use a key.
pub(crate) async fn names_of_key(view: &dyn View, key: &str) -> Result<Vec<String>> {
    names(view, |client| client.settings.key == key).await
}

/// Reports whether a client of a key has ID tokens that live longer than `ttl`.
pub(crate) async fn have_longer_ttl(view: &dyn View, key: &str, ttl: Seconds) -> Result<bool> {
    let found = names(view, |it| it.settings.key == key && it.settings.id_token_ttl > ttl).await?;
    Ok(!found.is_empty())
}

/// Returns the names of the keys of the clients whose IDs a list admits.
pub(super) async fn keys_of(view: &dyn View, ids: &[String]) -> Result<BTreeSet<String>> {
    if ids.iter().any(|id| id == "*") {
        let all = super::all(view, CLIENTS).await?.into_iter();
        return Ok(all.map(|(_, client)| client.settings.key).collect());
    }

    let keys = sdk::read_each(ids.to_vec(), |id| async move {
        let found = Error::unless_damaged(Client::by_id(view, &id).await)?;
        Ok(found.flatten().map(|client| client.settings.key))
    });
    Ok(keys.await?.into_iter().collect())
}

async fn list(_: &IdentityBackend, cx: Context<'_>, _: Nothing) -> Result<Reply<Listed<Shown>>> {
    let shown = |(name, Client { settings, id, .. })| {
        (name, Shown { settings, client_id: id, client_secret: String::new() })
    };
    listed(super::all(cx.view, CLIENTS).await?.into_iter().map(shown).collect())
}

async fn exists(_: &IdentityBackend, at: WriteTarget<'_>, input: Named) -> Result<bool> {
    CLIENTS.contains(at.view, &input.name).await
}

async fn read(_: &IdentityBackend, cx: Context<'_>, input: Named) -> Result<Reply<Shown>> {
    let client = CLIENTS.get(cx.view, &input.name).await?;
    Reply::found(client.map(|Client { settings, id, secret, .. }| Shown {
        settings,
        client_id: id,
        client_secret: secret.expose().to_owned(),
    }))
}

async fn write(
    backend: &IdentityBackend,
    cx: Context<'_>,
    Write { name, changes }: Write,
) -> Result<Reply> {
    let has_code_flow = cx.request.data.get("authorization_code");
    if has_code_flow.is_some_and(|value| *value == false || value == "false") {
        let text = "authorization_code cannot be false, because it is the only flow; leave it out";
        return Err(Error::invalid(text));
    }

    let before = CLIENTS.get(cx.view, &name).await?;
    let settings = changes.apply(before.as_ref().map(|it| &it.settings))?;

    let client = match before {
        Some(old) if old.settings.key != settings.key => {
            return Err(Error::invalid("key modification is not allowed"));
        }
        Some(old) if old.settings.client_type != settings.client_type => {
            return Err(Error::invalid("client_type modification is not allowed"));
        }
        Some(old) => Client { settings, ..old },
        None => {
            let secret = (settings.client_type != PUBLIC)
                .then(|| format!("hvo_secret_{}", crypto::random::base62(64)));
            Client::new(settings, crypto::random::base62(32), secret.unwrap_or_default().into())
        }
    };

    let ring = keys::load(cx, &client.settings.key).await?;
    let reply = providers::reply_for_client(backend, cx, &client.id).await;
    store(cx.view, &name, client, ring).await.map(|()| reply)
}

/// Stores a client of another server with its ID and secret. `settings` are the parameters of its
/// endpoint. The key must be stored already.
pub async fn add_client(
    view: &dyn View,
    name: &str,
    settings: Data,
    id: String,
    secret: Sensitive,
) -> Result<()> {
    let settings: Settings = Changes::from(settings).apply(None)?;
    if !is_client_id(&id) || IDS.contains(view, &id).await? {
        return Err(Error::invalid(
            "its client ID is invalid or in use; create the client again in the source",
        ));
    }

    let ring = KEYS.get(view, &settings.key).await?;
    store(view, name, Client::new(settings, id, secret), ring).await
}

/// Checks and stores a client. `ring` is its key.
async fn store(
    view: &dyn View,
    name: &str,
    mut client: Client,
    ring: Option<KeyRing>,
) -> Result<()> {
    let settings = &mut client.settings;
    validate(settings)?;

    for name in &settings.assignments {
        let missing = || Error::invalid(format!("assignment {name:?} does not exist"));
        assignments::get(&PeekView(view), name).await?.ok_or_else(missing)?;
    }

    let ring =
        ring.ok_or_else(|| Error::invalid(format!("key {:?} does not exist", settings.key)))?;
    if settings.id_token_ttl > ring.settings.verification_ttl {
        return Err(Error::invalid(
            "a client's id_token_ttl cannot be greater than the verification_ttl of the key it \
             references",
        ));
    }

    // This write conflicts with a concurrent change or deletion of the key.
    KEYS.put(view, &settings.key, &ring)?;
    IDS.put(view, &client.id, &name.to_owned())?;
    super::put(view, CLIENTS, name, &client).await
}

fn validate(settings: &mut Settings) -> Result<()> {
    if ![CONFIDENTIAL, PUBLIC].contains(&settings.client_type.as_str()) {
        return Err(Error::invalid("invalid client_type; use \"confidential\" or \"public\""));
    }

    normalize("redirect_uris", &mut settings.redirect_uris)?;
    normalize("assignments", &mut settings.assignments)?;
    if settings.assignments.len() > ASSIGNMENTS_MAX {
        return Err(Error::invalid(format!(
            "assignments can have at most {ASSIGNMENTS_MAX} items"
        )));
    }

    // The UI opens the redirect URI while it holds the user's token, so a script could read that
    // token.
    let is_script = |url: Url| matches!(url.scheme(), "javascript" | "data" | "vbscript" | "blob");
    if settings.redirect_uris.iter().any(|text| Url::parse(text).is_ok_and(is_script)) {
        return Err(Error::invalid(
            "redirect_uris must be addresses of applications, not scripts or data",
        ));
    }

    for ttl in [&mut settings.id_token_ttl, &mut settings.access_token_ttl] {
        if ttl.0 == 0 {
            *ttl = DAY;
        }
    }

    Ok(())
}

async fn delete(_: &IdentityBackend, cx: Context<'_>, Named { name }: Named) -> Result<Reply> {
    if let Some(client) = Error::unless_damaged(CLIENTS.get(cx.view, &name).await)?.flatten() {
        IDS.delete(cx.view, &client.id)?;
    }

    CLIENTS.delete(cx.view, &name)?;
    Ok(Reply::none().with_warning("The ID tokens of this client stay valid until they expire."))
}
