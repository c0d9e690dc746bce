//! Lets a client ask its user before a dangerous change, without spending uses of a limited token.
//!
//! Clients use headers for this, because a parameter would affect policies and older servers.

use crate::{Call, Error, Result};

/// Header of a client that can ask its user, and then repeats the request without the header.
pub const CAN_CONFIRM_HEADER: &str = "x-strongroom-can-confirm";

/// Header of a request that only prepares a question, and is not worth a use of the token.
pub const PREVIEW_HEADER: &str = "x-strongroom-preview";

impl Call<'_> {
    /// Fails with the warning if the client can ask for a confirmation, unless a second request would
    /// spend another use of its token.
    pub fn confirm(&self, warning: &str) -> Result<()> {
        let is_unlimited = self.caller.is_some_and(|caller| caller.num_uses == 0);
        match is_unlimited && self.request.header(CAN_CONFIRM_HEADER).is_some() {
            true => Err(Error::invalid(format!("confirmation required: {warning}"))),
            false => Ok(()),
        }
    }
}
