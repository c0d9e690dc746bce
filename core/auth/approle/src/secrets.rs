//! The endpoints that create, list, look up and destroy secret IDs.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use crypto::random;
use jiff::Timestamp;
use sdk::{
    Code, Context, Data, Error, JsonSchema, Keys, Outcome, Paging, Reply, Result, Routes, Seconds,
    Sensitive, Writes,
};
use serde::{Deserialize, Serialize};

use crate::{
    AppRole, metadata,
    network::{self, Network},
    role::{Named, PreparedRole, Settings, checked_id},
    secret::{Secret, Secrets},
};

/// Warning for an operator who revokes the leases of the mount, which does not end secret IDs.
const SECRET_IDS_STAY_VALID: &str = "Secret IDs have no lease. They stay valid until they expire, \
    or until you destroy them or delete their role.";

/// Time fields of a lookup, which audit entries contain in clear text.
const TIME_FIELDS: &[&str] = &["creation_time", "expiration_time", "last_updated_time"];
/// Expiry time that Vault shows for a secret ID that never expires.
const NEVER: &str = "0001-01-01T00:00:00Z";

#[derive(Deserialize, JsonSchema)]
struct Create {
    #[serde(flatten)]
    name: Named,
    /// Token metadata, as a JSON-encoded string. Appears in the audit log in plaintext.
    #[serde(default)]
    metadata: String,
    /// CIDR blocks from which clients may log in; a subset of the role's `secret_id_bound_cidrs`.
    #[serde(default)]
    cidr_list: Vec<Network>,
    /// CIDR blocks from which the tokens may be used; a subset of the role's `token_bound_cidrs`.
    #[serde(default)]
    token_bound_cidrs: Vec<Network>,
    /// Number of uses; at most the role's `secret_id_num_uses`, which is the default.
    num_uses: Option<u32>,
    /// TTL; at most the role's `secret_id_ttl`, which is the default.
    ttl: Option<Seconds>,
}

#[derive(Deserialize, JsonSchema)]
struct CreateCustom {
    /// The new secret ID.
    secret_id: Sensitive,
    #[serde(flatten)]
    create: Create,
}

#[derive(Deserialize, JsonSchema)]
struct List {
    #[serde(flatten)]
    name: Named,
    #[serde(flatten)]
    paging: Paging,
}

#[derive(Deserialize, JsonSchema)]
struct ById {
    #[serde(flatten)]
    name: Named,
    /// Secret ID.
    secret_id: Sensitive,
}

#[derive(Deserialize, JsonSchema)]
struct ByAccessor {
    #[serde(flatten)]
    name: Named,
    /// Accessor of the secret ID.
    secret_id_accessor: String,
}

#[derive(JsonSchema, Serialize)]
struct Created {
    /// Secret ID. The server cannot show it again.
    secret_id: String,
    /// Accessor used to look up or destroy the secret ID.
    secret_id_accessor: String,
    /// Number of uses; 0 for no limit.
    secret_id_num_uses: u32,
    /// TTL; 0 for no limit.
    secret_id_ttl: Seconds,
}

#[derive(JsonSchema, Serialize)]
struct Shown {
    /// CIDR blocks from which clients may log in.
    cidr_list: Vec<Network>,
    /// Creation time.
    creation_time: String,
    /// Expiry time; in the year 1 if the secret ID never expires.
    expiration_time: String,
    /// Time of the last counted use, or the creation time.
    last_updated_time: String,
    /// Token metadata.
    metadata: BTreeMap<String, String>,
    /// Accessor of the secret ID.
    secret_id_accessor: String,
    /// Remaining uses; 0 for no limit.
    secret_id_num_uses: u32,
    /// Requested TTL; 0 for no limit.
    secret_id_ttl: Seconds,
    /// CIDR blocks from which the tokens may be used.
    token_bound_cidrs: Vec<Network>,
}

