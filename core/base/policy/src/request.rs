//! The parts of a request that policies check.

use std::time::Duration;

use serde_json::{Map, Value};

use crate::{Capability, ParameterConverter};

/// Authorization that an endpoint requires.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum PathAuth {
    /// The endpoint requires no token.
    None,
    /// The endpoint requires a token whose policies allow the request.
    #[default]
    Token,
    /// The endpoint requires a valid token, and its handler checks the policies for the paths on
    /// which it acts. A rule for the endpoint itself can deny or restrict requests.
    AnyToken,
    /// A token whose policies allow the request and grant the `sudo` capability.
    Sudo,
}

/// The parts of a request that policies check.
#[derive(Clone, Copy, Debug)]
pub struct AccessRequest<'a> {
    /// The request path below `/v1/`, such as `kv/a`. The path of a list ends in a slash.
    pub path: &'a str,
    /// The capability that the operation needs.
    pub capability: Capability,
    /// Authorization that the endpoint requires.
    pub auth: PathAuth,
    /// Parameters of the request, from its body and its query string.
    pub parameters: &'a Map<String, Value>,
    /// Converter of request parameters to the form that the endpoint uses.
    pub endpoint: &'a dyn ParameterConverter,
    /// The lifetime of the wrapping token, if the client asks for response wrapping.
    pub wrap_ttl: Option<Duration>,
}

/// The other paths that lead to the object of a request, as its endpoint declares them. Policies
/// check them too, so that no spelling evades a rule.
#[derive(Clone, Debug, Default)]
pub struct Spellings {
    /// Paths of other endpoints that reach the same object. No rule may deny one of them.
    pub twins: Vec<Twin>,
    /// For an endpoint that ignores case: the number of segments in the path of its mount. Case
    /// matters in these segments, but not in the later ones.
    pub ignores_case_after: Option<usize>,
    /// Whether `a/` never leads to the object `a`.
    pub keeps_final_slash: bool,
    /// For KV version 2: the number of segments in the path of the mount. The next segment names
    /// one of the [routes of a secret](crate::kv_path).
    pub kv_routes_after: Option<usize>,
}

/// The path of another endpoint that reaches the object of a request.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Twin {
    /// The path, with the name of the object.
    pub path: String,
    /// For an endpoint that a policy can deny without affecting its twins, such as an older one:
    /// the number of segments before the name of the object. A `deny` that names no further segment
    /// holds only for that endpoint.
    pub older_segments: Option<usize>,
    /// Index of the segment that names the endpoint in the requested path. A rule that spells out this
    /// segment can make an exception from a `deny` for the twin. `None` permits no exception.
    pub explicit_segment: Option<usize>,
    /// For a twin with the same handler, whose parameter constraints and wrapping limits hold too:
    /// the index of the segment that a rule must spell out to make an exception from them.
    pub exempting_segment: Option<usize>,
    /// The named segments of the requested path that the twin takes as parameters, with their
    /// values. If `role/a` has the twin `role` with a parameter `name`, this has `("name", "a")`.
    pub parameters: Vec<(&'static str, String)>,
    /// The named segments of the twin that the requested path takes as parameters. If `role` with
    /// `name=a` has the twin `role/a`, this has `name`.
    pub selectors: Vec<&'static str>,
    /// Whether the twin counts for [`Grant::controls_twins`](crate::Grant::controls_twins).
    pub is_protecting: bool,
}
