//! Connects a [`Channel`] to the other side of the C ABI. The server uses this code too.
//!
//! A *port* is a C callback with its context pointer. Each side gives one to the other, and
//! receives all frames through it. This module converts between a [`Frame`] and the C struct
//! [`SrMessage`].

use std::{
    ffi::c_void,
    panic::{AssertUnwindSafe, catch_unwind},
    ptr,
    time::Duration,
};

use zeroize::Zeroizing;

use crate::{
    Bytes, Error, ErrorKind, Result,
    abi::{self, SrBytes, SrMessage, SrPort, struct_size},
    channel::{Body, Channel, Frame, invalid},
    native::arguments::{items, read},
};

/// Maximum number of byte strings in a message, and of objects.
const ITEMS_MAX: usize = 1 << 22;
/// Maximum size of all texts and byte strings in a message.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

const EMPTY: SrMessage = SrMessage {
    struct_size: struct_size::<SrMessage>(),
    kind: 0,
    call: 0,
    object: 0,
    timeout_ns: 0,
    error: abi::OK,
    flags: 0,
    method: SrBytes::EMPTY,
    json: SrBytes::EMPTY,
    blobs: ptr::null(),
    n_blobs: 0,
    objects: ptr::null(),
    n_objects: 0,
};

/// The port of the other side.
struct Peer {
    ctx: *mut c_void,
    deliver: unsafe extern "C" fn(*mut c_void, *const SrMessage),
}

// SAFETY: the header allows any thread to deliver messages, several at the same time.
unsafe impl Send for Peer {}
// SAFETY: as above.
unsafe impl Sync for Peer {}

/// Copies the parts of an incoming message. Fails once they exceed [`MESSAGE_BYTES_MAX`] in total.
struct Reader {
    bytes_left: usize,
}

// === impl Channel ===

impl Channel {
    /// Returns the port through which the other side reaches this channel. It is never freed.
    pub fn port(&'static self) -> *const SrPort {
        Box::into_raw(Box::new(SrPort {
            struct_size: struct_size::<SrPort>(),
            reserved: 0,
            ctx: ptr::from_ref(self).cast_mut().cast(),
            deliver: Some(deliver),
        }))
    }

    /// Sends all frames to this port of the other side. Returns `false` if it has no function.
    ///
    /// # Safety
    ///
    /// `port` is null or points to a port whose function can be called until the process ends.
    #[must_use]
    pub unsafe fn connect(&self, port: *const SrPort) -> bool {
        // SAFETY: the caller's promise.
        let Some(SrPort { ctx, deliver: Some(deliver), .. }) = (unsafe { read(port) }) else {
            return false;
        };

        let peer = Peer { ctx, deliver };
        self.send_through(move |frame| peer.send(&frame));
        true
    }

    /// Connects two channels of this process to each other.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn pair_with(&'static self, other: &'static Self) {
        // SAFETY: ports of channels, which are never freed.
        assert!(unsafe { self.connect(other.port()) && other.connect(self.port()) });
    }
}

// === sending ===

impl Peer {
    fn send(&self, frame: &Frame) {
        match *frame {
            Frame::Call { call, object, ref method, timeout, ref body } => {
                let timeout_ns = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX);
                let method = SrBytes::of(method.as_bytes());
                let head = SrMessage { kind: abi::CALL, call, object, timeout_ns, method, ..EMPTY };
                self.send_with_body(head, body);
            }
            Frame::Answer { call, result: Ok(ref body) } => {
                self.send_with_body(SrMessage { kind: abi::ANSWER, call, ..EMPTY }, body);
            }
            Frame::Answer { call, result: Err(ref error) } => self.send_message(&SrMessage {
                kind: abi::ANSWER,
                call,
                error: error.kind as i32,
                flags: super::answer::flags_of(error),
                json: SrBytes::of(error.message.as_bytes()),
                ..EMPTY
            }),
            Frame::Cancel { call } => {
                self.send_message(&SrMessage { kind: abi::CANCEL, call, ..EMPTY });
            }
            Frame::Release { object } => {
                self.send_message(&SrMessage { kind: abi::RELEASE, object, ..EMPTY });
            }
        }
    }

    /// Sends `head` with pointers to the parts of `body`. An empty array gets a null pointer.
    fn send_with_body(&self, head: SrMessage, body: &Body) {
        let blobs: Vec<_> = body.blobs.iter().map(|blob| SrBytes::of(blob)).collect();

        self.send_message(&SrMessage {
            json: SrBytes::of(&body.json),
            blobs: blobs.first().map_or(ptr::null(), |_| blobs.as_ptr()),
            n_blobs: blobs.len(),
            objects: body.objects.first().map_or(ptr::null(), |_| body.objects.as_ptr()),
            n_objects: body.objects.len(),
            ..head
        });
    }

    fn send_message(&self, message: &SrMessage) {
        // SAFETY: the port's function with its `ctx`, and a message that is valid until it returns.
        unsafe { (self.deliver)(self.ctx, message) };
    }
}

