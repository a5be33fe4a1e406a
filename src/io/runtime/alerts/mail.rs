//! Sends a notification as one e-mail in plain text, over a connection of its own.
//!
//! Sources: RFC 8314 (TLS from the start), RFC 3207 (STARTTLS), RFC 3834 (`Auto-Submitted`).

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use host::alerts::{Notification, SEND_TIMEOUT, Sent};
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Message};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::{self, Data, Rcpt, Starttls};
use lettre::transport::smtp::extension::{ClientId, Extension, MailParameter};
use settings::alerts::{Mail, Security};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

/// The pauses before a mail is offered again to recipients that the server has put off. Greylisting
/// usually ends within a quarter of an hour.
const DEFERRED_PAUSES_S: [u64; 7] = [10, 60, 300, 600, 1_800, 3_600, 7_200];
/// Limits the mails that wait for this.
static DEFERRED: Semaphore = Semaphore::const_new(256);

/// A recipient that the server has not taken.
struct Refusal {
    to: Mailbox,
    reason: String,
    /// Whether the reply was 4xx.
    is_transient: bool,
}

/// Succeeds if one recipient gets it, or the others would get it again with each try. A test
/// fails unless all get it.
pub(super) async fn send(mail: &Mail, notification: &Notification) -> Result<Sent, String> {
    let parse = |text: &String| text.parse().map_err(|_| format!("`{text}` is no address"));
    let to = match &notification.to[..] {
        [] => mail.to.clone(),
        addresses => addresses.iter().map(parse).collect::<Result<_, _>>()?,
    };
    let message = message(mail, notification, &to)?.formatted();
    let refusals = try_once(mail, &to, &message).await?;
    if refusals.is_empty() {
        return Ok(Sent::default());
    }
    let all: Vec<_> = refusals.iter().map(|it| format!("{}: {}", it.to.email, it.reason)).collect();
    let error = without_password(mail, format!("the server refuses {}", all.join("; ")));
    if refusals.len() == to.len() || notification.is_test() {
        return Err(error);
    }
    tracing::warn!(%error, "a notification has not reached all its recipients");
    tokio::spawn(send_deferred(mail.clone(), deferred(refusals), message));
    Ok(Sent { refusals: reports::alert_text::one_line(&error) })
}

async fn try_once(mail: &Mail, to: &[Mailbox], message: &[u8]) -> Result<Vec<Refusal>, String> {
    let mut connection = connect(mail).await?;
    let refusals = deliver(mail, &mut connection, to, message).await;
    refusals.map_err(|error| without_password(mail, error.to_string()))
}

/// The log counts the mail as sent, so these tries end with the process.
async fn send_deferred(mail: Mail, mut to: Vec<Mailbox>, message: Vec<u8>) {
    let permit = DEFERRED.try_acquire();
    for pause in DEFERRED_PAUSES_S {
        if to.is_empty() || permit.is_err() {
            break;
        }
        tokio::time::sleep(Duration::from_secs(pause)).await;
        let tried = tokio::time::timeout(SEND_TIMEOUT, try_once(&mail, &to, &message)).await;
        if let Ok(Ok(refusals)) = tried {
            to = deferred(refusals);
        }
    }
    for Mailbox { email, .. } in to {
        tracing::warn!(%email, "a notification is no longer offered to this recipient");
    }
}

/// Reads the CA file anew, so that it can be replaced without a restart.
async fn connect(mail: &Mail) -> Result<AsyncSmtpConnection, String> {
    let tcp = TcpStream::connect((mail.host.as_str(), mail.port)).await;
    let tcp = tcp.map_err(|error| format!("no connection to the server: {error}"))?;
    let (tcp, greeting) = match mail.security {
        Security::None => return greet(tcp, &mail.own_name).await,
        Security::Tls => (tcp, &b""[..]),
        Security::StartTls => (start_tls(tcp, &mail.own_name).await?, &b"220 \r\n"[..]),
    };
    let config = tls::client_config(mail.ca_file.as_deref(), None)?;
    let name = ServerName::try_from(mail.host.clone()).map_err(|error| error.to_string())?;
    let stream = TlsConnector::from(config).connect(name, tcp).await;
    let stream = stream.map_err(|error| match mail.security {
        Security::Tls => format!("{} (alerts.mail.security is tls)", tls::explain(&error)),
        Security::StartTls | Security::None => tls::explain(&error),
    })?;
    greet(Encrypted { greeting, stream }, &mail.own_name).await
}

