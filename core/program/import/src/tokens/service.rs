//! Converts service tokens, which include wrapping tokens.

use super::{
    TOKENS,
    cubbyholes::Cubbyholes,
    lineage::{Fate, Lineage, StoredToken, item_path},
    record::OldToken,
};
use crate::{Error, Result, report::ItemKind, target::Target};

/// A token of the source, and what becomes of it.
struct JudgedToken {
    stored: StoredToken,
    fate: Fate,
}

/// Converts the valid tokens of a namespace, and their cubbyholes there.
pub(super) async fn convert(
    lineage: &Lineage<'_, '_>,
    cubbyholes: &Cubbyholes<'_, '_, '_>,
) -> Result {
    let part = &lineage.own.part;
    part.covered(&[TOKENS]);

    let mut ended = 0_u64;
    for name in part.names(TOKENS) {
        let name = name?;
        match judge(lineage, &name) {
            Ok(JudgedToken { stored, fate }) => match fate {
                Fate::Moves => convert_token(lineage, cubbyholes, stored).await?,
                Fate::Ended => ended += 1,
                Fate::Skipped => {
                    part.run.report().add_skipped(&part.path, ItemKind::Token, &part.path)
                }
            },
            Err(error) => part.refuse_item(&format!("id/{name}"), ItemKind::Token, error).await?,
        }
    }

    if ended > 0 {
        part.note(&format!(
            "Tokens that stay behind because they or an ancestor have expired or were revoked: {ended}."
        ));
    }
    Ok(())
}

/// Reads the token with a name, and decides its fate.
fn judge(lineage: &Lineage<'_, '_>, name: &str) -> Result<JudgedToken> {
    let stored = lineage.own.read(name)?.ok_or_else(|| Error::item("it is not readable"))?;
    let fate = lineage.fate_of(&lineage.own, &stored)?;
    Ok(JudgedToken { stored, fate })
}

/// Converts a token, and then its cubbyhole if the token has moved.
async fn convert_token(
    lineage: &Lineage<'_, '_>,
    cubbyholes: &Cubbyholes<'_, '_, '_>,
    stored: StoredToken,
) -> Result {
    let cubbyhole = cubbyholes.of(&lineage.own, &stored.token)?;
    let at = item_path(&stored.token);

    let put = async |target: &Target<'_>| put_token(lineage, target, stored, cubbyhole.id.clone());
    if lineage.own.part.item(&at, ItemKind::Token, put).await?.is_some() {
        cubbyholes.convert(&cubbyhole).await?;
    }
    Ok(())
}

/// Stores a token with its lease, its login data and its link to the parent.
fn put_token(
    lineage: &Lineage<'_, '_>,
    target: &Target<'_>,
    StoredToken { token, lease }: StoredToken,
    cubbyhole_id: String,
) -> Result {
    let home = &lineage.own;
    let method = if token.is_login() { home.tenant.mount_of(&token.entry.path) } else { None };
    let OldToken { text, parent, mut entry, has_inline_policy, rest } = token;
    if has_inline_policy {
        return Err(Error::item(
            "it has a policy of its own, which Strongroom lacks; revoke it in the source with \
             \"token revoke -accessor\"",
        ));
    }
    rest.finish()?;

    let login = lease.map(|lease| lease.complete(&mut entry)).transpose()?;
    if let (Some(method), Some(login)) = (method, login) {
        let kind = method.kind.ok_or_else(|| Error::item("its auth method cannot move"))?;
        entry.login = Some(kind.converter.login(&method.part, &login)?);
        entry.mount_accessor = Some(method.part.mount.accessor.clone());
    }

    if !parent.expose().is_empty() {
        entry.parent = lineage.attach(target.namespace, parent.expose())?;
    }
    entry.cubbyhole_id = cubbyhole_id;
    Ok(home.store.put_token(target.namespace, text.expose(), &entry)?)
}
