//! The witness: a voter of a clustered storage that has no seal, and so is never unsealed.
//!
//! The storage replicates encrypted data to sealed nodes, and a sealed leader transfers its
//! leadership. So a witness only has to refuse everything that could give it a key.

use logical::{Code, Error, Result};

use crate::facts::Facts;

/// Reason why a witness cannot answer the challenge of a cluster, which needs the seal.
pub(crate) const NEEDS_CREDENTIAL: &str = "it joins only with a join token; run \"strongroom \
                                           operator setup -witness -join=JOIN_TOKEN\"";

/// Remedy on a witness whose only other voter is lost.
pub(crate) const TAKE_OVER: &str = "if it is lost, remove the key witness from this node's \
                                    configuration, add the seal stanza of the cluster if it has \
                                    one, restart and unseal the node, and run \"strongroom \
                                    operator raft take-over\"";

/// Fails on a witness. `consequence` completes the sentence "this node is a witness, so …".
pub fn refuse(facts: &Facts, consequence: &str) -> Result<()> {
    if facts.is_witness() {
        return Err(Error::invalid(format!("this node is a witness, so {consequence}")));
    }
    Ok(())
}

/// Returns the error for a request that needs an unsealed node. It has the code of a sealed node,
/// so that clients behind a load balancer try again.
pub fn serves_no_requests() -> Error {
    let text = "this node is a witness, so it serves no requests; send them to another node";
    Error::new(Code::Sealed, text)
}
