//! Sends a notification as one e-mail in plain text, over a connection of its own.
//!
//! Sources: RFC 8314 (TLS from the start), RFC 3207 (STARTTLS), RFC 3834 (`Auto-Submitted`).

use host::alerts::Notification;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::message::{Mailbox, Message};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, CertificateStore, Tls, TlsParameters};
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Tokio1Executor};
use secrets::Secret;

/// How the connection to the mail server is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Security {
    /// TLS from the first byte.
    Tls,
    /// TLS after the greeting. A server that does not offer it gets nothing.
    StartTls,
    /// Not at all.
    None,
}

/// A mail server, and who gets the e-mails.
#[derive(Clone, Debug)]
pub(crate) struct Mail {
    pub(crate) host: String,
    pub(crate) port: u16,
    pub(crate) security: Security,
    pub(crate) login: Option<(String, Secret)>,
    pub(crate) ca_file: Option<String>,
    pub(crate) from: Mailbox,
    pub(crate) to: Vec<Mailbox>,
}

impl Mail {
    pub(crate) async fn send(&self, notification: &Notification) -> Result<(), String> {
        let tls = match self.security {
            Security::Tls => Tls::Wrapper(self.tls()?),
            Security::StartTls => Tls::Required(self.tls()?),
            Security::None => Tls::None,
        };
        let transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&self.host);
        let mut transport = transport.port(self.port).tls(tls);
        if let Some((user, password)) = &self.login {
            let credentials = Credentials::new(user.clone(), password.expose().to_owned());
            transport = transport.credentials(credentials);
        }
        let transport: AsyncSmtpTransport<Tokio1Executor> = transport.build();
        let sent = transport.send(self.message(notification)?).await;
        sent.map(drop).map_err(|error| self.without_password(error.to_string()))
    }

    /// Reads the CA file anew, so that it can be replaced without a restart.
    fn tls(&self) -> Result<TlsParameters, String> {
        let mut tls = TlsParameters::builder(self.host.clone());
        if let Some(path) = &self.ca_file {
            let pem = std::fs::read(path).map_err(|error| format!("{path}: {error}"))?;
            let trusted = Certificate::from_pem(&pem).map_err(|why| format!("{path}: {why}"))?;
            tls = tls.certificate_store(CertificateStore::None).add_root_certificate(trusted);
        }
        tls.build().map_err(|error| error.to_string())
    }

    fn message(&self, notification: &Notification) -> Result<Message, String> {
        let id = format!("<{}@{}>", notification.id, self.from.email.domain());
        let automatic = HeaderName::new_from_ascii_str("Auto-Submitted");
        let message = self.to.iter().cloned().fold(Message::builder(), |all, one| all.to(one));
        message
            .from(self.from.clone())
            .subject(&notification.subject)
            .message_id(Some(id))
            .raw_header(HeaderValue::new(automatic, "auto-generated".to_owned()))
            .header(ContentType::TEXT_PLAIN)
            .body(format!("{}\n", notification.text))
            .map_err(|error| error.to_string())
    }

    /// A server can quote the line that it refuses, and the lines of a login are only encoded.
    fn without_password(&self, mut error: String) -> String {
        use base64::Engine as _;
        if let Some((user, password)) = &self.login {
            let (password, base64) = (password.expose(), base64::engine::general_purpose::STANDARD);
            let plain = base64.encode(format!("\0{user}\0{password}"));
            for secret in [plain, base64.encode(password), password.to_owned()] {
                error = error.replace(&secret, "***");
            }
        }
        error
    }
}
