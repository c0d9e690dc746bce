//! Code that exists only for the files and the nodes of older releases.

pub(crate) mod empty_files;
pub(crate) mod older_peers;
