//! Support for `operator import`: writes the records that the endpoints of this method cannot
//! create.

use sdk::{Data, Error, OldTokenParams, Result, TokenParams, View};

use crate::{
    login::Session,
    password::{COST_MIN, any_cost},
    users::{USERS, User},
};

/// Maximum cost that bcrypt defines.
const BCRYPT_COST_MAX: u32 = 31;

/// Creates a user with default settings and a bcrypt hash of any cost. `name` is in lower case.
pub fn user(view: &dyn View, name: &str, password_hash: &str) -> Result<()> {
    if !matches!(any_cost(password_hash), Some(COST_MIN..=BCRYPT_COST_MAX)) {
        return Err(Error::invalid("its password has no valid bcrypt hash; set a new password"));
    }

    let user = User {
        password_hash: password_hash.to_owned().into(),
        token: TokenParams::default(),
        old: OldTokenParams::default(),
    };
    USERS.put(view, name, &user)
}

/// Returns the data with which the token of a user can be renewed.
pub fn session(username: &str) -> Result<Data> {
    sdk::session_data(&Session { username: username.to_ascii_lowercase() })
}
