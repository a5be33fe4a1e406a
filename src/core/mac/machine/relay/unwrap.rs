//! Takes an end device's frame out of a relay's uplink, and decides between the ways of a frame.

use bytes::Bytes;
use clock::{Duration, Now};
use lorawan::{
    Aes, DevEui, Direction, ForwardUplinkReq, Frame, RELAY_F_PORT, RelayRx, RxExtras, Uplink,
};

use crate::machine::Mac;
use crate::machine::effect::{Effect, LogLevel};
use crate::machine::error::{LogCode, UplinkError};
use crate::machine::flow::{AnyFlow, Flow, RxInfo};
use crate::machine::receive::dedup::strength;
use crate::machine::receive::entrance::Arrival;
use crate::machine::views::Devices;
use crate::relay::relay_of;
use crate::{AcceptUplink, SessionEpoch};

/// RELAY_FWD_DELAY: from the end of an end device's frame to the start of the relay's uplink.
const FORWARD_DELAY: Duration = Duration::from_millis(50);

const NO_RELAY: &str = "an uplink on FPort 226, which is that of relays: if this is one, set \
    isRelay in its profile, or the frames that it forwards are lost";
const NESTED: &str = "this relay's uplink has come through another relay, which TS011 does not \
    allow: the frame in it is ignored";
const UNREADABLE: &str = "the relay has forwarded no frame, or one at an unknown data rate";

/// Returns whether a frame may carry another one. It costs an ordinary uplink next to nothing.
pub(crate) fn has_relay_port(rx: &Uplink) -> bool {
    matches!(Frame::parse(&rx.phy_payload), Ok(Frame::Data(frame))
        if frame.direction == Direction::Up && frame.f_port == Some(RELAY_F_PORT))
}

/// Returns whether an uplink is that of a relay, with the frame of an end device.
pub(crate) fn is_forwarding(devices: &impl Devices, accept: &AcceptUplink) -> bool {
    accept.f_port == Some(RELAY_F_PORT)
        && devices.join(accept.dev_eui).is_some_and(|view| view.profile.is_relay())
}

/// A relay's uplink whose MIC is right.
struct Outer {
    dev_eui: DevEui,
    epoch: SessionEpoch,
    f_cnt: u32,
    confirmed: bool,
    /// Decrypted with the network key.
    payload: Bytes,
}

impl Outer {
    fn of(accept: &AcceptUplink) -> Self {
        let AcceptUplink { dev_eui, session_epoch: epoch, f_cnt, confirmed, .. } = *accept;
        Self { dev_eui, epoch, f_cnt, confirmed, payload: accept.data.clone() }
    }

    /// Opens an uplink that was refused for its counter alone.
    fn of_refused(devices: &impl Devices, rx: &Uplink, error: &UplinkError) -> Option<Self> {
        let (UplinkError::FCntTooLow { dev_eui, f_cnt, .. }
        | UplinkError::FCntGap { dev_eui, f_cnt, .. }
        | UplinkError::FCntConflict { dev_eui, f_cnt }) = *error
        else {
            return None;
        };
        let Ok(Frame::Data(frame)) = Frame::parse(&rx.phy_payload) else { return None };
        let session = devices.current_session(dev_eui)?.session;
        let key = Aes::new(&devices.keys(dev_eui, session)?.nwk_s_enc);
        let (confirmed, payload) = (frame.confirmed, frame.decrypt_payload(&key, f_cnt).into());
        Some(Self { dev_eui, epoch: session.epoch, f_cnt, confirmed, payload })
    }
}

