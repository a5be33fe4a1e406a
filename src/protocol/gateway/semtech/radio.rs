//! The fields that the JSON objects `rxpk` and `txpk` share: data rate, code rate, frequency,
//! payload.
//!
//! Source: PROTOCOL.TXT §4 and §6 (packet_forwarder 4.0.1).

use base64::Engine as _;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use lorawan::{CodeRate, LrFhssCodeRate, Modulation};
use serde_json::value::RawValue;
use std::borrow::Cow;

/// Maximum length of a PHYPayload in bytes: the length field of a LoRa radio has eight bits.
pub const PHY_PAYLOAD_LEN_MAX: usize = 255;
/// Maximum length of a base64 text that is decoded, in characters. The limit has a small margin, so
/// that a slightly oversized payload is decoded and the error can report its exact size.
const PAYLOAD_TEXT_LEN_MAX: usize = (PHY_PAYLOAD_LEN_MAX / 3 + 1) * 4;

/// Lowest and highest bit rate of FSK, in bits per second.
const BITRATE_BPS: (u32, u32) = (500, 300_000);

/// Writes base64 with padding, and reads it with or without padding, because some forwarders leave
/// the padding out.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The error for a payload whose base64 string is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PayloadFault {
    Base64,
    Length(usize),
    Size { declared: u64, seen: usize },
}

/// Decodes the base64 text `data`, and checks that the result has `size` bytes if `size` is given.
pub(crate) fn decode_payload(text: &str, size: Option<u64>) -> Result<Bytes, PayloadFault> {
    if text.len() > PAYLOAD_TEXT_LEN_MAX {
        return Err(PayloadFault::Length(text.len() / 4 * 3));
    }
    let payload = BASE64.decode(text).map_err(|_| PayloadFault::Base64)?;
    if payload.is_empty() || payload.len() > PHY_PAYLOAD_LEN_MAX {
        return Err(PayloadFault::Length(payload.len()));
    }
    match size {
        Some(declared) if declared != payload.len() as u64 => {
            Err(PayloadFault::Size { declared, seen: payload.len() })
        }
        Some(_) | None => Ok(payload.into()),
    }
}

/// Decodes the base64 text `data` of a frame that a gateway received. The decoder accepts both
/// alphabets of base64, and ignores white space.
///
/// The field `size` is ignored, because some forwarders write the length of the base64 text there.
/// A truncated or corrupted payload is detected later, by the MIC check.
pub(crate) fn received_payload(text: &str) -> Result<Bytes, PayloadFault> {
    let standard = |letter| match letter {
        '-' => '+',
        '_' => '/',
        other => other,
    };
    let text: String =
        text.chars().filter(|letter| !letter.is_whitespace()).map(standard).collect();
    decode_payload(&text, None)
}

/// Encodes a payload for the field `data`: base64 with padding.
pub(crate) fn encode_payload(payload: &[u8]) -> String {
    BASE64.encode(payload)
}

/// Converts megahertz to whole hertz; `None` outside of the range of LoRa radios, 100 MHz to 2.6
/// GHz.
pub(crate) fn hertz(megahertz: f64) -> Option<u32> {
    let hertz = rounded(megahertz * 1e6, 100e6, 2_600e6)?;
    u32::try_from(hertz).ok()
}

/// Converts the field `freq` of a received frame to hertz. The protocol demands megahertz, but
/// home-made gateways also write kilohertz or hertz. The function infers from the number's
/// magnitude whether it is in MHz, kHz or Hz.
pub(crate) fn received_hertz(freq: f64) -> Option<u32> {
    [1.0, 1e-3, 1e-6].into_iter().find_map(|unit| hertz(freq * unit))
}

/// Converts hertz to megahertz with six decimals, as the protocol demands.
pub(crate) fn megahertz(frequency_hz: u32) -> String {
    format!("{}.{:06}", frequency_hz / 1_000_000, frequency_hz % 1_000_000)
}

