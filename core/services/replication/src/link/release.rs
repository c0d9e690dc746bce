//! The releases that can run beside this one, as nodes of its cluster or as its secondaries.

use crate::link::addresses::printable;

/// Major and minor version of the previous release. A rolling upgrade spans one release.
const OLDEST_PEER: (u32, u32) = (0, 6);

/// Fails if a peer with this version, such as `1.21.4+strongroom.0.5.0`, is too old to run beside
/// this node. The error completes a sentence that begins with the peer.
pub fn check_release(version: &str) -> Result<(), String> {
    let Some((_, release)) = version.split_once("+strongroom.") else { return Ok(()) };
    if major_and_minor(release).is_none_or(|found| found >= OLDEST_PEER) {
        return Ok(());
    }

    let (major, minor) = OLDEST_PEER;
    Err(format!(
        "runs release {}, but this release works only beside {major}.{minor}.0 or newer; stop it, \
         and upgrade it",
        printable(release)
    ))
}

fn major_and_minor(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split('.').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::check_release;

    #[test]
    fn a_peer_needs_the_previous_release_or_a_newer_one() {
        let check = |release| check_release(&format!("1.21.4+strongroom.{release}"));

        for release in ["0.6.0", "0.6.1", env!("CARGO_PKG_VERSION"), "0.10.0", "1.0.0"] {
            assert_eq!(check(release), Ok(()));
        }
        for release in ["0.1.0", "0.5.0", "0.5.9"] {
            assert!(check(release).unwrap_err().starts_with(&format!("runs release {release}, ")));
        }
    }
}
