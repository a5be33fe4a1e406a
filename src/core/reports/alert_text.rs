//! The names, topics and titles under which people see alerts.

use clock::WallTime;
use store::alerts::{Alert, AlertChannel, AlertKey, AlertKind, AlertSubject};

use crate::AlertSeverity;

/// Every kind of alert, with its name in ids, topics and metrics, and on the wire.
pub const KINDS: [(AlertKind, &str, crate::AlertKind); 32] = [
    (AlertKind::NoMajority, "no_majority", crate::AlertKind::NoMajority),
    (AlertKind::MemberDown, "member_down", crate::AlertKind::MemberDown),
    (AlertKind::Disk, "disk", crate::AlertKind::Disk),
    (AlertKind::Clock, "clock", crate::AlertKind::Clock),
    (AlertKind::Certificate, "certificate", crate::AlertKind::Certificate),
    (AlertKind::HistoryCopies, "history_copies", crate::AlertKind::HistoryCopies),
    (AlertKind::GatewaySilent, "gateway_silent", crate::AlertKind::GatewaySilent),
    (AlertKind::DeviceSilent, "device_silent", crate::AlertKind::DeviceSilent),
    (AlertKind::BatteryLow, "battery_low", crate::AlertKind::BatteryLow),
    (AlertKind::JoinsRefused, "joins_refused", crate::AlertKind::JoinsRefused),
    (AlertKind::IntegrationBehind, "integration_behind", crate::AlertKind::IntegrationBehind),
    (AlertKind::Overloaded, "overloaded", crate::AlertKind::Overloaded),
    (AlertKind::GatewayAirtime, "gateway_airtime", crate::AlertKind::GatewayAirtime),
    (
        AlertKind::IntegrationSetAside,
        "integration_set_aside",
        crate::AlertKind::IntegrationSetAside,
    ),
    (AlertKind::CodecFailing, "codec_failing", crate::AlertKind::CodecFailing),
    (AlertKind::FramesDropped, "frames_dropped", crate::AlertKind::FramesDropped),
    (AlertKind::ValueOutOfRange, "value_out_of_range", crate::AlertKind::ValueOutOfRange),
    (AlertKind::GatewayUnknown, "gateway_unknown", crate::AlertKind::GatewayUnknown),
    (
        AlertKind::GatewayNotConnected,
        "gateway_not_connected",
        crate::AlertKind::GatewayNotConnected,
    ),
    (AlertKind::DeviceWithoutKeys, "device_without_keys", crate::AlertKind::DeviceWithoutKeys),
    (AlertKind::DownlinksFailing, "downlinks_failing", crate::AlertKind::DownlinksFailing),
    (AlertKind::DataDropped, "data_dropped", crate::AlertKind::DataDropped),
    (AlertKind::LinkDown, "link_down", crate::AlertKind::LinkDown),
    (AlertKind::BackupFailed, "backup_failed", crate::AlertKind::BackupFailed),
    (AlertKind::SplitBrain, "split_brain", crate::AlertKind::SplitBrain),
    (AlertKind::UplinksRefused, "uplinks_refused", crate::AlertKind::UplinksRefused),
    (AlertKind::AuditBehind, "audit_behind", crate::AlertKind::AuditBehind),
    (AlertKind::QuotaReached, "quota_reached", crate::AlertKind::QuotaReached),
    (AlertKind::RelayGatewaySilent, "relay_gateway_silent", crate::AlertKind::RelayGatewaySilent),
    (AlertKind::RelayUnknownDevice, "relay_unknown_device", crate::AlertKind::RelayUnknownDevice),
    (AlertKind::RoamingFailing, "roaming_failing", crate::AlertKind::RoamingFailing),
    (AlertKind::CommandsFailing, "commands_failing", crate::AlertKind::CommandsFailing),
];

/// Returns the name of a kind, like `gateway_silent`.
pub const fn kind_name(kind: AlertKind) -> &'static str {
    KINDS[kind as usize].1
}

/// Returns the name of a channel in the API and in metrics.
pub const fn channel_name(channel: AlertChannel) -> &'static str {
    match channel {
        AlertChannel::Mail => "mail",
        AlertChannel::Hook => "hook",
    }
}

