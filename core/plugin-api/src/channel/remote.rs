//! An object of the other side, and the calls of its methods.

use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::{sync::oneshot, time::timeout};

use super::{
    Channel, Frame, TIMEOUT_MAX, interrupted, invalid,
    message::{Message, Received},
};
use crate::{ErrorKind, Op, Result};

/// Time for which a caller keeps waiting after the deadline. The other side's own error may arrive
/// in that time, and names the cause better than a timeout.
const GRACE: Duration = Duration::from_secs(1);

/// An object of the other side. Dropping this value releases it.
pub(super) struct Remote {
    channel: &'static Channel,
    pub(super) number: u64,
}

/// A call that was sent. Dropping it before the answer cancels it.
pub(super) struct Pending {
    channel: &'static Channel,
    call: u64,
    answer: oneshot::Receiver<Result<Received>>,
}

// === impl Remote ===

impl Remote {
    pub(super) const fn new(channel: &'static Channel, number: u64) -> Self {
        Self { channel, number }
    }

    /// Calls a method that has a deadline.
    pub(super) async fn call(&self, method: &str, op: Op, arguments: Message) -> Result<Received> {
        let time = op.remaining();
        let pending = self.send(method, time, arguments);

        timeout(time.saturating_add(GRACE), pending).await.unwrap_or_else(|_elapsed| {
            Err(interrupted(
                ErrorKind::Timeout,
                format!("{method} got no answer within {time:.1?}"),
            ))
        })
    }

    /// Calls a method that has no deadline.
    pub(super) fn start(&self, method: &str, arguments: Message) -> Pending {
        self.send(method, TIMEOUT_MAX, arguments)
    }

    /// Calls an immediate method, which must answer before the delivery of the call returns.
    pub(super) fn call_now(&self, method: &str, arguments: Message) -> Result<Received> {
        let answer = self.start(method, arguments).answer.try_recv();
        answer.map_err(|_| invalid(&format!("{method} must answer at once")))?
    }

    /// Registers a call as waiting, and then delivers it. The answer may arrive during the
    /// delivery.
    fn send(&self, method: &str, timeout: Duration, arguments: Message) -> Pending {
        let channel = self.channel;
        let (caller, answer) = oneshot::channel();

        let mut state = channel.state();
        let call = state.next_number();
        // This check holds the lock, so `close` either comes first or finds the waiting call.
        match channel.closed.get() {
            Some(error) => drop(caller.send(Err(error.clone()))),
            None => drop(state.waiting.insert(call, caller)),
        }
        drop(state);

        let method = method.to_owned();
        let body = channel.export(arguments);
        channel.send(Frame::Call { call, object: self.number, method, timeout, body });
        Pending { channel, call, answer }
    }
}

impl Drop for Remote {
    fn drop(&mut self) {
        self.channel.send(Frame::Release { object: self.number });
    }
}

// === impl Pending ===

impl Future for Pending {
    type Output = Result<Received>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = Pin::new(&mut self.answer).poll(context);
        answer.map(|answer| answer.map_err(|_| invalid("a call was lost"))?)
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let waiting = self.channel.state().waiting.remove(&self.call);
        if waiting.is_some() {
            self.channel.send(Frame::Cancel { call: self.call });
        }
    }
}
