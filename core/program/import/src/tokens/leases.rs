//! Converts the leases of secrets. They keep their IDs.
//!
//! A lease that has ended moves too, because its secret still exists until the server revokes it.

use access::{Lease, LeaseState, LeaseSubject, import};
use crypto::Secret;
use logical::Data;

use super::{
    LEASES,
    lineage::{Fate, Lineage},
    record::{BATCH, OldLease, duration},
};
use crate::{
    Error, Result,
    part::Part,
    report::ItemKind,
    tables::{MountState, Mounted},
    target::Target,
};

const UNREVOKED: &str = "Nothing revokes the secrets of the leases that stay behind.";

/// Converts the leases of secrets in a namespace. Those of tokens move with the tokens.
pub(super) async fn convert(lineage: &Lineage<'_, '_>) -> Result {
    let part = &lineage.own.part;
    part.covered(&[LEASES]);
    for id in part.names(LEASES) {
        let id = id?;
        // Auth methods have no secrets, so these records need not be read.
        if id.starts_with("auth/") {
            continue;
        }

        if let Some(lease) = read_secret_lease(part, &id).transpose() {
            convert_lease(lineage, &id, lease).await?;
        }
    }
    Ok(())
}

/// Reads a lease. Returns `None` for the lease of a token.
fn read_secret_lease(part: &Part<'_>, id: &str) -> Result<Option<OldLease>> {
    let json = part.get(&format!("{LEASES}{id}"))?.unwrap_or_default();
    let mut lease = OldLease::parse(&json)?;
    let auth: Option<Data> = lease.rest.take("auth")?;
    Ok(if auth.is_some() { None } else { Some(lease) })
}

/// Converts one lease, or reports why it stays behind. An error in `lease` counts only if its mount
/// moves.
async fn convert_lease(lineage: &Lineage<'_, '_>, id: &str, lease: Result<OldLease>) -> Result {
    let tenant = lineage.own.tenant;
    let path = item_path(id);
    let Some(mount) = tenant.mount_of(id) else {
        let reason = "the mount of this lease was removed, so nothing can revoke its secret; \
                      remove the lease in the source with \"lease revoke -force\"";
        return tenant.system.refuse_item(&path, ItemKind::Lease, Error::item(reason)).await;
    };

    let part = &mount.part;
    match mount.state {
        MountState::Moved => {
            let at = path.strip_prefix(&part.mount.path).unwrap_or_default();
            let put = async |target: &Target<'_>| put_lease(lineage, mount, target, id, lease?);
            if part.item(at, ItemKind::Lease, put).await?.is_none() {
                part.note(UNREVOKED);
            }
        }
        MountState::Skipped | MountState::Refused => {
            part.run.report().add_skipped(&part.path, ItemKind::Lease, &part.path);
            part.note(UNREVOKED);
        }
    }
    Ok(())
}

/// Returns the path of a lease in the report. A hash replaces the last segment of the ID, which would
/// let a reader renew the lease.
fn item_path(id: &str) -> String {
    let folder = id.rsplit_once('/').map_or(id, |(folder, _)| folder);
    let [a, b, c, d, ..] = crypto::sha256(id.as_bytes());
    format!("{folder}/{}", hex::encode([a, b, c, d]))
}

/// Converts the lease of a secret, and stores it with the token that owns it.
fn put_lease(
    lineage: &Lineage<'_, '_>,
    mount: &Mounted<'_>,
    target: &Target<'_>,
    id: &str,
    old: OldLease,
) -> Result {
    let OldLease { issued, expires, renewed, mut rest } = old;
    let kind = mount.kind.ok_or_else(|| Error::item("this mount has no leases here"))?;
    let mut secret = rest.take_record("secret")?;
    let data: Data = rest.take("data")?;
    let internal =
        kind.converter.lease(&mount.part, secret.take_record("internal_data")?, &data)?;

    let error: String = rest.take("revokeErr")?;
    let mut lease = Lease {
        path: rest.take::<String>("path")?.trim_matches('/').to_owned(),
        mount: mount.part.to.clone(),
        owner: String::new(),
        login_role: String::new(),
        subject: LeaseSubject::Secret(internal),
        issued,
        expires: expires.ok_or_else(|| Error::item("it has no expiry time"))?,
        renewed,
        ttl: duration(&mut secret, "lease")?,
        max_ttl: duration(&mut secret, "max_ttl")?,
        ends_by: None,
        renewable: secret.take("renewable")?,
        state: if error.is_empty() { LeaseState::Live } else { LeaseState::Irrevocable { error } },
        revoked: false,
    };

    // A client's token may be signed. `stored_text` returns the form that the token store knows.
    let mut token = import::stored_text(Secret::new(rest.take::<String>("client_token")?).expose());
    if rest.take::<u8>("token_type")? == BATCH {
        // The leases of a batch token belong to its parent.
        let batch = import::read_batch(&mount.part.run.new, token.expose())?;
        let batch = batch.ok_or_else(|| Error::item("its batch token is not readable"))?;
        lease.ends_by = batch.expires;
        token = import::stored_text(&batch.parent);
    }

    secret.ignore(&["LeaseID"]);
    secret.finish()?;
    rest.ignore(&["login_role"]);
    rest.finish()?;

    if !token.expose().is_empty() {
        follow_token(lineage, &mount.part, target, token.expose(), &mut lease)?;
    }
    Ok(import::put_lease(target.namespace, id, &lease)?)
}

/// Adapts a lease to the fate of the token that owns it.
fn follow_token(
    lineage: &Lineage<'_, '_>,
    part: &Part<'_>,
    target: &Target<'_>,
    token: &str,
    lease: &mut Lease,
) -> Result {
    match lineage.fate(token)? {
        Fate::Moves => lease.owner = lineage.attach(target.namespace, token)?,
        Fate::Ended => lease.expires = lease.expires.min(part.run.now),
        // An application may still use the secret.
        Fate::Skipped => {
            lease.renewable = false;
            part.note("The leases of skipped tokens last until they expire, without renewal.");
        }
    }
    Ok(())
}
