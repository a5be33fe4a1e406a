//! Operations on the downlink queues of devices.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use integration::payload_codec::{self, NO_CODEC};
use schemars::{Schema, SchemaGenerator, json_schema};

use store::model::{ItemState, QueueItem};
use store::{Command, Id, Lifetime, Reply};

use crate::ApiError;
use crate::context::{RequestContext, missing};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::ops::profiles::codecs::object_of_wire;
use crate::wire::{self, Empty, Enqueued, QueueItems};

/// What a client is told to wait while the codecs take no work.
const CODEC_AGAIN_AFTER_S: u32 = 10;

/// Maximum length of the application payload of a downlink in bytes. This limit is called `N` in
/// the LoRaWAN Regional Parameters. N never exceeds 242 bytes, in any region or at any data rate.
const DOWNLINK_BYTES_MAX: usize = 242;

/// Add a downlink to a device's queue.
#[derive(Clone, Debug)]
pub struct Enqueue {
    /// The new downlink.
    pub item: wire::QueueItem,
    /// Whether to flush the device's queue before adding the new downlink.
    pub flush: bool,
}

#[endpoint(PerObject, Write, POST "/api/devices/{devEui}/queue" {
    summary: "Queue a downlink.",
    body: downlink_body,
    example: r#"{"queueItem": {"fPort": 10, "data": "AQI=", "confirmed": true},
                "flushQueue": false}"#,
    parse: |params| {
        let set = |one: &mut wire::QueueItem, id| one.dev_eui = id;
        let item = params.with_path("queueItem", "devEui", set)?;
        Ok(Self { item, flush: params.part("flushQueue")? })
    },
})]
async fn enqueue(cx: RequestContext, call: Enqueue) -> ApiResult<Enqueued> {
    let Enqueue { mut item, flush } = call;
    let device = cx.device_to_change(&item.dev_eui)?;
    cx.need_downlink_quota(Some(device.application_id))?;
    let item = match object_of_wire(item.object.take())? {
        Some(object) => cx.encoded_item(device, item, object).await?,
        None => cx.item_of_wire(item)?,
    };
    let (dev_eui, id) = (device.dev_eui, item.id.to_string());
    let mut commands = Vec::from_iter(flush.then_some(Command::FlushQueue(dev_eui)));
    commands.push(Command::Enqueue { dev_eui, item });
    let Reply::Local(can_send) = cx.commit_with_reply(commands).await? else {
        return Ok(Enqueued { id, local: None });
    };
    Ok(Enqueued { id, local: Some(local_text(can_send)) })
}

fn local_text(can_send: bool) -> String {
    String::from(if can_send { "SENDABLE" } else { "WAITS_FOR_QUORUM" })
}

/// Show the downlink queue of a device.
#[derive(Clone, Debug)]
pub struct GetQueue {
    /// DevEUI or name of the device.
    pub device: String,
    /// Whether to return only the number of downlinks, and not the downlinks themselves.
    pub count_only: bool,
}

#[endpoint(PerObject, Read, GET "/api/devices/{devEui}/queue" {
    summary: "The queue.",
    query: &["countOnly"],
    parse: |params| {
        let count_only = params.flag("countOnly")?;
        Ok(Self { device: params.path("devEui"), count_only })
    },
})]
async fn get_queue(cx: RequestContext, call: GetQueue) -> ApiResult<QueueItems> {
    let GetQueue { device, count_only } = call;
    let (device, _) = cx.device(&device)?;
    let dev_eui = device.dev_eui;
    let (local, can_send) = match cx.state.has_local_downlinks(dev_eui) {
        true => cx.backend.with_node(move |node, now| node.local_items(now, dev_eui)).await?,
        false => (Vec::new(), false),
    };
    let total_count = u32::try_from(device.queue.len() + local.len()).unwrap_or(u32::MAX);
    let item = |item: &QueueItem| wire::QueueItem {
        id: item.id.to_string(),
        dev_eui: device.dev_eui.to_string(),
        confirmed: item.confirmed,
        f_port: item.f_port.into(),
        data: STANDARD.encode(&item.data),
        object: None,
        is_pending: item.state != ItemState::Queued,
        f_cnt_down: match item.state {
            ItemState::AwaitsAck { f_cnt_down, .. } => f_cnt_down,
            ItemState::Queued | ItemState::Assigned => item.encrypted_f_cnt.unwrap_or(0),
        },
        is_encrypted: item.encrypted_f_cnt.is_some(),
        expires_at: item.expires_at,
        expires_in_seconds: None,
        local: local.iter().any(|one| one.id == item.id).then(|| local_text(can_send)),
    };
    let all = device.queue.iter().chain(&local);
    let result = if count_only { Vec::new() } else { all.map(item).collect() };
    Ok(QueueItems { total_count, result })
}

/// Flush a device's downlink queue. Downlinks that are already in flight stay in the queue.
#[endpoint(PerObject, Write, DELETE "/api/devices/{devEui}/queue" {
    summary: "Drop what waits.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn flush_queue(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([Command::FlushQueue(cx.device_to_change(&id)?.dev_eui)]).await
}