/// Returns whether an alert of this kind is critical.
pub const fn is_critical(kind: AlertKind) -> bool {
    matches!(
        kind,
        AlertKind::NoMajority
            | AlertKind::SplitBrain
            | AlertKind::MemberDown
            | AlertKind::Disk
            | AlertKind::GatewaySilent
            | AlertKind::Overloaded
            | AlertKind::FramesDropped
    )
}

/// Returns the id by which callers name an alert.
pub fn id_of(alert: &Alert) -> String {
    let seconds = alert.since.unix_micros() / 1_000_000;
    format!("{}-{}-{seconds}", kind_name(alert.key.kind), subject_of(&alert.key).1)
}

/// Returns the MQTT topic of an alert and of its all-clear.
pub fn topic_of(key: &AlertKey) -> String {
    let tenant = key.tenant.map_or_else(|| "cluster".to_owned(), |id| id.to_string());
    format!("$SYS/alerts/{tenant}/{}/{}", kind_name(key.kind), subject_of(key).1)
}

fn subject_of(key: &AlertKey) -> (crate::AlertSubject, String) {
    match key.subject {
        AlertSubject::Cluster => (crate::AlertSubject::Cluster, "cluster".to_owned()),
        AlertSubject::Node(id) => (crate::AlertSubject::Node, id.0.to_string()),
        AlertSubject::Group => {
            (crate::AlertSubject::Group, key.tenant.map(|id| id.to_string()).unwrap_or_default())
        }
        AlertSubject::Gateway(eui) => (crate::AlertSubject::Gateway, eui.to_string()),
        AlertSubject::Device(eui) => (crate::AlertSubject::Device, eui.to_string()),
    }
}

/// Replaces all that could end a line, so that a name cannot add a header to an e-mail. Removes the
/// controls that would change the direction of the text behind a name (Unicode UAX #9).
pub fn one_line(text: &str) -> String {
    let breaks = |letter: char| letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}');
    let turns = |letter: &char| matches!(letter, '\u{202A}'..='\u{202E}' | '\u{2066}'..='\u{2069}');
    let kept = text.chars().filter(|letter| !turns(letter));
    kept.map(|letter| if breaks(letter) { ' ' } else { letter }).collect()
}

/// Removes the numbers like ` (os error 111)` that Rust adds to the system's own words.
pub fn without_error_numbers(text: &str) -> String {
    let mut parts = text.split(" (os error ");
    let first = parts.next().unwrap_or_default();
    let rest = parts.map(|part| part.split_once(')').map_or(part, |(_, rest)| rest));
    [first].into_iter().chain(rest).collect()
}

