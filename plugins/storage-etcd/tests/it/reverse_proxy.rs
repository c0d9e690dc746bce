//! Tests with a proxy that answers in place of etcd, over HTTP/2.

use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto::Builder,
    service::TowerToHyperService,
};
use testkit::reverse_proxy::{Reply, replies};
use tokio::net::TcpListener;
use tonic::codegen::http::Response;

use crate::cluster::{op, open};

/// Starts a server that gives one reply to all requests, and returns its URL.
async fn serve(Reply { status, content_type, body }: Reply) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let service = tower::service_fn(move |_request| async move {
        Response::builder()
            .status(status)
            .header("content-type", content_type)
            .body(body.to_owned())
    });

    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let service = TowerToHyperService::new(service);
            tokio::spawn(async move {
                let builder = Builder::new(TokioExecutor::new());
                builder.serve_connection(TokioIo::new(stream), service).await
            });
        }
    });
    url
}

#[tokio::test]
async fn each_reply_of_a_proxy_is_an_outage() {
    for reply in replies() {
        let url = serve(reply).await;
        let storage = open(&[("address", &url)]).await.unwrap().storage.unwrap();
        let error = storage.get(op(), "a").await.unwrap_err();
        assert!(error.retryable && error.message.contains("any proxy"), "{reply:?}: {error:?}");
    }
}
