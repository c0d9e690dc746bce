//! Work that the node must do between two attempts of a request.
//!
//! A handler that needs such work returns [`Error::needs`]. The node discards the handler's writes,
//! does the work, and runs the request again. `pipeline/src/rerun.rs` lists all prerequisites.

use std::any::Any;

use async_trait::async_trait;

use crate::{Error, Result, View};

/// The prerequisite of a handler after a step without a time limit: the node must check the token,
/// its policies and the time again.
#[derive(Debug)]
pub struct Reauthorization;

/// A write that needs a commit of its own. The prerequisite has the type `Arc<dyn EarlyWrite>`.
///
/// The write must be idempotent and invisible to clients, because the request can still fail.
#[async_trait]
pub trait EarlyWrite: Send + Sync {
    /// Writes to the view of the handler's mount.
    async fn write(&self, view: &dyn View) -> Result<()>;
}

#[derive(Debug, thiserror::Error)]
#[error("the request has a prerequisite")]
struct Prerequisite(Box<dyn Any + Send + Sync>);

impl Error {
    /// Ends an attempt that needs other work first. Outside the request pipeline, this is an
    /// ordinary temporary failure.
    pub fn needs(prerequisite: impl Any + Send + Sync) -> Self {
        Self::unavailable("retry the request", Prerequisite(Box::new(prerequisite)))
    }

    /// Returns the prerequisite of this error or of an error that it wraps, if it has the type `T`.
    pub fn prerequisite<T: Any>(&self) -> Option<&T> {
        self.chain::<Prerequisite>().next()?.0.downcast_ref()
    }
}