async fn deliver(
    mail: &Mail,
    connection: &mut AsyncSmtpConnection,
    to: &[Mailbox],
    message: &[u8],
) -> Result<Vec<Refusal>, lettre::transport::smtp::Error> {
    if let Some((user, password)) = &mail.login {
        let credentials = Credentials::new(user.clone(), password.expose().to_owned());
        connection.auth(DEFAULT_MECHANISMS, &credentials).await?;
    }
    // Only an address can be other than ASCII: subject and body are encoded.
    let options = (!message.is_ascii()).then_some(MailParameter::SmtpUtfEight);
    let from = Some(mail.from.email.clone());
    connection.command(commands::Mail::new(from, Vec::from_iter(options))).await?;
    let mut refusals = Vec::new();
    for one in to {
        match connection.command(Rcpt::new(one.email.clone(), Vec::new())).await {
            Err(error) if error.status().is_some() => {
                let (reason, is_transient) = (error.to_string(), error.is_transient());
                refusals.push(Refusal { to: one.clone(), reason, is_transient });
            }
            result => drop(result?),
        }
    }
    if refusals.len() < to.len() {
        connection.command(Data).await?;
        connection.message(message).await?;
    }
    // The mail is delivered, whatever the server says now.
    connection.abort().await;
    Ok(refusals)
}

fn message(mail: &Mail, notification: &Notification, to: &[Mailbox]) -> Result<Message, String> {
    let id = format!("<{}@{}>", notification.id, mail.from.email.domain());
    let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
    let message = to.iter().cloned().fold(Message::builder(), |all, one| all.to(one));
    message
        .from(mail.from.clone())
        .subject(&notification.subject)
        .message_id(Some(id))
        .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()))
        .header(ContentType::TEXT_PLAIN)
        .body(format!("{}\n", notification.text))
        .map_err(|error| error.to_string())
}

/// A server can quote the line that it refuses, and the lines of a login are only encoded.
fn without_password(mail: &Mail, mut error: String) -> String {
    use base64::Engine as _;
    if let Some((user, password)) = &mail.login {
        let (password, base64) = (password.expose(), base64::engine::general_purpose::STANDARD);
        let plain = base64.encode(format!("\0{user}\0{password}"));
        for secret in [plain, base64.encode(password), password.to_owned()] {
            error = error.replace(&secret, "***");
        }
    }
    error
}

fn deferred(refusals: Vec<Refusal>) -> Vec<Mailbox> {
    refusals.into_iter().filter(|one| one.is_transient).map(|one| one.to).collect()
}

async fn greet(
    stream: impl AsyncTokioStream + 'static,
    own_name: &str,
) -> Result<AsyncSmtpConnection, String> {
    let name = ClientId::Domain(own_name.to_owned());
    let connection = AsyncSmtpConnection::connect_with_transport(Box::new(stream), &name).await;
    connection.map_err(|error| error.to_string())
}

/// Returns the socket when the server waits for the handshake. What else it has sent is dropped.
async fn start_tls(tcp: TcpStream, own_name: &str) -> Result<TcpStream, String> {
    let twice = tcp.into_std().and_then(|tcp| Ok((TcpStream::from_std(tcp.try_clone()?)?, tcp)));
    let (plain, kept) = twice.map_err(|error| error.to_string())?;
    let mut connection = greet(plain, own_name).await?;
    if !connection.server_info().supports_feature(Extension::StartTls) {
        return Err("the server offers no STARTTLS: check alerts.mail.security".to_owned());
    }
    connection.command(Starttls).await.map_err(|error| error.to_string())?;
    TcpStream::from_std(kept).map_err(|error| error.to_string())
}

/// Gives lettre a connection that trusts what all other clients of this program trust.
#[derive(Debug)]
struct Encrypted {
    /// What is read first. lettre waits for a greeting, and after STARTTLS the server sends none.
    greeting: &'static [u8],
    stream: TlsStream<TcpStream>,
}

impl AsyncTokioStream for Encrypted {
    fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.stream.get_ref().0.peer_addr()
    }
}

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.greeting.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buffer);
        }
        Pin::new(&mut self.greeting).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
