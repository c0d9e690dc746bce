//! The endpoints of issuers. `config/ca` manages a single one as in Vault, and the other paths
//! manage several as in OpenBao.

use std::{collections::BTreeMap, sync::Arc};

use keypair::PrivateKey;
use sdk::{
    Context, Error, JsonSchema, Nothing, Paging, PathAuth, Reply, Result, Routes, Sensitive,
    Warning,
};
use serde::{Deserialize, Serialize};

use crate::{
    Ssh,
    issuer::{DEFAULT, Issuer, Issuers},
    private_key, public_key, role,
};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(default)]
struct NewKey {
    /// Private key to import, in PEM and without a passphrase.
    private_key: Sensitive,
    /// Public key that matches private_key.
    public_key: String,
    /// Whether the server generates the key. The default is true unless a key is given.
    #[schemars(extend("x-ignores-null" = true))]
    generate_signing_key: Option<bool>,
    /// Type of a generated key: rsa (the default), ec, ed25519, or a name such as ssh-ed25519.
    key_type: String,
    /// Size of a generated key. The default is 4096 for rsa, and 256 for ec.
    key_bits: u32,
    /// Must be empty. It is declared because Terraform always sends it.
    managed_key_name: String,
    /// Must be empty. It is declared because Terraform always sends it.
    managed_key_id: String,
}

#[derive(Deserialize, JsonSchema)]
struct Import {
    /// Name of the issuer.
    #[serde(default)]
    issuer_name: String,
    /// Whether the issuer becomes the default issuer.
    #[serde(default)]
    set_default: bool,
    #[serde(flatten)]
    key: NewKey,
}

#[derive(Deserialize, JsonSchema)]
struct Reference {
    /// Name or ID of the issuer, or "default".
    issuer_ref: String,
}

#[derive(Deserialize, JsonSchema)]
struct Rename {
    /// Name or ID of the issuer, or "default".
    issuer_ref: String,
    /// New name of the issuer.
    issuer_name: Option<String>,
}

#[derive(Deserialize, JsonSchema, Serialize)]
struct DefaultIssuer {
    /// The default issuer. Accepts a name or ID; responses return the ID.
    default: String,
}

#[derive(JsonSchema, Serialize)]
struct Listed {
    /// IDs of the issuers.
    keys: Vec<String>,
    /// The issuers by ID.
    key_info: BTreeMap<String, ListedIssuer>,
}

#[derive(JsonSchema, Serialize)]
struct ListedIssuer {
    issuer_name: String,
    public_key: String,
    is_default: bool,
}

/// Adds the endpoints.
///
/// Policies for Vault know only `config/ca`. So `reaches` makes a `deny` for that path apply to the
/// other paths too. `revoking_nothing` makes a deletion warn that certificates stay valid.
pub(crate) fn routes(routes: &mut Routes<Ssh>) {
    routes
        .at("config/ca", "Creates or shows the default issuer, or deletes all issuers.")
        .read(read_ca)
        .write(write_ca)
        .delete(delete_all)
        .revoking_nothing();
    routes
        .at("public_key", "Returns the public key of the default issuer as plain text.")
        .auth(PathAuth::None)
        .read(default_public_key);

    routes
        .at("config/issuers", "Selects the default issuer.")
        .reaches(&["config/ca"])
        .read(read_default)
        .write(set_default);
    routes
        .at("issuers", "Lists the issuers.")
        .reaches(&["config/ca"])
        .reaches_from("issuers/:issuer_ref", &["issuer/:issuer_ref"])
        .list(list);
    routes
        .at("issuers/import", "Generates or imports an additional issuer.")
        .reaches(&["config/ca", "config/issuers"])
        // A `deny` for all paths of this pattern does not block `issuers/import` itself.
        .closing_alone("issuers/import/:issuer_name")
        .also_at("issuers/import/:issuer_name")
        .write(import);
    routes
        .at("issuer/:issuer_ref", "Shows, renames or deletes an issuer.")
        .reaches(&["config/ca"])
        .read(read)
        .write(rename)
        .delete(delete)
        .revoking_nothing();
    routes
        .at("issuer/:issuer_ref/public_key", "Returns the public key of an issuer as plain text.")
        .auth(PathAuth::None)
        .read(read_public_key);
}

async fn read_ca(_: &Ssh, cx: Context<'_>, _: Nothing) -> Result<Reply<Issuer>> {
    // Terraform compares the whole text of this error.
    let missing = || Error::invalid("keys haven't been configured yet");
    Reply::new(Issuers::load(cx.view).await?.find(DEFAULT).ok_or_else(missing)?)
}

async fn write_ca(ssh: &Ssh, cx: Context<'_>, key: NewKey) -> Result<Reply<Issuer>> {
    if Issuers::load(cx.view).await?.default.is_some() {
        return Err(Error::invalid(
            "keys are already configured; delete them before reconfiguring",
        ));
    }
    import(ssh, cx, Import { issuer_name: String::new(), set_default: true, key }).await
}

