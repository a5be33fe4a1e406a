//! Posts a notification as JSON. Its field `text` is what an incoming web hook of Slack shows; the
//! other fields are for programs.
//!
//! Sources: `slack_sdk/webhook/client.py` in repository slackapi/python-slack-sdk; "Escaping text"
//! in Slack's reference on formatting.

use client::http::{HttpClient, HttpError, HttpRequest, Transport};
use host::alerts::Notification;
use hyper::Method;
use secrets::Secret;
use serde_json::{Value, json};

use crate::discovery::fetch::Origin;

/// A web hook.
#[derive(Clone, Debug)]
pub(crate) struct Hook {
    pub(crate) origin: Origin,
    /// Whoever knows it can post to the hook.
    path: Secret,
    ca_file: Option<String>,
}

impl Hook {
    /// Parses a URL. The error does not quote it.
    pub(crate) fn parse(url: &str, ca_file: Option<String>) -> Result<Self, String> {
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

    pub(crate) async fn send(&self, notification: &Notification) -> Result<(), String> {
        let Origin { is_tls, address } = &self.origin;
        let tls = is_tls.then(|| tls::client_config(self.ca_file.as_deref(), None)).transpose()?;
        let (host, port) = (address.host().to_owned(), address.port());
        let authority = address.to_string();
        let usual = if *is_tls { ":443" } else { ":80" };
        let authority = authority.strip_suffix(usual).unwrap_or(&authority).to_owned();
        let client = HttpClient::new(Transport::Tcp { host, port, tls }, authority);
        let request = HttpRequest {
            method: Method::POST,
            path: self.path.expose(),
            authorization: None,
            body: Some(("application/json", body(notification).to_string())),
        };
        let response = client.send(request).await.map_err(HttpError::into_reason)?;
        // The body is not shown, because an error page can quote the path.
        match response.status() {
            status if status.is_success() => Ok(()),
            status => Err(format!("the server has answered with status {status}")),
        }
    }
}

fn body(notification: &Notification) -> Value {
    let Notification { id, subject, text, alerts, omitted, to: _ } = notification;
    let text = if alerts.len() == 1 { text.clone() } else { format!("{subject}\n\n{text}") };
    // Slack takes `<..>` for a link or a mention, so a device's name could call a whole channel.
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    json!({"text": text, "id": id, "subject": subject, "alerts": alerts, "omitted": omitted})
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
