//! Simulates a Basics Station, which tells the server nothing when a downlink fails.
//!
//! It shares no code with the server's side, and knows the region only from `router_config`.
//! Its GPS time is that of its radio; a real one has the whole seconds from `timesync`.
//! Source: lorabasics/basicstation 2.0.6, `src/s2e.c`, `src/lora.c` and `src/tc.c`.

use std::collections::{BTreeMap, VecDeque};

use clock::{Duration, GpsTime, Instant};
use gateway::semtech::{Rxpk, TxTiming, Txpk, Upstream};
use gateway::station::{Line, Request};
use lorawan::{CodeRate, GatewayEui, Modulation, TxStatus};
use serde_json::{Value, json};

use super::{ClientEffect, Outbox};
use crate::{BeaconConf, ForwarderConfig, OnAir};

const DISCOVER_AFTER: Duration = Duration::from_secs(10);
/// Number of pauses, from 1 s and doubling, before it asks for the address again.
const RETRIES_MAX: u32 = 5;
const REJOIN_REQUEST: u8 = 6;
const JOBS_MAX: usize = 128;
const REGIONS: [(&str, i8); 6] =
    [("EU863", 16), ("US902", 26), ("AU915", 30), ("AS923JP", 13), ("KR920", 23), ("IL915", 14)];

/// A downlink with the windows that are left. The first is with the radio.
#[derive(Debug)]
struct Job {
    diid: i64,
    windows: VecDeque<(Txpk, i64)>,
}

#[derive(Debug)]
pub(super) struct Station {
    gateway: GatewayEui,
    pub(super) token: Option<String>,
    powers_dbm: &'static [i8],
    /// The path that discovery has given.
    path: Option<String>,
    is_discovering: bool,
    is_connected: bool,
    retries: u32,
    rest: Vec<u8>,
    config: Option<(Instant, Value)>,
    session: u8,
    /// The counter at its latest uplink, and when that came.
    counter: (u32, Instant),
    /// The GPS time that it has last seen, and when.
    gps: Option<(GpsTime, Instant)>,
    is_beaconing: bool,
    /// Until when each band of EU863 is blocked, by its factor.
    blocked: BTreeMap<u32, Instant>,
    jobs: BTreeMap<u16, Job>,
}

fn write(outbox: &mut Outbox, message: &Value) {
    outbox.effects.push_back(ClientEffect::Write(Line::encode(&message.to_string())));
}

const fn band_factor(frequency_hz: u32) -> u32 {
    match frequency_hz {
        869_400_000..=869_650_000 => 10,
        868_000_000..=868_600_000 | 869_700_000..=870_000_000 => 100,
        _ => 1_000,
    }
}

impl Station {
    pub(super) fn new(config: &ForwarderConfig, token: Option<String>) -> Self {
        Self {
            gateway: config.gateway,
            token,
            powers_dbm: config.conf.rf_power,
            path: None,
            is_discovering: false,
            is_connected: false,
            retries: 0,
            rest: Vec::new(),
            config: None,
            session: config.seed[0] % 64,
            counter: (0, Instant::ZERO),
            gps: config.gps.as_ref().map(|gps| (gps.at_zero, Instant::ZERO)),
            is_beaconing: false,
            blocked: BTreeMap::new(),
            jobs: BTreeMap::new(),
        }
    }

    pub(super) fn ready_since(&self) -> Option<Instant> {
        self.config.as_ref().map(|(since, _)| *since)
    }

    pub(super) fn handle_connected(&mut self, outbox: &mut Outbox) {
        (self.is_connected, self.is_discovering) = (true, self.path.is_none());
        let request = Request {
            path: self.path.clone().unwrap_or_else(|| "/router-info".to_owned()),
            host: "server:3001".to_owned(),
            authorization: self.token.as_ref().map(|token| format!("Bearer {token}")),
            ..Request::default()
        };
        outbox.effects.push_back(ClientEffect::Write(request.encode()));
        let groups = self.gateway.to_be_bytes();
        let groups: Vec<_> = groups
            .as_chunks()
            .0
            .iter()
            .map(|it| format!("{:x}", u16::from_be_bytes(*it)))
            .collect();
        let features = if self.gps.is_some() { "prod gps" } else { "prod" };
        let version = json!({"msgtype": "version", "station": "2.0.6(simulated)", "firmware": null,
            "package": null, "model": "linux", "protocol": 2, "features": features});
        write(
            outbox,
            &if self.is_discovering { json!({"router": groups.join(":")}) } else { version },
        );
    }