pub(crate) fn routes(routes: &mut Routes<AppRole>) {
    routes
        .at("role/:role_name/secret-id", "Generates a secret ID, or lists secret ID accessors.")
        .ignoring_case()
        .list(list)
        .parsing("metadata", crate::metadata::parse_for_policies)
        .survives_revocation(SECRET_IDS_STAY_VALID)
        .write(generate)
        .writes(Writes::SharedOrLocal);
    routes
        .at("role/:role_name/custom-secret-id", "Registers a custom secret ID.")
        .ignoring_case()
        .parsing("metadata", crate::metadata::parse_for_policies)
        .survives_revocation(SECRET_IDS_STAY_VALID)
        .write(create_custom)
        .writes(Writes::SharedOrLocal);
    routes
        .at("role/:role_name/secret-id/lookup", "Looks up a secret ID.")
        .ignoring_case()
        .write(lookup)
        .writes(Writes::Nothing);
    // `using_reserve` lets a client destroy a secret ID even if the storage backend is full.
    routes
        .at("role/:role_name/secret-id/destroy", "Destroys a secret ID. Its tokens stay valid.")
        .ignoring_case()
        .write(destroy)
        .writes(Writes::SharedOrLocal)
        .using_reserve()
        .delete(destroy)
        .writes(Writes::SharedOrLocal);
    routes
        .at("role/:role_name/secret-id-accessor/lookup", "Looks up a secret ID by accessor.")
        .ignoring_case()
        .write(lookup_accessor)
        .writes(Writes::Nothing);
    routes
        .at("role/:role_name/secret-id-accessor/destroy", "Destroys a secret ID by accessor.")
        .ignoring_case()
        .write(destroy_accessor)
        .writes(Writes::SharedOrLocal)
        .using_reserve()
        .delete(destroy_accessor)
        .writes(Writes::SharedOrLocal);
}

async fn existing_role(cx: &Context<'_>, name: &Named) -> Result<Arc<PreparedRole>> {
    PreparedRole::get(cx.view, &name.key()?).await?.ok_or_else(|| name.missing(Code::NotFound))
}

async fn list(_: &AppRole, cx: Context<'_>, input: List) -> Result<Reply<Keys>> {
    let role = PreparedRole::get(cx.view, &input.name.key()?).await?;
    let role = role.ok_or_else(|| input.name.missing(Code::InvalidRequest))?;

    let secrets = Secrets::of(cx.view, &role);
    let accessors = secrets.accessors(&input.paging.after, input.paging.limit()).await?;
    Ok(Reply::keys(accessors))
}

async fn generate(_: &AppRole, cx: Context<'_>, input: Create) -> Result<Reply<Created>> {
    create(&cx, input, &random::uuid()).await
}

async fn create_custom(
    _: &AppRole,
    cx: Context<'_>,
    input: CreateCustom,
) -> Result<Reply<Created>> {
    create(&cx, input.create, checked_id("secret_id", input.secret_id.expose())?).await
}

/// Stores `secret_id` for a role, in place of an expired one with the same value. The maximum TTL
/// of the mount limits a TTL other than 0.
async fn create(cx: &Context<'_>, input: Create, secret_id: &str) -> Result<Reply<Created>> {
    let role = existing_role(cx, &input.name).await?;
    let mut secret = new_secret(&role.role.settings, input, cx.now)?;
    let ttl = Duration::from(secret.ttl).min(cx.mount.max_ttl);
    if !ttl.is_zero() {
        secret.expires = Some(cx.now.checked_add(ttl).unwrap_or(Timestamp::MAX));
    }

    let secrets = Secrets::of(cx.view, &role);
    let hash = role.hash(secret_id);
    match secrets.get(&hash).await? {
        Some(before) if before.is_live(cx.now) => {
            return Err(Error::invalid("SecretID is already registered; choose another secret_id"));
        }
        Some(expired) => secrets.remove(&hash, &expired)?,
        None => {}
    }

    secrets.insert(&hash, &secret)?;

    let reply = Reply::new(&Created {
        secret_id: secret_id.to_owned(),
        secret_id_accessor: secret.accessor.clone(),
        secret_id_num_uses: secret.num_uses,
        secret_id_ttl: ttl.into(),
    })?;
    Ok(reply.edit(|response| response.data_accessor = Some(secret.accessor.into())))
}

