//! Gives a device the state that a test case assumes and no API sets: class B, or a gateway that
//! has heard it. Both follow from an uplink before that of the case.

use std::time::Duration;

use api::{Outcome, ops};
use lorawan::{Aes, DataMessage, Direction, FCtrl, Key, Region};
use tokio::time::{Instant, sleep};

use super::super::embedded::DemoNode;
use super::file::{Case, Device, RxInfo, text};
use super::gateways::Gateways;

/// The address and the key of a session for which the case names none.
const DEV_ADDR: &str = "00000001";
const NWK_S_KEY: &str = "0f0e0d0c0b0a09080706050403020100";
const ACCEPTED_WITHIN: Duration = Duration::from_secs(10);
const POLL_EVERY: Duration = Duration::from_millis(50);

pub(super) struct EarlierUplink {
    dev_eui: String,
    frame: Vec<u8>,
    class_b: bool,
}

impl EarlierUplink {
    /// Returns the uplink if the device needs one, and sets the device back to the time before it.
    pub(super) fn prepare(case: &Case, device: &mut Device) -> Result<Option<Self>, String> {
        // The case of private gateways has a device of class B, but expects nothing of its class.
        let class_b =
            device.enabled_class.as_deref() == Some("B") && case.provision.tenants.is_empty();
        let session = match &mut device.device_session {
            Some(session) if class_b || session.gateway_rx_info_history_len > 0 => session,
            None if class_b => return Err("a device of class B needs a session".into()),
            Some(_) | None => return Ok(None),
        };
        if session.dev_addr.is_empty() {
            session.dev_addr = DEV_ADDR.into();
            [session.f_nwk_s_int_key, session.s_nwk_s_int_key, session.nwk_s_enc_key] =
                [NWK_S_KEY; 3].map(String::from);
        }
        device.f_cnt_up = device.f_cnt_up.saturating_sub(1);
        let message = DataMessage {
            direction: Direction::Up,
            confirmed: false,
            dev_addr: session.dev_addr.parse().map_err(text)?,
            fctrl: FCtrl { class_b, ..FCtrl::default() },
            fcnt: device.f_cnt_up,
            f_opts: &[],
            f_port: None,
            payload: &[],
        };
        let key = Aes::new(&session.f_nwk_s_int_key.parse::<Key>().map_err(text)?);
        let frame = message.encode_1_0(&key, &key).map_err(text)?;
        Ok(Some(Self { dev_eui: device.dev_eui.clone(), frame, class_b }))
    }

    /// Sends it over the first gateway, and waits until the API shows its effect.
    pub(super) async fn send(
        self,
        case: &Case,
        node: &DemoNode,
        radio: &Gateways,
    ) -> Result<(), String> {
        let region = Region::from_name(&case.region).map_err(text)?;
        let channel = region
            .uplink_channels()
            .find_map(|one| Some((one.frequency_hz, region.modulation(one.max_dr)?)));
        let gateway_id = case.provision.gateways.first().ok_or("no gateway")?.gateway_id.clone();
        let reception = RxInfo { gateway_id, rssi: 0, snr: 0.0 };
        // It has no `tmst`, because the server of a case does not know the gateway's counter.
        let (frequency_hz, modulation) = channel.ok_or("no channel")?;
        radio.push(&self.frame, frequency_hz, modulation, None, &[reception]).await?;
        let until = Instant::now() + ACCEPTED_WITHIN;
        while Instant::now() < until {
            let found = node.call("device", ops::GetDevice(self.dev_eui.clone()).into()).await;
            if let Outcome::Device(found) = found.map_err(text)?
                && found.last_seen_at.is_some()
                && (found.class_enabled == "CLASS_B") == self.class_b
            {
                return Ok(());
            }
            sleep(POLL_EVERY).await;
        }
        Err(format!("an earlier uplink has not given {} its initial state", self.dev_eui))
    }
}
