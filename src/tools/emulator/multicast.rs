//! The multicast groups of one device: their keys, counters and temporary sessions.
//!
//! Source: Lora-net/LoRaMac-node, `src/mac/LoRaMac.c` (`ProcessRadioRxDone`).

use core::ops::{Range, RangeInclusive};
use std::collections::{BTreeMap, VecDeque};

use clock::Instant;
use lorawan::{DataFrame, DevAddr, MicContext, SessionCiphers, SessionKeys, fcnt_candidates};

use crate::config::{MulticastChannel, MulticastClass, MulticastGroup};
use crate::effect::{AppDownlink, DeviceEffect, DeviceStatus, Verdict};

/// McGroupID has two bits.
const GROUP_COUNT: u8 = 4;

/// A time during which a device listens to a group.
#[derive(Clone, Debug)]
pub(crate) struct MulticastSession {
    pub(crate) channel: MulticastChannel,
    pub(crate) during: Range<Instant>,
    pub(crate) is_running: bool,
}

/// One group as a member knows it.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    pub(crate) mc_addr: DevAddr,
    pub(crate) session: Option<MulticastSession>,
    ciphers: SessionCiphers,
    fcnt: RangeInclusive<u32>,
    last_fcnt: Option<u32>,
    /// The permanent channel of a group that was not set up over the air.
    provisioned: Option<MulticastChannel>,
}

impl Group {
    pub(crate) fn new(mc_addr: DevAddr, keys: &SessionKeys, fcnt: RangeInclusive<u32>) -> Self {
        let ciphers = SessionCiphers::new(keys);
        Self { mc_addr, session: None, ciphers, fcnt, last_fcnt: None, provisioned: None }
    }

    /// Returns the content of a frame with this group's address, or why it is rejected.
    pub(crate) fn receive(&mut self, data: &DataFrame<'_>) -> Result<AppDownlink, Verdict> {
        // LoRaMac-node takes the upper half of the first counter as 0, ignoring minMcFCount.
        let near = self.last_fcnt.unwrap_or(*self.fcnt.start());
        let fcnt = fcnt_candidates(Some(near), data.fcnt)
            .into_iter()
            .flatten()
            .find(|fcnt| self.ciphers.verify(data, *fcnt, MicContext::default()))
            .ok_or(Verdict::Mic)?;
        match self.last_fcnt {
            Some(last) if fcnt == last => return Err(Verdict::MulticastRepeated { fcnt }),
            Some(last) if fcnt < last => return Err(Verdict::Replayed { fcnt, last }),
            _ => {}
        }
        let f_port = data.f_port.filter(|port| *port > 0).ok_or(Verdict::MulticastRefused)?;
        let has_unicast_bits = data.confirmed || data.fctrl.ack || data.fctrl.adr_ack_req;
        if has_unicast_bits || !data.f_opts.is_empty() || !self.fcnt.contains(&fcnt) {
            return Err(Verdict::MulticastRefused);
        }
        self.last_fcnt = Some(fcnt);
        let payload = self.ciphers.open(data, fcnt).payload.into();
        Ok(AppDownlink { fcnt, f_port, payload, confirmed: false, f_pending: data.fctrl.f_pending })
    }
}

/// The groups of a device.
#[derive(Clone, Debug, Default)]
pub(crate) struct Groups {
    /// By McGroupID.
    pub(crate) by_id: BTreeMap<u8, Group>,
}

impl Groups {
    pub(crate) fn provision(&mut self, id: u8, group: Option<MulticastGroup>) {
        assert!(id < GROUP_COUNT, "a device has the multicast groups 0 to 3");
        self.by_id.remove(&id);
        let Some(MulticastGroup { mc_addr, mc_nwk_s_key, mc_app_s_key, fcnt, channel }) = group
        else {
            return;
        };
        let keys = SessionKeys::V1_0 { nwk_s_key: mc_nwk_s_key, app_s_key: mc_app_s_key };
        let group = Group { provisioned: Some(channel), ..Group::new(mc_addr, &keys, fcnt) };
        self.by_id.insert(id, group);
    }

    /// The channels of the sessions that are running.
    pub(crate) fn running(&self) -> impl Iterator<Item = (DevAddr, MulticastChannel)> {
        self.by_id.values().filter_map(|group| {
            let session = group.session.as_ref().filter(|session| session.is_running)?;
            Some((group.mc_addr, session.channel))
        })
    }

    /// The channels of the running sessions, then the permanent ones.
    pub(crate) fn channels(&self) -> impl Iterator<Item = (DevAddr, MulticastChannel)> {
        let permanent = self.by_id.values().filter_map(|one| Some((one.mc_addr, one.provisioned?)));
        self.running().chain(permanent)
    }

    /// Whether a class B session is running or will start.
    pub(crate) fn need_beacons(&self) -> bool {
        self.sessions().any(|session| session.channel.class != MulticastClass::C)
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.sessions()
            .map(|one| if one.is_running { one.during.end } else { one.during.start })
            .min()
    }

    /// Starts and ends sessions.
    pub(crate) fn handle_timeout(&mut self, now: Instant, effects: &mut VecDeque<DeviceEffect>) {
        let mut report = |status| effects.push_back(DeviceEffect::Status(status));
        for group in self.by_id.values_mut() {
            let (mc_addr, Some(session)) = (group.mc_addr, &mut group.session) else { continue };
            if !session.is_running && session.during.start <= now {
                session.is_running = true;
                report(DeviceStatus::MulticastSessionStarted { mc_addr });
            }
            if session.during.end <= now {
                group.session = None;
                report(DeviceStatus::MulticastSessionEnded { mc_addr });
            }
        }
    }

    pub(crate) fn forget_sessions(&mut self) {
        self.by_id.values_mut().for_each(|group| group.session = None);
    }

    pub(crate) fn forget_counters(&mut self) {
        self.by_id.values_mut().for_each(|group| group.last_fcnt = None);
    }

    pub(crate) fn keep_only_provisioned(&mut self) {
        self.by_id.retain(|_, group| group.provisioned.is_some());
    }

    fn sessions(&self) -> impl Iterator<Item = &MulticastSession> {
        self.by_id.values().filter_map(|group| group.session.as_ref())
    }
}
