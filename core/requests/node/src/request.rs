//! The path of a client request through an active node.
//!
//! `pipeline` runs the stages in order and retries after conflicts. `stages` has the type that each
//! stage produces. `execute` calls the backend, and `listing` applies policy rules to lists.
//! `locate` finds the namespace, and `identity_change` commits the entity of a login.
//! `replica` has all that depends on the role in replication. `dr_secondary` limits the paths and
//! tokens of a DR secondary.
//! `standby` runs the same stages on a standby, for requests that write nothing.
//! `effects` audits what a handler does on other paths than its own.
//! `space` handles commits that are too large, or that a full storage refuses.
//! `external` calls plugins, and `undelivered` revokes their secrets that get no lease.
//! `revocation` waits for the leases below a revoked prefix.
//! `notices` warns of other clusters and of deletions that find nothing.
//! `quota_repair` finds the requests that no rate limit rejects.
//! `live_tokens` counts the tokens that outlive a password, a user or a role.
//! `login_names` checks and stores what a login reports about the names of its user.
//! `pause` makes requests wait during a change of the role in replication.
//! `wrapping` wraps responses, and `token_use` counts the uses of tokens.
//! `headers` applies the header settings of a mount, and `help` answers requests for help.
//! On a performance secondary, `placement` finds shared writes, and `forward` sends them to `remote`.

mod admission;
mod damage;
mod dr_secondary;
mod effects;
mod execute;
mod external;
mod forward;
mod headers;
mod help;
mod identity_change;
mod listing;
mod live_tokens;
pub(crate) mod locate;
mod login_names;
mod notices;
pub(crate) mod pause;
pub(crate) mod pipeline;
mod placement;
pub(crate) mod quota_repair;
pub(crate) mod remote;
mod replica;
mod revocation;
pub(crate) mod role;
pub(crate) mod rotation;
mod space;
pub(crate) mod stages;
pub(crate) mod standby;
mod token_use;
mod undelivered;
mod wrapping;
