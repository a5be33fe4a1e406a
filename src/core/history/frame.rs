//! The rows of the table of frames, and what each adds to the sums of its device.

use bytes::Bytes;
use clock::WallTime;
use eventual_store::{Counts, Key, Row, Stamp, TableId};
use lorawan::{DevAddr, GatewayEui, Modulation, TxStatus};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::owner::Owner;
use crate::resolution::{Resolution, seconds};
use crate::{codec, field, tables};

/// One row of the table of frames.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Whose it is. That also decides who may see it.
    pub owner: Owner,
    /// When it happened. Milliseconds are kept.
    pub time: WallTime,
    /// Tells it from others of its owner and millisecond: the first bytes of its event's
    /// `deduplicationId`, or a random number if it has no event.
    pub id: u32,
    /// What happened.
    pub entry: Entry,
}

/// What a [`Record`] says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// A frame has come.
    Frame(Box<Frame>),
    /// The device has reported this battery level: 0 is external power, and 255 is unknown.
    Battery(u8),
    /// A `log` event with this code was written.
    Error(u8),
}

/// What a frame asks of the network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FrameKind {
    /// A data uplink.
    Uplink,
    /// A join-request or a rejoin-request.
    Join,
    /// Any other bytes, and the frames of a gateway that is not registered.
    #[default]
    Other,
}

/// What became of a frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FrameResult {
    /// The cluster has committed it.
    Accepted,
    /// It waits on a node's disk until the cluster can commit it.
    Buffered,
    /// It is a retransmission or a late copy of an accepted frame.
    Repeated,
    /// It was refused or lost.
    #[default]
    Refused,
    /// Its device or its gateway is not registered.
    Unknown,
}

/// Frequency and modulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Channel {
    /// The frequency.
    pub frequency_hz: u32,
    /// The modulation.
    pub modulation: Modulation,
}

/// A frame. All but `trace` and the origin of its receptions is in the event of an accepted one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// Its kind.
    pub kind: FrameKind,
    /// What became of it.
    pub result: FrameResult,
    /// Whether it needs attention.
    pub is_problem: bool,
    /// The DevAddr.
    pub dev_addr: Option<DevAddr>,
    /// The frame counter.
    pub f_cnt: Option<u32>,
    /// The port.
    pub f_port: Option<u8>,
    /// The application payload, as the event has it.
    pub data: Bytes,
    /// The channel of the best reception.
    pub channel: Option<Channel>,
    /// The data rate.
    pub dr: Option<u8>,
    /// How many frame counters were skipped before it; -1 if it is one that was skipped.
    pub lost: i32,
    /// The receptions, best first.
    pub receptions: Vec<Reception>,
    /// What only the node knows that has handled it.
    pub trace: Option<Trace>,
    /// The numbers that the payload codec has decoded.
    pub measurements: Vec<Measurement>,
    /// Set if it has come after the end of its hour, whose other frames may be gone. It then has a
    /// row of its own among these sums, and the sum of its hour's frames leaves it out.
    pub summed_in: Option<Resolution>,
}

/// One number of a decoded object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Measurement {
    /// Its path in the object.
    pub name: String,
    /// The bits of the `f64`.
    pub bits: u64,
}

/// One gateway's reception of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reception {
    /// The gateway.
    pub gateway: GatewayEui,
    /// Signal strength.
    pub rssi_dbm: Option<i16>,
    /// Signal-to-noise ratio in tenths of a decibel.
    pub snr_ddb: Option<i16>,
    /// The node that forwarded it, if that is not the one of the trace.
    pub via: Option<u64>,
    /// Time since the first reception.
    pub after_ms: u32,
    /// Its channel, if that is not the frame's.
    pub channel: Option<Channel>,
}

/// How a node has handled a frame.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trace {
    /// The node's raft id.
    pub node: u64,
    /// The bytes on the air.
    pub phy_payload: Bytes,
    /// The MAC commands in plaintext.
    pub mac_commands: Bytes,
    /// Time from the first reception to the verdict.
    pub decided_after_ms: Option<u32>,
    /// The verdict's name in metrics; empty if the frame was accepted as usual.
    pub reason: String,
    /// The verdict in words; empty if the frame was accepted as usual.
    pub verdict: String,
    /// The answer, if one was due.
    pub answer: Option<Answer>,
}

/// The downlink that answers a frame.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// Its bytes; empty if none was built.
    pub phy_payload: Bytes,
    /// The frame counter of a data downlink.
    pub f_cnt_down: Option<u32>,
    /// The requests to gateways, oldest first.
    pub attempts: Vec<Attempt>,
    /// Why no gateway has accepted it; empty if one has.
    pub failure: String,
}

/// One request to a gateway to send a downlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// The gateway.
    pub gateway: GatewayEui,
    /// The receive window: 1 or 2.
    pub window: u8,
    /// The window's channel.
    pub channel: Channel,
    /// Radiated power.
    pub eirp_dbm: i8,
    /// Time from the request until the window opens.
    pub spare_ms: u32,
    /// The gateway's TX_ACK, if one came.
    pub status: Option<TxStatus>,
}

