//! The streams of a device's events, and of the frames of a device or a gateway. Each begins with
//! the last ten items.
//!
//! Source: `chirpstack/src/stream/event.rs` and `frame.rs` of chirpstack/chirpstack.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::wire::{EventItem, EventPage, Frame, FrameFields};
use api::{ApiError, Credentials, EventFilter, FrameFilter, Operation, Outcome, ops};
use axum::body::Body;
use axum::http::Response;
use clock::WallTime;
use futures_util::stream;
use proto::MethodDescriptor;
use serde_json::{Value, json};

use super::body::{self, Status};
use crate::handler::App;
use crate::stale;

const REPLAYED: u32 = 10;
/// The pause after a page of frames, or an empty page of events.
const PAUSE: Duration = Duration::from_millis(500);
const UP_PROPERTIES: [(&str, &str); 3] = [("DR", "dr"), ("FPort", "fPort"), ("FCnt", "fCnt")];
const OTHER_PROPERTIES: [(&str, &str); 5] = [
    ("DevAddr", "devAddr"),
    ("Margin", "margin"),
    ("Battery level", "batteryLevel"),
    ("Level", "level"),
    ("Code", "code"),
];

struct Feed {
    app: Arc<App>,
    credentials: Credentials,
    source: Source,
    ready: VecDeque<Value>,
    frames_sent: u64,
}

enum Source {
    Events(EventFilter),
    Frames(FrameFilter),
}

pub(super) async fn open(
    app: &Arc<App>,
    credentials: Credentials,
    method: &MethodDescriptor,
    request: &Value,
) -> Result<Response<Body>, Status> {
    let text = |name: &str| request[name].as_str().unwrap_or_default().to_owned();
    let (dev_eui, gateway_id) = (text("devEui"), text("gatewayId"));
    let exists = match request.get("gatewayId") {
        Some(_) => ops::GetGateway(gateway_id.clone()).into(),
        None => ops::GetDevice(dev_eui.clone()).into(),
    };
    let source = match method.name() {
        "StreamDeviceEvents" => Source::Events(EventFilter { dev_eui, ..EventFilter::default() }),
        _ => Source::Frames(FrameFilter {
            dev_eui,
            gateway_id,
            limit: Some(REPLAYED.into()),
            ..FrameFilter::default()
        }),
    };
    let mut feed =
        Feed { app: Arc::clone(app), credentials, source, ready: VecDeque::new(), frames_sent: 0 };
    feed.call(exists).await?;
    feed.fetch().await?;
    let items = stream::try_unfold((feed, method.output()), |(mut feed, message)| async move {
        let item = feed.next().await?;
        Ok(Some((proto::encode(&message, &item).map_err(Status::Internal)?, (feed, message))))
    });
    Ok(body::response(items))
}

impl Feed {
    async fn call(&self, operation: Operation) -> Result<Outcome, ApiError> {
        stale::call(&self.app, self.credentials.clone(), operation).await.0
    }

    async fn events(&self, filter: EventFilter) -> Result<EventPage, Status> {
        let Outcome::Events(page) = self.call(ops::ReadEvents(filter).into()).await? else {
            return Err(Status::Internal("these are no events".into()));
        };
        Ok(page)
    }

    async fn next(&mut self) -> Result<Value, Status> {
        loop {
            if let Some(item) = self.ready.pop_front() {
                return Ok(item);
            }
            self.fetch().await?;
            if self.ready.is_empty() || matches!(self.source, Source::Frames(_)) {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    async fn fetch(&mut self) -> Result<(), Status> {
        match &self.source {
            Source::Events(filter) => {
                let mut page = self.events(filter.clone()).await?;
                if !filter.wait {
                    let before = Some(page.next + 1);
                    let last = EventFilter {
                        newest_first: true,
                        before,
                        after: Some(0),
                        limit: REPLAYED,
                        ..filter.clone()
                    };
                    page.events = self.events(last).await?.events.into_iter().rev().collect();
                }
                self.ready.extend(page.events.iter().map(event_item));
                self.source = Source::Events(EventFilter {
                    after: Some(page.next),
                    wait: true,
                    ..filter.clone()
                });
            }
            Source::Frames(filter) => {
                let Outcome::Frames(mut page) =
                    self.call(ops::ListFrames(filter.clone()).into()).await?
                else {
                    return Err(Status::Internal("these are no frames".into()));
                };
                self.source = Source::Frames(FrameFilter {
                    cursor: page.cursor,
                    limit: None,
                    ..filter.clone()
                });
                page.frames.sort_by_key(|frame| frame.time);
                for mut item in page.frames.iter().flat_map(frame_items) {
                    self.frames_sent += 1;
                    item["id"] = id(&item["time"], self.frames_sent);
                    self.ready.push_back(item);
                }
            }
        }
        Ok(())
    }
}

/// Clients read the time out of an id of Redis, like `1795176000250-0`.
fn id(time: &Value, number: u64) -> Value {
    let time = time.as_str().and_then(|it| it.parse::<WallTime>().ok());
    format!("{}-{number}", time.map_or(0, |it| it.unix_micros() / 1_000)).into()
}

fn event_item(EventItem { sequence, event, body, .. }: &EventItem) -> Value {
    let names = if event == "up" { &UP_PROPERTIES[..] } else { &OTHER_PROPERTIES };
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let mut properties: Value =
        names.iter().filter_map(|(name, field)| Some((*name, text(body.get(field)?)))).collect();
    if let Some(data) = body["data"].as_str().and_then(user_text::base64) {
        properties["Data"] =
            data.iter().map(|byte| format!("{byte:02x}")).collect::<String>().into();
    }
    json!({
        "id": id(&body["time"], *sequence),
        "time": body["time"],
        "description": event,
        "body": body.to_string(),
        "properties": properties,
    })
}

/// Returns the uplink, and its answer if one was sent.
fn frame_items(frame: &Frame) -> Vec<Value> {
    let text = |value: Option<String>| value.unwrap_or_default();
    let (dev_addr, dev_eui) = (
        text(frame.dev_addr.map(|it| it.to_string())),
        text(frame.dev_eui.map(|it| it.to_string())),
    );
    let item = |fields: &Option<FrameFields>, f_cnt: Option<u32>, mut body: Value| {
        let f_type = fields.as_ref().map_or("Proprietary", |it| it.m_type.as_str());
        body["phy_payload"]["mhdr"] = json!({"f_type": f_type});
        body["phy_payload"]["payload"]["fhdr"] = json!({"devaddr": dev_addr, "f_cnt": f_cnt});
        let properties = json!({"DevAddr": dev_addr, "DevEUI": dev_eui});
        let body = body.to_string();
        json!({"time": frame.time, "description": f_type, "body": body, "properties": properties})
    };
    let heard = frame
        .receptions
        .iter()
        .map(|it| json!({"gatewayId": it.gateway_id, "rssi": it.rssi, "snr": it.snr}));
    let up = json!({
        "phy_payload": {"payload": {"f_port": frame.f_port}},
        "rx_info": heard.collect::<Value>(),
        "tx_info": {"frequency": frame.receptions.first().map(|it| it.frequency)},
        "frame": frame,
    });
    let down = frame.answer.iter().filter(|answer| answer.sent).map(|answer| {
        let tx_info =
            answer.attempts.last().map(|it| json!({"frequency": it.frequency, "power": it.power}));
        item(&answer.fields, answer.f_cnt_down, json!({"tx_info": tx_info, "answer": answer}))
    });
    [item(&frame.fields, frame.f_cnt, up)].into_iter().chain(down).collect()
}
