//! Operations on the downlink queues of devices.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::json;
use store::model::{ItemState, QueueItem};
use store::{Command, Id};

use super::users::created;
use crate::context::{Action, RequestContext, missing};
use crate::error::ApiError;
use crate::operation::Outcome;
use crate::wire::{self, QueueItems};

/// Maximum length of the application payload of a downlink in bytes. This limit is called `N` in
/// the LoRaWAN Regional Parameters. N never exceeds 242 bytes, in any region or at any data rate.
const DOWNLINK_BYTES_MAX: usize = 242;

/// Operations on the downlink queue of a device.
impl RequestContext<'_> {
    pub(crate) fn enqueue(
        &mut self,
        item: wire::QueueItem,
        flush: bool,
    ) -> Result<Action, ApiError> {
        let dev_eui = self.device_to_change(&item.dev_eui)?.dev_eui;
        let item = self.item_of_wire(item)?;
        let id = item.id;
        let mut commands = Vec::new();
        if flush {
            commands.push(Command::FlushQueue(dev_eui));
        }
        commands.push(Command::Enqueue { dev_eui, item });
        Action::done(commands, created(id))
    }

    /// Validates a downlink from an API request, and converts it into a `QueueItem`.
    pub(crate) fn item_of_wire(&mut self, item: wire::QueueItem) -> Result<QueueItem, ApiError> {
        let f_port = u8::try_from(item.f_port).ok().filter(|port| (1..=223).contains(port));
        let f_port = f_port
            .ok_or_else(|| ApiError::invalid("fPort", format!("1 to 223, not {}", item.f_port)))?;
        // Treat an empty `object` field (`{}`) as if it were missing. Downlinks that are submitted
        // over MQTT are handled in the same way.
        if item.object.is_some_and(|object| !object.is_null() && object != json!({})) {
            let why = "this server has no payload codecs yet: give data (base64)";
            return Err(ApiError::invalid("object", why));
        }
        let data = lenient::base64(&item.data).ok_or_else(|| {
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
        Ok(QueueItem {
            id,
            f_port,
            confirmed: item.confirmed,
            data: Bytes::from(data),
            encrypted_f_cnt: item.is_encrypted.then_some(item.f_cnt_down),
            expires_at: item.expires_at,
            state: ItemState::Queued,
            created_at: self.view.now.wall,
        })
    }

    pub(crate) fn get_queue(&self, device: &str, count_only: bool) -> Result<Action, ApiError> {
        let (device, _) = self.device(device)?;
        let total_count = u32::try_from(device.queue.len()).unwrap_or(u32::MAX);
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
        };
        let result = if count_only { Vec::new() } else { device.queue.iter().map(item).collect() };
        Ok(Action::Respond(Outcome::Queue(QueueItems { total_count, result })))
    }

    pub(crate) fn cancel_item(&self, device: &str, item: &str) -> Result<Action, ApiError> {
        let dev_eui = self.device_to_change(device)?.dev_eui;
        let item_id: Id = item.parse().map_err(|_| missing("queue item", item))?;
        Action::one(Command::CancelItem { dev_eui, item_id })
    }
}
