//! Interface between the HTTP layer and the request pipeline, so that tests can replace the
//! pipeline.

use std::pin::Pin;

use logical::{Request, Response, Result};
use node::Node;

/// A request that is being handled.
pub(crate) type ResponseFuture<'a> = Pin<Box<dyn Future<Output = Result<Response>> + Send + 'a>>;

/// Handles client requests. [`Node`] is the only implementation outside tests.
pub(crate) trait RequestHandler: Send + Sync {
    /// Handles a request and returns its response.
    fn handle(&self, request: Request) -> ResponseFuture<'_>;
}

impl RequestHandler for Node {
    fn handle(&self, request: Request) -> ResponseFuture<'_> {
        Self::handle(self, request)
    }
}
