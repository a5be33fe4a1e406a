//! A mail server and a web hook on loopback, which keep what they get.
//!
//! Sources: RFC 5321 (SMTP), RFC 3207 (STARTTLS), RFC 4616 (the login PLAIN).

use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::Value;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::api::tls::Files;

pub(super) const USER: &str = "tern";
pub(super) const PASSWORD: &str = "mail-s3cret";
/// The mail server puts this address off until it has taken a mail.
pub(super) const GREYLISTED: &str = "grey@example.org";
pub(super) const UNKNOWN: &str = "gone@example.org";
pub(super) const HOOK_PATH: &str = "/services/hook-s3cret";

/// What the servers have got.
#[derive(Default)]
pub(super) struct Inbox {
    pub(super) mails: Mutex<Vec<String>>,
    pub(super) posts: Mutex<Vec<Value>>,
    /// While this is set, the mail server takes connections and says nothing.
    pub(super) hangs: AtomicBool,
}

/// Serves each connection on a thread of its own. A client may leave at any time.
fn listen(serve: impl Fn(TcpStream) -> io::Result<()> + Send + Sync + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, serve) = (listener.local_addr().unwrap(), Arc::new(serve));
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let serve = Arc::clone(&serve);
            std::thread::spawn(move || serve(stream));
        }
    });
    address
}

fn line(stream: &mut BufReader<impl Read>) -> io::Result<String> {
    let mut line = String::new();
    match stream.read_line(&mut line)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(line.trim_end_matches(['\r', '\n']).to_owned()),
    }
}

/// Starts a mail server with the certificate `name`. It takes a mail only over TLS, after a login.
pub(super) fn mail_server(
    inbox: &Arc<Inbox>,
    files: &Files,
    name: &str,
    starttls: bool,
) -> SocketAddr {
    let chain = vec![CertificateDer::from_pem_file(files.path(&format!("{name}.pem"))).unwrap()];
    let key = PrivateKeyDer::from_pem_file(files.path(&format!("{name}.key"))).unwrap();
    #[expect(deprecated, reason = "the other provider adds a large C library to every build")]
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let (config, inbox) = (Arc::new(config.with_single_cert(chain, key).unwrap()), inbox.clone());
    listen(move |mut stream| {
        if inbox.hangs.load(Ordering::Relaxed) {
            return io::copy(&mut stream, &mut io::sink()).map(drop);
        }
        if starttls {
            let mut plain = BufReader::new(&stream);
            (&stream).write_all(b"220 mock\r\n")?;
            while line(&mut plain)? != "STARTTLS" {
                (&stream).write_all(b"250-mock\r\n250 STARTTLS\r\n")?;
            }
            (&stream).write_all(b"220 go on\r\n")?;
        }
        let mut stream = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), stream);
        if !starttls {
            stream.write_all(b"220 mock\r\n")?;
        }
        session(BufReader::new(stream), &inbox)
    })
}

fn session(mut stream: BufReader<impl Read + Write>, inbox: &Inbox) -> io::Result<()> {
    let mut is_logged_in = false;
    loop {
        let command = line(&mut stream)?;
        let reply = match command.get(..4).unwrap_or_default() {
            "EHLO" => "250-mock\r\n250 AUTH PLAIN",
            "AUTH" => {
                let login = command.rsplit(' ').next().and_then(user_text::base64);
                is_logged_in = login == Some(format!("\0{USER}\0{PASSWORD}").into_bytes());
                if is_logged_in { "235 welcome" } else { "535 wrong password" }
            }
            "QUIT" => "221 bye",
            _ if !is_logged_in => "530 log in first",
            "RCPT" if command.contains(UNKNOWN) => "550 no such user",
            "RCPT" if command.contains(GREYLISTED) && inbox.mails.lock().unwrap().is_empty() => {
                "450 try again later"
            }
            "DATA" => {
                stream.get_mut().write_all(b"354 go on\r\n")?;
                let mut mail = String::new();
                while !mail.ends_with("\n.\n") {
                    mail = mail + &line(&mut stream)? + "\n";
                }
                // Quoted-printable breaks long lines.
                inbox.mails.lock().unwrap().push(mail.replace("=\n", ""));
                "250 taken"
            }
            _ => "250 fine",
        };
        stream.get_mut().write_all(format!("{reply}\r\n").as_bytes())?;
    }
}

/// Starts a web hook that, like Slack's, wants JSON with a `text`.
pub(super) fn hook(inbox: &Arc<Inbox>) -> SocketAddr {
    let inbox = Arc::clone(inbox);
    listen(move |stream| {
        let mut reader = BufReader::new(&stream);
        let is_known = line(&mut reader)? == format!("POST {HOOK_PATH} HTTP/1.1");
        let (mut length, mut is_json) = (0, false);
        while let Some((name, value)) = line(&mut reader)?.split_once(": ") {
            match &*name.to_lowercase() {
                "content-length" => length = value.parse().unwrap(),
                "content-type" => is_json = value == "application/json",
                _ => {}
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        let body: Value = serde_json::from_slice(&body)?;
        let is_good = is_known && is_json && body["text"].is_string();
        inbox.posts.lock().unwrap().extend(is_good.then_some(body));
        let status = if is_good { "200 OK" } else { "400 Bad Request" };
        (&stream).write_all(format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").as_bytes())
    })
}
