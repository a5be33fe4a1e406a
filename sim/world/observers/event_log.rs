//! Reads the nodes' event logs during a run, and converts the events into the checkers' format.
//!
//! Whenever a node restarts, the simulator rereads the node's event log from the first record. A
//! record of the event log must never change, whatever happens to the node.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use api::wire::EventItem;
use api::{Outcome, ops};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use lorawan::{DevAddr, DevEui};
use serde_json::Value;

use crate::oracle::{Event, Fact, Reading};
use crate::runtime::sleep_virtual;
use crate::world::machine::Machine;
use crate::world::operator::Operator;
use crate::world::record::Record;

/// Interval at which the simulator polls a node's event log.
const AUDIT_EVERY: Duration = Duration::from_secs(5);

fn text<'a>(body: &'a Value, path: &str) -> Result<&'a str, String> {
    let value = body.pointer(path).and_then(Value::as_str);
    value.ok_or_else(|| format!("no text at {path} in {body}"))
}

fn number(body: &Value, path: &str) -> Result<u64, String> {
    match body.pointer(path) {
        // The JSON text of an event omits numbers that are zero.
        None => Ok(0),
        Some(value) => value.as_u64().ok_or_else(|| format!("no number at {path} in {body}")),
    }
}

fn parsed<T>(body: &Value, path: &str) -> Result<T, String>
where
    T: FromStr<Err = lorawan::ParseIdError>,
{
    text(body, path)?.parse().map_err(|error: lorawan::ParseIdError| error.to_string())
}

/// Returns the DevEUI, the DevAddr and the event identifier of a join event.
fn activation(body: &Value) -> Result<(DevEui, DevAddr, &str), String> {
    let dev_eui = parsed(body, "/deviceInfo/devEui")?;
    Ok((dev_eui, parsed(body, "/devAddr")?, text(body, "/deduplicationId")?))
}

/// Parses the JSON body of an uplink event.
///
/// Errors: a field is missing or has the wrong type. The error message names the field.
pub(crate) fn uplink(body: &Value) -> Result<Event, String> {
    let device: DevEui = parsed(body, "/deviceInfo/devEui")?;
    let dev_addr: DevAddr = parsed(body, "/devAddr")?;
    let data = body.pointer("/data").and_then(Value::as_str).unwrap_or_default();
    let payload = STANDARD.decode(data).map_err(|error| error.to_string())?;
    let f_port = u8::try_from(number(body, "/fPort")?).map_err(|error| error.to_string())?;
    let f_cnt = u32::try_from(number(body, "/fCnt")?).map_err(|error| error.to_string())?;
    let reading = Reading {
        device,
        dev_addr,
        f_cnt,
        f_port: (f_port > 0).then_some(f_port),
        payload: Bytes::from(payload),
    };
    Ok(Event { id: text(body, "/deduplicationId")?.to_owned(), reading })
}

/// Reads the records of an event log in order, and assigns each uplink to a session of its device.
///
/// Events do not say which device session they belong to, so the simulator infers the session from
/// these rules:
///
/// * Each OTAA activation starts a new session with a new DevAddr. A node can legitimately accept
///   an uplink from the old session even after the device has joined again.
/// * An ABP device always keeps its DevAddr. Some ABP devices are allowed to reset their frame
///   counter. If a device is allowed to reset its frame counter, the simulator starts a new session
///   whenever the counter repeats or goes down.
/// * Two events in a row might contain the same frame counter and payload. Identical uplinks are
///   legitimate if the device has reset its frame counter and sent the same data again. The second
///   of these uplinks belongs to a new session. Otherwise the second event is a duplicate, which
///   indicates a bug in the server.
#[derive(Debug, Default)]
pub(crate) struct EventReader {
    lives: BTreeMap<DevEui, DeviceSessions>,
    /// Sequence number of the last record read from the event log.
    pub(crate) last: u64,
    /// True if the simulator has found that some records are missing from the event log. A gap in
    /// the event log might hide the start of a new device session. If records are missing, the
    /// simulator therefore cannot tell which session a later uplink belongs to.
    lost: bool,
}

/// The sessions that one device has had so far.
#[derive(Debug, Default)]
struct DeviceSessions {
    sessions: u64,
    by_address: BTreeMap<DevAddr, u64>,
    last: Option<Reading>,
    /// The number of times that the server has accepted each uplink. An ABP device that resets its
    /// frame counter can send an identical uplink more than once.
    taken: BTreeMap<Reading, u64>,
}

impl DeviceSessions {
    fn begin(&mut self, dev_addr: DevAddr) {
        self.sessions += 1;
        self.by_address.insert(dev_addr, self.sessions);
    }

