//! Limits on the numbers of configuration files, stanzas and names.

/// Maximum number of files in a configuration folder.
pub const FILES_MAX: usize = 1000;

/// Maximum number of seal stanzas.
pub const SEALS_MAX: usize = 3;

/// Maximum number of times that a configuration is read again to find its next problem.
pub(crate) const PROBLEMS_MAX: usize = 100;

/// Maximum number of names in `ignored_request_parameters`.
pub(crate) const IGNORED_PARAMETERS_MAX: usize = 100;

/// Maximum length of a name in `ignored_request_parameters`.
pub(crate) const PARAMETER_NAME_BYTES_MAX: usize = 128;
