//! Queues the downlinks that an integration gets from another MQTT broker.

use std::sync::{Arc, Weak};

use backend::ApiError;
use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use integration::command_down::{self, DownCommand, Payload};
use integration::payload_codec::{self, NO_CODEC, Step};
use lorawan::DevEui;
use store::audit::{ActorKind, Caller, Channel, Origin};
use store::integrations::Integration;
use store::model::{ItemState, QueueItem};
use store::{Command, DeviceLog, Id, LogCode};

use crate::alerts::search::commit;
use crate::env::world::World;
use crate::peer::rpc::MemberContext;
use crate::scripts;

/// A message on the topic of downlinks.
#[derive(Clone, Debug)]
pub struct Downlink {
    /// The device that the topic names.
    pub dev_eui: Option<DevEui>,
    /// The JSON of the command.
    pub payload: Bytes,
    /// A retained message comes again with each subscription, so it is refused.
    pub is_retained: bool,
}

/// Takes a downlink. It answers `false` if the broker should bring the downlink again.
pub type DownlinkSink = Arc<dyn Fn(Downlink) -> BoxFuture<'static, bool> + Send + Sync>;

pub(super) fn sink(
    world: Arc<dyn World>,
    context: Weak<MemberContext>,
    integration: &Integration,
) -> DownlinkSink {
    let origin = Origin {
        kind: ActorKind::Integration,
        id: integration.id.to_string(),
        name: integration.name.clone(),
        channel: Channel::Mqtt,
        ..Origin::default()
    };
    let (application, caller) =
        (integration.application_id, Caller { origin, ..Caller::default() });
    Arc::new(move |downlink| {
        let (world, context, caller) = (world.clone(), context.clone(), caller.clone());
        async move { queue(&*world, &*context.upgrade()?, (application, caller), downlink).await }
            .map(|done| done.is_some())
            .boxed()
    })
}

async fn queue(
    world: &dyn World,
    context: &MemberContext,
    (application, caller): (Id, Caller),
    downlink: Downlink,
) -> Option<()> {
    let named = downlink.dev_eui;
    let device = context.with_node(move |node, _| node.device_of(application, named?)).await?;
    let why = match device.map(|dev_eui| command_down::parse(dev_eui, &downlink.payload)) {
        None => format!("application {application} has no such device"),
        Some(_) if downlink.is_retained => "it is retained".to_owned(),
        Some(Err(error)) => error.to_string(),
        Some(Ok(command)) => match enqueue(world, context, command, caller).await? {
            Ok(()) | Err(ApiError::AlreadyExists(_)) => {
                return context.with_node(|node, _| node.count_delivery("downlink_queued")).await;
            }
            Err(ApiError::Unavailable(_) | ApiError::UnknownOutcome) => return None,
            Err(error) => error.to_string(),
        },
    };
    tracing::info!(%application, ?named, why, "a downlink from another broker is refused");
    let why = format!("a downlink from the other broker is refused: {why}");
    let item_id = command_down::id_of(&downlink.payload);
    let refused = named.map(|dev_eui| match device {
        Some(_) => DeviceLog::of_refusal(dev_eui, item_id, LogCode::Unknown, &why),
        None => DeviceLog::of_unknown_device(application, dev_eui, item_id),
    });
    let event = context.with_node(|node, now| node.refuse_downlink(now, refused)).await?;
    match event {
        Some(event) => commit(world, context, event).await.then_some(()),
        None => Some(()),
    }
}

/// Returns `None` if the node has stopped.
async fn enqueue(
    world: &dyn World,
    context: &MemberContext,
    down: DownCommand,
    caller: Caller,
) -> Option<Result<(), ApiError>> {
    let DownCommand { dev_eui, id, confirmed, payload, expires_at } = down;
    let (f_port, data) = match payload {
        Payload::Data { f_port, data } => (f_port, data),
        Payload::Object { f_port, object } => {
            let begin = context.with_node(move |node, now| {
                let (state, task) = (node.state(), codec::Task::Encode { object, f_port });
                payload_codec::begin_for(state, state.device(dev_eui)?, task, now.wall)
            });
            let report = match begin.await? {
                Some(Step::Done(report)) => report,
                Some(Step::Script(job)) => scripts::run(world, &job).await,
                None => codec::Report::failed(NO_CODEC),
            };
            match payload_codec::downlink_of(report, f_port) {
                Ok(encoded) => encoded,
                Err(why) => return Some(Err(ApiError::invalid("object", why))),
            }
        }
    };
    let mut random = [0; 16];
    random.copy_from_slice(&world.seed()[..16]);
    let item = QueueItem {
        id: id.unwrap_or(Id::from_random(random)),
        f_port,
        confirmed,
        data,
        encrypted_f_cnt: None,
        expires_at,
        state: ItemState::Queued,
        created_at: world.now().wall,
        timeouts: None,
        too_long_since: None,
        lifetime: None,
    };
    let commands = vec![Command::Enqueue { dev_eui, item }];
    let written = context.with_node(|node, now| node.propose_all(now, commands, caller)).await?;
    Some(written.await.ok()?.map(drop).map_err(ApiError::from))
}
