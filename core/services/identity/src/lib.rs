//! Identity: entities with their aliases, groups, login MFA, and OpenID Connect. Each namespace has its own.
//!
//! Start with [`Identities`], which gives tokens the [`Profile`] of their entity. `entity.rs`,
//! `group.rs` and `members.rs` describe the stored records, and `endpoints` has the API.
//!
//! Every change takes effect with one commit of a few keys. Indexes that do not fit into this commit
//! are corrected by tasks, and readers do not depend on that.
//!
//! A commit *checks* the values that its transaction has read, and fails if one has changed. Reads
//! through a `PeekView` are not checked. After such a failure the request runs again, and only its
//! *memo* keeps values from the earlier attempt.

mod backend;
mod cache;
mod change;
mod choice;
mod chores;
mod endpoints;
mod entity;
mod epochs;
mod group;
mod identities;
pub mod import;
mod link;
mod members;
mod merge;
pub mod mfa;
mod names;
mod oidc;
mod profile;
mod spelling;
mod store;
mod successor;
mod tickets;

pub use crate::{
    backend::IdentityBackend,
    change::Change,
    choice::OtherEntity,
    entity::{Entity, EntityAlias},
    epochs::{ReadRestrictions, Restrictions},
    group::{Group, GroupAlias, GroupType},
    identities::{AuthMount, Identities, Mounts, Profiles, SecondaryAccessor},
    link::Link,
    oidc::config::default_issuer_user,
    profile::Profile,
};