/// Returns the nearest whole number; `None` if `value` is outside of the bounds or is not a number.
pub(crate) fn rounded(value: f64, min: f64, max: f64) -> Option<i64> {
    if !(min..=max).contains(&value) {
        return None;
    }
    #[allow(clippy::cast_possible_truncation, reason = "the bounds are far inside an i64")]
    let whole = value.round() as i64;
    Some(whole)
}

/// Converts the fields `datr`, `codr` and `fdev` to a modulation; `modu` can be missing.
///
/// * Returns `None` for a modulation that LoRaWAN does not have.
pub(crate) fn parse_modulation(
    modu: Option<&str>,
    datr: &RawValue,
    codr: Option<&str>,
    deviation_hz: Option<u32>,
) -> Option<Modulation> {
    let is_text = datr.get().starts_with('"');
    match modu {
        Some("LORA") | None if is_text => {
            let text: Cow<'_, str> = serde_json::from_str::<CowText<'_>>(datr.get()).ok()?.0;
            let (spreading_factor, bandwidth_hz) = parse_lora_datr(&text)?;
            let code_rate = parse_codr(codr)?;
            Some(Modulation::Lora { spreading_factor, bandwidth_hz, code_rate })
        }
        Some("LR-FHSS") if is_text => {
            let text: Cow<'_, str> = serde_json::from_str::<CowText<'_>>(datr.get()).ok()?.0;
            let channel_width_hz = parse_lr_fhss_datr(&text)?;
            let code_rate = parse_lr_fhss_codr(codr?)?;
            Some(Modulation::LrFhss { channel_width_hz, code_rate })
        }
        Some("FSK") | None if !is_text => {
            let bitrate_bps: u32 = serde_json::from_str(datr.get()).ok()?;
            (BITRATE_BPS.0..=BITRATE_BPS.1).contains(&bitrate_bps).then_some(())?;
            // In LoRaWAN, the frequency deviation of FSK is half the bit rate (RP002 §2.5.3).
            let deviation_hz = deviation_hz.unwrap_or(bitrate_bps / 2);
            Some(Modulation::Fsk { bitrate_bps, deviation_hz })
        }
        Some(_) | None => None,
    }
}

/// Converts the fields `datr` and `codr` of a received frame to a modulation. The format of `datr`
/// shows the kind of modulation. If the code rate of a LoRa frame is unknown, the function assumes
/// 4/5, the standard code rate in LoRaWAN. For LR-FHSS, an unknown code rate is an error, because
/// the code rate is needed to determine the data rate.
pub(crate) fn received_modulation(datr: &str, codr: Option<&str>) -> Option<Modulation> {
    let datr: String = datr.chars().filter(|letter| !letter.is_whitespace()).collect();
    let datr = datr.to_ascii_uppercase();
    if let Some((spreading_factor, bandwidth_hz)) = parse_lora_datr(&datr) {
        let code_rate = parse_codr(codr).unwrap_or(CodeRate::Cr45);
        return Some(Modulation::Lora { spreading_factor, bandwidth_hz, code_rate });
    }
    if let Some(channel_width_hz) = parse_lr_fhss_datr(&datr) {
        let code_rate = parse_lr_fhss_codr(codr?)?;
        return Some(Modulation::LrFhss { channel_width_hz, code_rate });
    }
    let bitrate = rounded(datr.parse().ok()?, BITRATE_BPS.0.into(), BITRATE_BPS.1.into())?;
    let bitrate_bps = u32::try_from(bitrate).ok()?;
    // `rxpk` has no field for the frequency deviation, which is half the bit rate in LoRaWAN (RP002
    // §2.5.3).
    Some(Modulation::Fsk { bitrate_bps, deviation_hz: bitrate_bps / 2 })
}

#[derive(serde::Deserialize)]
struct CowText<'a>(#[serde(borrow)] Cow<'a, str>);

