//! Lets a client ask its user before a dangerous change, without spending uses of a limited token.
//!
//! Clients use headers for this, because a parameter would affect policies and older servers.

use crate::{Call, Error, Result};

/// Header of a client that can ask its user, and then repeats the request without the header.
pub const CAN_CONFIRM_HEADER: &str = "x-strongroom-can-confirm";

/// Header of a request that only fetches facts for a question to the user. The node rejects such a
/// request instead of spending a use of a limited token.
pub const PREVIEW_HEADER: &str = "x-strongroom-preview";

impl Call<'_> {
    /// Lets the client ask its user before the request goes on.
    ///
    /// Fails with the warning if the client has sent [`CAN_CONFIRM_HEADER`]. Succeeds for a token
    /// with limited uses, because the repeated request would spend another use.
    pub fn confirm(&self, warning: &str) -> Result<()> {
        let is_unlimited = self.caller.is_some_and(|caller| caller.num_uses == 0);
        match is_unlimited && self.request.header(CAN_CONFIRM_HEADER).is_some() {
            true => Err(Error::invalid(format!("confirmation required: {warning}"))),
            false => Ok(()),
        }
    }
}
