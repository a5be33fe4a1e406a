//! Sends the notifications of one channel, and records in the log how far it has come.

use std::sync::Arc;

use clock::Duration;
use node::alerts::{Notification, Outbox, SEND_TIMEOUT, Settings};
use reports::alert_text::{channel_name, one_line};
use store::Command;
use store::alerts::AlertChannel;

use super::search::{commit, view_of};
use crate::env::runtime::AsyncRuntime;
use crate::env::world::World;
use crate::peer::rpc::MemberContext;

/// How often a channel looks for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Makes one try, and counts it.
pub(crate) async fn try_once<W: World>(
    world: &W,
    context: &MemberContext<W>,
    channel: AlertChannel,
    notification: &Notification,
) -> Result<(), String> {
    let result = W::Runtime::timeout(SEND_TIMEOUT, world.notify(channel, notification)).await;
    // A server that expects TLS from the start never greets.
    let advice = match channel {
        AlertChannel::Mail => ": check that its port fits alerts.mail.security",
        AlertChannel::Hook => "",
    };
    let late =
        || format!("the server has not answered within {} s{advice}", SEND_TIMEOUT.as_secs());
    let result = result.unwrap_or_else(|_| Err(late())).map_err(|error| one_line(&error));
    if let Err(error) = &result {
        tracing::warn!(channel = channel_name(channel), %error, "a notification was not sent");
    }
    let (sent, failed) = (u64::from(result.is_ok()), u64::from(result.is_err()));
    context.with_node(move |node, _| node.count_notifications(channel, sent, failed)).await;
    result
}

/// Sends until the node stops.
pub(crate) async fn run<W: World>(
    world: W,
    context: Arc<MemberContext<W>>,
    channel: AlertChannel,
    settings: Settings,
) {
    let mut outbox = Outbox::new(channel, &settings);
    context.with_node(move |node, _| node.count_notifications(channel, 0, 0)).await;
    loop {
        W::Runtime::sleep(POLL_INTERVAL).await;
        let Some(mut view) = view_of(&context).await else { return };
        if let Some(batch) = outbox.poll_batch(&view) {
            let result = try_once(&world, &context, channel, &batch.notification).await;
            let Some(after) = view_of(&context).await else { return };
            view = after;
            outbox.handle_result(&view, &batch, result);
        }
        if let Some(delivery) = outbox.poll_record(&view) {
            commit(&world, &context, Command::RecordAlertDelivery(channel, delivery)).await;
        }
    }
}