// === receiving ===

/// Receives a message from the other side. This is the callback of this side's port.
unsafe extern "C" fn deliver(ctx: *mut c_void, message: *const SrMessage) {
    // SAFETY: `ctx` comes from `Channel::port`, and channels are never freed.
    let Some(channel) = (unsafe { ctx.cast::<Channel>().as_ref() }) else { return };
    // SAFETY: the message is valid until this function returns.
    let Some(message) = (unsafe { read(message) }) else { return };

    // SAFETY: as above.
    let receive = || unsafe { receive(channel, &message) };
    // A panic must not reach the other side (R6 of the header).
    drop(catch_unwind(AssertUnwindSafe(receive)));
}

/// Passes a message to a channel. Unknown kinds are ignored.
///
/// # Safety
///
/// The pointers in `message` are valid during this function.
unsafe fn receive(channel: &'static Channel, message: &SrMessage) {
    let SrMessage { call, object, .. } = *message;
    let mut reader = Reader { bytes_left: MESSAGE_BYTES_MAX };

    // SAFETY: the caller's promise.
    unsafe {
        match message.kind {
            abi::CALL => match reader.call(message) {
                Ok(frame) => channel.receive(frame),
                Err(error) => {
                    release_objects(channel, message);
                    channel.send(Frame::Answer { call, result: Err(error) });
                }
            },
            abi::ANSWER => {
                let result = reader.result(channel, message);
                if result.is_err() {
                    release_objects(channel, message);
                }
                channel.receive(Frame::Answer { call, result });
            }
            abi::CANCEL => channel.receive(Frame::Cancel { call }),
            abi::RELEASE => channel.receive(Frame::Release { object }),
            _ => {}
        }
    }
}

/// Releases the objects of a rejected message. The sender would otherwise keep them for good.
///
/// # Safety
///
/// The pointers in `message` are valid during this function.
unsafe fn release_objects(channel: &Channel, message: &SrMessage) {
    // SAFETY: the caller's promise.
    let objects = unsafe { array(message.objects, message.n_objects, ITEMS_MAX) };

    for &object in objects.unwrap_or_default() {
        channel.send(Frame::Release { object });
    }
}

/// # Safety
///
/// In each method, the pointers in the argument are valid until the method returns.
impl Reader {
    unsafe fn call(&mut self, message: &SrMessage) -> Result<Frame> {
        // SAFETY: the caller's promise.
        unsafe {
            Ok(Frame::Call {
                call: message.call,
                object: message.object,
                method: String::from_utf8_lossy(&self.bytes(message.method)?).into_owned(),
                timeout: Duration::from_nanos(message.timeout_ns),
                body: self.body(message)?,
            })
        }
    }

    /// Reads an answer. In a failed answer, the field `json` contains the error text.
    unsafe fn result(&mut self, channel: &Channel, message: &SrMessage) -> Result<Body> {
        // SAFETY: the caller's promise.
        let body = unsafe { self.body(message) }.map_err(Error::maybe_applied)?;
        if message.error == abi::OK {
            return Ok(body);
        }

        let text = (channel.read_error)(&body.json);
        Err(Error {
            retryable: message.flags & abi::RETRYABLE != 0,
            maybe_applied: message.flags & abi::MAYBE_APPLIED != 0,
            ..Error::new(ErrorKind::from_number(message.error), text)
        })
    }

    unsafe fn body(&mut self, message: &SrMessage) -> Result<Body> {
        // SAFETY: the caller's promise.
        unsafe {
            let blobs = array(message.blobs, message.n_blobs, ITEMS_MAX)?;
            Ok(Body {
                json: self.bytes(message.json)?,
                blobs: blobs.iter().map(|blob| self.bytes(*blob)).collect::<Result<_>>()?,
                objects: array(message.objects, message.n_objects, ITEMS_MAX)?.to_vec(),
            })
        }
    }

    /// Copies bytes, which may be a secret, into memory that is wiped after use.
    unsafe fn bytes(&mut self, bytes: SrBytes) -> Result<Bytes> {
        // SAFETY: the caller's promise.
        let bytes = unsafe { array(bytes.ptr, bytes.len, self.bytes_left) }?;
        if bytes.is_empty() {
            return Ok(Bytes::new());
        }

        self.bytes_left -= bytes.len();
        Ok(Bytes::from_owner(Zeroizing::new(bytes.to_vec())))
    }
}

/// Borrows an array of a message. A missing address is an error, and never an empty array.
///
/// # Safety
///
/// `first` is null or points to `n` elements that are valid during `'a`.
unsafe fn array<'a, T>(first: *const T, n: usize, n_max: usize) -> Result<&'a [T]> {
    if n > n_max || (n > 0 && first.is_null()) {
        return Err(invalid("a part is too long or has no address"));
    }

    // SAFETY: the caller's promise.
    Ok(unsafe { items(first, n) })
}
