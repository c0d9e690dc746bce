//! Tests of `connection_url` with several hosts and with parameters of the session.

use bytes::Bytes;
use plugin_api::ErrorKind;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

use crate::server::{Postgres, op};

#[tokio::test(flavor = "multi_thread")]
async fn a_host_that_hangs_is_skipped_and_then_tried_last() {
    let server = Postgres::start();
    // The system accepts connections for this socket, but nothing answers.
    let hung = TcpListener::bind("127.0.0.1:0").await.unwrap().into_std().unwrap();
    let both = format!("{},{}", hung.local_addr().unwrap(), server.address());
    let parameters = "sslmode=disable&target_session_attrs=primary&connect_timeout=5";
    let mut settings = Postgres::settings_at(&both, parameters);
    // Each call opens a new connection.
    settings.insert("max_idle_connections".to_owned(), "0".to_owned());
    let storage = Postgres::open_in(settings, &[]).await.unwrap().storage.unwrap();
    storage.put(op(), "k", Bytes::from("v")).await.unwrap();
    assert_eq!(storage.get(op(), "k").await.unwrap().unwrap().value, "v");
    assert_eq!(hung.incoming().map_while(Result::ok).count(), 1);

    let closed = format!("127.0.0.1:{}", conformance::free_port().unwrap());
    let both = format!("{closed},{}", server.address());
    let settings = Postgres::settings_at(&both, "password=wrong");
    let error = Postgres::open_in(settings, &[]).await.err().unwrap();
    assert_eq!(error.kind, ErrorKind::Unauthenticated, "{error}");
    assert!(
        error.message.contains(&closed) && error.message.contains(&server.address()),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_host_is_not_given_up_for_the_next() {
    let server = Postgres::start();
    let slow = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let hung = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let both = format!("{},{}", slow.local_addr().unwrap(), hung.local_addr().unwrap());

    // The first host answers only once the second is tried.
    let upstream = server.address();
    tokio::spawn(async move {
        let _unanswered = hung.accept().await.unwrap();
        while let Ok((mut client, _)) = slow.accept().await {
            let mut server = TcpStream::connect(&upstream).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });

    Postgres::open_in(Postgres::settings_at(&both, "sslmode=disable"), &[]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn parameters_of_the_session_apply() {
    let server = Postgres::start();
    let open = async |parameters: &str| {
        Postgres::open_in(Postgres::settings_at(&server.address(), parameters), &[]).await
    };
    let parameters = "client_encoding=LATIN1&statement_timeout=77s&options=-c%20lock_timeout%3D66s\
                      &default_transaction_isolation=read%20committed&synchronous_commit=off";
    let storage = open(parameters).await.unwrap().storage.unwrap();
    server.sql(
        "ALTER TABLE openbao_kv_store ADD settings text DEFAULT concat_ws(',',
            current_setting('statement_timeout'), current_setting('lock_timeout'),
            current_setting('transaction_isolation'), current_setting('synchronous_commit'))",
    );
    storage.put(op(), "ä€", Bytes::from("v")).await.unwrap();
    assert_eq!(storage.list(op(), "", "", 0).await.unwrap().keys, ["ä€"]);
    assert_eq!(server.sql("SELECT settings FROM openbao_kv_store"), "77s,66s,serializable,on");

    for (parameters, words) in
        [("sslmod=verify-full", "sslmod"), ("lock_timeout=x", "lock_timeout")]
    {
        let error = open(parameters).await.err().unwrap();
        assert!(error.kind == ErrorKind::ConfigInvalid && error.message.contains(words), "{error}");
    }
    // The unknown name may be the rest of a password with an `@`.
    let error = open("zzz=a@b").await.err().unwrap();
    assert!(error.message.contains("%XX") && !error.message.contains("zzz"), "{error}");
}
