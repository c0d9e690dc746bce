//! What a handler knows about its request.

use std::{ops::Deref, panic::Location, sync::Arc};

use fair::Tenant;
use logical::{Call, LoginRenewal, Memo, Result};
use serde_json::Value;

use crate::slow::{self, Queue, Requester};

/// The context of a handler. It dereferences to the [`Call`], which has the request, the caller, the
/// time and the view of the storage.
///
/// A conflict with another request runs the handler again. So slow work goes through
/// [`compute`](Self::compute) or [`once`](Self::once), which keep their results.
#[derive(Clone, Copy)]
pub struct Context<'a, C = Call<'a>> {
    call: C,
    memo: &'a Memo,
    queue: &'a Queue,
    /// Whether slow work is useless once the client has left.
    pub(crate) needs_client: bool,
    /// Generates the schema of the handler's parameters.
    pub(crate) input: fn() -> Value,
}

/// The context of the renewal of a login's token.
pub type Renewal<'a> = Context<'a, LoginRenewal<'a>>;

impl<'a, C> Context<'a, C> {
    pub(crate) fn new(call: C, memo: &'a Memo, queue: &'a Queue) -> Self {
        Self { call, memo, queue, needs_client: false, input: Value::default }
    }

    /// Awaits a call that reads from another system, such as the check of a password by a
    /// directory. Fails after 30 s, or if too many requests of the mount wait for such calls.
    ///
    /// A repeated handler gets the first result or error if its `input` is equal, and `call` is not
    /// awaited. A change of another system belongs into a task ([`add_task`](crate::add_task)).
    #[track_caller]
    pub fn once<I, T, F>(
        &self,
        input: I,
        call: F,
    ) -> impl Future<Output = Result<Arc<T>>> + Send + use<'a, C, I, T, F>
    where
        I: PartialEq + Send + Sync + 'static,
        T: Send + Sync + 'static,
        F: Future<Output = Result<T>> + Send,
    {
        self.once_at("", input, call)
    }

    /// Works like [`once`](Self::once) for a mount that calls several systems. Each `destination` has
    /// its own limit of waiting requests, so one that hangs does not block the others.
    #[track_caller]
    pub fn once_at<I, T, F>(
        &self,
        destination: &str,
        input: I,
        call: F,
    ) -> impl Future<Output = Result<Arc<T>>> + Send + use<'a, C, I, T, F>
    where
        I: PartialEq + Send + Sync + 'static,
        T: Send + Sync + 'static,
        F: Future<Output = Result<T>> + Send,
    {
        let call = self.queue.call(destination.to_owned(), call);
        // The place of the call in the source code keeps different calls with equal inputs apart.
        slow::remember(self.memo, (Location::caller(), input), call)
    }
}

impl<'a> Context<'a> {
    /// Runs work that needs the processor for long, such as a password hash or an RSA signature, on
    /// a separate thread. Fails with the code `Unavailable` if too many requests of the mount wait
    /// for such work. A login, or a request that writes nothing, also fails if its client leaves
    /// before the work starts.
    ///
    /// A repeated handler gets the first result if its `input` is equal. So `input` must contain
    /// everything that the result depends on.
    #[track_caller]
    pub fn compute<I, T>(
        &self,
        input: I,
        work: fn(&I) -> Result<T>,
    ) -> impl Future<Output = Result<Arc<T>>> + Send + use<'a, I, T>
    where
        I: PartialEq + Send + Sync + 'static,
        T: Send + Sync + 'static,
    {
        let input = Arc::new(input);
        let key = (Location::caller(), Arc::clone(&input));
        slow::remember(self.memo, key, self.queue.compute(self.requester(), move || work(&input)))
    }

    /// Runs the generation of an RSA key like [`compute`](Self::compute), but with its own queue and
    /// threads. It can take seconds, and other slow work must not wait for it.
    #[track_caller]
    pub fn generate_rsa<I, T>(
        &self,
        input: I,
        work: fn(&I) -> Result<T>,
    ) -> impl Future<Output = Result<Arc<T>>> + Send + use<'a, I, T>
    where
        I: PartialEq + Send + Sync + 'static,
        T: Send + Sync + 'static,
    {
        let input = Arc::new(input);
        let key = (Location::caller(), Arc::clone(&input));
        slow::remember(
            self.memo,
            key,
            self.queue.generate_rsa(self.requester(), move || work(&input)),
        )
    }

    /// Returns the tenant under which this request waits for a thread.
    fn requester(&self) -> Requester {
        // Requests without a token, such as OCSP requests, form a tenant of their own. So a flood
        // of them takes turns with the mount's other work.
        let mount = (&self.call.mount.uuid, self.call.caller.is_some());
        let tenant = Tenant::new(&self.call.request.namespace.uuid, mount);
        Requester { tenant, needs_client: self.needs_client }
    }
}

impl<C> Deref for Context<'_, C> {
    type Target = C;

    fn deref(&self) -> &C {
        &self.call
    }
}
