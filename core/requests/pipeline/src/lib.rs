//! The path of a client request through an active node.
//!
//! Start with `serve`, which lists the stages in order. `stages` has the type that each stage
//! produces, and `rerun` the reasons for another attempt. The large stages have their own modules:
//!
//! | Stage | Helpers |
//! |---|---|
//! | `locate` | `headers`, `superseded` |
//! | `identify` | `dr_secondary`, `remote` |
//! | `execute` | `help`, `listing`, `login`, `login_names`, `role`, `wrapping`, `warnings`, `rotation` |
//! | `commit` | `implied`, `space` |
//! | `complete` | `external`, `undelivered`, `revocation`, `forward` |
//!
//! `replica` has all that depends on the role in replication. On a performance secondary,
//! `placement` finds shared writes, and `forward` sends them to `remote` on the primary.
//! `standby` runs the stages on a standby, for requests that write nothing.

mod commit;
mod complete;
mod damage;
mod dr_secondary;
mod execute;
mod external;
mod forward;
mod headers;
mod help;
mod identify;
mod identity_change;
mod implied;
mod listing;
pub mod locate;
mod login;
mod login_names;
pub mod pause;
mod placement;
pub mod quota_repair;
pub mod remote;
mod replica;
mod rerun;
mod revocation;
pub mod role;
mod rotation;
pub mod serve;
mod space;
pub mod stages;
pub mod standby;
mod superseded;
mod undelivered;
mod warnings;
mod wrapping;
