//! S1, keystream: the server never encrypts two different downlinks with the same keystream. If two
//! downlinks shared a keystream, an attacker could recover both plaintexts.
//!
//! The checker reads every downlink that a node sends to a gateway. If two downlinks use the same
//! AES key, DevAddr and 32-bit frame counter, each encrypted field (such as FRMPayload) must be
//! identical in both. A node is allowed to resend an identical downlink in RX2 or through another
//! gateway. The two downlink counters of LoRaWAN 1.1 count apart. S35 checks multicast frames.
//!
//! Source: LoRaWAN 1.0.3 §4.3.3; NIST SP 800-38A §6.5.

use std::collections::BTreeMap;

use bytes::Bytes;
use lorawan::{DevAddr, FCntKind};

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{Fact, FramePart, Observation};

/// Checks that two different downlinks never have the same keystream (invariant S1).
#[derive(Debug, Default)]
pub struct Keystream {
    used: BTreeMap<([u8; 16], DevAddr, FCntKind, u32, FramePart), Bytes>,
    cases: Cases,
}

impl Invariant for Keystream {
    fn name(&self) -> &'static str {
        "S1"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        let Fact::DownlinkSent { how, device, dev_addr, f_cnt, counter, ciphertexts, .. } =
            &seen.fact
        else {
            return Vec::new();
        };
        self.cases.judge(Rule::Keystreams);
        let mut found = Vec::new();
        for ciphertext in ciphertexts {
            let keystream = (ciphertext.key, *dev_addr, *counter, *f_cnt, ciphertext.part);
            let first = self.used.entry(keystream).or_insert_with(|| ciphertext.bytes.clone());
            if *first != ciphertext.bytes {
                let text = format!(
                    "device {device}, DevAddr {dev_addr}, FCnt {f_cnt}: {:?} {:02x?} for gateway \
                     {}, after {:02x?} under the same key",
                    ciphertext.part,
                    &ciphertext.bytes[..],
                    how.gateway,
                    &first[..],
                );
                found.push(violation("S1", seen, text));
            }
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{device, judge, transmission};
    use super::*;
    use crate::oracle::Ciphertext;

    fn downlink(key: u8, f_cnt: u32, field: FramePart, bytes: &'static [u8]) -> Fact {
        Fact::DownlinkSent {
            how: transmission(),
            device: device(1),
            dev_addr: DevAddr::from_u32(1),
            f_cnt,
            counter: FCntKind::Network,
            ciphertexts: vec![Ciphertext {
                key: [key; 16],
                part: field,
                bytes: Bytes::from_static(bytes),
            }],
            payload: None,
            acknowledges: None,
        }
    }

    #[test]
    fn identical_copies_and_other_keys_counters_or_fields_pass() {
        let history = [
            downlink(1, 5, FramePart::FrmPayload, b"abc"),
            downlink(1, 5, FramePart::FrmPayload, b"abc"),
            downlink(2, 5, FramePart::FrmPayload, b"xyz"),
            downlink(1, 6, FramePart::FrmPayload, b"xyz"),
            downlink(1, 5, FramePart::FOpts, b"xyz"),
        ];
        assert!(judge(&mut Keystream::default(), history).is_empty());
    }

    #[test]
    fn a_counter_used_for_two_plaintexts_is_caught() {
        let history = [
            downlink(1, 5, FramePart::FrmPayload, b"abc"),
            downlink(1, 5, FramePart::FrmPayload, b"abd"),
        ];
        let found = judge(&mut Keystream::default(), history);
        assert_eq!(found.len(), 1);
        assert!(found[0].starts_with("S1 violated at 1.000000s"), "{found:?}");
    }
}
