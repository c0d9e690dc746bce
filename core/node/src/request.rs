//! The path of a client request through an active node.
//!
//! `pipeline` runs the stages in order and retries after conflicts. `stages` has the type that each
//! stage produces. `execute` calls the backend, and `listing` applies policy rules to lists.
//! `headers` applies the header settings of a mount, and `help` answers requests for help.

mod execute;
mod headers;
mod help;
mod listing;
pub(crate) mod pipeline;
mod stages;
