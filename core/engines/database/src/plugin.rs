//! The types of databases that are built in.

/// The type of a database.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum Plugin {
    Postgresql,
    Mysql,
    /// MySQL with user names of at most 16 characters.
    MysqlLegacy,
}
