//! Support for `operator import`: creates the renewal data of imported tokens.

use sdk::{Data, Result};

use crate::login::Session;

/// Returns the data with which the token of a user can be renewed. `token` is the token of GitHub.
pub fn session(username: &str, token: &str) -> Result<Data> {
    sdk::session_data(&Session { username: username.to_owned(), token: token.to_owned().into() })
}
