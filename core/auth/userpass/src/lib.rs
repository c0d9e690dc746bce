//! The auth method `userpass`: logins with a user name and a password.