impl Record {
    /// Returns the key of its row.
    pub fn key(&self) -> Key {
        let millis = self.time.unix_micros().max(0).cast_unsigned() / 1_000 % 1_000;
        let detail = millis << 32 | u64::from(self.id);
        Key { time: seconds(self.time), subject: self.owner.subject(), detail }
    }

    /// Returns its row of the table of frames, and the one of [`Frame::summed_in`].
    pub(crate) fn rows(&self, version: u64) -> impl Iterator<Item = (TableId, Row)> {
        let (key, stamp) = (self.key(), Stamp { count: version, writer: 0 });
        let sum = self.entry.summed_in().map(|resolution| {
            let time = resolution.start(key.time);
            // The detail 0 is that of the sum of the period's other rows.
            let detail = u64::from(key.time - time + 1) << 42 | key.detail;
            let value = Some(self.entry.counts(key.time).to_bytes());
            (
                tables::DEVICES.table(resolution),
                Row { key: Key { time, detail, ..key }, stamp, value },
            )
        });
        let frame = Row { key, stamp, value: Some(codec::encode(&self.entry)) };
        core::iter::once((tables::FRAMES, frame)).chain(sum)
    }

    /// Reads a row of the table of frames. Returns `None` for one of a kind that is unknown here.
    pub fn from_row(row: &Row) -> Option<Self> {
        let Key { time, subject, detail } = row.key;
        let micros =
            i64::from(time) * 1_000_000 + i64::from(u16::try_from(detail >> 32).ok()?) * 1_000;
        Some(Self {
            owner: Owner::of(tables::FRAMES, subject)?,
            time: WallTime::from_unix_micros(micros),
            id: u32::try_from(detail & u64::from(u32::MAX)).ok()?,
            entry: codec::decode(row.value.as_ref()?)?,
        })
    }
}

/// Returns the rows that give an uplink other numbers; `None` if it has these already.
pub fn with_numbers(row: &Row, numbers: Vec<(String, f64)>) -> Option<Vec<(TableId, Row)>> {
    let mut record = Record::from_row(row)?;
    let Entry::Frame(frame) = &mut record.entry else { return None };
    let measurement = |(name, number): (String, f64)| Measurement { name, bits: number.to_bits() };
    let new: Vec<_> = numbers.into_iter().map(measurement).collect();
    if new == frame.measurements {
        return None;
    }
    frame.measurements = new;
    // It must also win against the row with the trace, if that is still to come.
    Some(record.rows(row.stamp.count + 2).collect())
}

impl Entry {
    /// See [`Frame::summed_in`].
    pub(crate) fn summed_in(&self) -> Option<Resolution> {
        if let Self::Frame(frame) = self { frame.summed_in } else { None }
    }

    /// The row with a trace replaces the one that was made from the event.
    pub(crate) fn version(&self) -> u64 {
        1 + u64::from(matches!(self, Self::Frame(frame) if frame.trace.is_some()))
    }

    /// Returns what it adds to the sums of its device.
    pub(crate) fn counts(&self, second: u32) -> Counts {
        let mut counts = Counts::default();
        match self {
            Self::Frame(frame) => {
                counts = frame.counts(frame.receptions.first());
                for Measurement { name, bits } in &frame.measurements {
                    counts.add_value(name, second, f64::from_bits(*bits));
                }
                counts.extend((frame.lost != 0).then_some((field::LOST, frame.lost.into())));
                let answer = frame.trace.as_ref().and_then(|trace| trace.answer.as_ref());
                counts.extend(answer.map(|answer| match answer.failure.as_str() {
                    "" => (field::DOWNLINKS, 1),
                    _ => (field::FAILED_DOWNLINKS, 1),
                }));
            }
            Self::Battery(level) => {
                field::BATTERY.add(&mut counts, Some(*level).filter(|one| (1..255).contains(one)));
            }
            Self::Error(code) => field::ERRORS.add(&mut counts, (*code).into()),
        }
        counts
    }
}

impl Frame {
    /// Returns what it adds to a sum, with the signal of one reception.
    pub(crate) fn counts(&self, reception: Option<&Reception>) -> Counts {
        let field = match self.result {
            FrameResult::Accepted if self.kind == FrameKind::Join => field::JOINS,
            FrameResult::Accepted => field::UPLINKS,
            // It will be counted when the log has it.
            FrameResult::Buffered => return Counts::default(),
            FrameResult::Repeated => field::REPEATED,
            FrameResult::Refused => field::REFUSED,
            FrameResult::Unknown => field::UNKNOWN,
        };
        let mut counts = Counts::from_iter([(field, 1)]);
        if let Some(reception) = reception.filter(|_| field == field::UPLINKS) {
            field::RSSI_DBM.add(&mut counts, reception.rssi_dbm);
            // FSK has no SNR, and its events say 0.
            let is_fsk =
                matches!(self.channel.map(|it| it.modulation), Some(Modulation::Fsk { .. }));
            field::SNR_DDB.add(&mut counts, reception.snr_ddb.filter(|_| !is_fsk));
            if let Some(dr) = self.dr {
                field::UPLINKS_BY_DR.add(&mut counts, dr.into());
            }
            if let Some(channel) = self.channel {
                field::UPLINKS_BY_100_HZ.add(&mut counts, channel.frequency_hz / 100);
            }
        }
        counts
    }
}
