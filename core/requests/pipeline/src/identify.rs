//! The stage `identify`: looks up the token that a client has sent to this cluster.

use access::namespace_of_token;
use activation::Active;
use barrier::Transaction;
use logical::Result;

use crate::stages::{Identified, Routed};

/// Looks up the token of a request. The identity is `None` without a valid token, or if the token
/// may not be used in this namespace or from the client's address.
pub(super) async fn identify_client<'r>(
    active: &Active,
    routed: Routed<'r>,
    transaction: &Transaction,
) -> Result<Identified<'r>> {
    let now = active.clock.now();
    let Some(sent) = &routed.request.token else {
        return Ok(Identified { routed, identity: None, acl: None, now });
    };

    let identity = {
        // A wrapping token in JWT format contains the actual token.
        let inside_jwt = if routed.takes_wrapping_token() {
            routed.namespace.access.wrapping.token_in_jwt(sent.expose()).await
        } else {
            None
        };
        let token = inside_jwt.as_ref().unwrap_or(sent).expose();

        match namespace_of_token(token).and_then(|id| routed.namespace.home(&id)) {
            // Only the transaction of a standby has a read set. A standby must know all keys on
            // which its answer depends, so it does not use the cache of tokens.
            Some(home) if transaction.read_set().is_some() => {
                let view = home.view(transaction);
                Box::pin(home.access.tokens.identify_from_storage(&view, token, now)).await?
            }
            Some(home) => home.access.tokens.identify(&home.view(transaction), token, now).await?,
            None => None,
        }
    };

    let address = routed.request.peer.address.ip();
    let identity = identity.filter(|identity| identity.allows(address));
    Ok(Identified { routed, identity, acl: None, now })
}
