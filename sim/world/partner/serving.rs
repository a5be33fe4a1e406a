//! The partner as the serving network of its own devices, which the cluster's gateways hear.

use std::time::Duration;

use lorawan::{DevAddr, Frame};
use serde_json::{Value, json};

use super::{Partner, bytes_of, is_success, result};
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::oracle::PartnerFact;
use crate::runtime::{locked, sleep_virtual};

/// The addresses of its devices.
pub(super) const PREFIX: &str = "78000000/30";
const FIRST_ADDRESS: u32 = 0x7800_0000;
const DEVICES: u32 = 4;
/// The MHDR of an unconfirmed uplink, and that of an unconfirmed downlink.
const UP: u8 = 0x40;
const DOWN: u8 = 0x60;
/// Share of the frames that it answers, and at which it has forgotten the session.
const ANSWERED: f64 = 0.4;
const FORGOTTEN: f64 = 0.1;

/// Returns whether an address is that of a device of the partner.
pub(crate) const fn is_visitor(dev_addr: DevAddr) -> bool {
    dev_addr.to_u32().wrapping_sub(FIRST_ADDRESS) < DEVICES
}

/// Only the partner could check the MIC, so any bytes will do.
fn frame(mhdr: u8, dev_addr: u32, f_cnt: u16, mic: [u8; 4]) -> Vec<u8> {
    [&[mhdr][..], &dev_addr.to_le_bytes(), &[0], &f_cnt.to_le_bytes(), &mic].concat()
}

impl Partner {
    /// Lets its devices send until `end`. Now and then somebody calls in its name.
    pub(crate) async fn send_visitors(self, end: Duration) {
        for f_cnt in 0_u16.. {
            sleep_virtual(self.draw(|rng| rng.between(&self.0.settings.visits_every.0))).await;
            if virtual_now() >= end {
                return;
            }
            let bytes = frame(UP, FIRST_ADDRESS + u32::from(f_cnt) % DEVICES, f_cnt, [0; 4]);
            locked(&self.0.state).unanswered.insert(bytes.clone());
            self.fleet().visit(self.0.region, bytes.into());
            if f_cnt % 8 == 0 {
                let partner = self.clone();
                madsim::task::spawn(async move { partner.impersonate().await });
            }
        }
    }

    /// Like ChirpStack, it takes the frame that begins a session only when that comes again.
    pub(super) fn take_uplink(&self, request: &Value) -> Value {
        let bytes = bytes_of(&request["PHYPayload"]);
        let Ok(Frame::Data(data)) = Frame::parse(&bytes) else { return result("MalformedRequest") };
        let (answers, forgets) = self.draw(|rng| (rng.chance(ANSWERED), rng.chance(FORGOTTEN)));
        let (mut state, mut answer) = (locked(&self.0.state), result("Success"));
        if request["MessageType"] == "PRStartReq" && self.0.lifetime_s > 0 {
            state.sessions.insert(data.dev_addr);
            answer["Lifetime"] = json!(self.0.lifetime_s);
        } else if self.0.lifetime_s > 0 && (forgets || !state.sessions.contains(&data.dev_addr)) {
            state.sessions.remove(&data.dev_addr);
            answer = result("UnknownDevAddr");
        } else if state.unanswered.remove(&bytes) {
            if answers {
                madsim::task::spawn(
                    self.clone().answer_visit(bytes, request["ULMetaData"].clone()),
                );
            }
            return answer;
        } else if request["MessageType"] == "XmitDataReq" && state.failed.remove(&bytes) {
            // The caller has missed the first answer, and cannot tell this from a lost session.
            answer = result("MICFailed");
        } else {
            return result("MICFailed");
        }
        self.observe(PartnerFact::AsksAgain(bytes.into()));
        answer
    }

    /// Asks for a downlink, and then for another one with the same tokens.
    async fn answer_visit(self, visit: Vec<u8>, uplink: Value) {
        let Ok(Frame::Data(data)) = Frame::parse(&visit) else { return };
        let Some(meta) = self.windows_of(&uplink) else { return };
        for number in [0, 1] {
            let bytes = frame(DOWN, data.dev_addr.to_u32(), data.fcnt, [number; 4]);
            let message = json!({"PHYPayload": hex::encode(&bytes), "DLMetaData": meta});
            self.observe(PartnerFact::Answers(visit.clone().into(), bytes.into()));
            let answer = self.request(("XmitDataReq", message), |_| {}).await;
            if !answer.is_some_and(|(_, answer)| is_success(&answer)) {
                return;
            }
            self.0.record.hit(Mark::VisitorAnswered);
        }
    }

    fn windows_of(&self, uplink: &Value) -> Option<Value> {
        let region = self.0.region;
        let dr = u8::try_from(uplink["DataRate"].as_u64()?).ok()?;
        let rx1_hz = region.rx1_frequency(super::forwarding::hertz(&uplink["ULFreq"])?)?;
        let tokens = uplink["GWInfo"].as_array()?.iter().filter(|it| it["DLAllowed"] == true);
        Some(json!({
            "ClassMode": "A",
            "RXDelay1": 1,
            "DLFreq1": f64::from(rx1_hz) / 1e6,
            "DataRate1": region.rx1_dr(dr, 0, false)?,
            "DLFreq2": f64::from(region.rx2_frequency_hz) / 1e6,
            "DataRate2": region.rx2_dr,
            "FNSULToken": uplink["FNSULToken"],
            "GWInfo": tokens.map(|it| json!({"ULToken": it["ULToken"]})).collect::<Vec<_>>(),
        }))
    }
}
