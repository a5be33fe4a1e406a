//! Puts the parts of a frame's record into words. Live frames and those of the past share them.

use core::fmt::Debug;

use lorawan::{
    DataFrame, Direction, DownlinkMacCommand, MacCommand, Modulation, TxStatus, UplinkMacCommand,
};
use mac::NotSent;

use crate::FrameFields;

const FREE_AIRTIME: &str =
    "add gateways, or use ADR, a faster RX2 data rate and fewer confirmed uplinks";

/// Maximum number of values in the record of a frame.
pub const VALUES_MAX: usize = 6;

/// Gives the decoded values of a device's uplink the names and units of its profile.
pub fn values<'a>(
    state: &store::State,
    dev_eui: Option<lorawan::DevEui>,
    values: impl Iterator<Item = (&'a str, impl core::fmt::Display)>,
) -> Vec<crate::FrameValue> {
    let device = dev_eui.and_then(|dev_eui| state.device(dev_eui));
    let profile = device.and_then(|device| state.device_profile(device.device_profile_id));
    let values = values.take(VALUES_MAX).map(|(key, value)| {
        let measurement = store::model::Measurement::of(profile, key);
        crate::FrameValue { text: measurement.with_unit(value), name: measurement.name }
    });
    values.collect()
}

/// Returns the time on the air in milliseconds, if the frame's bytes are known.
pub fn airtime_ms(modulation: Modulation, phy_payload: &[u8]) -> Option<f64> {
    let length = u8::try_from(phy_payload.len()).ok().filter(|length| *length > 0)?;
    let micros = lorawan::airtime(modulation, length, true).as_micros();
    Some(f64::from(u32::try_from(micros).unwrap_or(u32::MAX)) / 1_000.0)
}

/// Returns the data frame, if it is one.
pub const fn data_of<'a, 'b>(frame: &'a lorawan::Frame<'b>) -> Option<&'a DataFrame<'b>> {
    if let lorawan::Frame::Data(data) = frame { Some(data) } else { None }
}

/// Decodes the fields of a frame.
///
/// * `plaintext`: the MAC commands, if the session's keys have revealed them. Otherwise FOpts is
///   read, which LoRaWAN 1.0 does not encrypt.
pub fn fields(frame: &lorawan::Frame<'_>, plaintext: Option<&[u8]>) -> FrameFields {
    let mut fields =
        FrameFields { m_type: format!("{:?}", frame.mtype()), ..FrameFields::default() };
    if let lorawan::Frame::JoinRequest(request) = frame {
        fields.join_eui = Some(request.fields.join_eui.to_string());
        fields.dev_nonce = Some(request.fields.dev_nonce.0);
    }
    if let lorawan::Frame::Rejoin(request) = frame {
        fields.rejoin_type = Some(request.fields.kind());
        fields.rj_count = Some(request.fields.rj_count());
        if let lorawan::RejoinRequest::Type1 { join_eui, .. } = request.fields {
            fields.join_eui = Some(join_eui.to_string());
        }
    }
    let Some(data) = data_of(frame) else { return fields };
    let flags = [
        ("ADR", data.fctrl.adr),
        ("ADRACKReq", data.fctrl.adr_ack_req),
        ("ACK", data.fctrl.ack),
        ("ClassB", data.fctrl.class_b),
        ("FPending", data.fctrl.f_pending),
    ];
    let set = flags.into_iter().filter(|(_, is_set)| *is_set);
    fields.flags = set.map(|(name, _)| name.to_owned()).collect();
    let block = plaintext.unwrap_or(data.f_opts);
    fields.mac_commands = match data.direction {
        Direction::Up => mac_commands::<UplinkMacCommand>(block),
        Direction::Down => mac_commands::<DownlinkMacCommand>(block),
    };
    fields
}

/// Returns one text for each command, like `DevStatusAns battery: 254, margin_db: 7`.
fn mac_commands<C: MacCommand + Debug>(block: &[u8]) -> Vec<String> {
    let texts = C::walk(block).map(|command| match command {
        Ok(command) => {
            let whole = format!("{command:?}");
            let values = whole.split_once("{ ").map_or("", |(_, values)| values);
            let values = values.trim_end_matches([')', '}', ' ']);
            format!("{} {values}", command.name()).trim_end().to_owned()
        }
        Err(error) => error.to_string(),
    });
    texts.collect()
}

