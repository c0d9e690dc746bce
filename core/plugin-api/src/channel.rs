//! Calls of objects on the other side of the C ABI, in both directions.
//!
//! The function tables carry the calls that every plugin has. The interfaces of a clustered backend
//! are larger, and call each other. So they share one function per side, which delivers a [`Frame`].
//! The server and the plugin each have a [`Channel`], and run the same code. The header documents
//! the objects and their methods.
//!
//! - `message.rs`: arguments and results. `remote.rs`: an object of the other side, and its calls.
//! - `provider.rs`, `clustered.rs`, `entries.rs`, `transport.rs`: for each interface, the proxy that
//!   sends its calls, and the object that answers them. `runtime.rs`: the runtime of a plugin.
//!
//! A method is *immediate* if it answers before the delivery of its call returns. Such methods
//! implement the trait methods that are not `async`.

use std::{
    collections::HashMap,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak},
    time::Duration,
};

use tokio::{runtime::Handle, sync::oneshot};

use self::{
    message::{Message, Received},
    remote::Remote,
};
use crate::{Bytes, Error, ErrorKind, Op, Opened, Provider, Result};

mod clustered;
mod entries;
#[cfg(fuzzing)]
pub mod fuzz;
mod message;
mod provider;
mod remote;
mod runtime;
#[cfg(test)]
mod tests;
mod transport;

pub use self::provider::{Instances, RemoteBackend, RemoteProvider};
pub(crate) use self::runtime::PluginRuntime;

/// Number of the plugin's provider. All other objects get their numbers when they are sent.
const PROVIDER: u64 = 0;
/// Longest timeout of a call. It keeps the sum with the present time in range.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

/// A message between the two sides. Calls and objects are identified by numbers.
pub(crate) enum Frame {
    Call {
        call: u64,
        object: u64,
        method: String,
        timeout: Duration,
        body: Body,
    },
    Answer {
        call: u64,
        result: Result<Body>,
    },
    /// The caller no longer waits for the answer.
    Cancel {
        call: u64,
    },
    /// The sender will not call this object of the receiver again.
    Release {
        object: u64,
    },
}

/// The arguments or the result of a call.
#[derive(Default)]
pub(crate) struct Body {
    pub(crate) json: Bytes,
    pub(crate) blobs: Vec<Bytes>,
    /// Numbers of objects of the sender. The receiver releases each one.
    pub(crate) objects: Vec<u64>,
}

/// An object that the other side can call.
trait Object: Send + Sync {
    /// Starts a method. Must not wait for other calls, because it runs on the caller's thread.
    fn call(self: Arc<Self>, method: &str, op: Op, arguments: Received) -> Result<Reply>;

    /// Returns the storage and the HA lock, if this object is an open backend.
    fn opened(&self) -> Option<Opened> {
        None
    }
}

/// The result of a method.
enum Reply {
    /// An immediate method answers before the delivery of its call returns.
    Now(Message),
    /// The method continues as a task, and answers when this future ends.
    Later(Pin<Box<dyn Future<Output = Result<Message>> + Send>>),
}

/// One side's end of the channel between the server and a plugin. It lives until the process ends.
pub struct Channel {
    /// The function that passes a frame to the other side. It is set when the sides connect.
    deliver: OnceLock<Box<dyn Fn(Frame) + Send + Sync>>,
    /// The runtime on the plugin's side. On the server's side it is empty, and each object uses the
    /// runtime of the task that has sent the object.
    runtime: Weak<PluginRuntime>,
    /// The error of all calls, once this side has closed the channel.
    closed: OnceLock<Error>,
    /// Makes the error text of the other side safe for the log.
    pub(crate) read_error: fn(&[u8]) -> String,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last number of an object or a call of this side.
    last_number: u64,
    /// The objects of this side that the other side may call, by their numbers.
    objects: HashMap<u64, Exported>,
    /// Calls of this side that wait for their answers.
    waiting: HashMap<u64, oneshot::Sender<Result<Received>>>,
    /// Calls of the other side that are running. Dropping the sender cancels one.
    running: HashMap<u64, oneshot::Sender<()>>,
}

