//! Tests of the MAC dialogue, with a device that answers as told.

use lorawan::{DownlinkMacCommand as Down, MacCommand as _, TxStatus, UplinkMacCommand as Up};

use super::*;
use crate::fixtures::{DEV_EUI, lora, plan_request, profile, session, uplink, wall};
use crate::*;

const LINK_ADR_OK: Up =
    Up::LinkAdrAns { ch_mask_ack: true, data_rate_ack: true, tx_power_ack: true };
const DL_CHANNEL_OK: Up = Up::DlChannelAns { channel_freq_ok: true, uplink_freq_exists: true };

struct Link {
    profile: MacProfile,
    session: DeviceSession,
    /// The next uplink, but for its counter.
    uplink: AcceptUplink,
    /// What the gateway says to each downlink.
    status: TxStatus,
    pauses: Vec<String>,
}

impl Link {
    fn new(region: &str) -> Self {
        let adr = AdrSettings { is_enabled: true, ..AdrSettings::default() };
        let radio = Some(Box::new(RadioSettings { adr, ..RadioSettings::default() }));
        let profile = MacProfile { radio, ..profile(region) };
        let (session, uplink) = (session(&profile), uplink(7, 1));
        Self { profile, session, uplink, status: TxStatus::Ok, pauses: Vec::new() }
    }

    fn radio(&mut self) -> &mut RadioSettings {
        self.profile.radio.as_mut().unwrap()
    }

    /// Sends an uplink with `answers`, and returns the requests in the downlink that follows.
    fn send(&mut self, answers: &[Up]) -> Vec<Down> {
        self.uplink.f_cnt += 1;
        let (session, profile, uplink) = (&mut self.session, &self.profile, &self.uplink);
        let previous = PreviousUplink::of(session);
        accept_uplink(session, false, None, uplink, wall(0), true);
        let outcome = apply_mac_answers(session, profile, answers, wall(0));
        note_back_off(session, profile, uplink, previous, &outcome);
        note_for_adr(session, profile, uplink, (previous.dr, outcome.accepts_link_adr()));
        steer(session, profile, wall(0));
        let pauses = review_requests(session, profile, uplink, answers, wall(0));
        self.pauses.extend(pauses.iter().map(ToString::to_string));
        let planned = plan(session, profile, &[], &plan_request(51), wall(0));
        let (_, f_cnt_down) = assign(session, &planned, &plan_request(51), wall(0));
        let record = RecordTxAck {
            dev_eui: DEV_EUI,
            session_epoch: session.epoch,
            f_cnt_down: f_cnt_down.unwrap(),
            a_counter: false,
            item_id: None,
            status: Some(self.status),
            gateway: lorawan::GatewayEui::default(),
            downlink_id: 1,
            frequency_hz: 868_100_000,
            eirp_dbm: 14,
            modulation: lora(10, 125),
            delay_s: 1,
            requeue_for: None,
            ping_slot: None,
        };
        record_tx_ack(session, &record);
        planned.requests.iter().flat_map(|one| Down::walk(&one.bytes)).map(Result::unwrap).collect()
    }

    /// Returns how many of so many uplinks without answers get a request.
    fn asked_in(&mut self, uplinks: usize) -> usize {
        (0..uplinks).filter(|_| !self.send(&[]).is_empty()).count()
    }
}

#[test]
fn a_device_that_can_have_backed_off_is_told_full_power() {
    for (missed, told) in [(20, None), (40, Some(0))] {
        let mut link = Link::new("EU868");
        link.session.tx_power = 4;
        assert_eq!(link.send(&[]), []);
        (link.uplink.f_cnt, link.uplink.adr_ack_req) = (link.uplink.f_cnt + missed, true);
        let power = link.send(&[]).into_iter().find_map(|request| {
            if let Down::LinkAdrReq(request) = request { Some(request.tx_power) } else { None }
        });
        assert_eq!(power, told, "{missed} missed");
        link.uplink.adr_ack_req = false;
        assert_eq!(link.send(&[LINK_ADR_OK]), []);
    }
}

#[test]
fn a_device_that_has_slowed_down_gets_the_whole_mask() {
    let mut link = Link::new("US915");
    let sub_band: ChannelSet = (8..16).chain([65]).collect();
    (link.profile.channels, link.session.channels) = (Some(sub_band), sub_band);
    link.uplink.dr = 3;
    assert_eq!(link.send(&[]), []);
    link.uplink.dr = 0;
    assert_eq!(link.send(&[]).len(), 2, "all off, and one bank on");
    assert_eq!(link.send(&[LINK_ADR_OK, LINK_ADR_OK]), []);
    assert_eq!(link.session.channels, sub_band);
}

#[test]
fn a_request_waits_until_the_answer_to_the_last_one_has_ended() {
    let mut link = Link::new("EU868");
    link.radio().rx1_frequencies_hz = [(0, 869_525_000)].into();
    assert_eq!(link.send(&[]).len(), 1);
    link.radio().rx1_frequencies_hz.insert(1, 869_525_000);
    assert_eq!([link.send(&[DL_CHANNEL_OK]), link.send(&[DL_CHANNEL_OK])], [[], []]);
    assert_eq!(link.send(&[]), [Down::DlChannelReq { ch_index: 1, freq_hz: 869_525_000 }]);
}

