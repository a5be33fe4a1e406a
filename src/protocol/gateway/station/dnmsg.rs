//! Writes a downlink for a station. It drops a message with a null or a value out of range.

use lorawan::{Direction, Downlink, DownlinkTiming, Region, TxStatus};
use serde_json::json;

use super::upstream::session_of;

/// With a DevEui of zero, a station sends no `dntxed`.
const DEV_EUI: &str = "00-00-00-00-00-00-00-01";
const RX_DELAY_S_MAX: u64 = 15;

/// * `session`: the session byte of the station's latest uplink.
/// * Errors: what the station would drop the downlink for.
pub(crate) fn encode(
    diid: u16,
    downlink: &Downlink,
    region: &Region,
    session: Option<u8>,
) -> Result<String, TxStatus> {
    let pdu = hex::encode(&downlink.phy_payload);
    let mut message =
        json!({"msgtype": "dnmsg", "DevEui": DEV_EUI, "diid": diid, "pdu": pdu, "priority": 0});
    let (class, delay_s, window) = match downlink.timing {
        DownlinkTiming::Immediately => (2, Some(1), "RX2"),
        DownlinkTiming::Delay { delay, .. } => {
            let [rctx, xtime] = times_of(&downlink.context).ok_or(TxStatus::TooLate)?;
            if session != Some(session_of(xtime)) {
                return Err(TxStatus::TooLate);
            }
            (message["rctx"], message["xtime"]) = (rctx.into(), xtime.into());
            let delay_s = delay.as_secs();
            let window = if delay_s > RX_DELAY_S_MAX { "RX2" } else { "RX1" };
            (0, Some(delay_s.min(RX_DELAY_S_MAX)), window)
        }
        // Also for multicast, because `dnsched` is never acknowledged.
        DownlinkTiming::Gps(at) => {
            let rctx = times_of(&downlink.context).map_or(0, |[rctx, _]| rctx);
            (message["rctx"], message["gpstime"]) = (rctx.into(), at.as_micros().into());
            (1, None, "")
        }
    };
    message["dC"] = class.into();
    if let Some(delay_s) = delay_s {
        message["RxDelay"] = delay_s.into();
    }
    let second = downlink.second();
    for (name, one) in [(window, downlink)].into_iter().chain(second.iter().map(|it| ("RX2", it))) {
        let dr = region.dr_of(one.modulation, Direction::Down);
        let dr = dr.filter(|_| region.is_in_band(one.frequency_hz)).ok_or(TxStatus::TxFreq)?;
        message[format!("{name}DR")] = dr.into();
        message[format!("{name}Freq")] = one.frequency_hz.into();
    }
    Ok(message.to_string())
}

/// Returns `rctx` and `xtime`.
fn times_of(context: &[u8]) -> Option<[i64; 2]> {
    let ([rctx, xtime], []) = context.strip_prefix(&[super::CONTEXT_TAG])?.as_chunks() else {
        return None;
    };
    Some([*rctx, *xtime].map(i64::from_be_bytes))
}