/// An object that the other side may call, with the runtime in which its methods run.
#[derive(Clone)]
struct Exported {
    object: Arc<dyn Object>,
    runtime: Option<Handle>,
}

/// A running call from the other side. Dropping this value sends the answer, so each call is
/// answered exactly once. Without a result, as after a panic, the answer is an error.
struct Running {
    channel: &'static Channel,
    call: u64,
    result: Option<Result<Message>>,
}

// === impl Reply ===

impl Reply {
    fn later(work: impl Future<Output = Result<Message>> + Send + 'static) -> Self {
        Self::Later(Box::pin(work))
    }
}

// === impl Channel ===

impl Channel {
    /// Creates the server's end.
    pub fn of_server(read_error: fn(&[u8]) -> String) -> &'static Self {
        Self::leak(Weak::new(), read_error)
    }

    /// Creates the plugin's end. It keeps the runtime until the server releases the provider.
    pub(crate) fn of_plugin(
        provider: &'static dyn Provider,
        runtime: Arc<PluginRuntime>,
    ) -> &'static Self {
        let read_error = |text: &[u8]| String::from_utf8_lossy(text).into_owned();
        let channel = Self::leak(Arc::downgrade(&runtime), read_error);

        let handle = runtime.handle.clone();
        let object = Arc::new(provider::ProviderObject { provider, _runtime: runtime });
        channel.state().objects.insert(PROVIDER, Exported { object, runtime: Some(handle) });
        channel
    }

    fn leak(runtime: Weak<PluginRuntime>, read_error: fn(&[u8]) -> String) -> &'static Self {
        Box::leak(Box::new(Self {
            deliver: OnceLock::new(),
            runtime,
            closed: OnceLock::new(),
            read_error,
            state: Mutex::default(),
        }))
    }

    /// Ends all calls with an error, and releases all objects of this side. From now on, no frame
    /// passes in either direction, so a clustered backend loses its connections to the other nodes.
    pub fn close(&self, error: &Error) {
        self.closed.get_or_init(|| error.clone());
        let State { objects, waiting, .. } = mem::take(&mut *self.state());

        for caller in waiting.into_values() {
            drop(caller.send(Err(error.clone().maybe_applied())));
        }
        objects.into_values().for_each(Exported::release);
    }

    /// Sets the function that delivers frames to the other side. Only the first call counts.
    pub(crate) fn send_through(&self, deliver: impl Fn(Frame) + Send + Sync + 'static) {
        self.deliver.get_or_init(|| Box::new(deliver));
    }

    /// Returns the storage and the HA lock of an object of this side.
    pub(crate) fn opened(&self, object: u64) -> Result<Opened> {
        self.find(object)?.object.opened().ok_or_else(|| invalid("the object is no storage"))
    }

    /// Handles a frame of the other side.
    ///
    /// Sending a frame or dropping an object can deliver further frames on this thread. So the
    /// state is never locked while either happens.
    pub(crate) fn receive(&'static self, frame: Frame) {
        if self.closed.get().is_some() {
            return;
        }

        match frame {
            Frame::Call { call, object, method, timeout, body } => {
                let running = Running { channel: self, call, result: None };
                let op = Op::within(timeout.min(TIMEOUT_MAX));
                self.run(running, object, &method, op, self.import(body));
            }
            Frame::Answer { call, result } => {
                // If nobody waits any more, dropping the result releases its objects.
                let result = result.map(|body| self.import(body));
                let waiting = self.state().waiting.remove(&call);
                drop(waiting.map(|caller| caller.send(result)));
            }
            Frame::Cancel { call } => {
                let running = self.state().running.remove(&call);
                drop(running);
            }
            Frame::Release { object } => {
                let released = self.state().objects.remove(&object);
                if let Some(exported) = released {
                    exported.release();
                }
            }
        }
    }

    /// Runs an immediate method on this thread, and any other in the runtime of its object.
    fn run(&self, running: Running, object: u64, method: &str, op: Op, arguments: Received) {
        let Exported { object, runtime } = match self.find(object) {
            Ok(exported) => exported,
            Err(error) => return running.answer(Err(error)),
        };

        let _context = runtime.as_ref().map(Handle::enter);
        let start = AssertUnwindSafe(|| object.call(method, op, arguments));
        let work = match catch_unwind(start) {
            Ok(Ok(Reply::Later(work))) => work,
            Ok(Ok(Reply::Now(message))) => return running.answer(Ok(message)),
            Ok(Err(error)) => return running.answer(Err(error)),
            // Dropping `running` answers the call with an error.
            Err(_panic) => return,
        };
        let Some(runtime) = &runtime else {
            return running.answer(Err(invalid("the object has no runtime")));
        };

        let (cancel, cancelled) = oneshot::channel();
        self.state().running.insert(running.call, cancel);

        runtime.spawn(async move {
            let result = tokio::select! {
                biased;
                result = work => result,
                _ = cancelled => Err(interrupted(ErrorKind::Cancelled, "the call was cancelled")),
            };
            running.answer(result);
        });
    }

    fn find(&self, object: u64) -> Result<Exported> {
        let found = self.state().objects.get(&object).cloned();
        found.ok_or_else(|| invalid("there is no such object"))
    }

    /// Delivers a frame to the other side on this thread. Does nothing if the channel is closed or
    /// not connected.
    pub(crate) fn send(&self, frame: Frame) {
        if self.closed.get().is_none()
            && let Some(deliver) = self.deliver.get()
        {
            deliver(frame);
        }
    }

    /// Converts an outgoing message to a body. Registers each of its objects under a new number, by
    /// which the other side can call the object.
    fn export(&self, message: Message) -> Body {
        let Message { json, blobs, objects } = message;
        if objects.is_empty() || self.closed.get().is_some() {
            return Body { json, blobs, objects: Vec::new() };
        }

        let own_runtime = self.runtime.upgrade().map(|runtime| runtime.handle.clone());
        let runtime = own_runtime.or_else(|| Handle::try_current().ok());
        let number_of = |object| {
            let mut state = self.state();
            let number = state.next_number();
            state.objects.insert(number, Exported { object, runtime: runtime.clone() });
            number
        };
        Body { json, blobs, objects: objects.into_iter().map(number_of).collect() }
    }

    /// Converts an incoming body to a message, with a proxy for each of its objects.
    fn import(&'static self, body: Body) -> Received {
        let objects = body.objects.into_iter().map(|number| Remote::new(self, number));
        Received { json: body.json, blobs: body.blobs.into(), objects: objects.collect() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// === impl State ===

impl State {
    const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

// === impl Exported ===

impl Exported {
    /// Drops the object within its runtime, because its destructor may start a task.
    fn release(self) {
        let _context = self.runtime.as_ref().map(Handle::enter);
        drop(self.object);
    }
}

// === impl Running ===

impl Running {
    /// Sends the answer, by storing the result and dropping `self`.
    fn answer(mut self, result: Result<Message>) {
        self.result = Some(result);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let Self { channel, call, .. } = *self;
        let cancel = channel.state().running.remove(&call);
        drop(cancel);

        // The panic hook has logged the location. The payload may contain a secret.
        let unanswered =
            || Err(interrupted(ErrorKind::Panicked, "the call ended without a result"));
        let result = self.result.take().unwrap_or_else(unanswered);
        channel.send(Frame::Answer { call, result: result.map(|message| channel.export(message)) });
    }
}

/// Returns the error of a call that may have done a part of its work.
fn interrupted(kind: ErrorKind, message: impl Into<String>) -> Error {
    Error::new(kind, message).maybe_applied()
}

/// Returns the error for a frame that breaks the rules of the header.
pub(crate) fn invalid(cause: &str) -> Error {
    let message = format!("a message between the server and its plugin is invalid: {cause}");
    Error::new(ErrorKind::Internal, message)
}
