//! Sends the notifications of alerts: `mail` by SMTP, `hook` by HTTP.
//!
//! The SMTP password and the path of the hook's URL are secrets. No error text and no `Debug` shows
//! them, because errors reach the log, the replicated state and the API.

mod hook;
mod mail;

use host::alerts::{Notification, Sent};
use settings::alerts::AlertOptions;
use store::alerts::AlertChannel;

/// Makes one try. The caller limits its time.
pub(crate) async fn send(
    options: &AlertOptions,
    channel: AlertChannel,
    notification: &Notification,
) -> Result<Sent, String> {
    match (channel, &options.mail, &options.hook) {
        (AlertChannel::Mail, Some(mail), _) => mail::send(mail, notification).await,
        (AlertChannel::Hook, _, Some(hook)) => {
            hook::send(hook, notification).await.map(|()| Sent::default())
        }
        (AlertChannel::Mail, None, _) | (AlertChannel::Hook, _, None) => {
            Err("this channel is not set up".to_owned())
        }
    }
}