fn parse_lora_datr(text: &str) -> Option<(u8, u32)> {
    let (spreading_factor, bandwidth) = text.strip_prefix("SF")?.split_once("BW")?;
    let spreading_factor = digits(spreading_factor).and_then(|sf| u8::try_from(sf).ok())?;
    let bandwidth_hz = match digits(bandwidth)? {
        125 => 125_000,
        250 => 250_000,
        500 => 500_000,
        // Bandwidths of LoRa at 2.4 GHz. The protocol rounds the bandwidths down to whole
        // kilohertz.
        203 => 203_125,
        406 => 406_250,
        812 => 812_500,
        1_625 => 1_625_000,
        _ => return None,
    };
    (5..=12).contains(&spreading_factor).then_some((spreading_factor, bandwidth_hz))
}

/// Decodes an LR-FHSS `datr` like `M0CW137`. In `M0CW137`, `M0` is the modulation type, which is
/// always the same, and `CW137` means a channel width of 137 kHz.
fn parse_lr_fhss_datr(text: &str) -> Option<u32> {
    let kilohertz = digits(text.strip_prefix("M0CW")?)?;
    matches!(kilohertz, 137 | 336 | 1_523).then_some(kilohertz * 1_000)
}

fn parse_lr_fhss_codr(codr: &str) -> Option<LrFhssCodeRate> {
    match codr {
        "1/3" | "2/6" => Some(LrFhssCodeRate::OneThird),
        "2/3" | "4/6" => Some(LrFhssCodeRate::TwoThirds),
        _ => None,
    }
}

/// Decodes a decimal number of at most four digits. `str::parse` alone would also accept a sign.
fn digits(text: &str) -> Option<u32> {
    (text.len() <= 4 && text.bytes().all(|byte| byte.is_ascii_digit())).then_some(())?;
    text.parse().ok()
}

/// Decodes the field `codr`. A missing code rate counts as 4/5, which LoRaWAN uses.
fn parse_codr(codr: Option<&str>) -> Option<CodeRate> {
    match codr {
        None | Some("4/5") => Some(CodeRate::Cr45),
        Some("4/6" | "2/3") => Some(CodeRate::Cr46),
        Some("4/7") => Some(CodeRate::Cr47),
        Some("4/8" | "1/2" | "4/8LI") => Some(CodeRate::Cr48),
        Some(_) => None,
    }
}

/// Writes the fields `modu`, `datr` and, except for FSK, `codr` as JSON without braces.
pub(crate) fn encode_modulation(modulation: Modulation) -> String {
    match modulation {
        Modulation::Lora { spreading_factor, bandwidth_hz, code_rate } => {
            let kilohertz = bandwidth_hz / 1_000;
            let codr = match code_rate {
                CodeRate::Cr45 => "4/5",
                CodeRate::Cr46 => "4/6",
                CodeRate::Cr47 => "4/7",
                // 2.4 GHz uses long interleaving (Lora-net/gateway_2g4_hal, PROTOCOL.md).
                CodeRate::Cr48 if kilohertz == 812 => "4/8LI",
                CodeRate::Cr48 => "4/8",
            };
            let datr = format!("SF{spreading_factor}BW{kilohertz}");
            format!(r#""modu":"LORA","datr":"{datr}","codr":"{codr}""#)
        }
        Modulation::Fsk { bitrate_bps, .. } => format!(r#""modu":"FSK","datr":{bitrate_bps}"#),
        Modulation::LrFhss { channel_width_hz, code_rate } => {
            let kilohertz = channel_width_hz / 1_000;
            let codr = match code_rate {
                LrFhssCodeRate::OneThird => "2/6",
                LrFhssCodeRate::TwoThirds => "4/6",
            };
            format!(r#""modu":"LR-FHSS","datr":"M0CW{kilohertz}","codr":"{codr}""#)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_of_ism2400_gets_back_the_figures_that_it_reports() {
        let dr0 = lorawan::ISM2400.modulation(0).unwrap();
        assert_eq!(received_modulation("SF12BW812", Some("4/8LI")), Some(dr0));
        assert_eq!(encode_modulation(dr0), r#""modu":"LORA","datr":"SF12BW812","codr":"4/8LI""#);
    }
}
