//! Reads the settings `alerts.*`. No error text and no `Debug` shows the SMTP password or the path
//! of the hook's URL.

use std::time::Duration;

use cluster::identity::PeerAddress;
use lettre::message::Mailbox;
use node::alerts::Settings;
use secrets::Secret;
use store::alerts::AlertChannel;

use super::{ConfigError, Origin, Values, parse};

const DURATION_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// The settings `alerts.*`.
#[derive(Clone, Debug)]
pub struct AlertOptions {
    /// What the node needs to know, which includes no secret.
    pub settings: Settings,
    /// The mail server, if there is one.
    pub mail: Option<Mail>,
    /// The web hook, if there is one.
    pub hook: Option<Hook>,
}

/// How the connection to the mail server is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Security {
    /// TLS from the first byte.
    Tls,
    /// TLS after the greeting. A server that does not offer it gets nothing.
    StartTls,
    /// Not at all.
    None,
}

/// A mail server, and who gets the e-mails about all tenants.
#[derive(Clone, Debug)]
pub struct Mail {
    /// The name or address of the server.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// How the connection is protected.
    pub security: Security,
    /// The user name and the password.
    pub login: Option<(String, Secret)>,
    /// `None` for the system's authorities.
    pub ca_file: Option<String>,
    /// What this machine calls itself in EHLO.
    pub own_name: String,
    /// The sender.
    pub from: Mailbox,
    /// The recipients; empty if only tenants get e-mails.
    pub to: Vec<Mailbox>,
}

/// A web hook.
#[derive(Clone, Debug)]
pub struct Hook {
    /// The server.
    pub origin: Origin,
    /// Whoever knows it can post to the hook.
    pub path: Secret,
    /// `None` for the system's authorities.
    pub ca_file: Option<String>,
}

impl Hook {
    /// Parses a URL. The error does not quote it.
    fn parse(url: &str, ca_file: Option<String>) -> Result<Self, String> {
        let wrong =
            || "a URL like https://hooks.example.org/path is needed, without a login".into();
        let start = url.find("://").ok_or_else(wrong)? + 3;
        let end = url[start..].find(['/', '?']).map_or(url.len(), |at| start + at);
        let (origin, rest) = url.split_at(end);
        let path = if rest.starts_with('/') { rest.to_owned() } else { format!("/{rest}") };
        if path.parse::<hyper::http::uri::PathAndQuery>().is_err() || origin.contains('@') {
            return Err(wrong());
        }
        let origin = Origin::parse(origin).map_err(|_| wrong())?;
        Ok(Self { origin, path: Secret::new(path), ca_file })
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    let time = user_text::duration(text)?;
    let fits = (Duration::from_secs(1)..=DURATION_MAX).contains(&time);
    if fits { Ok(time) } else { Err("1s to 168h is needed".to_owned()) }
}

fn mailbox(text: &str) -> Result<Mailbox, String> {
    text.parse().map_err(|_| format!("`{text}` is not an address like ops@example.org"))
}

fn security(text: &str) -> Result<(Security, u16), String> {
    match &*text.to_lowercase() {
        "starttls" => Ok((Security::StartTls, 587)),
        "tls" => Ok((Security::Tls, 465)),
        "none" => Ok((Security::None, 25)),
        _ => Err(format!("`{text}` is none of starttls, tls, none")),
    }
}

impl Values<'_> {
    /// Returns `None` if alerts are switched off.
    pub(super) fn alerts(&self) -> Result<Option<AlertOptions>, ConfigError> {
        let ca_file = self.alerts_ca_file.read(|path| match path {
            "" => Ok(None),
            path => tls::client_config(Some(path), None).map(|_| Some(path.to_owned())),
        })?;
        let mail = self.alert_mail(ca_file.clone())?;
        let hook = self.alerts_hook_url.read(|url| match url {
            "" => Ok(None),
            url => Hook::parse(url, ca_file).map(Some),
        })?;
        let recipients = mail.as_ref().filter(|mail| !mail.to.is_empty()).map(|mail| {
            let all: Vec<_> = mail.to.iter().map(|mailbox| mailbox.email.to_string()).collect();
            (AlertChannel::Mail, all.join(", "))
        });
        let server = hook.as_ref().map(|hook| (AlertChannel::Hook, hook.origin.to_string()));
        let settings = Settings {
            delay: self.alerts_delay.read(duration)?,
            burst: self.alerts_burst.read(|text| match parse::number(text)? {
                0 => Err("at least 1 is needed".to_owned()),
                burst => Ok(burst),
            })?,
            interval: self.alerts_interval.read(duration)?,
            targets: recipients.into_iter().chain(server).collect(),
            mails_tenants: self.alerts_mail_tenants.read(parse::on_or_off)? && mail.is_some(),
        };
        let is_enabled = self.alerts_enabled.read(|text| {
            user_text::yes_or_no(text).ok_or_else(|| "true or false is needed".to_owned())
        })?;
        Ok(is_enabled.then_some(AlertOptions { settings, mail, hook }))
    }

