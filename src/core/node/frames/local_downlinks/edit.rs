//! Applies the commands about a device's queue to its local queue, in place of the log.

use clock::{Duration, Now, WallTime};
use integration::command_down;
use lorawan::DevEui;
use mac::{AssignedItem, Devices as _, LocalItem, LocalQueue, LocalState, QueueKey, RequestId};
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use store::limits::DEVICE_QUEUE_MAX;
use store::model::QueueItem;
use store::{Command, Id, LogCode, LogLevel, MqttMessage, Refusal, Reply, State};

use crate::context::Context;
use crate::frames::local_records::LocalRecords;
use crate::frames::notices;
use crate::input::Token;

/// The number of local queues on one node. Each has at most [`DEVICE_QUEUE_MAX`] items.
const QUEUES_MAX: usize = 4_096;
/// Room for the longest downlink as JSON. A larger message waits for the quorum in memory.
const MESSAGE_BYTES_MAX: usize = 2_048;

const TAKEN: &str = "the downlink is known only to a node without a quorum, which will send it";
const WAITS: &str = "the downlink is known only to a node without a quorum, and waits for the \
    quorum: the node has no frame counter for it, or an earlier downlink must go first";
const FOLLOWS: &str = "the downlink is known only to a node without a quorum, and waits for the \
    quorum: an earlier downlink of the device is in the cluster's queue, and must go first";

