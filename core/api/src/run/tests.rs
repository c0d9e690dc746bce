//! Tests that requests yield to others, continue after their client disconnects, and survive a
//! panic.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use logical::Code;
use tokio::{sync::oneshot, task::yield_now, time::timeout};

use super::*;

const LONG: Duration = Duration::from_secs(60);

#[tokio::test]
async fn request_that_yields_lets_other_tasks_run() {
    let turn = Arc::new(AtomicU32::new(0));
    let (first, second) = (Arc::clone(&turn), Arc::clone(&turn));
    let other = tokio::spawn(async move { second.fetch_add(1, Ordering::SeqCst) });
    let request = with_time_limit(
        Box::pin(async move {
            yield_now().await;
            // The other task was ready before, so it has run first.
            assert_eq!(first.fetch_add(1, Ordering::SeqCst), 1);
            Ok(Response::none())
        }),
        LONG,
    );
    request.await.unwrap();
    assert_eq!(other.await.unwrap(), 0);
}

#[tokio::test]
async fn dropped_request_continues() {
    let (go, gone) = oneshot::channel::<()>();
    let (done_sender, done) = oneshot::channel();
    let request = with_time_limit(
        Box::pin(async move {
            let _ = gone.await;
            let _ = done_sender.send(());
            Ok(Response::none())
        }),
        LONG,
    );
    timeout(Duration::from_millis(1), request).await.unwrap_err();
    go.send(()).unwrap();
    done.await.unwrap();
}

#[tokio::test]
async fn dropped_operation_continues() {
    let (go, gone) = oneshot::channel::<()>();
    let (done_sender, done) = oneshot::channel();
    let work = without_time_limit(async move {
        let _ = gone.await;
        let _ = done_sender.send(());
        Ok(())
    });
    timeout(Duration::from_millis(1), work).await.unwrap_err();
    go.send(()).unwrap();
    done.await.unwrap();
}

#[tokio::test]
async fn panic_becomes_an_error() {
    let error = with_time_limit(Box::pin(async { panic!("broken") }), LONG).await.unwrap_err();
    assert_eq!(error.code, Code::Internal);
}