async fn delete_all(_: &Ssh, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    let mut issuers = Issuers::load(cx.view).await?;
    for issuer in &issuers.all {
        check_issuer_denials(&cx, &issuers, &issuer.issuer_id)?;
    }
    for issuer in issuers.all.clone() {
        issuers.remove(cx.view, &issuer.issuer_id)?;
    }
    issuers.store(cx.view)?;
    Ok(Reply::none())
}

async fn default_public_key(ssh: &Ssh, cx: Context<'_>, _: Nothing) -> Result<Reply> {
    read_public_key(ssh, cx, Reference { issuer_ref: DEFAULT.to_owned() }).await
}

async fn read_public_key(_: &Ssh, cx: Context<'_>, input: Reference) -> Result<Reply> {
    let issuers = Issuers::load(cx.view).await?;
    let line = issuers.find(&input.issuer_ref).map(|issuer| issuer.public_key.clone());
    Ok(line.map_or_else(Reply::none, |line| Reply::raw(200, "text/plain", line)))
}

async fn read_default(_: &Ssh, cx: Context<'_>, _: Nothing) -> Result<Reply<DefaultIssuer>> {
    let default = Issuers::load(cx.view).await?.get(DEFAULT)?.issuer_id.clone();
    Reply::new(&DefaultIssuer { default })
}

async fn set_default(
    _: &Ssh,
    cx: Context<'_>,
    input: DefaultIssuer,
) -> Result<Reply<DefaultIssuer>> {
    check_may_change_issuers(&cx)?;
    let mut issuers = Issuers::load(cx.view).await?;
    check_issuer_denials(&cx, &issuers, &input.default)?;
    let default = issuers.get(&input.default)?.issuer_id.clone();
    issuers.default = Some(default.clone());
    issuers.store(cx.view)?;
    Reply::new(&DefaultIssuer { default })
}

async fn list(_: &Ssh, cx: Context<'_>, paging: Paging) -> Result<Reply<Listed>> {
    let Issuers { default, mut all } = Issuers::load(cx.view).await?;
    all.retain(|issuer| issuer.issuer_id > paging.after);
    all.sort_by(|one, other| one.issuer_id.cmp(&other.issuer_id));
    if paging.limit() > 0 {
        all.truncate(paging.limit());
    }
    let mut listed = Listed { keys: Vec::new(), key_info: BTreeMap::new() };
    for Issuer { issuer_id, issuer_name, public_key } in all {
        let is_default = default.as_ref() == Some(&issuer_id);
        listed.keys.push(issuer_id.clone());
        listed.key_info.insert(issuer_id, ListedIssuer { issuer_name, public_key, is_default });
    }
    Reply::found(Some(listed).filter(|listed| !listed.keys.is_empty()))
}

/// Generates or imports a key, and adds an issuer for it. A key that the mount has already keeps
/// its issuer.
async fn import(_: &Ssh, cx: Context<'_>, input: Import) -> Result<Reply<Issuer>> {
    check_may_change_issuers(&cx)?;
    let key = input.key.obtain(cx).await?;
    let public = public_key::of_pair(&key)?;

    let mut issuers = Issuers::load(cx.view).await?;
    let is_same = |it: &&Issuer| public_key::parse(&it.public_key).is_ok_and(|it| it == public);
    let known = issuers.all.iter().find(is_same).map(|issuer| issuer.issuer_id.clone());
    let id = match &known {
        Some(id) => id.clone(),
        None => {
            let id = crypto::random::uuid();
            issuers.add(cx.view, &id, &key, input.key.line(public_key::line(&public)?))?;
            issuers.rename(&id, &input.issuer_name)?;
            id
        }
    };

    if input.set_default {
        issuers.default = Some(id.clone());
    }
    issuers.store(cx.view)?;

    let reply = Reply::new(issuers.get(&id)?)?;
    Ok(match known {
        Some(_) => reply.with_warning("an issuer with this key exists already, and keeps its name"),
        None => reply,
    })
}

async fn read(_: &Ssh, cx: Context<'_>, input: Reference) -> Result<Reply<Issuer>> {
    Reply::new(Issuers::load(cx.view).await?.get(&input.issuer_ref)?)
}

async fn rename(_: &Ssh, cx: Context<'_>, input: Rename) -> Result<Reply<Issuer>> {
    check_may_change_issuers(&cx)?;
    let mut issuers = Issuers::load(cx.view).await?;
    let id = issuers.get(&input.issuer_ref)?.issuer_id.clone();
    if let Some(name) = input.issuer_name {
        issuers.rename(&id, name.trim())?;
        issuers.store(cx.view)?;
    }
    warn_about_roles(cx, &issuers, Reply::new(issuers.get(&id)?)?).await
}

