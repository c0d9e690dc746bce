//! What the tests of the import share: the two servers, a client, and the steps of a move.

mod api;
mod area;
mod destination;
mod journey;
mod seen;
mod vault;

pub(crate) use self::{
    api::Api,
    area::{Area, Areas, Unmovable, area},
    destination::{Destination, files},
    journey::{Source, check_import, check_unmovable},
    seen::Seen,
    vault::OldVault,
};

/// Text for secret values. No file of the destination and no output of the command may contain it.
pub(crate) const MARKER: &str = "plaintext-marker";
