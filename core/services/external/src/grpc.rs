//! gRPC on one HTTP/2 connection. It never connects again or repeats a call, and it tells whether a
//! failed call was sent.

use std::fmt;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use h2::{RecvStream, SendStream, client::ResponseFuture, server::SendResponse};
use http::{HeaderMap, HeaderValue, header::CONTENT_TYPE};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode, utf8_percent_encode};
use prost::Message;

/// Maximum size of a plugin's answer.
const ANSWER_BYTES_MAX: usize = 32 << 20;
/// Size of the prefix of a message: a flag for compression, and the length.
const PREFIX_BYTES: usize = 5;
/// Flow control window of each call. A connection has four times as much.
pub(crate) const WINDOW_BYTES: u32 = 4 << 20;

const MEDIA_TYPE: &str = "application/grpc";
const STATUS: &str = "grpc-status";
const MESSAGE: &str = "grpc-message";
/// The status codes of gRPC that this crate uses.
pub(crate) const UNKNOWN: u32 = 2;
pub(crate) const UNIMPLEMENTED: u32 = 12;

/// The reason why a call has no answer.
#[derive(Debug)]
pub(crate) enum CallError {
    /// The connection had ended before the call.
    NotSent,
    /// The connection or the call has ended too early.
    Broken(h2::Error),
    /// The other side has answered with this status and text.
    Status(u32, String),
    /// The other side has sent something that is not the expected message.
    Garbled(String),
}

/// The client's end of a connection.
#[derive(Clone)]
pub(crate) struct Channel(pub(crate) h2::client::SendRequest<Bytes>);

/// A reader of the messages that the other side sends in one call.
pub(crate) struct Messages {
    body: RecvStream,
    buffer: BytesMut,
    bytes_max: usize,
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotSent => f.write_str("it has closed its connection"),
            Self::Broken(error) => write!(f, "its connection has failed: {error}"),
            Self::Status(code, text) => write!(f, "it reports {text:?} (gRPC status {code})"),
            Self::Garbled(why) => write!(f, "it has sent an invalid message: {why}"),
        }
    }
}

impl Channel {
    /// Begins a call. `instance` names the mount, if the process serves several.
    pub(crate) async fn open(
        &self,
        method: &str,
        instance: Option<&str>,
    ) -> Result<(ResponseFuture, SendStream<Bytes>), CallError> {
        let mut head = http::Request::post(format!("https://localhost/{method}"))
            .header(CONTENT_TYPE, MEDIA_TYPE)
            .header("te", "trailers");
        if let Some(id) = instance {
            head = head.header("multiplex_id", id);
        }
        let head = head.body(()).map_err(|_| CallError::NotSent)?;
        let mut sender = self.0.clone().ready().await.map_err(|_| CallError::NotSent)?;
        sender.send_request(head, false).map_err(|_| CallError::NotSent)
    }

    /// Sends one message, and returns a reader for the messages of the answer.
    pub(crate) async fn ask(
        &self,
        method: &str,
        instance: Option<&str>,
        message: &impl Message,
    ) -> Result<Messages, CallError> {
        let (answer, mut stream) = self.open(method, instance).await?;
        // A plugin that refuses the method may have ended the call already. Its answer tells why.
        let _ = stream.send_data(frame(message), true);
        let (head, body) = answer.await.map_err(CallError::Broken)?.into_parts();
        check_status(&head.headers)?;
        Ok(Messages::new(body, ANSWER_BYTES_MAX))
    }

    /// Sends one message, and returns the single message of the answer.
    pub(crate) async fn call<A: Message + Default>(
        &self,
        method: &str,
        instance: Option<&str>,
        message: &impl Message,
    ) -> Result<A, CallError> {
        self.ask(method, instance, message).await?.only().await
    }
}

impl Messages {
    pub(crate) fn new(body: RecvStream, bytes_max: usize) -> Self {
        Self { body, buffer: BytesMut::new(), bytes_max }
    }

    /// Returns the next message, or `None` after the last one.
    pub(crate) async fn next<M: Message + Default>(&mut self) -> Result<Option<M>, CallError> {
        loop {
            if let Some(encoded) = self.take_buffered()? {
                return M::decode(encoded)
                    .map(Some)
                    .map_err(|it| CallError::Garbled(it.to_string()));
            }

            let Some(data) = self.body.data().await else {
                let trailers = self.body.trailers().await.map_err(CallError::Broken)?;
                return check_status(&trailers.unwrap_or_default()).map(|()| None);
            };
            let data = data.map_err(CallError::Broken)?;
            self.body.flow_control().release_capacity(data.len()).map_err(CallError::Broken)?;
            self.buffer.extend_from_slice(&data);
        }
    }

    /// Removes the first message from the buffer, if all its bytes have arrived.
    fn take_buffered(&mut self) -> Result<Option<Bytes>, CallError> {
        let Some(&[_compression, length @ ..]) = self.buffer.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };

        let length = u32::from_be_bytes(length) as usize;
        if length > self.bytes_max {
            let why = format!("it has more than {} bytes", self.bytes_max);
            return Err(CallError::Garbled(why));
        }
        if self.buffer.len() < PREFIX_BYTES + length {
            return Ok(None);
        }

        self.buffer.advance(PREFIX_BYTES);
        Ok(Some(self.buffer.split_to(length).freeze()))
    }

    /// Returns the message of a call that has exactly one.
    pub(crate) async fn only<M: Message + Default>(mut self) -> Result<M, CallError> {
        match (self.next().await?, self.next::<M>().await?) {
            (Some(message), None) => Ok(message),
            _ => Err(CallError::Garbled("a call must have one message".to_owned())),
        }
    }
}

/// Encodes a message with its gRPC prefix, without compression.
pub(crate) fn frame(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut bytes = BytesMut::with_capacity(PREFIX_BYTES + length);
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(length).unwrap_or(u32::MAX));
    // The buffer grows, so this cannot fail.
    let _ = message.encode(&mut bytes);
    bytes.freeze()
}

/// Answers a call with a [`frame`] or with an error.
pub(crate) fn respond(
    mut caller: SendResponse<Bytes>,
    answer: Result<Bytes, CallError>,
) -> Result<(), h2::Error> {
    let mut head = http::Response::new(());
    head.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(MEDIA_TYPE));
    let mut stream = caller.send_response(head, false)?;

    let (code, text) = match answer {
        Ok(frame) => stream.send_data(frame, false).map(|()| (0, String::new()))?,
        Err(CallError::Status(code, text)) => (code, text),
        Err(other) => (UNKNOWN, other.to_string()),
    };

    let mut trailers = HeaderMap::new();
    trailers.insert(STATUS, code.into());
    if let Ok(text) = utf8_percent_encode(&text, NON_ALPHANUMERIC).to_string().parse() {
        trailers.insert(MESSAGE, text);
    }
    stream.send_trailers(trailers)
}

/// Fails if headers or trailers have a gRPC status other than 0, which means success.
fn check_status(headers: &HeaderMap) -> Result<(), CallError> {
    let Some(status) = headers.get(STATUS).filter(|status| *status != "0") else { return Ok(()) };
    let code = status.to_str().ok().and_then(|text| text.parse().ok()).unwrap_or(UNKNOWN);
    let text = headers.get(MESSAGE).map_or(&[][..], HeaderValue::as_bytes);
    Err(CallError::Status(code, percent_decode(text).decode_utf8_lossy().into_owned()))
}