async fn delete(_: &Ssh, cx: Context<'_>, input: Reference) -> Result<Reply> {
    check_may_change_issuers(&cx)?;
    let mut issuers = Issuers::load(cx.view).await?;
    let Some(issuer) = issuers.find(&input.issuer_ref).cloned() else {
        return Ok(Reply::unmatched("issuer"));
    };
    issuers.remove(cx.view, &issuer.issuer_id)?;
    issuers.store(cx.view)?;
    warn_about_roles(cx, &issuers, Reply::none()).await
}

/// Fails if only a wildcard rule allows the request, and the caller may not change `config/ca`.
/// Policies for Vault protect the issuers at that path alone.
fn check_may_change_issuers(cx: &Context<'_>) -> Result<()> {
    let text = "permission denied: this changes the issuers, so it needs the same rights on config/ca, or a \
                rule for its own path";
    if cx.grant.controls_twins() {
        Ok(())
    } else {
        Err(Error::new(sdk::Code::PermissionDenied, text))
    }
}

/// Fails if a policy denies the issuer in the path under another reference: its ID, its name or
/// `default`. The handler reports an unknown reference.
pub(crate) async fn check_denials(call: logical::Call<'_>) -> Result<()> {
    let path = call.path.trim_end_matches('/');
    let Some(reference) = path.strip_prefix("issuer/") else { return Ok(()) };
    let issuers = Issuers::load(call.view).await?;
    check_issuer_denials(&call, &issuers, reference)
}

/// Fails if a policy denies the path of an issuer under any of its references.
pub(crate) fn check_issuer_denials(
    call: &logical::Call<'_>,
    issuers: &Issuers,
    reference: &str,
) -> Result<()> {
    let Some(issuer) = issuers.find(reference) else { return Ok(()) };
    let default = if issuers.default.as_ref() == Some(&issuer.issuer_id) { DEFAULT } else { "" };
    let mut names = vec![issuer.issuer_id.as_str(), issuer.issuer_name.as_str(), default];
    names.retain(|name| !name.is_empty());
    let folder = format!("{}issuer/", call.mount.path);
    // The first call checks the reference itself, which may come from a parameter that no path rule
    // has seen. The second call checks the other names of the issuer.
    let is_denied = call.grant.denies_other_name(&folder, "", &[reference], "")
        || call.grant.denies_other_name(&folder, reference, &names, "");
    match is_denied {
        true => Err(Error::denied()),
        false => Ok(()),
    }
}

/// Adds a warning if roles refer to an issuer that does not exist.
async fn warn_about_roles<T>(
    cx: Context<'_>,
    issuers: &Issuers,
    reply: Reply<T>,
) -> Result<Reply<T>> {
    let mut roles = role::page(cx.view, &Paging::default()).await?;
    roles.retain(|_, role| role.is_ca() && issuers.find(&role.ca.issuer_ref).is_none());
    Ok(match roles.keys().next() {
        Some(name) => reply.with_warning(Warning::in_body(format!(
            "the issuer_ref of {} role(s), such as \"{name}\", names no issuer; they cannot sign",
            roles.len()
        ))),
        None => reply,
    })
}

impl NewKey {
    /// Generates or parses the key.
    async fn obtain(&self, cx: Context<'_>) -> Result<Arc<PrivateKey>> {
        if !self.managed_key_name.is_empty() || !self.managed_key_id.is_empty() {
            return Err(Error::invalid(
                "managed keys are not supported; leave out managed_key_name and managed_key_id",
            ));
        }

        let has_private = !self.private_key.expose().is_empty();
        let has_public = !self.public_key.is_empty();
        // hvac sets generate_signing_key by default, also when it sends keys.
        if has_private && has_public {
            return self.import(cx).await;
        }
        if has_private || has_public || self.generate_signing_key == Some(false) {
            return Err(Error::invalid(
                "give both public_key and private_key to import a key, or neither and \
                 generate_signing_key=true",
            ));
        }

        let key_type = if self.key_type.is_empty() { "rsa" } else { &self.key_type };
        let kind = private_key::kind(key_type, self.key_bits)?;
        private_key::generate(cx, kind).await
    }

    /// Parses the given private key, and checks that the given public key belongs to it.
    async fn import(&self, cx: Context<'_>) -> Result<Arc<PrivateKey>> {
        let public = public_key::parse(&self.public_key)?;
        let key = cx.compute(self.private_key.clone(), private_key::parse).await?;
        if public_key::of_pair(&key)? != public {
            return Err(Error::invalid(
                "public_key does not belong to private_key; \"ssh-keygen -y\" prints the right one",
            ));
        }
        Ok(key)
    }

    /// Returns the public key to show. Terraform replaces an imported issuer unless it reads the
    /// text that it has sent, so that text is kept if it is the `standard` line with a comment.
    fn line(&self, standard: String) -> String {
        let rest = self.public_key.trim_end().strip_prefix(standard.trim_end());
        match rest.is_some_and(|comment| !comment.contains(char::is_control)) {
            true => self.public_key.clone(),
            false => standard,
        }
    }
}
