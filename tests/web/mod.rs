//! Tests what a node does for browsers, apart from the page itself: logins in cookies, and the
//! settings of the page. The tests of the page are in `web/test`.

mod cookies;
mod other_servers;
mod settings;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use tests::Tern;

const BINARY: &str = env!("CARGO_BIN_EXE_tern");

/// The response to an HTTP request.
struct Response {
    status: u16,
    /// The status line and the headers.
    head: String,
    /// The values of all `Set-Cookie` headers.
    cookies: Vec<String>,
    body: String,
}

/// Sends a request over TCP. `line` is like `GET /health`.
fn request(node: &Tern, line: &str, headers: &[&str], body: &str) -> Response {
    let mut stream = TcpStream::connect(node.http()).unwrap();
    let head: String = headers.iter().flat_map(|header| [*header, "\r\n"]).collect();
    let (host, length) = (node.http(), body.len());
    let text = format!(
        "{line} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{head}\
         Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(text.as_bytes()).unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    let cookies = head.lines().filter_map(|line| line.strip_prefix("set-cookie: "));
    Response {
        status: head[9..12].parse().unwrap(),
        head: head.to_owned(),
        cookies: cookies.map(str::to_owned).collect(),
        body: body.to_owned(),
    }
}
