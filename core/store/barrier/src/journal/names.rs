//! The names of journal records.
//!
//! A bucket with versioning keeps each deleted name, and its listings walk over all of them. So on a
//! shared storage, a claim has a fixed set of names, its *slots*, which recovery reads one by one. The
//! owner of such a claim begins with [`SLOTS_TAG`]. Under any other claim, each record has a random
//! name, and recovery lists the folder.
//!
//! The name of a slot begins with a *stamp*, which is a digest of the stored claim. So no two
//! claims share a name, and a write or a deletion that arrives after a failover has no effect.
//! Release 0.5.0 knows no slots, but still finds their records: it lists the folder, and replays a
//! record whose stamp is current. This stamp is not the `Stamp` of `rollback/stamp.rs`.
//!
//! The key of a record is `core/journal/<stamp>_<id>`, or `core/journal/<id>` without a stamp. The
//! ID of a slot is `0` to `31`, `large` or `root-if`. A random ID is a UUID, which is followed by
//! `-if` for a conditional record.

use crypto::random;

use super::FOLDER;

/// First bytes of the owner ID of a claim that has slots (`claim.rs`). Other owner IDs are entirely
/// random.
const SLOTS_TAG: [u8; 6] = *b"slots1";
/// Number of the slots that commits use in turn. GCS allows one change of an object per second.
const SLOTS: usize = 32;
/// The slot of a record with parts, so that recovery need not look for parts below each slot.
const LARGE: &str = "large";
/// The slot of a conditional record.
const ROOT_KEY_CHANGE: &str = "root-if";
/// Last character of the stamp in the ID of a record.
const STAMP_END: char = '_';
/// End of the ID of a conditional record.
const CONDITIONAL: &str = "-if";

/// The kind of a journal record, which decides its name.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum RecordKind {
    Small,
    WithParts,
    Conditional,
}

/// Chooses the names of the records under the stored claim.
#[derive(Default)]
pub(crate) struct RecordNames {
    /// The digest of the claim with which each ID begins. Empty if records stay valid under a later
    /// claim.
    stamp: String,
    /// `None` if the names are random.
    next_slot: Option<usize>,
}

impl RecordNames {
    /// Returns the slots of the claim with this stored value.
    pub(crate) fn slots(claim: &[u8]) -> Self {
        Self { stamp: stamp(claim), next_slot: Some(0) }
    }

    /// Returns random names that are valid only under the claim with this stored value.
    pub(crate) fn stamped(claim: &[u8]) -> Self {
        Self { stamp: stamp(claim), next_slot: None }
    }

    /// Returns the storage key of the next record.
    pub(crate) fn next(&mut self, kind: RecordKind) -> String {
        let id = match (&mut self.next_slot, kind) {
            (None, RecordKind::Conditional) => format!("{}{CONDITIONAL}", random::uuid()),
            (None, _) => random::uuid(),
            (Some(_), RecordKind::Conditional) => ROOT_KEY_CHANGE.to_owned(),
            (Some(_), RecordKind::WithParts) => LARGE.to_owned(),
            (Some(slot), RecordKind::Small) => {
                *slot = (*slot + 1) % SLOTS;
                slot.to_string()
            }
        };
        self.key(&id)
    }

    /// Returns the storage keys of all slots.
    pub(super) fn slot_keys(&self) -> Vec<String> {
        let small = (0..SLOTS).map(|slot| self.key(&slot.to_string()));
        small.chain([self.key(LARGE), self.key(ROOT_KEY_CHANGE)]).collect()
    }

    /// Returns the storage folders of the slots that can have parts.
    pub(super) fn part_folders(&self) -> Vec<String> {
        [LARGE, ROOT_KEY_CHANGE].map(|id| self.key(id) + "/").into()
    }

    fn key(&self, id: &str) -> String {
        format!("{FOLDER}{}{id}", self.stamp)
    }
}

/// Returns a random owner for a claim that has slots.
pub(crate) fn owner_with_slots() -> [u8; 16] {
    let mut owner: [u8; 16] = random::bytes();
    owner.iter_mut().zip(SLOTS_TAG).for_each(|(byte, tag)| *byte = tag);
    owner
}

/// Reports whether the claim of this owner has slots.
pub(crate) fn has_slots(owner: [u8; 16]) -> bool {
    owner.starts_with(&SLOTS_TAG)
}

/// Returns the start of the IDs of the records under a claim with this stored value.
pub(super) fn stamp(claim: &[u8]) -> String {
    format!("{:.16}{STAMP_END}", crypto::sha256_hex(claim))
}

/// Reports whether a storage key is that of a record. The parts of a record do not count, because
/// they have no effect without the record.
pub(crate) fn is_record(key: &str) -> bool {
    key.strip_prefix(FOLDER).is_some_and(|id| !id.contains('/'))
}

/// Reports whether a storage key is that of a record which is valid only under one claim.
pub(crate) fn is_stamped(key: &str) -> bool {
    is_record(key) && key.contains(STAMP_END)
}

/// Reports whether a storage key is that of a journal record from before the stored `claim`.
///
/// Without a stored claim, no record is outdated. So code that deletes the claim, or copies the
/// entries without it, must drop the outdated records first.
pub fn is_outdated(key: &str, claim: Option<&[u8]>) -> bool {
    // A scan of a damaged storage returns a corrupt claim as an empty value.
    let claim = claim.filter(|claim| !claim.is_empty());

    // `key("")` is `core/journal/<stamp>_`, with which each stamped record of this claim begins.
    is_stamped(key)
        && claim.is_some_and(|claim| !key.starts_with(&RecordNames::slots(claim).key("")))
}

/// Reports whether a storage key is that of a conditional record.
pub(super) fn is_conditional(key: &str) -> bool {
    key.ends_with(CONDITIONAL)
}
