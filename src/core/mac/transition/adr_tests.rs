//! Tests of ADR and of the MAC requests, with a device that answers as told.

use lorawan::{DownlinkMacCommand as Down, LinkAdrReq, MacCommand as _, UplinkMacCommand as Up};

use super::*;
use crate::fixtures::{plan_request, profile, session, uplink, wall};
use crate::*;

const ACCEPTED: Up = link_adr_ans(true, true, true);
const NEW_CHANNEL_OK: Up = Up::NewChannelAns { channel_freq_ok: true, dr_range_ok: true };

const fn link_adr_ans(ch_mask_ack: bool, data_rate_ack: bool, tx_power_ack: bool) -> Up {
    Up::LinkAdrAns { ch_mask_ack, data_rate_ack, tx_power_ack }
}

struct Link {
    profile: MacProfile,
    session: DeviceSession,
    f_cnt: u32,
    dr: u8,
    snr_db: i16,
    repeats: Option<u8>,
    is_late: bool,
}

impl Link {
    fn new(region: &str) -> Self {
        let adr = AdrSettings { is_enabled: true, ..AdrSettings::default() };
        let radio = Some(Box::new(RadioSettings { adr, ..RadioSettings::default() }));
        let profile = MacProfile { radio, ..profile(region) };
        let session = session(&profile);
        Self { profile, session, f_cnt: 8, dr: 0, snr_db: 0, repeats: None, is_late: false }
    }

    fn radio(&mut self) -> &mut RadioSettings {
        self.profile.radio.as_mut().unwrap()
    }

    fn adr(&self) -> &AdrState {
        &self.session.link.as_ref().unwrap().adr
    }

    /// Sends an uplink with `answers`, and returns the requests in the downlink that follows.
    fn send(&mut self, answers: &[Up]) -> Vec<Down> {
        self.f_cnt += 1;
        let reception = Reception {
            gateway: lorawan::GatewayEui::from_be_bytes([1; 8]),
            uplink_id: 0,
            ns_time: wall(0),
            gw_time: None,
            gps_micros: None,
            rssi_dbm: -100,
            snr_ddb: self.snr_db * 10,
            channel: 0,
            rf_chain: 0,
            antenna: 0,
            tmst: 0,
            crc_ok: true,
            missing: None,
            extras: None,
        };
        let Self { dr, repeats, is_late: late, .. } = *self;
        let receptions = vec![reception];
        let frame = AcceptUplink { dr, repeats, late, receptions, ..uplink(self.f_cnt, 1) };
        let (session, profile) = (&mut self.session, &self.profile);
        let dr_before = session.dr;
        accept_uplink(session, false, None, &frame, wall(0), true);
        let outcome = apply_mac_answers(session, profile, answers, wall(0));
        note_for_adr(session, profile, &frame, (dr_before, outcome.accepts_link_adr()));
        steer(session, profile, wall(0));
        let planned = plan(session, profile, &[], &plan_request(51), wall(0));
        assign(session, &planned, &plan_request(51), wall(0));
        planned.requests.iter().flat_map(|one| Down::walk(&one.bytes)).map(Result::unwrap).collect()
    }

    /// Sends uplinks until one brings a LinkADRReq, and returns their number with it.
    fn until_asked(&mut self) -> Option<(u32, LinkAdrReq)> {
        (1..=50).find_map(|count| Some((count, link_adr(&self.send(&[]))?)))
    }
}

fn link_adr(requests: &[Down]) -> Option<LinkAdrReq> {
    let adr = |one: &Down| if let Down::LinkAdrReq(request) = one { Some(*request) } else { None };
    requests.iter().find_map(adr)
}

#[test]
fn a_step_needs_a_history_and_spends_it() {
    let mut link = Link { snr_db: 10, ..Link::new("EU868") };
    let (count, asked) = link.until_asked().unwrap();
    assert_eq!((count, asked.data_rate, asked.tx_power, asked.ch_mask), (6, 5, 1, 0b111));
    (link.dr, link.snr_db) = (5, 5);
    assert_eq!(link.send(&[ACCEPTED]), []);
    assert_eq!((link.session.tx_power, link.adr().decisions[0].outcome), (1, AdrOutcome::Accepted));
    assert_eq!(link.until_asked(), None, "2.5 dB are spare");
}

#[test]
fn late_frames_and_switched_off_profiles_steer_nothing() {
    assert_eq!(Link { is_late: true, ..Link::new("EU868") }.until_asked(), None);
    let mut link = Link::new("EU868");
    link.radio().adr.is_enabled = false;
    assert_eq!(link.until_asked(), None);
}

#[test]
fn more_power_needs_a_full_history() {
    let mut link = Link { dr: 5, snr_db: -4, ..Link::new("EU868") };
    (link.session.dr, link.session.tx_power) = (5, 3);
    let (count, asked) = link.until_asked().unwrap();
    assert_eq!((count, asked.data_rate, asked.tx_power), (20, 5, 1));
}

#[test]
fn refused_steps_are_remembered() {
    let mut link = Link { snr_db: 20, ..Link::new("EU868") };
    assert_eq!(link.until_asked().unwrap().1.tx_power, 5);
    for lower in [4, 3, 2] {
        let asked = link_adr(&link.send(&[link_adr_ans(true, true, false)])).unwrap();
        assert_eq!(asked.tx_power, lower);
    }
    let asked = link_adr(&link.send(&[link_adr_ans(true, false, true)])).unwrap();
    assert_eq!((asked.data_rate, asked.tx_power), (4, 2));

    let mut link = Link::new("EU868");
    assert_eq!(link.until_asked().unwrap().1.tx_power, 0);
    assert_eq!(link_adr(&link.send(&[link_adr_ans(true, true, false)])).unwrap().tx_power, 1);
}

