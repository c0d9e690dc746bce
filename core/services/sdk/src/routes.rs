//! The declaration of an engine's endpoints and tasks.

use std::{pin::Pin, time::Duration};

use logical::{BackgroundCall, Data, LeaseCall, LeaseTerms, Pattern, Result};

mod endpoint;
mod route;

pub use self::endpoint::Endpoint;
pub(crate) use self::route::Route;
use crate::{Engine, Record, decode};

pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

/// An async function `fn(&E, C, I) -> Result<O>`, where `C` is a context and `I` the input.
pub trait Handler<'a, E: 'a, C, I, O>: Send + Sync + 'static {
    /// The future that the function returns.
    type Future: Future<Output = Result<O>> + Send + 'a;

    /// Calls the function.
    fn call(&self, engine: &'a E, context: C, input: I) -> Self::Future;
}

impl<'a, E: 'a, C, I, O, F, R> Handler<'a, E, C, I, O> for F
where
    F: Fn(&'a E, C, I) -> R + Send + Sync + 'static,
    R: Future<Output = Result<O>> + Send + 'a,
{
    type Future = R;

    fn call(&self, engine: &'a E, context: C, input: I) -> R {
        self(engine, context, input)
    }
}

/// Keeps a handler for the life of the process, so that an async block can call it by reference. A
/// block that captured the handler's future instead would be twice as large, and would copy that
/// future.
pub(crate) fn leak<H: 'static>(handler: H) -> &'static H {
    Box::leak(Box::new(handler))
}

type RunTask<E> =
    dyn for<'a> Fn(&'a E, BackgroundCall<'a>, &[u8]) -> BoxFuture<'a, ()> + Send + Sync;

/// The methods of a [`Leased`](crate::Leased) type as function pointers.
pub(crate) struct LeaseKind<E> {
    pub(crate) name: &'static str,
    pub(crate) survivor: Option<&'static str>,
    pub(crate) destination: fn(&Data) -> Result<String>,
    pub(crate) renew: for<'a> fn(&'a E, LeaseCall<'a>, Duration) -> BoxFuture<'a, LeaseTerms>,
    pub(crate) revoke: for<'a> fn(&'a E, LeaseCall<'a>) -> BoxFuture<'a, ()>,
}

/// The endpoints, tasks and kinds of leases of the engine `E`.
pub struct Routes<E> {
    pub(crate) endpoints: Vec<Endpoint<E>>,
    pub(crate) leases: Vec<LeaseKind<E>>,
    pub(crate) task: Option<Box<RunTask<E>>>,
    /// Whether the engine has no tasks that change other systems.
    pub(crate) has_internal_tasks: bool,
}

impl<E: Engine> Routes<E> {
    /// Collects the declarations of the engine.
    pub(crate) fn of_engine() -> Self {
        let mut routes = Self {
            endpoints: Vec::new(),
            leases: Vec::new(),
            task: None,
            has_internal_tasks: true,
        };
        E::routes(&mut routes);
        routes.endpoints.iter_mut().for_each(Endpoint::finish);
        crate::twins::derive(&mut routes.endpoints);
        routes
    }

    /// Adds an endpoint that requires a token. `help` says what it does.
    ///
    /// In `pattern`, `:name` matches one segment and `:name*` any number of segments. The handlers
    /// get them as the parameter `name`.
    pub fn at(&mut self, pattern: &'static str, help: &'static str) -> &mut Endpoint<E> {
        self.endpoints.push_mut(Endpoint::new(Pattern(pattern), help))
    }

    /// Sets the handler of the tasks that [`add_task`](crate::add_task) stores. `T` is usually an
    /// enum. After a failover a task runs twice, a minute apart, so it must be idempotent.
    ///
    /// This marks the engine as one that changes other systems. A test copy of a cluster suspends
    /// the engine's tasks, its periodic work, and the renewal and revocation of its leases.
    pub fn task<T: Record, H>(&mut self, handler: H)
    where
        H: for<'a> Handler<'a, E, BackgroundCall<'a>, T, ()>,
    {
        self.task = Some(Box::new(move |engine, call, work| {
            let running = decode("task", work).map(|task| handler.call(engine, call, task));
            Box::pin(async move { running?.await })
        }));
        self.has_internal_tasks = false;
    }

    /// Sets the handler of tasks that change only the engine's part of the storage. They are not
    /// repeated after a failover.
    pub fn internal_task<T: Record, H>(&mut self, handler: H)
    where
        H: for<'a> Handler<'a, E, BackgroundCall<'a>, T, ()>,
    {
        self.task(handler);
        self.has_internal_tasks = true;
    }
}
