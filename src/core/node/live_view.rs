//! Formats reports from the node's components as lines for the live view, which is a real-time
//! activity feed for operators. Each line describes one thing that the server did, such as
//! accepting an uplink or rejecting a datagram. If a line describes a problem that the operator can
//! fix, the line also suggests a remedy.

use std::net::SocketAddr;

use broker::Incident;
use clock::Now;
use gateway::Refusal;
use lorawan::GatewayEui;
use mac::{FrameOutcome, FrameReport, UplinkError};
use mqtt::{CloseCause, ReasonCode};
use reports::frame_text::{of_not_sent, of_status};
use reports::{WatchLevel, WatchLine};
use store::State;

/// Prefixes a line in the activity feed with the name of the device that the line is about. If the
/// line is about a gateway rather than a device, the prefix is the gateway's name.
pub(crate) fn name(state: &State, line: &mut WatchLine) {
    let device = line.dev_eui.and_then(|dev_eui| state.device(dev_eui));
    let name = match (device, line.dev_eui) {
        (Some(device), _) => Some(&device.name),
        // An unregistered device has no name. No prefix is needed, because the message already
        // contains the DevEUI.
        (None, Some(_)) => None,
        (None, None) => line.gateway_id.and_then(|id| state.gateway(id)).map(|one| &one.name),
    };
    if let Some(name) = name.filter(|name| !has_word(&line.verdict, name)) {
        line.name(name);
    }
}

/// Names the roaming partner if a line is about one of its gateways.
pub(crate) fn name_partner(state: &State, line: &mut WatchLine) {
    let gateway = line.gateway_id.filter(|gateway| state.is_partner_gateway(*gateway));
    let Some(partner) = gateway.and_then(mac::partner_of_gateway).and_then(|it| state.partner(it))
    else {
        return;
    };
    line.verdict = format!("{}, at roaming partner {}", line.verdict, partner.name);
    if line.kind == "downlink" && line.remedy.is_some() {
        line.remedy = Some(format!("tern roaming get {}, and this node's log", partner.name));
    }
}

fn has_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(char::is_alphanumeric)
            && !text[at + word.len()..].starts_with(char::is_alphanumeric)
    })
}

/// Builds the activity feed entry for a frame that this node rejected without consulting the
/// cluster.
pub(crate) fn refused_uplink(now: Now, gateway: GatewayEui, error: &UplinkError) -> WatchLine {
    let kind = kind_of(error);
    let mut line = WatchLine::new(now, kind, refusal_level(error), error.to_string());
    line.gateway_id = Some(gateway);
    line.dev_eui = error.dev_eui();
    line.dev_addr = error.dev_addr();
    line.remedy = error.remedy();
    line
}

/// Returns the severity of a frame that this node rejected without consulting the cluster.
pub(crate) fn refusal_level(error: &UplinkError) -> WatchLevel {
    // A frame with an invalid MIC might simply come from another network's device that has the same
    // DevAddr. Traffic from other networks is normal, so an invalid MIC is shown as a note rather
    // than as a problem.
    let is_wrong = error.remedy().is_some() && !matches!(error, UplinkError::Mic { .. });
    if is_wrong { WatchLevel::Bad } else { WatchLevel::Note }
}

const fn kind_of(error: &UplinkError) -> &'static str {
    let is_join = matches!(
        error,
        UplinkError::UnknownDevEui { .. }
            | UplinkError::DevEuiReversed { .. }
            | UplinkError::JoinEui { .. }
            | UplinkError::JoinNotAllowed { .. }
            | UplinkError::NoRootKey { .. }
            | UplinkError::JoinMic { .. }
            | UplinkError::DevNonceUsed { .. }
            | UplinkError::JoinServer { .. }
            | UplinkError::JoinBufferFull { .. }
            | UplinkError::JoinNonceExhausted { .. }
            | UplinkError::JoinOutOfBand { .. }
    );
    if is_join { "join" } else { "uplink" }
}

