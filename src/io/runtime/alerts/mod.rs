//! Sends the notifications of alerts: `mail` by SMTP, `hook` by HTTP.
//!
//! The SMTP password and the path of the hook's URL are secrets. No error text and no `Debug` shows
//! them, because errors reach the log, the replicated state and the API.

pub(crate) mod hook;
pub(crate) mod mail;

use host::alerts::{Notification, Sent, Settings};
use store::alerts::AlertChannel;

use self::hook::Hook;
use self::mail::Mail;

/// The settings `alerts.*`.
#[derive(Clone, Debug)]
pub struct AlertOptions {
    pub(crate) settings: Settings,
    pub(crate) mail: Option<Mail>,
    pub(crate) hook: Option<Hook>,
}

impl AlertOptions {
    /// Makes one try. The caller limits its time.
    pub(crate) async fn send(
        &self,
        channel: AlertChannel,
        notification: &Notification,
    ) -> Result<Sent, String> {
        match (channel, &self.mail, &self.hook) {
            (AlertChannel::Mail, Some(mail), _) => mail.send(notification).await,
            (AlertChannel::Hook, _, Some(hook)) => {
                hook.send(notification).await.map(|()| Sent::default())
            }
            (AlertChannel::Mail, None, _) | (AlertChannel::Hook, _, None) => {
                Err("this channel is not set up".to_owned())
            }
        }
    }
}
