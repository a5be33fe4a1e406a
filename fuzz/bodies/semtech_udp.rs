//! Fuzzes the implementation of the Semtech UDP packet forwarder protocol. A fuzz input is either a
//! single datagram to parse, or a script of events that drives the server's state machine.
//!
//! The first byte of the fuzz input selects the mode. Mode 0 parses a gateway's datagram, and mode
//! 1 parses a server's datagram. Mode 2 feeds a sequence of events to the server. Every parsed
//! datagram must survive an encode/decode round trip unchanged. The server must report exactly one
//! outcome for every downlink.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use clock::{Duration, Instant};
use gateway::GatewayKind;
use gateway::semtech::{
    DATAGRAM_LEN_MAX, Downstream, GatewaySettings, Output, PHY_PAYLOAD_LEN_MAX, PushData, RXPK_MAX,
    Server, UNREGISTERED_MAX, Upstream, Version, parse_downstream, parse_upstream,
};
use lorawan::{
    CodeRate, CrcStatus, Downlink, DownlinkTiming, GatewayEui, Modulation, TxAck, Uplink,
};

/// Runs the fuzz target on one input.
pub fn run(data: &[u8]) {
    match data {
        [0, datagram @ ..] => upward(datagram),
        [1, datagram @ ..] => downward(datagram),
        [2, script @ ..] => converse(script),
        _ => {}
    }
}

fn upward(datagram: &[u8]) {
    assert!(gateway::semtech::Preview::of(datagram).frames <= datagram.len() / 6);
    match parse_upstream(datagram) {
        Err(error) => assert!(!error.reason().is_empty() && error.to_string().len() < 1_000),
        Ok(Upstream::PullData(_)) => assert!(datagram.len() >= 12),
        Ok(Upstream::TxAck(head, reply)) => {
            assert_eq!(parse_upstream(&reply.encode(head)), Ok(Upstream::TxAck(head, reply)));
        }
        Ok(Upstream::PushData(head, push)) => {
            assert!(push.rxpks.len() + push.refused.len() <= RXPK_MAX + 1);
            for rxpk in &push.rxpks {
                assert!((1..=PHY_PAYLOAD_LEN_MAX).contains(&rxpk.phy_payload.len()));
                assert_ne!(rxpk.crc, CrcStatus::Bad);
            }
            if push.rxpks.is_empty() {
                return;
            }
            // Only the frames are compared after the round trip. The gateway's `stat` object might
            // change, because the encoder rounds its values.
            let written = PushData { rxpks: push.rxpks, ..PushData::default() };
            assert_eq!(
                parse_upstream(&written.encode(head)),
                Ok(Upstream::PushData(head, written))
            );
            let stat = PushData { stat: push.stat, ..PushData::default() };
            if stat.stat.is_some() {
                let Ok(Upstream::PushData(_, again)) = parse_upstream(&stat.encode(head)) else {
                    panic!("what was written is no PUSH_DATA")
                };
                assert!(again.stat.is_some() && again.stat_refused.is_none());
            }
        }
    }
}

fn downward(datagram: &[u8]) {
    let Ok(Downstream::PullResp { token, txpk }) = parse_downstream(datagram) else { return };
    let again = parse_downstream(&txpk.encode(Version::V2, token));
    assert_eq!(again, Ok(Downstream::PullResp { token, txpk }));
}

