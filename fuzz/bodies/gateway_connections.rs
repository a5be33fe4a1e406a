//! Fuzzes what Basics Stations and MQTT clients send for gateways. The first byte chooses the
//! protocol, or the kind of an MQTT message.

use clock::{Instant, Now, WallTime};
use gateway::mqtt::{Encoding, Event, forwarder};
use gateway::{Admission, Failure, Gateways, Output, Proof, RadioPlan, Registry};
use lorawan::{CONTEXT_LEN_MAX, EU868, GatewayEui};

const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([0, 0, 0, 0, 0, 0, 0, 1]);
const KINDS: [&str; 5] = ["up", "stats", "ack", "conn", "mesh"];

struct Anybody;

impl Registry for Anybody {
    fn revision(&self, _: GatewayEui) -> Option<[Option<WallTime>; 2]> {
        Some([None; 2])
    }

    fn admit(&self, _: GatewayEui, _: &Proof) -> Result<Admission, Failure> {
        Ok(Admission::Current)
    }

    fn radio_plan(&self, _: GatewayEui) -> Result<RadioPlan, String> {
        Ok(RadioPlan {
            region: &EU868,
            uplink_hz: vec![868_100_000],
            max_eirp_dbm: None,
            station_region: None,
        })
    }

    fn trust(&self) -> Option<Vec<u8>> {
        Some(vec![0x30, 0])
    }

    fn next_identity(&self, _: GatewayEui) -> Option<Vec<u8>> {
        None
    }
}

/// Runs the fuzz target on one input.
pub fn run(data: &[u8]) {
    let Some((first, payload)) = data.split_first() else { return };
    let (mut gateways, from) = (Gateways::default(), ([192, 0, 2, 1], 1).into());
    let (now, all) =
        (Now { instant: Instant::ZERO, wall: WallTime::UNIX_EPOCH }, &mut gateways.connections);
    if let Some(kind) = KINDS.get(usize::from(*first)) {
        let event = Event {
            stream: 1,
            from,
            gateway: GATEWAY,
            kind,
            command_topic: "down",
            is_subscribed: true,
            payload,
        };
        all.handle_event(now.instant, &event, true);
    } else {
        all.set_taking_stations(true);
        all.handle_opened(now.instant, 1, from);
        all.handle_bytes(now, 1, payload, &Anybody);
    }
    all.handle_closed(now.instant, 1);
    assert!(!all.has_stations());
    while let Some(output) = gateways.poll_output() {
        if let Output::Uplink(uplink) = output {
            assert!(
                (1..=255).contains(&uplink.phy_payload.len())
                    && uplink.context.len() <= CONTEXT_LEN_MAX
            );
            let _ = lorawan::airtime(uplink.modulation, u8::MAX, true);
        }
    }
    assert!(
        gateways.registered().all(|(_, known)| known.path_at.is_none()),
        "a path has outlived its connection"
    );
}

/// Returns the files of the corpus.
pub fn files() -> impl Iterator<Item = (String, Vec<u8>)> {
    let frames = r#"S {"path": "/gateway/::1"}
 {"msgtype": "version"}
 {"msgtype": "updf", "MHdr": 64, "FPort": 1, "FRMPayload": "01", "DR": 5, "upinfo": {"xtime": 9}}
 {"msgtype": "jreq", "JoinEui": "00-00-00-00-00-00-00-01", "DevEui": "0000000000000002", "DR": 0}
 {"msgtype": "dntxed", "diid": 1}
 {"msgtype": "timesync", "txtime": 1}

"#;
    let cups = r#"S {"has_tls": true, "authorization": "a", "body": "{\"router\": \"::1\"}"}"#;
    let up = r#"{"phyPayload": "QAE=", "txInfo": {"modulation": {"lora": {"bandwidth": 125000,
        "spreadingFactor": 7}}}, "rxInfo": {"context": "AAAAAQ==", "timeSinceGpsEpoch": "1.5s"}}"#;
    [
        ("frames", frames.into()),
        ("discovery", b"S {\"path\": \"/router-info\"}\n {\"router\": \"1::\"}\n".into()),
        ("cups", format!("{cups}\n").into()),
        ("up", format!("\0{up}").into()),
        ("ack", [vec![2], forwarder::encode_ack(GATEWAY, 1, &[None], Encoding::Protobuf)].concat()),
        ("conn", [vec![3], forwarder::encode_state(GATEWAY, true, Encoding::Protobuf)].concat()),
    ]
    .into_iter()
    .map(|(name, bytes)| (name.to_owned(), bytes))
}