fn forwarded(devices: &impl Devices, rx: &Uplink, outer: &Outer) -> Result<Uplink, &'static str> {
    let view = devices.join(outer.dev_eui).filter(|view| view.profile.is_relay());
    let region = view.ok_or(NO_RELAY)?.profile.region_table().or(Err(UNREADABLE))?;
    if relay_of(rx).is_some() {
        return Err(NESTED);
    }
    let request = ForwardUplinkReq::parse(&outer.payload).ok_or(UNREADABLE)?;
    let len = u8::try_from(rx.phy_payload.len()).unwrap_or(u8::MAX);
    let delay = FORWARD_DELAY + lorawan::airtime(rx.modulation, len, true);
    let relay = RelayRx {
        dev_eui: outer.dev_eui,
        session_epoch: outer.epoch.0,
        f_cnt: outer.f_cnt,
        confirmed: outer.confirmed,
        frequency_hz: rx.frequency_hz,
        dr: region.dr_of(rx.modulation, Direction::Up).unwrap_or_default(),
        delay_ms: u16::try_from(delay.as_millis()).unwrap_or(u16::MAX),
        snr_db: request.snr_db,
        rssi_dbm: request.rssi_dbm,
        wor_channel: request.wor_channel,
    };
    let extras =
        RxExtras { relay: Some(relay), ..rx.extras.as_deref().cloned().unwrap_or_default() };
    Ok(Uplink {
        phy_payload: outer.payload.slice_ref(request.phy_payload),
        frequency_hz: request.frequency_hz,
        modulation: region.modulation(request.dr).ok_or(UNREADABLE)?,
        extras: Some(Box::new(extras)),
        ..rx.clone()
    })
}

impl Mac {
    /// Hands out the frame in a reception that has just been handled with the result `taken`. That
    /// frame has a MIC and a counter of its own, so it counts even if the relay's counter does not.
    pub(crate) fn unwrap_reception(
        &mut self,
        now: Now,
        devices: &impl Devices,
        (rx, arrival): (&Uplink, Arrival),
        taken: &Result<(), UplinkError>,
    ) {
        let outer = match (taken, self.flows.with_frame(&rx.phy_payload)) {
            (Ok(()), Some(AnyFlow::Data(flow))) if arrival == Arrival::Live => {
                Some(Outer::of(&flow.body.accept))
            }
            (Ok(()), _) => None,
            (Err(error), _) => Outer::of_refused(devices, rx, error),
        };
        if let Some(outer) = outer {
            self.unwrap(now, devices, (rx, &outer), arrival);
        }
    }

    /// Hands out the frame in an uplink whose receive windows are over, if it has one.
    pub(crate) fn unwrap_late(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        accept: &AcceptUplink,
    ) {
        if accept.f_port == Some(RELAY_F_PORT) {
            let arrival = Arrival::Waited(accept.received_at);
            self.unwrap(now, devices, (rx, &Outer::of(accept)), arrival);
        }
    }

    fn unwrap(
        &mut self,
        now: Now,
        devices: &impl Devices,
        (rx, outer): (&Uplink, &Outer),
        arrival: Arrival,
    ) {
        match forwarded(devices, rx, outer) {
            Ok(uplink) => {
                self.effects.push_back(Effect::Unwrapped { uplink: Box::new(uplink), arrival })
            }
            Err(why) => {
                self.log(now, outer.dev_eui, LogLevel::Warning, LogCode::Unknown, why.to_owned())
            }
        }
    }
}

impl RxInfo {
    /// Returns whether both are direct, or both are receptions of one uplink of one relay.
    pub(crate) fn has_way_of(&self, other: &Self) -> bool {
        match (self.reception.relay(), other.reception.relay()) {
            (Some(one), Some(two)) => {
                (one.dev_eui, one.f_cnt, one.dr) == (two.dev_eui, two.f_cnt, two.dr)
                    && lorawan::is_one_channel(one.frequency_hz, two.frequency_hz)
            }
            (one, two) => one.is_none() && two.is_none(),
        }
    }
}

impl<B: ?Sized> Flow<B> {
    /// The relay through which the frame is answered.
    pub(crate) fn relay(&self) -> Option<RelayRx> {
        self.copies.first()?.reception.relay().copied()
    }

    /// Keeps the copies of one way: the direct one, or else the relay that has heard the device
    /// best. A device that gets its answer directly does not listen to a relay.
    pub(crate) fn keep_one_way(&mut self, devices: &impl Devices) {
        if self.copies.iter().all(|copy| copy.reception.relay().is_none()) {
            return;
        }
        let view = devices.join(self.key.dev_eui());
        let is_relay_only = view.is_some_and(|view| view.profile.is_relay_only());
        let best = self.copies.iter().max_by_key(|copy| {
            let (reception, relay) = (&copy.reception, copy.reception.relay());
            let at_gateway = strength(reception.known_rssi_dbm(), reception.known_snr_ddb());
            (relay.is_some() == is_relay_only, relay.map(|it| (it.snr_db, it.f_cnt)), at_gateway)
        });
        if let Some(best) = best.cloned() {
            self.copies.retain(|copy| copy.has_way_of(&best));
        }
    }
}