/// A change of a device's queue.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum QueueEdit {
    #[n(0)]
    Enqueue(#[n(0)] Box<QueueItem>),
    #[n(1)]
    Flush,
    #[n(2)]
    Cancel(#[n(0)] Id),
    /// Keeps the MQTT message of a downlink for persistent sessions, as its PUBACK promises.
    #[n(3)]
    Publish(#[n(0)] ByteVec),
}

impl QueueEdit {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other commands need the log")]
    pub(super) fn of(command: &Command) -> Option<(DevEui, Self)> {
        match command {
            Command::Enqueue { dev_eui, item } => {
                Some((*dev_eui, Self::Enqueue(Box::new(item.clone()))))
            }
            Command::FlushQueue(dev_eui) => Some((*dev_eui, Self::Flush)),
            Command::CancelItem { dev_eui, item_id } => Some((*dev_eui, Self::Cancel(*item_id))),
            Command::PublishMessage(message) if !message.retain => {
                let (_, dev_eui) = command_down::parse_topic(&message.topic)?;
                let bytes =
                    minicbor::to_vec(MqttMessage { fence: None, ..message.clone() }).ok()?;
                (bytes.len() <= MESSAGE_BYTES_MAX).then_some((dev_eui, Self::Publish(bytes.into())))
            }
            _ => None,
        }
    }

    /// Returns the queue that has changed, and the reply to give when it is on disk.
    pub(super) fn apply(
        &self,
        cx: &mut Context,
        now: Now,
        dev_eui: DevEui,
    ) -> Result<(QueueKey, Reply), Refusal> {
        let mut queue = unfrozen_queue(cx, dev_eui)?;
        match self {
            Self::Enqueue(item) => enqueue(cx, now, &mut queue, item)?,
            Self::Publish(_) if queue.messages.len() > DEVICE_QUEUE_MAX => return Err(queue_full()),
            Self::Publish(message) => queue.messages.push(message.clone()),
            Self::Flush => {
                queue.cancel(|_| true);
                queue.flushed_at = Some(edit_time(cx, now, dev_eui));
            }
            Self::Cancel(id) if queue.queued().any(|one| one.content.item_id == id.0) => {
                queue.cancel(|one| one.content.item_id == id.0);
            }
            Self::Cancel(_) => {
                let text = "without a quorum, only a local downlink that waits can be removed";
                return Err(Refusal::InUse(text.into()));
            }
        }
        let key = queue.key();
        let (mac, devices) = cx.mac_with_view(now);
        mac.put_local_queue(now.instant, queue);
        let Self::Enqueue(item) = self else { return Ok((key, Reply::Done)) };
        let can_send = mac.can_send_local(&devices, dev_eui);
        let (level, code, text) = match can_send {
            true => (LogLevel::Info, LogCode::Unknown, TAKEN),
            false if devices.has_unsent_local_item(dev_eui) => {
                (LogLevel::Warning, LogCode::Unknown, FOLLOWS)
            }
            false => (LogLevel::Warning, LogCode::FCntDown, WAITS),
        };
        // A PUBACK cannot say this.
        let context = [("queue_item_id".to_owned(), item.id.to_string())].into();
        let log = store::DeviceLog {
            dev_eui,
            level,
            code,
            description: text.into(),
            context,
            application: None,
        };
        notices::publish(cx, now, &log);
        cx.metrics.downlinks.count("queued_without_quorum");
        Ok((key, Reply::Local(can_send)))
    }
}

/// An edit is newer than all that this node has seen, even if its clock is behind.
fn edit_time(cx: &Context, now: Now, dev_eui: DevEui) -> WallTime {
    let local = cx.mac.local_queues().of(dev_eui).flat_map(|one| &one.items);
    let logged = cx.state.device(dev_eui).into_iter().flat_map(|device| {
        device.queue.iter().map(|one| one.created_at).chain(device.sent_items().map(|(.., at)| at))
    });
    let latest = local.map(|one| one.created_at).chain(logged).fold(cx.state.time(), WallTime::max);
    now.wall.max(latest.saturating_add(Duration::from_micros(1)))
}

/// Returns a copy of the device's queue that can still change, or a new queue.
fn unfrozen_queue(cx: &mut Context, dev_eui: DevEui) -> Result<LocalQueue, Refusal> {
    let last = cx.mac.local_queues().of(dev_eui).next_back();
    let number = match last {
        Some(last) if !last.is_frozen => return Ok(last.clone()),
        Some(last) => last.number + 1,
        None => 0,
    };
    if cx.mac.local_queues().all().len() >= QUEUES_MAX {
        let text = format!("without a quorum, a node takes downlinks for {QUEUES_MAX} devices");
        return Err(Refusal::LimitReached(text));
    }
    let missing = || Refusal::NotFound(format!("device {dev_eui}"));
    let registered_at = cx.state.device(dev_eui).ok_or_else(missing)?.created_at;
    let (id, items) = (RequestId(cx.random_bytes()), Vec::new());
    Ok(LocalQueue {
        id,
        dev_eui,
        number,
        registered_at,
        items,
        flushed_at: None,
        is_frozen: false,
        messages: Vec::new(),
    })
}

fn queue_full() -> Refusal {
    let text = format!("without a quorum, a node takes {DEVICE_QUEUE_MAX} downlinks a device");
    Refusal::LimitReached(text)
}

fn enqueue(
    cx: &Context,
    now: Now,
    queue: &mut LocalQueue,
    item: &QueueItem,
) -> Result<(), Refusal> {
    State::check_item(item)?;
    let created_at = edit_time(cx, now, queue.dev_eui);
    let is_logged = cx.state.device(queue.dev_eui).is_some_and(|device| {
        device.queue.iter().any(|one| one.id == item.id)
            || device.repeats_sent_item(item.id, created_at)
    });
    let mut local = cx.mac.local_queues().of(queue.dev_eui).flat_map(|one| &one.items);
    if is_logged || local.any(|one| one.content.item_id == item.id.0) {
        return Err(Refusal::AlreadyExists(format!("queue item {}", item.id)));
    }
    // The item's own message comes before it.
    if queue.items.len() >= DEVICE_QUEUE_MAX || queue.messages.len() > DEVICE_QUEUE_MAX {
        return Err(queue_full());
    }
    let QueueItem { id, f_port, confirmed, data, encrypted_f_cnt, expires_at, .. } = item.clone();
    queue.items.push(LocalItem {
        content: AssignedItem { item_id: id.0, f_port, confirmed, data, encrypted_f_cnt },
        created_at,
        expires_at,
        state: LocalState::Queued,
        attempts: Vec::new(),
    });
    Ok(())
}

/// Ends the waiting items of a device that has joined, if its profile asks for that.
pub(crate) fn flush_at_join(cx: &mut Context, records: &LocalRecords, now: Now, dev_eui: DevEui) {
    let profile =
        cx.state.device(dev_eui).and_then(|one| cx.state.device_profile(one.device_profile_id));
    let flushes = profile.is_some_and(|one| one.flush_queue_on_activate);
    let queue = cx.mac.local_queues().of(dev_eui).find(|one| flushes && !one.is_frozen).cloned();
    let Some(mut queue) = queue else { return };
    for item in queue.items.iter_mut().filter(|item| item.state == LocalState::Queued) {
        item.end(LocalState::Rejoined);
    }
    let key = queue.key();
    cx.mac.put_local_queue(now.instant, queue);
    records.persist_queue(cx, key, Token::Unawaited);
}