/// Returns the kind of line for an outcome, its severity, and what an operator can do about it.
pub(crate) fn assess(outcome: &FrameOutcome) -> (&'static str, WatchLevel, Option<String>) {
    match outcome {
        FrameOutcome::Accepted { .. } | FrameOutcome::Late { .. } => {
            ("uplink", WatchLevel::Good, None)
        }
        FrameOutcome::Buffered { .. }
        | FrameOutcome::Refused(UplinkError::LateCopy { .. } | UplinkError::RelayOnly { .. }) => {
            ("uplink", WatchLevel::Note, None)
        }
        FrameOutcome::WrongPlan(report) => ("gateway", WatchLevel::Bad, Some(report.remedy())),
        FrameOutcome::Joined { .. } => ("join", WatchLevel::Good, None),
        FrameOutcome::Refused(error) => {
            let kind = kind_of(error);
            (kind, WatchLevel::Bad, error.remedy())
        }
        FrameOutcome::Repeated { .. } => ("uplink", WatchLevel::Note, None),
        FrameOutcome::Sent { .. } => ("downlink", WatchLevel::Good, None),
        FrameOutcome::GatewayRefused { status, .. } => {
            ("downlink", WatchLevel::Bad, Some(of_status(*status).to_owned()))
        }
        FrameOutcome::NotSent(reason) => {
            ("downlink", WatchLevel::Bad, of_not_sent(*reason).map(str::to_owned))
        }
        FrameOutcome::Deferred(reason) => {
            ("downlink", WatchLevel::Note, of_not_sent(*reason).map(str::to_owned))
        }
        FrameOutcome::ItemUnsent => ("downlink", WatchLevel::Note, None),
        FrameOutcome::GivenUp => ("uplink", WatchLevel::Bad, None),
    }
}

/// Describes what the server did with a frame, for the operator's activity feed.
pub(crate) fn verdict(now: Now, verdict: &FrameReport) -> WatchLine {
    let (kind, level, remedy) = assess(&verdict.outcome);
    let mut line = WatchLine::new(now, kind, level, verdict.outcome.to_string());
    line.time = verdict.at;
    line.gateway_id = verdict.gateway;
    line.dev_eui = Some(verdict.dev_eui);
    line.remedy = remedy;
    line
}

/// Describes a datagram that the node rejected in whole or in part, for the operator's activity
/// feed.
pub(crate) fn refused_datagram(
    now: Now,
    from: SocketAddr,
    gateway: Option<GatewayEui>,
    refusal: &Refusal,
) -> WatchLine {
    let verdict = match gateway {
        Some(gateway) => format!("gateway {gateway} at {from}: {refusal}"),
        None => format!("{from}: {refusal}"),
    };
    let remedy = match gateway.filter(|_| refusal.is_unregistered()) {
        Some(gateway) => Some(format!("tern gateway add {gateway}")),
        None => refusal.remedy().map(str::to_owned),
    };
    let level = if remedy.is_some() { WatchLevel::Bad } else { WatchLevel::Note };
    let mut line = WatchLine::new(now, "gateway", level, verdict);
    line.gateway_id = gateway;
    line.remedy = remedy;
    line
}

/// Reports why a connection of a gateway has failed.
pub(crate) fn failed_connection(
    now: Now,
    from: SocketAddr,
    gateway: Option<GatewayEui>,
    failure: &gateway::Failure,
) -> WatchLine {
    let who = gateway.map_or("a station".to_owned(), |gateway| format!("gateway {gateway}"));
    let mut line =
        WatchLine::new(now, "gateway", WatchLevel::Bad, format!("{who} at {from}: {failure}"));
    line.gateway_id = gateway;
    line.remedy = failure.remedy().map(str::to_owned);
    line
}

/// Reports an unregistered gateway in the operator's activity feed.
pub(crate) fn unknown_gateway(now: Now, gateway: GatewayEui, from: SocketAddr) -> WatchLine {
    let verdict = format!("unknown gateway {gateway} from {from}");
    let mut line = WatchLine::new(now, "gateway", WatchLevel::Bad, verdict);
    line.gateway_id = Some(gateway);
    line.remedy = Some(format!("tern gateway add {gateway}"));
    line
}