    /// Returns the pause before the next connection.
    pub(super) fn handle_closed(&mut self, outbox: &mut Outbox) -> Duration {
        if std::mem::take(&mut self.is_beaconing) {
            outbox.effects.push_back(ClientEffect::Beacons(None));
        }
        let was_connected = std::mem::take(&mut self.is_connected);
        (self.config, self.rest) = (None, Vec::new());
        self.jobs.clear();
        if std::mem::take(&mut self.is_discovering) && self.path.is_some() {
            return Duration::ZERO;
        } else if was_connected && self.path.is_some() && self.retries < RETRIES_MAX {
            self.retries += 1;
            return Duration::from_secs(1 << (self.retries - 1));
        }
        (self.path, self.retries) = (None, 0);
        DISCOVER_AFTER
    }

    pub(super) fn handle_bytes(&mut self, now: Instant, bytes: &[u8], outbox: &mut Outbox) {
        self.rest.extend(bytes);
        while let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
            let line: Vec<u8> = self.rest.drain(..=end).collect();
            let Line::Message(json) = Line::parse(&line) else {
                outbox.effects.push_back(ClientEffect::Write(b"\n".into()));
                continue;
            };
            let message: Value = serde_json::from_slice(json).unwrap_or_default();
            if self.is_discovering {
                let path = message["uri"].as_str().and_then(|uri| uri.splitn(4, '/').nth(3));
                self.path = path.map(|path| format!("/{path}"));
                outbox.effects.push_back(ClientEffect::Close);
            } else if message["msgtype"] == "router_config" {
                (self.config, self.session) = (Some((now, message)), 64 + (self.session + 1) % 64);
                self.blocked.clear();
                // `ral_config` in `ral_lgw.c` starts the concentrator anew.
                outbox.effects.push_back(ClientEffect::RadioRestarted);
                // Without `bcning`, earlier beacons go on.
                if let Some(beacons) = self.beacons() {
                    self.is_beaconing = true;
                    outbox.effects.push_back(ClientEffect::Beacons(Some(beacons)));
                }
            } else if message["msgtype"] == "dnmsg" {
                match self.job(&message) {
                    Ok(job) => self.try_next(now, job, outbox),
                    Err(why) => outbox.effects.push_back(ClientEffect::Dropped(why)),
                }
            }
        }
    }

    fn setting(&self, name: &str) -> &Value {
        self.config.as_ref().map_or(&Value::Null, |(_, config)| &config[name])
    }

    fn modulation(&self, dr: usize) -> Option<Modulation> {
        let rate = &self.setting("DRs")[dr];
        Some(match u8::try_from(rate[0].as_u64()?).ok()? {
            0 => Modulation::Fsk { bitrate_bps: 50_000, deviation_hz: 25_000 },
            spreading_factor => {
                let bandwidth_hz = u32::try_from(rate[1].as_u64()? * 1_000).ok()?;
                Modulation::Lora { spreading_factor, bandwidth_hz, code_rate: CodeRate::Cr45 }
            }
        })
    }

    fn beacons(&self) -> Option<BeaconConf> {
        let bcning = self.setting("bcning");
        let fields = json!([bcning["DR"], bcning["freqs"], bcning["layout"]]);
        let (dr, frequencies_hz, layout) = serde_json::from_value(fields).ok()?;
        BeaconConf::new(self.modulation(dr)?, frequencies_hz, layout)
    }

    fn txpk(&self, message: &Value, window: &str, timing: TxTiming) -> Option<Txpk> {
        let hz = message[format!("{window}Freq")].as_u64()?;
        let [low, high] = [0, 1].map(|at| self.setting("freq_range")[at].as_u64());
        let frequency_hz = u32::try_from(hz).ok().filter(|_| (low..=high).contains(&Some(hz)))?;
        let (name, dbm) = REGIONS.into_iter().find(|(name, _)| self.setting("region") == name)?;
        let dbm = if name == "EU863" && band_factor(frequency_hz) == 10 { 27 } else { dbm };
        let limit = self.setting("max_eirp").as_i64().unwrap_or(i64::MAX).min(dbm.into());
        Some(Txpk {
            timing,
            frequency_hz,
            rf_chain: 0,
            antenna: 0,
            board: None,
            power_dbm: self
                .powers_dbm
                .iter()
                .copied()
                .filter(|it| i64::from(*it) <= limit)
                .max()
                .unwrap_or(dbm),
            modulation: self
                .modulation(usize::try_from(message[format!("{window}DR")].as_u64()?).ok()?)?,
            inverted_polarity: true,
            no_crc: true,
            phy_payload: hex::decode(message["pdu"].as_str()?).ok()?.into(),
        })
    }

    fn job(&self, message: &Value) -> Result<Job, &'static str> {
        if message.as_object().is_none_or(|fields| fields.values().any(Value::is_null)) {
            return Err("null");
        }
        let diid =
            message["diid"].as_i64().filter(|_| message["DevEui"].is_string()).ok_or("fields")?;
        let mut windows = VecDeque::new();
        if message["dC"] == 2 {
            windows.extend(self.txpk(message, "RX2", TxTiming::Immediately).map(|txpk| (txpk, 0)));
        } else if message["dC"] == 1 {
            let time = message["gpstime"].as_u64().map(GpsTime::from_micros).ok_or("fields")?;
            windows.extend(self.txpk(message, "", TxTiming::Gps(time)).map(|txpk| (txpk, 0)));
        } else {
            let xtime = message["xtime"]
                .as_i64()
                .filter(|it| it >> 48 == i64::from(self.session))
                .ok_or("xtime")?;
            let delay_s =
                message["RxDelay"].as_i64().filter(|it| (1..=15).contains(it)).ok_or("fields")?;
            for (window, delay_s) in [("RX1", delay_s), ("RX2", delay_s + 1)] {
                let xtime = xtime + delay_s * 1_000_000;
                let timing =
                    TxTiming::Counter(u32::try_from(xtime & 0xFFFF_FFFF).unwrap_or_default());
                windows.extend(self.txpk(message, window, timing).map(|txpk| (txpk, xtime)));
            }
        }
        if windows.is_empty() {
            Err("region, frequency or data rate")
        } else {
            Ok(Job { diid, windows })
        }
    }

    fn try_next(&mut self, now: Instant, mut job: Job, outbox: &mut Outbox) {
        let mut why = "radio";
        while let Some((txpk, _)) = job.windows.front() {
            let (tmst, at) = self.counter;
            let start = match txpk.timing {
                TxTiming::Counter(start) => {
                    at + Duration::from_micros(start.wrapping_sub(tmst).into())
                }
                TxTiming::Gps(start) => self.gps.map_or(now, |(time, at)| {
                    at + start.since_epoch().saturating_sub(time.since_epoch())
                }),
                TxTiming::Immediately => now,
            };
            if self.is_free(txpk.frequency_hz, start) {
                if self.jobs.len() >= JOBS_MAX {
                    self.jobs.pop_first();
                }
                self.jobs.insert(outbox.request(txpk), job);
                return;
            }
            why = "duty cycle";
            job.windows.pop_front();
        }
        outbox.effects.push_back(ClientEffect::Dropped(why));
    }

    fn is_free(&self, frequency_hz: u32, at: Instant) -> bool {
        self.blocked.get(&band_factor(frequency_hz)).is_none_or(|until| *until <= at)
    }

    fn block(&mut self, frame: &OnAir) {
        if self.setting("region") == "EU863" {
            let factor = band_factor(frame.frequency_hz);
            self.blocked.insert(factor, frame.starts_at + frame.airtime * factor);
        }
    }

    pub(super) fn handle_beacon(&mut self, beacon: &OnAir) -> bool {
        let is_free = self.is_free(beacon.frequency_hz, beacon.starts_at);
        if is_free {
            self.block(beacon);
        }
        is_free
    }

    pub(super) fn handle_transmit(&mut self, frame: &OnAir, outbox: &mut Outbox) {
        self.block(frame);
        let is_it = |job: &mut Job| {
            job.windows.front().is_some_and(|(txpk, _)| {
                (&txpk.phy_payload, txpk.frequency_hz) == (&frame.phy_payload, frame.frequency_hz)
            })
        };
        if let Some((_, job)) = self.jobs.extract_if(.., |_, job| is_it(job)).next() {
            write(
                outbox,
                &json!({"msgtype": "dntxed", "diid": job.diid, "xtime": job.windows[0].1}),
            );
        }
    }

    pub(super) fn handle_radio(&mut self, now: Instant, upstream: Upstream, outbox: &mut Outbox) {
        match upstream {
            Upstream::PushData(_, push) => {
                for rxpk in &push.rxpks {
                    self.counter = (rxpk.tmst.unwrap_or_default(), now);
                    self.gps = rxpk.gps_time.map(|time| (time, now)).or(self.gps);
                    self.uplink(rxpk).iter().for_each(|message| write(outbox, message));
                }
            }
            Upstream::TxAck(head, reply) if reply.status != TxStatus::Ok => {
                if let Some(mut job) = self.jobs.remove(&head.token) {
                    job.windows.pop_front();
                    self.try_next(now, job, outbox);
                }
            }
            Upstream::TxAck(..) | Upstream::PullData(_) => {}
        }
    }

    /// Takes a frame apart. Without a `router_config`, the radio is off.
    fn uplink(&self, rxpk: &Rxpk) -> Option<Value> {
        let is_its = |dr: &usize| {
            self.setting("DRs")[dr][2] == 0
                && self.modulation(*dr).is_some_and(|it| lorawan::same_rate(it, rxpk.modulation))
        };
        let dr = (0..16).find(is_its)?;
        let ((header, body), signed) = (rxpk.phy_payload.split_first()?, i32::from_le_bytes);
        let (body, mic) = body.split_last_chunk()?;
        // It passes a rejoin-request only with the length of a join-request, which none has.
        if header >> 5 == REJOIN_REQUEST {
            return None;
        }
        let mut message = if header >> 5 == 0 {
            let eui = |bytes: &[u8]| {
                bytes.iter().rev().map(|it| format!("{it:02X}")).collect::<Vec<_>>().join("-")
            };
            let (euis, nonce) = body.split_last_chunk()?;
            let (join_eui, dev_eui) = euis.split_at_checked(8)?;
            json!({"msgtype": "jreq", "JoinEui": eui(join_eui), "DevEui": eui(dev_eui),
                "DevNonce": u16::from_le_bytes(*nonce)})
        } else {
            let (&[a, b, c, d, control, low, high], rest) = body.split_first_chunk()?;
            let (options, rest) = rest.split_at_checked((control & 15).into())?;
            let (port, payload) =
                rest.split_first().map_or((-1, rest), |(port, rest)| (i16::from(*port), rest));
            json!({"msgtype": "updf", "DevAddr": signed([a, b, c, d]), "FCtrl": control,
                "FCnt": u16::from_le_bytes([low, high]), "FOpts": hex::encode_upper(options),
                "FPort": port, "FRMPayload": hex::encode_upper(payload)})
        };
        (message["MHdr"], message["MIC"]) = ((*header).into(), signed(*mic).into());
        (message["DR"], message["Freq"]) = (dr.into(), rxpk.frequency_hz.into());
        let xtime = i64::from(self.session) << 48 | i64::from(rxpk.tmst?);
        let gpstime = rxpk.gps_time.map_or(0, GpsTime::as_micros);
        message["upinfo"] = json!({"rctx": 0, "xtime": xtime, "gpstime": gpstime, "fts": -1,
            "rssi": rxpk.rssi_dbm?, "snr": f64::from(rxpk.snr_ddb?) / 10.0});
        Some(message)
    }
}