#[test]
fn a_device_that_refuses_everything_is_left_alone() {
    for answer in [[false; 3], [true, false, false], [true, false, true]] {
        let mut link = Link { snr_db: 20, ..Link::new("EU868") };
        link.until_asked().unwrap();
        let answer = link_adr_ans(answer[0], answer[1], answer[2]);
        assert!((0..16).any(|_| link.send(&[answer]).is_empty()), "{answer:?}");
        assert_eq!(link.until_asked(), None);
    }
}

#[test]
fn accepted_but_not_applied_is_asked_twice_more() {
    let mut link = Link::new("EU868");
    link.until_asked().unwrap();
    assert_eq!([(); 3].map(|()| link.send(&[ACCEPTED]).len()), [1, 1, 0]);
    assert_eq!(link.until_asked(), None);
    assert_eq!(link.adr().decisions.last().unwrap().outcome, AdrOutcome::NotApplied);
}

#[test]
fn missed_repeats_count_as_loss() {
    for (repeats, wanted) in [(1, 1), (0, 3)] {
        let mut link = Link { snr_db: -10, repeats: Some(repeats), ..Link::new("EU868") };
        link.session.nb_trans = 2;
        assert_eq!(link.until_asked().unwrap().1.nb_trans, wanted);
    }
}

#[test]
fn the_mask_has_only_accepted_channels_and_a_refused_one_sends_them_again() {
    let mut link = Link::new("EU868");
    link.profile.extra_channels_hz = vec![867_100_000, 867_300_000];
    assert_eq!(link.send(&[]).len(), 2);
    let refused = Up::NewChannelAns { channel_freq_ok: false, dr_range_ok: true };
    link.send(&[NEW_CHANNEL_OK, refused]);
    link.send(&[refused]);
    assert_eq!(link.until_asked().unwrap().1.ch_mask, 0b1111);
    link.session.rejected.clear();
    let again = link.send(&[link_adr_ans(false, true, true)]);
    assert_eq!((link_adr(&again).unwrap().ch_mask, again.len()), (0b111, 3));
}

#[test]
fn answers_that_nobody_asked_for_change_nothing() {
    let (mut quiet, mut noisy) = (Link::new("EU868"), Link::new("EU868"));
    let dl_channel = Up::DlChannelAns { channel_freq_ok: true, uplink_freq_exists: true };
    quiet.send(&[]);
    noisy.send(&[ACCEPTED, ACCEPTED, NEW_CHANNEL_OK, Up::TxParamSetupAns, dl_channel]);
    assert_eq!(noisy.session, quiet.session);
}

#[test]
fn tx_param_setup_goes_first_and_again_when_the_plan_changes() {
    let mut link = Link { dr: 2, ..Link::new("AS923") };
    link.profile.extra_channels_hz = vec![923_600_000];
    let setup = |downlink_dwell_time| Down::TxParamSetupReq {
        downlink_dwell_time,
        uplink_dwell_time: false,
        max_eirp_index: 5,
    };
    let dwell_time = |link: &Link| downlink_dwell_time(&link.session, &lorawan::AS923);
    assert_eq!((link.send(&[]).remove(0), dwell_time(&link)), (setup(false), None));
    assert_eq!(link.send(&[Up::TxParamSetupAns, NEW_CHANNEL_OK]), []);
    assert_eq!(dwell_time(&link), Some(false));
    link.radio().tx_params.downlink_dwell_time = true;
    assert_eq!((link.send(&[]), dwell_time(&link)), (vec![setup(true)], None));
    link.send(&[Up::TxParamSetupAns]);
    assert_eq!(dwell_time(&link), Some(true));
}

#[test]
fn what_a_plan_no_longer_has_is_taken_back() {
    let mut link = Link::new("EU868");
    link.profile.extra_channels_hz = vec![867_100_000];
    link.radio().rx1_frequencies_hz.insert(0, 869_100_000);
    link.radio().max_duty_cycle = 7;
    assert_eq!(link.send(&[]).len(), 3);
    let moved = Up::DlChannelAns { channel_freq_ok: true, uplink_freq_exists: true };
    assert_eq!(link.send(&[NEW_CHANNEL_OK, moved, Up::DutyCycleAns]), []);
    link.profile.extra_channels_hz.clear();
    *link.radio() = RadioSettings::default();
    let undone = [
        Down::NewChannelReq { ch_index: 3, freq_hz: 0, min_dr: 0, max_dr: 5 },
        Down::DlChannelReq { ch_index: 0, freq_hz: 868_100_000 },
        Down::DutyCycleReq { max_duty_cycle: 0 },
    ];
    assert_eq!(link.send(&[]), undone);
    assert_eq!(link.send(&[NEW_CHANNEL_OK, moved, Up::DutyCycleAns]), []);
    assert_eq!(link.session.channels.iter().count(), 3);
}

#[test]
fn the_back_off_is_asked_for_until_the_device_answers_and_is_taken_back() {
    let mut link = Link::new("EU868");
    link.radio().adr.back_off = Some(AdrBackOff { limit_exp: 3, delay_exp: 1 });
    for _ in 0..2 {
        assert_eq!(link.send(&[]), [Down::AdrParamSetupReq { limit_exp: 3, delay_exp: 1 }]);
    }
    assert_eq!(link.send(&[Up::AdrParamSetupAns]), []);
    link.radio().adr.back_off = None;
    assert_eq!(link.send(&[]), [Down::AdrParamSetupReq { limit_exp: 6, delay_exp: 5 }]);
}