/// Names a data rate, like `SF7BW125`.
pub fn data_rate(modulation: Modulation) -> String {
    match modulation {
        Modulation::Lora { spreading_factor, bandwidth_hz, .. } => {
            format!("SF{spreading_factor}BW{}", bandwidth_hz / 1_000)
        }
        Modulation::Fsk { bitrate_bps, .. } => format!("FSK {bitrate_bps} bit/s"),
        Modulation::LrFhss { channel_width_hz, .. } => {
            format!("LR-FHSS {} kHz", channel_width_hz / 1_000)
        }
    }
}

/// Returns the word that a packet forwarder has for a status.
pub const fn tx_ack(status: TxStatus) -> &'static str {
    match status {
        TxStatus::Ok => "OK",
        TxStatus::TooLate => "TOO_LATE",
        TxStatus::TooEarly => "TOO_EARLY",
        TxStatus::CollisionPacket => "COLLISION_PACKET",
        TxStatus::CollisionBeacon => "COLLISION_BEACON",
        TxStatus::TxFreq => "TX_FREQ",
        TxStatus::TxPower => "TX_POWER",
        TxStatus::GpsUnlocked => "GPS_UNLOCKED",
        TxStatus::QueueFull => "QUEUE_FULL",
        TxStatus::InternalError => "INTERNAL_ERROR",
        TxStatus::DutyCycleOverflow => "DUTY_CYCLE_OVERFLOW",
    }
}

/// Returns what an operator can do about a gateway that has not accepted a downlink.
pub const fn of_status(status: Option<TxStatus>) -> &'static str {
    match status {
        Some(TxStatus::TxPower) => {
            "this power is not in the gateway's table: set maxEirp or antennaGain of the gateway"
        }
        Some(TxStatus::TxFreq) => {
            "the gateway's radio does not reach this frequency: check its region"
        }
        Some(TxStatus::TooLate | TxStatus::TooEarly) => {
            "the way to the gateway is too slow: look at its network"
        }
        Some(TxStatus::CollisionPacket | TxStatus::CollisionBeacon) => {
            "the gateway sends something else at that moment"
        }
        Some(TxStatus::QueueFull) => {
            "the gateway sends something else at that moment, or its connection has stalled"
        }
        Some(TxStatus::Ok | TxStatus::GpsUnlocked | TxStatus::InternalError) => {
            "look at the gateway's own log"
        }
        Some(TxStatus::DutyCycleOverflow) => FREE_AIRTIME,
        None => "no TX_ACK: look at the gateway's network and its own log",
    }
}

/// Returns what an operator can do about a downlink that was not sent.
pub const fn of_not_sent(reason: NotSent) -> Option<&'static str> {
    match reason {
        NotSent::Barred => {
            Some("check the channel plan of the gateway, and whether its tenant keeps it private")
        }
        NotSent::BehindMesh => Some("wait for its next uplink, or put a gateway within its range"),
        NotSent::NoGatewayPath { .. } => {
            Some("the gateway must send PULL_DATA to this server's port")
        }
        NotSent::NoCounter => {
            Some("update the gateway's packet forwarder: without tmst it cannot answer a device")
        }
        NotSent::TooLate => Some("the way to the gateway is too slow: look at its network"),
        NotSent::Busy => Some("add gateways, or use faster data rates, to free air-time"),
        NotSent::DutyCycle => Some(FREE_AIRTIME),
        NotSent::FCntExhausted => Some("let the device join again"),
        NotSent::NoFCntRange => Some("bring the missing nodes back: see `tern cluster status`"),
        NotSent::NoKey => Some("this node lacks the key file of the data folder"),
        NotSent::OutOfBand => Some("check the gateway's frequency plan and the profile's region"),
        NotSent::Refused | NotSent::NoWindow | NotSent::TooLarge | NotSent::FCntsTaken => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_and_mac_commands_are_read_without_a_key() {
        let bytes = hex::decode("8004030201850a0006fe07027f01020304").unwrap();
        let fields = fields(&lorawan::Frame::parse(&bytes).unwrap(), None);
        assert_eq!((fields.m_type.as_str(), fields.flags), ("ConfirmedDataUp", vec!["ADR".into()]));
        let [status, check, unknown] = &fields.mac_commands[..] else { panic!() };
        assert_eq!(status, "DevStatusAns battery: 254, margin_db: 7");
        assert_eq!(check, "LinkCheckReq");
        assert!(unknown.to_lowercase().contains("7f"), "{unknown}");
    }
}
