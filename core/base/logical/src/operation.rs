//! The operations that a request can ask for, such as read, update and list.

use serde::{Deserialize, Serialize};

/// The operation of a request.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// The request creates a new object. Requests arrive as `Update`. The pipeline changes them to
    /// `Create` if the backend reports that the target does not exist.
    Create,
    /// The request reads the object at its path.
    Read,
    /// The request creates or replaces the object at its path.
    Update,
    /// The request changes some fields of an existing object.
    Patch,
    /// The request deletes the object at its path.
    Delete,
    /// The request lists the direct children of a path.
    List,
    /// The request lists all descendants of a path.
    Scan,
    /// The request asks for the help text of a path.
    Help,
    /// The request asks only for the response headers.
    Header,
}

impl Operation {
    /// Returns the name of the operation in audit entries.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Read => "read",
            Self::Update => "update",
            Self::Patch => "patch",
            Self::Delete => "delete",
            Self::List => "list",
            Self::Scan => "scan",
            Self::Help => "help",
            Self::Header => "header",
        }
    }

    /// Reports whether the operation writes the request body. The path of such a request must not
    /// end in `/`.
    pub const fn writes(self) -> bool {
        matches!(self, Self::Create | Self::Update | Self::Patch)
    }

    /// Reports whether the client asks only for a response, and not for a change.
    pub const fn reads(self) -> bool {
        !self.writes() && !matches!(self, Self::Delete)
    }

    /// Reports whether the operation lists names. The path of such a request ends in `/`.
    pub const fn lists(self) -> bool {
        matches!(self, Self::List | Self::Scan)
    }
}
