//! Versions of etcd that can return stale reads.

/// A release of etcd 3.
struct Release {
    minor: u32,
    patch: u32,
}

/// First releases without the stale reads of etcd issue 20418.
const FIXED: [Release; 3] = [
    Release { minor: 4, patch: 42 },
    Release { minor: 5, patch: 28 },
    Release { minor: 6, patch: 9 },
];

/// Reports whether a version of etcd can return stale reads. Unknown versions are considered good.
pub(crate) fn has_stale_reads(version: &str) -> bool {
    // A version can end in a suffix, such as `3.6.0-rc.1`.
    let numbers = version.split(['.', '-', '+']).map_while(|number| number.parse().ok());
    let numbers: Vec<u32> = numbers.collect();
    let [major, minor, patch, ..] = numbers[..] else { return false };

    if major != 3 {
        return major < 3;
    }
    match FIXED.iter().find(|fixed| fixed.minor == minor) {
        Some(fixed) => patch < fixed.patch,
        None => FIXED.iter().all(|fixed| minor < fixed.minor),
    }
}

#[cfg(test)]
mod tests {
    use super::has_stale_reads;

    #[test]
    fn versions() {
        for version in ["2.3.8", "3.3.27", "3.4.23", "3.4.41", "3.5.0", "3.5.27", "3.6.0-rc.1"] {
            assert!(has_stale_reads(version), "{version}");
        }
        for version in ["3.4.42", "3.5.28", "3.6.9", "3.6.14", "3.7.0", "4.0.0", "not a version"] {
            assert!(!has_stale_reads(version), "{version}");
        }
    }
}