/// Returns the record of a new secret ID, without an expiry time. Fails if the request exceeds the
/// limits of its role.
fn new_secret(role: &Settings, input: Create, now: Timestamp) -> Result<Secret> {
    if !role.bind_secret_id {
        return Err(Error::invalid("bind_secret_id is not set on the role"));
    }

    let networks: Vec<_> = role.networks().iter().map(|network| network.0).collect();
    network::check_subset("cidr_list", &input.cidr_list, &networks)?;
    let of_role = &role.token.token_bound_cidrs;
    network::check_subset("token_bound_cidrs", &input.token_bound_cidrs, of_role)?;

    let num_uses = input.num_uses.unwrap_or(role.secret_id_num_uses);
    if exceeds(num_uses.into(), role.secret_id_num_uses.into()) {
        return Err(Error::invalid("num_uses cannot be higher than the role's secret_id_num_uses"));
    }

    let ttl = input.ttl.unwrap_or(role.secret_id_ttl);
    if exceeds(ttl.0, role.secret_id_ttl.0) {
        return Err(Error::invalid("ttl cannot be longer than the role's secret_id_ttl"));
    }

    Ok(Secret {
        accessor: random::uuid(),
        num_uses,
        ttl,
        created: now,
        updated: now,
        expires: None,
        metadata: metadata::parse(&input.metadata)?,
        cidr_list: input.cidr_list,
        token_bound_cidrs: input.token_bound_cidrs,
    })
}

/// Reports whether a requested value is above the limit of the role. In both, 0 means unlimited.
const fn exceeds(asked: u64, limit: u64) -> bool {
    limit > 0 && (asked == 0 || asked > limit)
}

async fn lookup(_: &AppRole, cx: Context<'_>, input: ById) -> Result<Reply<Shown>> {
    let role = existing_role(&cx, &input.name).await?;
    let hash = role.hash(checked_id("secret_id", input.secret_id.expose())?);

    match Secrets::of(cx.view, &role).get(&hash).await? {
        Some(secret) if secret.is_live(cx.now) => show(secret),
        Some(_) | None => Ok(Reply::none()),
    }
}

async fn destroy(_: &AppRole, cx: Context<'_>, input: ById) -> Result<Reply> {
    let role = existing_role(&cx, &input.name).await?;
    let hash = role.hash(checked_id("secret_id", input.secret_id.expose())?);

    let secrets = Secrets::of(cx.view, &role);
    let Some(secret) = secrets.get(&hash).await? else {
        return Ok(Reply::unmatched("secret ID of this role"));
    };
    secrets.remove(&hash, &secret)?;
    Ok(Reply::none())
}

async fn lookup_accessor(_: &AppRole, cx: Context<'_>, input: ByAccessor) -> Result<Reply<Shown>> {
    let role = existing_role(&cx, &input.name).await?;
    let accessor = checked_id("secret_id_accessor", &input.secret_id_accessor)?;

    match Secrets::of(cx.view, &role).by_accessor(accessor).await? {
        Some(found) if found.secret.is_live(cx.now) => show(found.secret),
        Some(_) | None => {
            // Vault has this error in `data`, where the Terraform provider looks for it.
            let data = Data::from_iter([("error".to_owned(), no_accessor(accessor).into())]);
            Ok(Reply::none().edit(|it| it.data = Some(data)).with_outcome(Outcome::NotFound))
        }
    }
}

async fn destroy_accessor(_: &AppRole, cx: Context<'_>, input: ByAccessor) -> Result<Reply> {
    let role = existing_role(&cx, &input.name).await?;
    let accessor = checked_id("secret_id_accessor", &input.secret_id_accessor)?;

    let secrets = Secrets::of(cx.view, &role);
    let found = secrets.by_accessor(accessor).await?;
    let found = found.ok_or_else(|| Error::invalid(no_accessor(accessor)))?;
    secrets.remove(&found.hash, &found.secret)?;
    Ok(Reply::none())
}

fn no_accessor(accessor: &str) -> String {
    format!("failed to find accessor entry for secret_id_accessor: {accessor:?}")
}

fn show(secret: Secret) -> Result<Reply<Shown>> {
    let shown = Shown {
        cidr_list: secret.cidr_list,
        creation_time: secret.created.to_string(),
        expiration_time: secret.expires.map_or_else(|| NEVER.to_owned(), |end| end.to_string()),
        last_updated_time: secret.updated.to_string(),
        metadata: secret.metadata,
        secret_id_accessor: secret.accessor,
        secret_id_num_uses: secret.num_uses,
        secret_id_ttl: secret.ttl,
        token_bound_cidrs: secret.token_bound_cidrs,
    };
    // Audit entries show the times in plain text, and hash everything in `metadata`.
    Ok(Reply::new(&shown)?.audited(TIME_FIELDS, &["metadata"]))
}
