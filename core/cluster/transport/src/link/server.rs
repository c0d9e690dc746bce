//! The primary's end of a link's connection.

use std::{convert::Infallible, future::pending, io, sync::Arc};

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, Response, StatusCode};
use hyper::{body::Incoming, service::service_fn};

use crate::{
    Stream, http2,
    link::{
        CALL_PATH, Duplex, DuplexReceiver, STREAM_PATH,
        duplex::{Outgoing, failed},
    },
};

/// Handles the calls and streams of one connection.
#[async_trait]
pub trait LinkService: Send + Sync {
    /// Answers a call. An error refuses the call, and promises that it had no effect.
    ///
    /// The call runs to its end, even if the connection fails.
    async fn call(&self, name: &str, request: Bytes) -> Result<Bytes, String>;

    /// Takes a stream that the other cluster has opened. Must not block.
    fn stream(&self, duplex: Duplex);
}

/// Serves a connection until it ends. Drop the future to close the connection.
pub async fn serve(stream: Stream, service: Arc<dyn LinkService>) -> io::Result<()> {
    let service = service_fn(move |request| {
        let service = Arc::clone(&service);
        async move { Ok::<_, Infallible>(respond(service, request).await) }
    });
    http2::serve(stream, service, pending()).await.map_err(|error| failed(&error))
}

/// Opens a stream, or answers a call. Status 400 tells the client that the call had no effect.
async fn respond(service: Arc<dyn LinkService>, request: Request<Incoming>) -> Response<Outgoing> {
    let (head, body) = request.into_parts();
    if head.uri.path() == STREAM_PATH {
        let (sender, response) = Outgoing::stream();
        service.stream(Duplex { sender, receiver: DuplexReceiver::new(body) });
        return Response::new(response);
    }

    let name = head.uri.path().strip_prefix(CALL_PATH).unwrap_or_default().to_owned();
    let (status, body) = match DuplexReceiver::receive_single(body).await {
        Err(error) => (StatusCode::BAD_REQUEST, error.to_string().into()),
        // The call has its own task, so that it runs to its end even if the connection fails.
        Ok(call) => match tokio::spawn(async move { service.call(&name, call).await }).await {
            Ok(Ok(response)) => (StatusCode::OK, response),
            Ok(Err(refusal)) => (StatusCode::BAD_REQUEST, refusal.into()),
            Err(_) => (StatusCode::INTERNAL_SERVER_ERROR, "the call failed on the primary".into()),
        },
    };

    let mut response = Response::new(Outgoing::single(body));
    *response.status_mut() = status;
    response
}