fn title_of(alert: &Alert) -> String {
    let (name, count) = (&alert.name, alert.count);
    // The count and the tenant, with the noun before them and the verb behind them.
    let some = |noun: &str, [one, many]: [&str; 2]| match count {
        1 => format!("1 {noun} of {name} {one}"),
        _ => format!("{count} {noun}s of {name} {many}"),
    };
    match (alert.key.kind, alert.key.subject == AlertSubject::Group) {
        (AlertKind::NoMajority, _) => format!("Node {name} has no majority"),
        (AlertKind::MemberDown, _) => format!("Node {name} is unreachable"),
        (AlertKind::Disk, _) => format!("The disk of {name} needs attention"),
        (AlertKind::Overloaded, _) => format!("Node {name} is overloaded"),
        (AlertKind::FramesDropped, _) => format!("Node {name} has dropped frames"),
        (AlertKind::CodecFailing, _) => some("codec", ["keeps failing", "keep failing"]),
        (AlertKind::CommandsFailing, _) => {
            some("device", ["has missed a command", "have missed commands"])
        }
        (AlertKind::Clock, _) => format!("The clock of {name} is wrong"),
        (AlertKind::Certificate, _) => format!("The certificate of {name} is near its end"),
        (AlertKind::HistoryCopies, _) => "The history has too few copies".to_owned(),
        (AlertKind::IntegrationBehind, _) => some("integration", ["cannot deliver"; 2]),
        (AlertKind::IntegrationSetAside, _) => {
            some("integration", ["has set events aside", "have set events aside"])
        }
        (AlertKind::GatewayUnknown, _) if count == 1 => {
            "1 gateway sends without being registered".to_owned()
        }
        (AlertKind::GatewayUnknown, _) => format!("{count} gateways send without being registered"),
        (AlertKind::RoamingFailing, _) if count == 1 => {
            "1 roaming partner misses frames".to_owned()
        }
        (AlertKind::RoamingFailing, _) => format!("{count} roaming partners miss frames"),
        (AlertKind::GatewayNotConnected, _) => {
            some("gateway", ["has not connected", "have not connected"])
        }
        (AlertKind::RelayGatewaySilent, _) => some("relay gateway", ["is silent", "are silent"]),
        (AlertKind::RelayUnknownDevice, false) => format!("Relay {name} does not forward a device"),
        (AlertKind::RelayUnknownDevice, true) => {
            some("relay", ["does not forward a device", "do not forward a device"])
        }
        (AlertKind::DeviceWithoutKeys, _) => some("device", ["has no keys", "have no keys"]),
        (AlertKind::DownlinksFailing, _) => format!("Downlinks of {name} are not sent"),
        (AlertKind::DataDropped, _) => "Messages were dropped".to_owned(),
        (AlertKind::LinkDown, _) => format!("Node {name} does not reach all others"),
        (AlertKind::SplitBrain, _) => format!("Node {name} has found a second cluster"),
        (AlertKind::BackupFailed, _) => format!("The backup on {name} has failed"),
        (AlertKind::AuditBehind, _) => "The audit log is behind".to_owned(),
        (AlertKind::QuotaReached, _) => format!("Tenant {name} has used up a quota"),
        (AlertKind::GatewaySilent, false) => format!("Gateway {name} is silent"),
        (AlertKind::GatewayAirtime, false) => format!("Gateway {name} is out of air time"),
        (AlertKind::DeviceSilent, false) => format!("Device {name} is silent"),
        (AlertKind::BatteryLow, false) => format!("The battery of {name} is low"),
        (AlertKind::JoinsRefused, false) => format!("The joins of {name} are refused"),
        (AlertKind::GatewaySilent, true) => some("gateway", ["is silent", "are silent"]),
        (AlertKind::GatewayAirtime, true) => {
            some("gateway", ["is out of air time", "are out of air time"])
        }
        (AlertKind::DeviceSilent, true) => some("device", ["is silent", "are silent"]),
        (AlertKind::BatteryLow, true) => {
            some("device", ["has a low battery", "have a low battery"])
        }
        (AlertKind::UplinksRefused, false) => format!("The uplinks of {name} are refused"),
        (AlertKind::UplinksRefused, true) => some("device", ["is refused", "are refused"]),
        (AlertKind::JoinsRefused, true) => some("device", ["cannot join"; 2]),
        (AlertKind::ValueOutOfRange, false) => format!("A value of {name} is out of range"),
        (AlertKind::ValueOutOfRange, true) => {
            some("device", ["has a value out of range", "have a value out of range"])
        }
    }
}

/// Returns an alert as the API, MQTT and the web hook show it.
pub fn describe(alert: &Alert, ended_at: Option<WallTime>) -> crate::Alert {
    let (kind, (subject, subject_id)) = (alert.key.kind, subject_of(&alert.key));
    crate::Alert {
        id: id_of(alert),
        kind: KINDS[kind as usize].2,
        severity: if is_critical(kind) { AlertSeverity::Critical } else { AlertSeverity::Warning },
        subject,
        subject_id,
        name: alert.name.clone(),
        tenant_id: alert.key.tenant.map(|id| id.to_string()).unwrap_or_default(),
        title: one_line(&title_of(alert)),
        detail: one_line(&without_error_numbers(&alert.detail)),
        count: alert.count,
        since: alert.since,
        ended_at,
        acknowledgement: None,
        can_acknowledge: false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_cannot_end_or_turn_its_line() {
        assert_eq!(one_line("a\r\nb\u{202E}c\u{2067}d"), "a  bcd");
    }

    #[test]
    fn an_error_of_the_system_loses_its_number() {
        assert_eq!(without_error_numbers("refused (os error 111). Retry"), "refused. Retry");
    }

    #[test]
    fn a_kind_has_one_name() {
        for (kind, name, on_the_wire) in KINDS {
            assert_eq!(kind_name(kind), name);
            assert_eq!(serde_json::to_value(on_the_wire).unwrap(), name);
        }
    }
}
