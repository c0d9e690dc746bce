//! Changes between the states of a node: uninitialized, sealed, standby and active.
//!
//! `init` creates the keys, and `unseal` opens and closes the barrier. `leadership` decides when the
//! node becomes active, and `turn` keeps it from disturbing a node with another lock.
//! `activation` loads its state and starts the background workers. `reopen`
//! loads the state again after the storage has failed to confirm a write. `seals` and
//! `audit_stanzas` apply changes of the configuration. `self_init` is an initialization that also
//! configures the server. `peer_unseal` gets the root key from the active node.

mod activation;
mod audit_stanzas;
mod checks;
pub(crate) mod hold;
pub(crate) mod independent_seal;
mod init;
mod leadership;
mod peer_unseal;
mod read_ahead;
mod reopen;
pub(crate) mod restore;
mod seals;
pub(crate) mod self_init;
mod turn;
mod unseal;
