//! Writes the entries of one request or response to all devices.
//!
//! A request waits for each device. The exception is a stalled file: the request continues as soon
//! as another device has accepted its entry, and the entry for the file stays in its queue. A
//! standby continues in any case, because it can forward the request ([`OnStall`]).
//!
//! A file has *stalled* if one write has blocked for [`STALL_TIME`], for example on a pipe that
//! nobody reads.

use std::{future::poll_fn, io, pin::Pin, task::Poll, time::Duration};

use tokio::time::sleep;

use crate::{Device, device::STALL_TIME, open_device::OpenDevice};

/// Time for which the test of a new device waits for a stalled file.
const TEST_TIME_MAX: Duration = Duration::from_secs(10);

/// A running write, which returns whether the device has accepted the entry.
type Write<'a> = Pin<Box<dyn Future<Output = bool> + Send + 'a>>;

/// What a request does if a file has stalled, and no other device has accepted its entry.
#[derive(Clone, Copy, Eq, PartialEq)]
pub(crate) enum OnStall {
    Wait,
    /// The entry counts as not logged, although the file may still get it.
    Fail,
}

/// The results of the devices that have got their entry so far.
pub(crate) struct Delivery<'a> {
    request: &'a str,
    has_one_device: bool,
    on_stall: OnStall,
    is_accepted: bool,
    stalled: Vec<Write<'a>>,
}

impl<'a> Delivery<'a> {
    /// Begins the delivery for the request with this ID, to this number of devices.
    pub(crate) fn new(request: &'a str, devices: usize, on_stall: OnStall) -> Self {
        let has_one_device = devices == 1;
        Self { request, has_one_device, on_stall, is_accepted: false, stalled: Vec::new() }
    }

    /// Writes an entry to a device. Returns early if it stalls, unless the request must wait for it.
    pub(crate) async fn write(&mut self, opened: &'a OpenDevice, entry: Vec<u8>) {
        let request = self.request;
        if self.has_one_device && self.on_stall == OnStall::Wait {
            self.is_accepted = opened.write(&entry, request).await;
            return;
        }

        let mut write: Write<'a> = Box::pin(async move { opened.write(&entry, request).await });
        let result = Box::pin(unless_stalled(&*opened.device, STALL_TIME, &mut write)).await;
        match result {
            Some(is_accepted) => self.is_accepted |= is_accepted,
            None => self.stalled.push(write),
        }
    }

    /// Waits until a device has accepted its entry, or all have failed. Returns `true` in the first
    /// case. With [`OnStall::Fail`], a stalled file has failed.
    pub(crate) fn finish(mut self) -> impl Future<Output = bool> {
        poll_fn(move |context| {
            let Self { is_accepted, stalled, on_stall, .. } = &mut self;
            stalled.retain_mut(|write| {
                let result = write.as_mut().poll(context);
                *is_accepted |= result == Poll::Ready(true);
                result.is_pending()
            });

            match *is_accepted || stalled.is_empty() || *on_stall == OnStall::Fail {
                true => Poll::Ready(*is_accepted),
                false => Poll::Pending,
            }
        })
    }
}

/// Writes a test entry to a device that is not in use. Fails if the device stalls.
pub(crate) async fn write_test(device: &dyn Device, entry: &[u8]) -> io::Result<()> {
    let result = unless_stalled(device, TEST_TIME_MAX, device.write(entry)).await;
    result.unwrap_or_else(|| Err(crate::device::stalled()))
}

/// Waits for `work`. Returns `None` once a system call of the device has blocked for `limit`.
pub(crate) async fn unless_stalled<T>(
    device: &dyn Device,
    limit: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    let stall = async {
        while let Some(rest) = limit.checked_sub(device.busy_time()) {
            sleep(rest).await;
        }
    };

    tokio::select! {
        biased;
        result = work => Some(result),
        () = stall => None,
    }
}
