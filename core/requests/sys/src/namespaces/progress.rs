//! The value of the intent to delete a namespace.
//!
//! Release 0.6.0 reads each value except [`WAITING`] as the last revoked lease ID, and lists the
//! folders of that ID. So the values of a forced deletion have no slash. That also tells them from
//! lease IDs, which always have one.

use bytes::Bytes;

const WAITING: &str = "/";
/// The last lease ID follows in hexadecimal digits.
const FORCING: &str = "!forcing:";
const FORCED: &str = "!forced";

/// The progress of the deletion of a namespace.
#[derive(Debug, Eq, PartialEq)]
pub enum DeletionProgress {
    /// The deletion revokes the leases after this ID, which is empty at first.
    Revoking(String),
    /// The revocation of all leases has begun.
    Waiting,
    /// The deletion forces the revocation of the leases after this ID, which is empty at first.
    Forcing(String),
    /// All revocations are forced, and the deletion no longer waits for failing backends.
    Forced,
}

impl DeletionProgress {
    /// Reads the value of an intent.
    pub fn decode(value: &[u8]) -> Self {
        let text = String::from_utf8_lossy(value);
        let forced_id = text.strip_prefix(FORCING).and_then(|digits| hex::decode(digits).ok());

        match (&*text, forced_id) {
            (_, Some(id)) => Self::Forcing(String::from_utf8_lossy(&id).into_owned()),
            (WAITING, None) => Self::Waiting,
            (FORCED, None) => Self::Forced,
            (id, None) => Self::Revoking(id.to_owned()),
        }
    }

    /// Returns the value of an intent.
    pub fn encode(self) -> Bytes {
        match self {
            Self::Revoking(id) => id.into(),
            Self::Waiting => WAITING.into(),
            Self::Forcing(id) => format!("{FORCING}{}", hex::encode(id)).into(),
            Self::Forced => FORCED.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::DeletionProgress::{self, Forced, Forcing, Revoking, Waiting};

    #[test]
    fn the_progress_of_a_deletion_is_read_as_written() {
        for id in ["", "db/creds/app/a1", "!forcing:aa/b"] {
            let all = || [Revoking(id.to_owned()), Waiting, Forcing(id.to_owned()), Forced];
            assert_eq!(all().map(|progress| DeletionProgress::decode(&progress.encode())), all());

            for forced in [Forcing(id.to_owned()), Forced] {
                assert!(!forced.encode().contains(&b'/'));
            }
        }
    }
}