    /// Determines which of the device's sessions an accepted uplink belongs to, and returns that
    /// session's ordinal number.
    ///
    /// * `said`: how many times the device has built a new uplink with this payload and frame
    ///   counter. Retransmissions are not counted. A device can send the same uplink again after
    ///   resetting its frame counter. `None` if the device is not allowed to reset its frame
    ///   counter.
    fn epoch_of(&mut self, reading: &Reading, said: Option<u64>) -> u64 {
        let taken = self.taken.entry(reading.clone()).or_default();
        *taken += 1;
        let said_anew = said.is_some_and(|said| *taken <= said);
        let starts_anew = |last: &Reading| {
            said.is_some() && reading.f_cnt <= last.f_cnt && (reading != last || said_anew)
        };
        if self.last.as_ref().is_some_and(starts_anew) {
            self.begin(reading.dev_addr);
        }
        self.last = Some(reading.clone());
        self.by_address.get(&reading.dev_addr).copied().unwrap_or(0)
    }
}

impl EventReader {
    /// Reads the next record of the event log, and returns the uplink if the record contains one.
    pub(crate) fn take(&mut self, item: &EventItem, record: &Record) -> Option<Event> {
        if item.sequence != self.last + 1 && !self.lost {
            let text = format!("event {} follows event {}", item.sequence, self.last);
            record.violate("S6", text);
            self.lost = true;
        }
        self.last = item.sequence;
        if self.lost {
            return None;
        }
        match item.event.as_str() {
            "up" => match uplink(&item.body) {
                Ok(event) => {
                    let device = event.reading.device;
                    let life = self.lives.entry(device).or_default();
                    let said = record.may_reset(device).then(|| record.times_built(&event.reading));
                    let session_epoch = life.epoch_of(&event.reading, said);
                    let index = item.sequence;
                    let line = format!("event {index}: up {} of {device}", event.reading.f_cnt);
                    let fact = Fact::Accepted { index, session_epoch, event: event.clone() };
                    record.fact("audit", &line, fact);
                    return Some(event);
                }
                Err(why) => record.violate("S6", format!("event {}: {why}", item.sequence)),
            },
            "join" => match activation(&item.body) {
                Ok((dev_eui, dev_addr, id)) => {
                    self.lives.entry(dev_eui).or_default().begin(dev_addr);
                    record.activated(item.sequence, dev_eui, dev_addr, id);
                }
                Err(why) => record.violate("S4", format!("event {}: {why}", item.sequence)),
            },
            _ => {}
        }
        None
    }
}

/// Periodically reads one node's event log and metrics, until the run ends.
pub(crate) async fn audit(machine: Machine, operator: Operator, record: Record) {
    let mut boot = machine.boot_number();
    let mut reading = EventReader::default();
    loop {
        sleep_virtual(AUDIT_EVERY).await;
        if boot != machine.boot_number() {
            boot = machine.boot_number();
            reading = EventReader::default();
        }
        if let Ok(Outcome::Metrics(metrics)) = operator.call(ops::GetMetrics.into()).await {
            record.metrics(&format!("{} {boot}", machine.name()), &metrics);
        }
        let Ok(events) = operator.events(reading.last).await else { continue };
        if boot == machine.boot_number() {
            for event in &events {
                reading.take(event, &record);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(dev_addr: u32, f_cnt: u32, payload: &'static str) -> Reading {
        Reading {
            device: DevEui::default(),
            dev_addr: DevAddr::from_u32(dev_addr),
            f_cnt,
            f_port: Some(10),
            payload: Bytes::from_static(payload.as_bytes()),
        }
    }

    #[test]
    fn the_address_tells_the_session_also_of_a_frame_that_comes_after_the_next_join() {
        let mut life = DeviceSessions::default();
        life.begin(DevAddr::from_u32(1));
        assert_eq!(life.epoch_of(&reading(1, 0, "a"), None), 1);
        life.begin(DevAddr::from_u32(2));
        assert_eq!(life.epoch_of(&reading(1, 1, "b"), None), 1);
        assert_eq!(life.epoch_of(&reading(2, 0, "c"), None), 2);
        assert_eq!(life.epoch_of(&reading(2, 0, "d"), None), 2, "a second frame of one number");
    }

    #[test]
    fn an_f_cnt_that_does_not_rise_begins_a_session_where_it_may() {
        let mut life = DeviceSessions::default();
        assert_eq!(life.epoch_of(&reading(1, 7, "a"), Some(1)), 0);
        assert_eq!(life.epoch_of(&reading(1, 8, "b"), Some(1)), 0);
        assert_eq!(life.epoch_of(&reading(1, 0, "c"), Some(1)), 1, "it counts anew");
        assert_eq!(life.epoch_of(&reading(1, 0, "d"), Some(1)), 2, "and at once again");
        assert_eq!(life.epoch_of(&reading(1, 0, "d"), Some(1)), 2, "a repeat: no reset");
        assert_eq!(life.epoch_of(&reading(1, 0, "d"), Some(4)), 3, "said anew: a reset");
        assert_eq!(life.epoch_of(&reading(1, 1, "e"), Some(1)), 3);
    }
}