/// Delete one downlink from the queue of a device. If the downlink is already in flight, the call
/// fails with a conflict error.
#[derive(Clone, Debug)]
pub struct CancelItem {
    /// DevEUI or name of the device.
    pub device: String,
    /// Identifier of the downlink.
    pub item: String,
}

#[endpoint(PerObject, Write, DELETE "/api/v1/devices/{devEui}/queue/{id}" {
    summary: "Remove a downlink from the queue; 409 if it is already being sent.",
    parse: |params| Ok(Self { device: params.path("devEui"), item: params.path("id") }),
})]
async fn cancel_item(cx: RequestContext, call: CancelItem) -> ApiResult<Empty> {
    let CancelItem { device, item } = call;
    let dev_eui = cx.device_to_change(&device)?.dev_eui;
    let item_id: Id = item.parse().map_err(|_| missing("queue item", &item))?;
    cx.commit([Command::CancelItem { dev_eui, item_id }]).await
}

impl crate::Operation {
    /// Returns the device whose queue the operation changes. These are the only writes that a node
    /// without a quorum may take as [`Self::Locally`].
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others change no queue")]
    pub fn changed_queue(&self) -> Option<&str> {
        match self {
            Self::Enqueue(call) => Some(&call.item.dev_eui),
            Self::FlushQueue(call) => Some(&call.0),
            Self::CancelItem(call) => Some(&call.device),
            _ => None,
        }
    }
}

impl RequestContext {
    /// Makes an item whose payload the device's codec encodes from an object.
    async fn encoded_item(
        &self,
        device: &store::model::Device,
        item: wire::QueueItem,
        object: codec::Object,
    ) -> ApiResult<QueueItem> {
        if item.is_encrypted {
            return Err(ApiError::invalid("isEncrypted", "a codec makes plaintext: give data"));
        }
        let is_named = item.f_port != 0;
        let f_port = item.f_port.max(1);
        let item = self.item_of_wire(wire::QueueItem { f_port, data: String::new(), ..item })?;
        let f_port = is_named.then_some(item.f_port);
        let task = codec::Task::Encode { object, f_port };
        let step = payload_codec::begin_for(&self.state, device, task, self.now.wall);
        let report = self.run_codec(step.ok_or_else(|| ApiError::invalid("object", NO_CODEC))?);
        let report = report.await?;
        if report.is_busy {
            let why = "the codecs are busy, or have used up the tenant's quota of time";
            return Err(ApiError::Throttled(why.to_owned(), CODEC_AGAIN_AFTER_S));
        }
        let encoded = payload_codec::downlink_of(report, f_port);
        let (f_port, data) = encoded.map_err(|why| ApiError::invalid("object", why))?;
        Ok(QueueItem { f_port, data, ..item })
    }

    /// Validates a downlink from an API request, and converts it into a `QueueItem`.
    pub(crate) fn item_of_wire(&self, item: wire::QueueItem) -> ApiResult<QueueItem> {
        let f_port = u8::try_from(item.f_port).ok().filter(|port| (1..=223).contains(port));
        let f_port = f_port
            .ok_or_else(|| ApiError::invalid("fPort", format!("1 to 223, not {}", item.f_port)))?;
        if object_of_wire(item.object)?.is_some() {
            return Err(ApiError::invalid(
                "object",
                "no codec runs for an import: give data (base64)",
            ));
        }
        let data = user_text::base64(&item.data).ok_or_else(|| {
            ApiError::invalid("data", "this is not base64; bytes 01 02 are written AQI=")
        })?;
        if data.len() > DOWNLINK_BYTES_MAX {
            let why = format!("{} bytes, a frame carries at most {DOWNLINK_BYTES_MAX}", data.len());
            return Err(ApiError::invalid("data", why));
        }
        let id = match item.id.as_str() {
            "" => self.new_id(),
            text => text
                .parse()
                .map_err(|error: store::ParseIdError| ApiError::invalid("id", error.to_string()))?,
        };
        let lifetime = item.expires_in_seconds.map(Lifetime::from_secs);
        Ok(QueueItem {
            id,
            f_port,
            confirmed: item.confirmed,
            data: Bytes::from(data),
            encrypted_f_cnt: item.is_encrypted.then_some(item.f_cnt_down),
            expires_at: lifetime.map(|one| one.end(self.now.wall)).or(item.expires_at),
            lifetime,
            state: ItemState::Queued,
            created_at: self.now.wall,
            timeouts: None,
            too_long_since: None,
        })
    }
}

fn downlink_body(generator: &mut SchemaGenerator) -> Schema {
    let item = schema::<wire::QueueItem>(generator);
    json_schema!({"type": "object", "required": ["queueItem"], "properties": {
        "queueItem": item,
        "flushQueue": {
            "type": "boolean",
            "description": "Whether to delete the waiting downlinks of the device first.",
        },
    }})
}
