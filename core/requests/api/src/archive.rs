//! Streaming of requests and responses whose body is a snapshot archive, and may be too large for
//! the memory.

use std::{
    fs::File,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderValue, StatusCode};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use logical::{Error, Result, Upload};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWriteExt, ReadBuf},
    sync::OnceCell,
    time::timeout,
};

use crate::{error_log::logged, response::HttpResponse};

/// Media type of snapshot archives.
pub(crate) const GZIP: HeaderValue = HeaderValue::from_static("application/gzip");
/// Maximum time to wait for the next part of a snapshot archive that a client uploads.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Number of bytes that are read from a file at once.
const PART_BYTES: usize = 64 << 10;

/// Returns an HTTP response whose body is the whole archive file.
pub(crate) fn response(archive: &File) -> HttpResponse {
    match FileBody::new(archive) {
        Ok(body) => HttpResponse {
            content_type: Some(GZIP),
            large_body: Some(body.boxed_unsync()),
            ..HttpResponse::json(StatusCode::OK, Bytes::new())
        },
        Err(error) => {
            logged(Error::io("the snapshot cannot be read", node::file_error(archive, error)))
                .into()
        }
    }
}

/// HTTP body that streams the content of a file.
struct FileBody {
    file: tokio::fs::File,
    remaining_bytes: u64,
}

impl FileBody {
    fn new(file: &File) -> io::Result<Self> {
        let remaining_bytes = file.metadata()?.len();
        Ok(Self { file: tokio::fs::File::from_std(file.try_clone()?), remaining_bytes })
    }
}

impl Body for FileBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let this = self.get_mut();
        if this.remaining_bytes == 0 {
            return Poll::Ready(None);
        }

        let mut part = vec![0; PART_BYTES];
        let mut buffer = ReadBuf::new(&mut part);
        ready!(Pin::new(&mut this.file).poll_read(context, &mut buffer))?;
        let length = buffer.filled().len();
        if length == 0 {
            return Poll::Ready(Some(Err(io::ErrorKind::UnexpectedEof.into())));
        }

        part.truncate(length);
        this.remaining_bytes = this.remaining_bytes.saturating_sub(length as u64);
        Poll::Ready(Some(Ok(Frame::data(part.into()))))
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.remaining_bytes)
    }
}

/// A client's upload of a snapshot archive, which is received only when it is needed.
#[derive(Debug)]
pub(crate) struct ArchiveUpload {
    body: Mutex<Option<Incoming>>,
    file: OnceCell<Arc<File>>,
}

impl ArchiveUpload {
    pub(crate) fn new(body: Incoming) -> Self {
        Self { body: Mutex::new(Some(body)), file: OnceCell::new() }
    }

    async fn receive(&self) -> Result<Arc<File>> {
        let mut body = self.body.lock().take().ok_or_else(incomplete)?;
        let file = node::temporary_file().map_err(not_stored)?;
        let mut file = tokio::fs::File::from_std(file);

        while let Some(frame) =
            timeout(PAUSE_MAX, body.frame()).await.map_err(|_elapsed| incomplete())?
        {
            let frame = frame.map_err(|_disconnected| incomplete())?;
            if let Ok(part) = frame.into_data() {
                file.write_all(&part)
                    .await
                    .map_err(|error| not_stored(node::file_error(&file, error)))?;
            }
        }

        file.flush().await.map_err(|error| not_stored(node::file_error(&file, error)))?;
        Ok(Arc::new(file.into_std().await))
    }
}

#[async_trait]
impl Upload for ArchiveUpload {
    async fn file(&self) -> Result<Arc<File>> {
        self.file.get_or_try_init(|| self.receive()).await.cloned()
    }
}

fn incomplete() -> Error {
    Error::invalid("the request body is incomplete; send it again")
}

fn not_stored(error: io::Error) -> Error {
    let text = format!("the server cannot store the uploaded snapshot: {error}");
    Error { source: Some(error.into()), ..Error::new(logical::Code::Internal, text) }
}
