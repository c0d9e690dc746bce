//! Declaration of an endpoint: pattern, parameters and handlers.

use std::{future::Future, pin::Pin};

use policy::PathAuth;

use crate::{
    Call, EndpointInfo, Field, Fields, Operation, Response, Result, WriteTarget, pattern::Pattern,
};

/// Future that a request handler returns.
pub type HandlerFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// Handler of one operation, such as `|backend, call, fields| Box::pin(read(backend, call,
/// fields))`.
pub type Handler<B> = for<'a> fn(&'a B, Call<'a>, Fields) -> HandlerFuture<'a, Response>;

/// Callback that reports whether the target of a write exists.
pub type Exists<B> = for<'a> fn(&'a B, WriteTarget<'a>, Fields) -> HandlerFuture<'a, bool>;

/// An endpoint of the backend type `B`.
pub struct Path<B> {
    /// Pattern of the paths that the endpoint handles.
    pub(crate) pattern: Pattern,
    /// Parameters of the endpoint.
    pub fields: &'static [Field],
    /// Which token the endpoint requires.
    pub auth: PathAuth,
    /// Whether undeclared parameters are accepted as data, without a warning.
    pub free_form: bool,
    /// Whether names in the endpoint's path are case-insensitive.
    pub ignores_case: bool,
    /// Whether the endpoint takes a wrapping token (see [`EndpointInfo::takes_wrapping_token`]).
    pub takes_wrapping_token: bool,
    /// Help text of the endpoint, one sentence.
    pub help: &'static str,
    pub(crate) handlers: Vec<(Operation, Handler<B>)>,
    pub(crate) exists: Option<Exists<B>>,
}

impl<B> Path<B> {
    /// Creates an endpoint that requires a token and has no parameters or handlers yet.
    pub fn new(pattern: &'static str) -> Self {
        Self {
            pattern: Pattern(pattern),
            fields: &[],
            auth: PathAuth::Token,
            free_form: false,
            ignores_case: false,
            takes_wrapping_token: false,
            help: "",
            handlers: Vec::new(),
            exists: None,
        }
    }

    /// Sets the parameters of the endpoint.
    #[must_use]
    pub fn fields(mut self, fields: &'static [Field]) -> Self {
        self.fields = fields;
        self
    }

    /// Sets which token the endpoint requires.
    #[must_use]
    pub fn auth(mut self, auth: PathAuth) -> Self {
        self.auth = auth;
        self
    }

    /// Makes the endpoint accept undeclared request parameters as data.
    #[must_use]
    pub fn free_form(mut self) -> Self {
        self.free_form = true;
        self
    }

    /// Marks an endpoint that ignores the case of the names in its path.
    #[must_use]
    pub fn ignoring_case(mut self) -> Self {
        self.ignores_case = true;
        self
    }

    /// Marks an endpoint that takes a wrapping token. The node validates the wrapping token before
    /// it calls the handler.
    #[must_use]
    pub fn taking_wrapping_token(mut self) -> Self {
        self.takes_wrapping_token = true;
        self
    }

    /// Sets the help text of the endpoint.
    #[must_use]
    pub fn help(mut self, help: &'static str) -> Self {
        self.help = help;
        self
    }

    /// Adds a handler for one operation of the endpoint. A handler for `Update` also handles
    /// `Create`, unless `Create` has its own handler.
    #[must_use]
    pub fn on(mut self, operation: Operation, handler: Handler<B>) -> Self {
        self.handlers.push((operation, handler));
        self
    }

    /// Sets the callback that reports whether a write's target exists, which distinguishes create
    /// from update.
    #[must_use]
    pub fn exists(mut self, exists: Exists<B>) -> Self {
        self.exists = Some(exists);
        self
    }

    /// Returns the properties of the endpoint.
    pub(crate) fn info(&self) -> EndpointInfo {
        EndpointInfo {
            auth: self.auth,
            fields: self.fields,
            ignores_case: self.ignores_case,
            takes_wrapping_token: self.takes_wrapping_token,
            ..EndpointInfo::default()
        }
    }

    /// Returns the endpoint's handler for an operation.
    pub(crate) fn handler(&self, operation: Operation) -> Option<Handler<B>> {
        let find = |want| self.handlers.iter().find(|(op, _)| *op == want).map(|(_, h)| *h);
        match operation {
            Operation::Create => find(Operation::Create).or_else(|| find(Operation::Update)),
            other => find(other),
        }
    }
}
