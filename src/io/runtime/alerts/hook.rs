//! Posts a notification as JSON. Its field `text` is what an incoming web hook of Slack shows; the
//! other fields are for programs.
//!
//! Sources: `slack_sdk/webhook/client.py` in repository slackapi/python-slack-sdk; "Escaping text"
//! in Slack's reference on formatting.

use host::alerts::Notification;
use http_client::{HttpClient, HttpError, HttpRequest, Transport};
use hyper::Method;
use serde_json::{Value, json};
use settings::Origin;
use settings::alerts::Hook;

pub(super) async fn send(hook: &Hook, notification: &Notification) -> Result<(), String> {
    let Origin { is_tls, address } = &hook.origin;
    let tls = is_tls.then(|| tls::client_config(hook.ca_file.as_deref(), None)).transpose()?;
    let (host, port) = (address.host().to_owned(), address.port());
    let authority = address.to_string();
    let usual = if *is_tls { ":443" } else { ":80" };
    let authority = authority.strip_suffix(usual).unwrap_or(&authority).to_owned();
    let client = HttpClient::new(Transport::Tcp { host, port, tls }, authority);
    let request = HttpRequest {
        method: Method::POST,
        path: hook.path.expose(),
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

fn body(notification: &Notification) -> Value {
    let Notification { id, subject, text, alerts, omitted, to: _ } = notification;
    let text = if alerts.len() == 1 { text.clone() } else { format!("{subject}\n\n{text}") };
    // Slack takes `<..>` for a link or a mention, so a device's name could call a whole channel.
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    json!({"text": text, "id": id, "subject": subject, "alerts": alerts, "omitted": omitted})
}