    fn alert_mail(&self, ca_file: Option<String>) -> Result<Option<Mail>, ConfigError> {
        let (security, usual_port) = self.alerts_mail_security.read(security)?;
        let (user, password) = (self.alerts_mail_user, self.alerts_mail_password);
        if !self.alerts_mail_server.is_set() {
            let others = [self.alerts_mail_to, self.alerts_mail_from, user, password];
            return match others.into_iter().find(|other| other.is_set()) {
                Some(other) => other.read(|_| Err("this needs alerts.mail.server".to_owned())),
                None => Ok(None),
            };
        }
        let server = self.alerts_mail_server.read(|text| {
            let address = PeerAddress::parse_with_port(text, usual_port);
            address.map_err(|_| "a host like smtp.example.org, or host:port, is needed".to_owned())
        })?;
        let to = self.alerts_mail_to.read(|text| {
            let all: Vec<_> = parse::items(text).map(mailbox).collect::<Result<_, _>>()?;
            // With a sender, the server can be there for the tenants alone.
            let is_enough = !all.is_empty() || self.alerts_mail_from.is_set();
            if is_enough { Ok(all) } else { Err("an address is needed".to_owned()) }
        })?;
        let login = user.read(|name| match (name.is_empty(), password.is_set()) {
            (true, false) => Ok(None),
            (true, true) | (false, false) => {
                Err("a login needs both this and alerts.mail.password".to_owned())
            }
            (false, true) if security == Security::None => {
                Err("a password is not sent without TLS: set alerts.mail.security".to_owned())
            }
            (false, true) => Ok(Some((name.to_owned(), Secret::new(password.text.to_owned())))),
        })?;
        let from = self.alerts_mail_from.read(|text| match text {
            "" => Ok(to[0].clone()),
            text => mailbox(text),
        })?;
        let (host, port) = (server.host().to_owned(), server.port());
        let own_name = name_in_ehlo(&super::peers::host_name(), from.email.domain());
        Ok(Some(Mail { host, port, security, login, ca_file, own_name, from, to }))
    }
}

/// Mail servers refuse a name that is not fully qualified (RFC 5321 §4.1.4). A machine without one
/// gives the sender's domain.
fn name_in_ehlo(host_name: &str, sender_domain: &str) -> String {
    let is_qualified = host_name.contains('.') && !host_name.starts_with("localhost");
    if is_qualified { host_name } else { sender_domain }.to_owned()
}

#[cfg(test)]
mod tests {
    use super::Hook;
    use crate::RawSettings;

    #[test]
    fn the_path_of_a_url_is_never_shown() {
        let hook = Hook::parse("https://hooks.example.org/T0/s3cret?key=s3cret", None).unwrap();
        assert_eq!(hook.path.expose(), "/T0/s3cret?key=s3cret");
        assert!(!format!("{hook:?} {}", hook.origin).contains("s3cret"));
        assert_eq!(Hook::parse("http://127.0.0.1:1?a", None).unwrap().path.expose(), "/?a");
        for url in ["s3cret", "ftp://h/s3cret", "https://u:s3cret@h/", "https://h/s3cret x"] {
            assert!(!Hook::parse(url, None).unwrap_err().contains("s3cret"), "{url}");
        }
    }

    #[test]
    fn a_machine_greets_a_mail_server_with_a_qualified_name() {
        let names = ["n1.example.net", "n1", "localhost.localdomain"];
        let said = names.map(|name| super::name_in_ehlo(name, "example.org"));
        assert_eq!(said, ["n1.example.net", "example.org", "example.org"]);
    }

    fn read(settings: &str) -> Result<String, String> {
        let mut source = RawSettings::defaults();
        for (name, value) in settings.split(' ').filter_map(|one| one.split_once('=')) {
            source.add("test", &format!("alerts.{name}"), value.to_owned()).unwrap();
        }
        source.add("test", "node.host", "127.0.0.1".into()).unwrap();
        let config = source.finish().map_err(|error| error.to_string())?;
        Ok(format!("{:?}", config.serve.alerts))
    }

    #[test]
    fn half_a_channel_is_refused_and_no_secret_is_shown() {
        let mail = "mail.server=smtp.example.org mail.to=a@example.org,b@example.org";
        let login = format!("{mail} mail.user=u mail.password=s3cret");
        let shown = read(&format!("{login} hook.url=https://example.org/s3cret")).unwrap();
        assert!(shown.contains("port: 587") && !shown.contains("s3cret"), "{shown}");
        assert_eq!(read("enabled=false").unwrap(), "None");
        for (settings, why) in [
            ("mail.to=a@example.org", "needs alerts.mail.server"),
            ("mail.server=smtp.example.org", "alerts.mail.to: an address is needed"),
            (&format!("{mail} mail.from=nobody"), "`nobody` is not an address"),
            (&format!("{mail} mail.password=s3cret"), "needs both"),
            (&format!("{login} mail.security=none"), "not sent without TLS"),
            ("hook.url=example.org/s3cret", "a URL like"),
            ("burst=0", "at least 1"),
            ("interval=0s", "1s to 168h"),
        ] {
            let error = read(settings).unwrap_err();
            assert!(error.contains(why) && !error.contains("s3cret"), "{settings}: {error}");
        }
    }
}
