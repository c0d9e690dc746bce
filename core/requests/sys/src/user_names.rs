//! The names of one user in an auth method, for unlocks and for revocations by login path.

use std::collections::BTreeSet;

use logical::PeekView;
use mount::{Mount, MountClass};
use sdk::{Context, Result};

use crate::{Services, permissions::Permissions};

/// Returns the names of a user, the canonical one first and `name` last. If the auth method fails,
/// this also returns a warning: an outage of a directory must not prevent a revocation.
pub(crate) async fn all(
    mount: &Mount,
    cx: &Context<'_>,
    name: &str,
) -> (Vec<String>, Option<String>) {
    let view = mount.view(cx.view);
    let (mut names, warning) = match mount.backend.user_names(&PeekView(&view), name).await {
        Ok(names) => (names, None),
        Err(error) => {
            let text = "The auth method cannot look up the other names of this user, so repeat \
                        the request with each of them";
            (vec![folded(name)], Some(format!("{text}: {}", error.public)))
        }
    };
    names.push(name.to_owned());
    (names, warning)
}

/// Returns the prefixes that a revocation of `prefix` covers, and a warning if some may be missing.
///
/// The login path of a user stands for all their names in every spelling. Tokens of plugins, of
/// earlier releases and of an import have the path as the client has sent it.
pub(crate) async fn lease_prefixes(
    sys: &Services,
    cx: &Context<'_>,
    prefix: &str,
) -> Result<(Vec<String>, Option<String>)> {
    let found = sys.mounts()?.resolve(prefix).filter(|it| it.0.class == MountClass::Auth);
    let found = found.and_then(|(mount, path)| Some((mount, path.strip_prefix("login/")?)));
    let Some((mount, name)) = found else { return Ok((vec![prefix.to_owned()], None)) };
    let (names, mut warning) = all(&mount, cx, name).await;
    let names: BTreeSet<_> = names.iter().map(|it| folded(it)).collect();
    let root = format!("{}login/", mount.path());
    let (mut prefixes, mut folders) = (Vec::new(), vec![String::new()]);
    while let Some(folder) = folders.pop() {
        for key in sys.leases.list(cx.view, &format!("{root}{folder}")).await? {
            let path = format!("{folder}{}", key.trim_end_matches('/'));
            let spelling = folded(&path);
            if names.contains(&spelling) {
                prefixes.push(format!("{root}{path}"));
            } else if names.iter().any(|it| is_below(it, &spelling)) {
                folders.push(path + "/");
            }
        }
    }
    if prefixes.is_empty() {
        prefixes.push(prefix.to_owned());
    }
    if prefixes.len() > cx.view.writes_max() {
        prefixes.truncate(cx.view.writes_max());
        let text =
            "Tokens under further spellings of this name are still valid. Repeat the request.";
        warning = Some(text.to_owned());
    }
    for other in &prefixes {
        check_denial(sys, cx, prefix, other).await?;
    }
    Ok((prefixes, warning))
}

/// Fails if a policy would deny the request with `other` in place of `sent`, the end of its path.
pub(crate) async fn check_denial(
    sys: &Services,
    cx: &Context<'_>,
    sent: &str,
    other: &str,
) -> Result<()> {
    if sent == other || cx.grant.is_root() {
        return Ok(());
    }
    let path = cx.request.path.as_str();
    let (endpoint, _) = path.rsplit_once(sent).unwrap_or_default();
    Permissions::of_caller(sys, cx).await?.require_no_denial(path, &format!("{endpoint}{other}"))
}

/// Returns a name in lower case, without the blanks that a directory ignores.
fn folded(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase()
}

/// Reports whether a name with a slash begins with this folder.
fn is_below(name: &str, folder: &str) -> bool {
    name.strip_prefix(folder).is_some_and(|rest| rest.trim_start().starts_with('/'))
}
