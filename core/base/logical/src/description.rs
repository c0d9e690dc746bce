//! The description of a backend's endpoints, from which help texts and OpenAPI documents are made.

use policy::PathAuth;
use serde_json::Value;

use crate::{BinaryBody, Flag, Operation, Pattern, Writes};

/// The description of a backend.
#[derive(Clone, Debug, Default)]
pub struct BackendDescription {
    /// What the backend does, in a few sentences.
    pub help: &'static str,
    /// The endpoints, in the order in which their patterns are tried.
    pub endpoints: Vec<EndpointDescription>,
}

/// The description of the paths that match one pattern.
#[derive(Clone, Debug)]
pub struct EndpointDescription {
    /// Pattern of the paths, relative to the mount.
    pub pattern: Pattern,
    /// What the endpoint does.
    pub help: &'static str,
    /// Where and how the server serves the endpoint.
    pub flags: &'static [Flag],
    /// Whether policies distinguish between creating and updating.
    pub distinguishes_create: bool,
    /// Whether the endpoint takes parameters of any name as data.
    pub is_free_form: bool,
    /// The binary request body that the endpoint takes instead of parameters.
    pub body: Option<BinaryBody>,
    /// Patterns of the endpoint's [twins](crate::Backend::twins), or `None` without a declaration.
    pub twins: Option<Vec<String>>,
    /// The operations that the endpoint supports.
    pub operations: Vec<OperationDescription>,
}

/// The description of one operation of an endpoint.
#[derive(Clone, Debug)]
pub struct OperationDescription {
    /// The operation. `Update` includes `Create`.
    pub operation: Operation,
    /// Which token the operation requires.
    pub auth: PathAuth,
    /// Which data the operation may change.
    pub writes: Writes,
    /// Whether a successful request returns a new token.
    pub is_login: bool,
    /// OpenAPI 3.0 schema of the parameters, including those in the path.
    pub input: Value,
    /// OpenAPI 3.0 schema of `data` in the response. `None` if the response has no data.
    pub output: Option<Value>,
}