/// Creates a line for the operator's activity feed, saying that a gateway's downlinks now go to a
/// new UDP address.
pub(crate) fn path_changed(now: Now, gateway: GatewayEui, address: SocketAddr) -> WatchLine {
    let verdict = format!("downlinks go to {address}");
    let mut line = WatchLine::new(now, "gateway", WatchLevel::Good, verdict);
    line.gateway_id = Some(gateway);
    line
}

/// Creates a line for the operator's activity feed, warning that two packet forwarders use the same
/// gateway EUI.
pub(crate) fn duplicate_gateway(
    now: Now,
    gateway: GatewayEui,
    [one, other]: [SocketAddr; 2],
) -> WatchLine {
    let verdict = format!(
        "two gateways have the ID {gateway}, at {one} and {other}: each answers the devices that \
         it hears"
    );
    let mut line = WatchLine::new(now, "gateway", WatchLevel::Bad, verdict);
    line.gateway_id = Some(gateway);
    let remedy =
        "give one of them a gateway_ID of its own in the configuration of its packet forwarder";
    line.remedy = Some(remedy.to_owned());
    line
}

/// Creates a line for the operator's activity feed, saying that an MQTT connection was refused
/// because too many were already open.
pub(crate) fn refused_connection(now: Now, peer: SocketAddr) -> WatchLine {
    let verdict = format!("{peer}: closed, too many connections are open");
    let mut line = WatchLine::new(now, "mqtt", WatchLevel::Bad, verdict);
    line.remedy = Some(
        "find the client that opens them, or raise \
        mqtt.connections_max or station.connections_max"
            .to_owned(),
    );
    line
}

/// Describes something that happened to an MQTT client, for the operator's activity feed. Returns
/// `None` for a normal client disconnect.
pub(crate) fn broker(now: Now, note: &Incident) -> Option<WatchLine> {
    let (level, verdict) = match note {
        Incident::Ended {
            cause: CloseCause::ClientLeft { reason: ReasonCode::Success }, ..
        }
        | Incident::Unlogged(_)
        | Incident::PublishRefused { .. } => {
            return None;
        }
        Incident::Ended { peer, name, cause } => {
            let who = if name.is_empty() { peer.to_string() } else { format!("{name} ({peer})") };
            (WatchLevel::Note, format!("{who}: {cause}"))
        }
        // Another incident follows, which has the line.
        Incident::Denied { .. } => return None,
        Incident::NotAllowed { name, topic } => {
            (WatchLevel::Bad, format!("{name} may not publish on {topic}"))
        }
        Incident::NotGranted { name, wanted, reason } => {
            (WatchLevel::Bad, format!("{name}: subscription to {wanted} refused: {reason:?}"))
        }
        Incident::NotReading { name } => {
            (WatchLevel::Bad, format!("{name} does not read: messages are dropped"))
        }
        Incident::NoSession { name, why } => {
            (WatchLevel::Bad, format!("{name} is not let in: {why}"))
        }
        Incident::QuotaExceeded { name, why } => {
            (WatchLevel::Bad, format!("{name}: message refused: {why}"))
        }
        Incident::BadCommand { topic, error } => (WatchLevel::Bad, format!("{topic}: {error}")),
    };
    Some(WatchLine::new(now, "mqtt", level, verdict))
}

/// Converts the severity of a `log` event to the type that the event log stores.
pub(crate) const fn log_level(level: mac::LogLevel) -> store::LogLevel {
    match level {
        mac::LogLevel::Info => store::LogLevel::Info,
        mac::LogLevel::Warning => store::LogLevel::Warning,
        mac::LogLevel::Error => store::LogLevel::Error,
    }
}

