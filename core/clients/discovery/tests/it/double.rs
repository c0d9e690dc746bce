//! An HTTPS server on loopback that answers with a function, and records the requests.

use std::{collections::HashMap, fs, sync::Arc};

use discovery::{Search, SearchError};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{ServerConfig, pki_types::PrivateKeyDer},
};

#[derive(Clone, Debug)]
pub(crate) struct Request {
    /// Path and query.
    pub(crate) target: String,
    pub(crate) headers: HashMap<String, String>,
    pub(crate) body: String,
}

/// The status, optionally followed by header lines, and the body.
pub(crate) type Response = (&'static str, String);
type Handler = Arc<dyn Fn(&Request) -> Response + Send + Sync>;

pub(crate) struct Double {
    pub(crate) url: String,
    pub(crate) folder: TempDir,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Request {
    /// Returns a field of the form in the body.
    pub(crate) fn field(&self, name: &str) -> Option<String> {
        let mut fields = form_urlencoded::parse(self.body.as_bytes());
        fields.find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
    }
}

impl Double {
    pub(crate) async fn start(
        answer: impl Fn(&Request) -> Response + Send + Sync + 'static,
    ) -> Self {
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let folder = TempDir::new().unwrap();
        fs::write(folder.path().join("ca.pem"), identity.cert.pem()).unwrap();
        let key = PrivateKeyDer::Pkcs8(identity.signing_key.serialize_der().into());
        let config = ServerConfig::builder().with_no_client_auth();
        let config = config.with_single_cert(vec![identity.cert.der().clone()], key).unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let recorded = requests.clone();
        let handler: Handler = Arc::new(move |request: &Request| {
            recorded.lock().push(request.clone());
            answer(request)
        });
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(acceptor.clone(), stream, handler.clone()));
            }
        });
        Self { url, folder, requests }
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().clone()
    }

    /// Returns a search that sends all its requests to this double, also those for credentials.
    pub(crate) fn search(&self, keys: &str, variables: &[(&str, &str)]) -> Search {
        let folder = self.folder.path().to_str().unwrap();
        let endpoints = [
            "AWS_ENDPOINT_URL",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT",
            "AZURE_AUTHORITY_HOST",
            "AZURE_POD_IDENTITY_AUTHORITY_HOST",
        ];
        let all = endpoints.map(|name| (name, self.url.as_str())).into_iter();
        let all = all.chain([("HOME", folder)]).chain(variables.iter().copied());
        let text = format!("{keys} endpoint={} tls_ca_file={folder}/ca.pem", self.url);
        Search::parse(&text, all.map(|(name, value)| (name.into(), value.into())).collect())
            .unwrap()
    }
}

/// Returns the addresses that a search finds, or its error.
pub(crate) async fn found(search: &Search) -> String {
    match search.addresses(8200).await {
        Ok(found) => found.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
        Err(SearchError::NoNode(text) | SearchError::Failed(text)) => text,
    }
}

async fn serve(acceptor: TlsAcceptor, stream: TcpStream, handler: Handler) -> Option<()> {
    stream.set_nodelay(true).ok()?;
    let mut stream = BufReader::new(acceptor.accept(stream).await.ok()?);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            stream.read_line(&mut head).await.ok().filter(|length| *length > 0)?;
        }
        let headers = head.lines().filter_map(|line| line.split_once(": "));
        let headers: HashMap<_, _> = headers.map(|(k, v)| (k.to_owned(), v.to_owned())).collect();
        let mut body = vec![0; headers.get("content-length").map_or(0, |it| it.parse().unwrap())];
        stream.read_exact(&mut body).await.ok()?;
        let target = head.split(' ').nth(1)?.to_owned();
        let (status, body) =
            handler(&Request { target, headers, body: String::from_utf8(body).ok()? });
        let response = format!("HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(response.as_bytes()).await.ok()?;
        stream.flush().await.ok()?;
    }
}
