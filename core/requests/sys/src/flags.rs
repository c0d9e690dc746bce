//! The flags of `sys/` and `auth/token/`, for decisions that precede the mount lookup.

use std::sync::LazyLock;

use logical::Pattern;
use sdk::{Flag, FlagIndex};

use crate::{Services, public, recovery_mode};

static SYS: LazyLock<FlagIndex> = LazyLock::new(FlagIndex::of::<Services>);
static TOKEN: LazyLock<FlagIndex> = LazyLock::new(access::token_endpoint_flags);

/// Reports whether a full path leads to an endpoint of `sys/` or `auth/token/` that has a flag.
#[inline]
pub fn has_flag(path: &str, flag: Flag) -> bool {
    let flags = match path.strip_prefix("sys/") {
        Some(path) => of_sys(path),
        None => path.strip_prefix("auth/token/").and_then(|path| TOKEN.get(path)),
    };
    flags.is_some_and(|flags| flags.contains(&flag))
}

/// Returns the flags of the endpoint at a path below `sys/`, or `None` for an unknown path.
pub(crate) fn of_sys(path: &str) -> Option<&'static [Flag]> {
    let public = public::ENDPOINTS.iter().map(|endpoint| (Pattern(endpoint.path), endpoint.flags));
    let mut unmounted = public.chain([recovery_mode::TOKEN_ENDPOINT]);
    let found = unmounted.find(|(pattern, _)| pattern.matches(path, |_, _| ()));
    found.map(|(_, flags)| flags).or_else(|| SYS.get(path))
}