#[test]
fn only_downlinks_on_the_air_are_tries_and_each_pause_ends() {
    let mut link = Link { status: TxStatus::TooLate, ..Link::new("EU868") };
    link.radio().max_duty_cycle = 3;
    assert_eq!(link.asked_in(40), 40);
    link.status = TxStatus::Ok;
    assert_eq!([16, 64, 3, 128, 3].map(|uplinks| link.asked_in(uplinks)), [16, 0, 3, 0, 3]);
    let pause = |n| format!("DutyCycleReq pauses for {n} uplinks: the device does not answer it");
    assert_eq!(link.pauses, [pause(64), pause(128)]);
}

#[test]
fn requests_get_past_those_that_the_device_does_not_know() {
    let mut link = Link::new("AS923");
    (link.radio().max_duty_cycle, link.profile.rx1_delay_s) = (3, 5);
    let is_read = |requests: Vec<Down>| matches!(requests[0], Down::DutyCycleReq { .. });
    assert!((0..6).any(|_| is_read(link.send(&[]))), "behind TxParamSetupReq and RXTimingSetupReq");
}

#[test]
fn refusals_without_the_adr_bit_do_not_count_with_it() {
    let mut link = Link::new("US915");
    link.profile.channels = Some((8..16).chain([65]).collect());
    (link.session.mac_version, link.uplink.adr) = (MacVersion::V1_0_3, false);
    let mask_only = Up::LinkAdrAns { ch_mask_ack: true, data_rate_ack: false, tx_power_ack: false };
    let asked = [&[][..], &[mask_only], &[mask_only]].map(|answers| link.send(answers).len());
    assert_eq!(asked, [2, 2, 0]);
    link.uplink.adr = true;
    assert_eq!(link.send(&[]).len(), 2);
}

#[test]
fn a_pause_ends_when_the_counter_begins_anew() {
    let mut link = Link::new("EU868");
    (link.radio().max_duty_cycle, link.uplink.f_cnt) = (3, 50_000);
    assert_eq!(link.asked_in(20), 16);
    link.uplink.f_cnt = 0;
    assert_eq!(link.asked_in(10), 3);
}

#[test]
fn a_status_request_that_the_gateway_refuses_is_sent_again() {
    let mut link = Link { status: TxStatus::TooLate, ..Link::new("EU868") };
    link.profile.status_requests_per_day = 1;
    assert_eq!(link.asked_in(3), 3);
    link.status = TxStatus::Ok;
    assert_eq!(link.asked_in(3), 1);
}

/// Returns index and lowest data rate of each NewChannelReq.
fn offered(requests: &[Down]) -> Vec<(u8, u8)> {
    let channel = |request: &Down| {
        let Down::NewChannelReq { ch_index, min_dr, .. } = *request else { return None };
        Some((ch_index, min_dr))
    };
    requests.iter().filter_map(channel).collect()
}

#[test]
fn channels_keep_to_the_dwell_time_and_a_refused_one_goes_last() {
    let mut link = Link::new("AS923");
    link.radio().tx_params.uplink_dwell_time = true;
    link.profile.extra_channels_hz = vec![922_200_000, 922_400_000];
    assert_eq!(offered(&link.send(&[])), [(2, 2), (3, 2)]);
    let refusal = Up::NewChannelAns { channel_freq_ok: false, dr_range_ok: true };
    assert_eq!(offered(&link.send(&[refusal])), [(3, 2), (2, 2)]);
}

#[test]
fn rx1_of_a_channel_is_moved_only_when_the_channel_is_settled() {
    let taken = Up::NewChannelAns { channel_freq_ok: true, dr_range_ok: true };
    let mut link = Link::new("EU868");
    link.profile.extra_channels_hz = vec![867_100_000];
    link.send(&[]);
    assert_eq!(link.send(&[taken]), []);
    link.profile.extra_channels_hz = vec![867_300_000];
    link.radio().rx1_frequencies_hz = [(3, 869_525_000)].into();
    assert!(matches!(link.send(&[])[..], [Down::NewChannelReq { .. }]));
    assert_eq!(link.send(&[taken]), [Down::DlChannelReq { ch_index: 3, freq_hz: 869_525_000 }]);
}

#[test]
fn every_other_try_goes_into_the_windows_that_the_device_may_have() {
    let mut link = Link::new("EU868");
    link.profile.rx1_delay_s = 5;
    let mut tried_in = |uplinks: usize| {
        let delays = (0..uplinks).filter_map(|_| {
            link.send(&[]);
            with_requested_windows(&link.session).map(|session| session.rx1_delay_s)
        });
        delays.collect::<Vec<_>>()
    };
    assert_eq!([3, 12, 20].map(&mut tried_in), [vec![], vec![5; 6], vec![]]);
}