/// Simulates an exchange of datagrams between gateways and a server. The fuzz input is a sequence
/// of records, each describing one step of the exchange. A record consists of four header bytes
/// (type, gateway, token and body length) and a body. The record types 0, 2 and 5 simulate a
/// PUSH_DATA, a PULL_DATA and a TX_ACK from a gateway. A record of type 6 makes the server send a
/// downlink, and a record of type 7 advances the clock. If the record type is unknown, the fuzzer
/// passes the record's body to the server as a raw datagram.
fn converse(mut script: &[u8]) {
    let mut talk = Session {
        server: Server::new(0xFFF0),
        now: Instant::from_secs(1),
        in_flight: BTreeSet::new(),
        next_id: 0,
    };
    while let Some(([kind, number, token, len], rest)) = script.split_first_chunk() {
        let (body, rest) = rest.split_at(usize::from(*len).min(rest.len()));
        script = rest;
        match kind {
            0 | 2 | 5 => {
                let mut datagram = vec![2, 0xFF, *token, *kind, 0, 0, 0, 0, 0, 0, 0, *number];
                datagram.extend_from_slice(body);
                talk.hear(&datagram);
            }
            6 => talk.send(*number, *token),
            7 => talk.wait(u64::from(*number) * 10),
            _ => talk.hear(body),
        }
    }
    talk.wait(10_000);
    assert!(talk.in_flight.is_empty(), "every downlink has an outcome");
    assert_eq!((talk.server.in_flight(), talk.server.poll_timeout()), (0, None));
}

struct Session {
    server: Server,
    now: Instant,
    in_flight: BTreeSet<u32>,
    next_id: u32,
}

const fn kind_of(gateway: GatewayEui) -> GatewayKind {
    match gateway.to_be_bytes()[7] % 4 {
        0 => GatewayKind::Unregistered,
        2 => GatewayKind::Foreign,
        _ => GatewayKind::Registered,
    }
}

impl Session {
    fn hear(&mut self, datagram: &[u8]) {
        assert!(datagram.len() <= DATAGRAM_LEN_MAX);
        let from = SocketAddr::from(([192, 0, 2, 1], 1_700));
        self.server.handle_datagram(self.now, from, datagram, kind_of);
        self.drain();
    }

    fn wait(&mut self, millis: u64) {
        self.now = self.now + Duration::from_millis(millis);
        self.server.handle_timeout(self.now);
        self.drain();
    }

    fn send(&mut self, number: u8, eirp: u8) {
        self.next_id += 1;
        let downlink = Downlink {
            downlink_id: self.next_id,
            gateway: GatewayEui::from_be_bytes([0, 0, 0, 0, 0, 0, 0, number]),
            phy_payload: vec![0x60; 12].into(),
            timing: DownlinkTiming::Delay { tmst: u32::MAX, delay: Duration::from_secs(1) },
            frequency_hz: 868_100_000,
            modulation: Modulation::Lora {
                spreading_factor: 7,
                bandwidth_hz: 125_000,
                code_rate: CodeRate::Cr45,
            },
            eirp_dbm: i8::try_from(eirp % 64).unwrap_or(0),
            rf_chain: 0,
            antenna: 0,
            dev_addr: None,
            context: bytes::Bytes::new(),
            uplink_at: None,
            duty_cycle: None,
            second_window: None,
        };
        if let Ok((_, bytes)) = self.server.send(self.now, &downlink, GatewaySettings::default()) {
            self.in_flight.insert(self.next_id);
            downward(&bytes);
        }
        self.drain();
    }

    fn drain(&mut self) {
        while let Some(output) = self.server.poll_output() {
            match output {
                Output::TxAck(TxAck { downlink_id, .. })
                | Output::TxAckTimeout { downlink_id, .. } => {
                    assert!(self.in_flight.remove(&downlink_id), "one outcome each");
                }
                Output::Uplink(Uplink { gateway, .. }) => {
                    assert_ne!(kind_of(gateway), GatewayKind::Unregistered);
                }
                Output::Stat { gateway, .. } => {
                    assert_eq!(kind_of(gateway), GatewayKind::Registered);
                }
                Output::Send { .. }
                | Output::Pulled { .. }
                | Output::StrayTxAck { .. }
                | Output::PathChanged { .. }
                | Output::DuplicateEui { .. }
                | Output::UnregisteredGateway { .. }
                | Output::Refused { .. } => {}
            }
        }
        assert!(self.server.unregistered().count() <= UNREGISTERED_MAX);
    }
}
