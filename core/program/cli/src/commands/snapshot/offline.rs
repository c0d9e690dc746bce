//! `operator snapshot restore -config`: restores a snapshot into the storage of stopped servers.

use terminal::{
    args::Args,
    failure::{Failure, Outcome},
    flags::{Flag, FlagType},
};

pub(super) const CONFIG: Flag = Flag::new(
    &["config"],
    FlagType::Text,
    "Restore offline, into the storage backend of this server configuration.",
);

pub(super) fn restore(_args: &Args) -> Outcome {
    Err(Failure::local("-config is not supported yet"))
}
