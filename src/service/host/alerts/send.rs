//! Sends the notifications of alerts, and records in the log how far that has come.

use std::collections::BTreeMap;
use std::sync::Arc;

use clock::Duration;
use node::alerts::{Audience, Notification, Outbox, SEND_TIMEOUT, Sent, Settings, View};
use reports::alert_text::{channel_name, one_line, without_error_numbers};
use store::alerts::AlertChannel;

use super::search::{commit, view_of};
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::World;
use crate::peer::rpc::MemberContext;

/// How often a channel looks for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A leader that was frozen for so long may have been replaced, and learns that within this time.
const FROZEN_FOR: Duration = Duration::from_secs(10);

/// Waits until the next look for changes.
async fn pause(world: &dyn World) {
    let before = world.now().instant;
    Runtime::sleep(POLL_INTERVAL).await;
    if world.now().instant.since(before) > FROZEN_FOR {
        Runtime::sleep(FROZEN_FOR).await;
    }
}

/// Makes one try, and counts it.
pub(crate) async fn try_once(
    world: &dyn World,
    context: &MemberContext,
    channel: AlertChannel,
    notification: &Notification,
) -> Result<Sent, String> {
    let result = Runtime::timeout(SEND_TIMEOUT, world.notify(channel, notification)).await;
    // A server that expects TLS from the start never greets.
    let advice = match channel {
        AlertChannel::Mail => ": check that its port fits alerts.mail.security",
        AlertChannel::Hook => "",
    };
    let late =
        || format!("the server has not answered within {} s{advice}", SEND_TIMEOUT.as_secs());
    let result = result
        .unwrap_or_else(|_| Err(late()))
        .map_err(|error| one_line(&without_error_numbers(&error)));
    if let Err(error) = &result {
        tracing::warn!(channel = channel_name(channel), %error, "a notification was not sent");
    }
    let (sent, failed) = (u64::from(result.is_ok()), u64::from(result.is_err()));
    context.with_node(move |node, _| node.count_notifications(channel, sent, failed)).await;
    result
}

/// Sends for one channel of the operator, until the node stops.
pub(crate) async fn run(
    world: Arc<dyn World>,
    context: Arc<MemberContext>,
    channel: AlertChannel,
    settings: Settings,
) {
    let mut outbox = Outbox::new(Audience::Operator(channel), &settings);
    context.with_node(move |node, _| node.count_notifications(channel, 0, 0)).await;
    loop {
        pause(&*world).await;
        let Some(mut view) = view_of(&context).await else { return };
        step(&*world, &context, &mut outbox, &mut view).await;
    }
}

/// Sends the mail of the tenants, one after the other, until the node stops.
pub(crate) async fn run_for_tenants(
    world: Arc<dyn World>,
    context: Arc<MemberContext>,
    settings: Settings,
) {
    let mut outboxes = BTreeMap::new();
    loop {
        pause(&*world).await;
        let Some(mut view) = view_of(&context).await else { return };
        outboxes.retain(|tenant, _| !view.state.alert_recipients(*tenant).is_empty());
        for tenant in view.state.tenants_with_recipients() {
            outboxes
                .entry(tenant)
                .or_insert_with(|| Outbox::new(Audience::Tenant(tenant), &settings));
        }
        for outbox in outboxes.values_mut() {
            step(&*world, &context, outbox, &mut view).await;
        }
    }
}

/// Sends what is due, and records it. `view` is renewed after each wait, because the node may have
/// lost the lead meanwhile.
async fn step(
    world: &dyn World,
    context: &MemberContext,
    outbox: &mut Outbox,
    view: &mut View,
) -> Option<()> {
    if let Some(batch) = outbox.poll_batch(view) {
        let channel = outbox.audience().channel();
        let result = try_once(world, context, channel, &batch.notification).await;
        *view = view_of(context).await?;
        outbox.handle_result(view, &batch, result);
    }
    commit(world, context, outbox.poll_record(view)?).await;
    *view = view_of(context).await?;
    Some(())
}
