//! Applies a `deny` to all references of an issuer or key: its ID, its name and `default`.

use logical::Call;
use sdk::{Error, Result};

use super::{DEFAULT, Issuers, Records};

/// Fails if a policy denies the issuer or key in the path under another reference. The handler
/// reports an unknown reference.
pub(crate) async fn check_path(call: Call<'_>) -> Result<()> {
    let Some((kind, rest)) = call.path.split_once('/') else { return Ok(()) };
    let reference = rest.split('/').next().unwrap_or_default();
    if kind == "issuer" {
        Issuers::load(call.view).await?.check_denials(&call, reference)?;
    } else if kind == "key" {
        Records::load(call.view).await?.check_key_denials(&call, reference)?;
    }
    Ok(())
}

impl Records {
    /// Fails if a policy denies a relevant path of an issuer, under any reference of that issuer.
    ///
    /// `is_relevant` gets the part of each denied path after `issuer/<reference>/`, such as
    /// `sign/web`. That part is empty for the path of the issuer itself.
    pub(super) fn check_issuer_denials(
        &self,
        call: &Call<'_>,
        reference: &str,
        is_relevant: impl Fn(&str) -> bool,
    ) -> Result<()> {
        let names = match self.issuer(reference) {
            Ok(issuer) => references(&issuer.id, &issuer.name, &self.default_issuer),
            Err(_) => vec![reference],
        };

        let suffixes = call.grant.denied_below(&format!("{}issuer/", call.mount.path), &names);
        if suffixes.iter().any(|it| is_relevant(it.as_str())) {
            Err(Error::denied())
        } else {
            Ok(())
        }
    }

    /// Fails if the caller may not choose an issuer for a role, or for all roles as the default. The
    /// users of a role sign with its issuer, even if their policies deny that issuer.
    pub(crate) fn check_may_choose_issuer(
        &self,
        call: &Call<'_>,
        reference: &str,
        role: Option<&str>,
    ) -> Result<()> {
        self.check_issuer_denials(call, reference, |suffix| {
            let (operation, name) = suffix.split_once('/').unwrap_or((suffix, "*"));
            let signs = ["issue", "sign"].into_iter().any(|it| segment_matches(operation, it));
            match role {
                Some(role) => signs && segment_matches(name, role),
                None => signs || suffix.is_empty(),
            }
        })
    }

    /// Fails if a policy denies the path of a key under any of its references.
    pub(super) fn check_key_denials(&self, call: &Call<'_>, reference: &str) -> Result<()> {
        let Ok(key) = self.key(reference) else { return Ok(()) };
        let names = references(&key.id, &key.name, &self.default_key);
        let folder = format!("{}key/", call.mount.path);

        // The first call checks the reference itself, which may come from a parameter that no path
        // rule has seen. The second call checks the other names of the key.
        let is_denied = call.grant.denies_other_name(&folder, "", &[reference], "")
            || call.grant.denies_other_name(&folder, reference, &names, "");
        if is_denied { Err(Error::denied()) } else { Ok(()) }
    }
}

impl Issuers {
    /// Fails if a policy denies a request under another reference of its issuer.
    pub(crate) fn check_denials(&self, call: &Call<'_>, reference: &str) -> Result<()> {
        if !call.grant.has_denials() {
            return Ok(());
        }
        let Ok(issuer) = self.get(reference) else { return Ok(()) };
        let names = references(&issuer.record.id, &issuer.record.name, &self.default_id);

        let path = call.path.trim_end_matches('/');
        // Find the operation that the request would have below `issuer/<reference>/`. For example,
        // `root/sign-intermediate` becomes `sign-intermediate`.
        let rest = match path.strip_prefix("issuer/") {
            Some(below) => below.split_once('/').map_or("", |(_, rest)| rest),
            None => path.trim_start_matches("root/"),
        };
        let folder = format!("{}issuer/", call.mount.path);

        // A reference from a role is not in the path, so no rule has checked it yet.
        let is_from_role = path.starts_with("sign-verbatim") && reference != DEFAULT;
        let denies = |rest: &str| {
            (is_from_role && call.grant.denies_other_name(&folder, "", &[reference], rest))
                || call.grant.denies_other_name(&folder, reference, &names, rest)
        };

        // A `deny` for `sign-verbatim` also applies to `sign-verbatim/<role>`.
        let is_denied =
            denies(rest) || (rest.starts_with("sign-verbatim/") && denies("sign-verbatim"));
        if is_denied { Err(Error::denied()) } else { Ok(()) }
    }
}

/// Reports whether a segment of a policy's path, which may be `+` or end in `*`, matches a word.
fn segment_matches(pattern: &str, word: &str) -> bool {
    pattern == "+"
        || pattern == word
        || pattern.strip_suffix('*').is_some_and(|start| word.starts_with(start))
}

/// Returns all references by which a path can name an issuer or a key.
fn references<'a>(id: &'a str, name: &'a str, default_id: &str) -> Vec<&'a str> {
    let default = if id == default_id { DEFAULT } else { "" };
    [id, name, default].into_iter().filter(|it| !it.is_empty()).collect()
}