/// Converts a `mac::LogCode` to the equivalent `store::LogCode`, for storage in the event log.
/// `mac::LogCode` has only a subset of the variants in `store::LogCode`.
pub(crate) const fn log_code(code: mac::LogCode) -> store::LogCode {
    match code {
        mac::LogCode::Otaa => store::LogCode::Otaa,
        mac::LogCode::Unknown => store::LogCode::Unknown,
        mac::LogCode::UplinkFCntReset => store::LogCode::UplinkFCntReset,
        mac::LogCode::UplinkFCntRetransmission => store::LogCode::UplinkFCntRetransmission,
        mac::LogCode::DownlinkGateway => store::LogCode::DownlinkGateway,
        mac::LogCode::FCntDown => store::LogCode::FCntDown,
    }
}

#[cfg(test)]
mod tests {
    use clock::{Instant, WallTime};
    use gateway::semtech::{DatagramError, Refusal, RxpkError};

    use super::*;

    const NOW: Now = Now { instant: Instant::from_millis(0), wall: WallTime::UNIX_EPOCH };
    const ID: GatewayEui = GatewayEui::from_be_bytes([1; 8]);

    fn from(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn a_datagram_that_cannot_be_read_names_its_gateway_and_says_what_to_do() {
        let refused = |gateway, refusal: Refusal| {
            let line = refused_datagram(NOW, from("192.0.2.7:1700"), gateway, &refusal.into());
            (line.verdict, line.remedy.unwrap_or_default())
        };
        let (verdict, remedy) = refused(Some(ID), DatagramError::Json("x".into()).into());
        assert_eq!(verdict, "gateway 0101010101010101 at 192.0.2.7:1700: datagram: not JSON: x");
        assert!(remedy.starts_with("update its packet forwarder"), "{remedy}");
        let (verdict, remedy) = refused(Some(ID), RxpkError::Missing("freq").into());
        assert_eq!(verdict, "gateway 0101010101010101 at 192.0.2.7:1700: frame: freq is missing");
        assert!(!remedy.is_empty());
        let (_, remedy) = refused(Some(ID), Refusal::Unregistered { frames: 1 });
        assert_eq!(remedy, "tern gateway add 0101010101010101");
        let (verdict, remedy) = refused(None, DatagramError::Version(9).into());
        assert_eq!(verdict, "192.0.2.7:1700: datagram: unknown protocol version 9");
        assert!(remedy.contains("Semtech UDP"), "{remedy}");
    }

    #[test]
    fn who_leaves_as_agreed_is_no_news() {
        let ended = |cause| {
            let peer = from("192.0.2.7:4000");
            broker(NOW, &Incident::Ended { peer, name: "dashboard".into(), cause })
        };
        assert_eq!(ended(CloseCause::ClientLeft { reason: ReasonCode::Success }), None);
        let line = ended(CloseCause::KeepAlive).unwrap();
        assert!(line.verdict.starts_with("dashboard (192.0.2.7:4000): "), "{}", line.verdict);
    }

    #[test]
    fn a_gateway_with_the_wrong_plan_is_named() {
        let report = mac::WrongPlan { gateway: ID, frequency_hz: 904_100_000, region: "EU868" };
        let (dev_eui, what) =
            (lorawan::DevEui::from_be_bytes([2; 8]), FrameOutcome::WrongPlan(report));
        let line =
            verdict(NOW, &FrameReport { at: NOW.wall, dev_eui, gateway: Some(ID), outcome: what });
        let text = "gateway 0101010101010101 reports 904.1 MHz, outside the frequency plan EU868";
        assert_eq!((line.verdict.as_str(), line.level), (text, WatchLevel::Bad));
        assert!(line.remedy.unwrap().starts_with("set gateway 0101010101010101 to EU868"));
    }

    #[test]
    fn another_networks_frame_is_no_alarm() {
        let dev_addr = lorawan::DevAddr::from_u32(0x0102_0304);
        let error = UplinkError::Mic { dev_addr, dev_eui: None };
        assert_eq!(refused_uplink(NOW, ID, &error).level, WatchLevel::Note);
        let dev_eui = lorawan::DevEui::from_be_bytes([2; 8]);
        let error = UplinkError::JoinMic { dev_eui };
        assert_eq!(refused_uplink(NOW, ID, &error).level, WatchLevel::Bad);
    }
}
