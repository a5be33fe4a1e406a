//! The endpoint of a web hook on the loopback interface.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};

use serde_json::Value;

/// One request.
#[derive(Clone, Debug)]
pub struct Post {
    /// The request line.
    pub line: String,
    /// The headers, by their name in lower case.
    pub headers: BTreeMap<String, String>,
    /// The JSON body. Any other body is one text.
    pub body: Value,
}

/// Chooses the status for a body.
pub type Rule = fn(&Value) -> u16;

/// What an endpoint does, and what it has seen.
#[derive(Debug)]
pub struct Endpoint {
    /// How it answers.
    pub rule: Rule,
    /// The location in each answer.
    pub location: String,
    /// Status and content type of its answer to a GET.
    pub page: (u16, &'static str),
    /// The requests that it has answered with 200.
    pub taken: Vec<Post>,
    /// Number of all requests.
    pub requests: usize,
}

/// A running endpoint. Its threads end with the test's process.
#[derive(Debug)]
pub struct Webhook {
    /// Its port.
    pub port: u16,
    endpoint: Arc<Mutex<Endpoint>>,
}

impl Webhook {
    /// Listens on a free port.
    pub fn start(rule: Rule) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        let endpoint = Arc::new(Mutex::new(Endpoint {
            rule,
            location: "/result".to_owned(),
            page: (200, "text/plain"),
            taken: Vec::new(),
            requests: 0,
        }));
        let shared = Arc::clone(&endpoint);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let shared = Arc::clone(&shared);
                std::thread::spawn(move || serve(&stream, &shared));
            }
        });
        Self { port, endpoint }
    }

    /// Its URL.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}/in?key=1", self.port)
    }

    /// What it does and has seen.
    pub fn endpoint(&self) -> MutexGuard<'_, Endpoint> {
        self.endpoint.lock().expect("no thread has panicked")
    }
}

fn serve(mut stream: &TcpStream, endpoint: &Mutex<Endpoint>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let mut head = (&mut reader).lines().map_while(Result::ok).take_while(|it| !it.is_empty());
        let line = head.next()?;
        let header =
            |line: String| line.split_once(": ").map(|(a, b)| (a.to_lowercase(), b.into()));
        let headers: BTreeMap<String, String> = head.filter_map(header).collect();
        if line.starts_with("GET ") {
            let Endpoint { page: (status, kind), location, .. } = &*endpoint.lock().ok()?;
            let head =
                format!("HTTP/1.1 {status} X\r\nLocation: {location}\r\nContent-Type: {kind}");
            stream.write_all(format!("{head}\r\nContent-Length: 0\r\n\r\n").as_bytes()).ok()?;
            continue;
        }
        let mut body = vec![0; headers.get("content-length")?.parse().ok()?];
        reader.read_exact(&mut body).ok()?;
        let as_text = |_| String::from_utf8_lossy(&body).into();
        let body = serde_json::from_slice(&body).unwrap_or_else(as_text);
        let mut endpoint = endpoint.lock().ok()?;
        let status = (endpoint.rule)(&body);
        endpoint.requests += 1;
        endpoint.taken.extend((status == 200).then_some(Post { line, headers, body }));
        let head = format!("HTTP/1.1 {status} X\r\nLocation: {}", endpoint.location);
        drop(endpoint);
        stream.write_all(format!("{head}\r\nContent-Length: 0\r\n\r\n").as_bytes()).ok()?;
    }
}
