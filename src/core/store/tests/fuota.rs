//! Tests firmware updates with a scripted device, and a leader that makes each step when it is due.

use mac::PlanReply;

use super::snapshots::restore;
use super::*;
use crate::fuota::{
    DeploymentDevice, Due, FuotaCommand, GroupKeys, Phase, Progress, Settings, SetupKeys,
    StatusRequest, Step,
};
use crate::model::{AppLayerParams, Package};
use crate::multicast::{self, ItemEnd, MulticastCommand, NextStep};

const UPDATE: Id = Id([50; 16]);
const MULTICAST: u8 = 200;
const FRAGMENTS: u8 = 201;
const CLOCK: u8 = 202;

fn fuota(command: FuotaCommand) -> Command {
    Command::Fuota(Box::new(command))
}

/// 20 fragments, and 5 of parity.
fn settings() -> Settings {
    Settings {
        application_id: APPLICATION,
        device_profile_id: PROFILE,
        name: "v2".into(),
        dr: 5,
        unicast_max_retry_count: 1,
        fragment_size: Some(10),
        redundancy_percent: 25,
        status_request: StatusRequest::AfterFragmentEnqueue,
        payload: vec![7; 200].into(),
        on_complete_set_device_tags: [("firmware".into(), "2".into())].into(),
        ..Settings::default()
    }
}

struct Update {
    log: Log,
    f_cnt: u32,
    fragment_end: ItemEnd,
    max_payload: u8,
    /// What the device reports before it has a fragment.
    first_count: u8,
}

impl Update {
    fn created(version: u8) -> Self {
        let mut log = Log::with_session();
        log.done(Command::RaiseFeatureLevel(FEATURE_LEVEL));
        let [ts003, ts004, ts005] =
            [CLOCK, FRAGMENTS, MULTICAST].map(|f_port| Some(Package { version, f_port }));
        let mut profile = profile(PROFILE, Some(TENANT), "profile");
        (profile.app_layer, profile.uplink_interval_s) =
            (Some(AppLayerParams { ts003, ts004, ts005 }), 60);
        log.done(Command::PutDeviceProfile(change(profile)));
        log.done(Command::SetDeviceKeys {
            dev_eui: DEVICE,
            must_exist: None,
            nwk_key: sealed(1),
            app_key: None,
            gen_app_key: Some(sealed(2)),
        });
        let (fragment_end, max_payload) = (ItemEnd::Sent, 242);
        let mut update = Self { log, f_cnt: 10, fragment_end, max_payload, first_count: 0 };
        update.create(UPDATE, settings());
        update
    }

    fn create(&mut self, id: Id, settings: Settings) {
        self.log.done(fuota(FuotaCommand::Create { id, settings }));
        self.log.done(fuota(FuotaCommand::AddDevices { id, dev_euis: vec![DEVICE] }));
    }

    fn started(version: u8) -> Self {
        let mut update = Self::created(version);
        update.log.done(fuota(FuotaCommand::Start(UPDATE)));
        update.lead();
        update
    }

    /// Makes the steps that are due, each twice. Returns the numbers of the fragments.
    fn lead(&mut self) -> Vec<u16> {
        let mut numbers = Vec::new();
        loop {
            let deployment = self.log.state.fuota_deployment(UPDATE).unwrap();
            let step = match self.log.state.fuota_due(deployment, wall(self.log.now)) {
                None => return numbers,
                Some(Due::Group) => Step::CreateGroup(GroupKeys {
                    mc_addr: DevAddr::from_u32(9),
                    mc_key: sealed(3),
                    keys: sealed(4),
                    fingerprint: Default::default(),
                }),
                Some(Due::Keys { devices, .. }) => {
                    let keys = SetupKeys {
                        mc_key_encrypted: [5; 16],
                        session_cnt: devices[0].2,
                        mic: [6; 4],
                    };
                    Step::SetKeys(vec![(DEVICE, Some(keys))])
                }
                Some(Due::Request(dev_eui)) => Step::Request(dev_eui),
                Some(Due::Fragment(number)) => {
                    numbers.push(number);
                    Step::Fragment(Bytes::new())
                }
                Some(Due::EndPhase) => Step::EndPhase,
            };
            let revision = deployment.run.as_ref().unwrap().revision;
            let command = fuota(FuotaCommand::Step { id: UPDATE, revision, step });
            self.log.done(command.clone());
            assert!(matches!(self.log.propose(command).0, Reply::Refused(_)));
        }
    }

    /// Lets time pass on a node that has only a snapshot, with a gateway that sends at once.
    fn run_until(&mut self, phase: Phase) -> Vec<u16> {
        self.log.state = restore(&self.log.state);
        let mut numbers = Vec::new();
        while self.progress().phase != phase {
            self.log.now += 1;
            assert!(self.log.now < 10_000, "{:?}", self.device());
            numbers.extend(self.lead());
            let Some((f_cnt, _)) = self.log.state.multicast_queue(UPDATE).next() else { continue };
            let next = NextStep::End(self.fragment_end.clone());
            let after = self.log.state.multicast_group(UPDATE).unwrap().queue.step;
            let step = multicast::Step { after, f_cnt, sent_by: None, next };
            self.log.done(Command::Multicast(Box::new(MulticastCommand::Step(UPDATE, step))));
        }
        numbers
    }

    fn progress(&self) -> Progress {
        self.log.state.fuota_progress(self.log.state.fuota_deployment(UPDATE).unwrap())
    }

    fn device(&self) -> &DeploymentDevice {
        self.log.state.fuota_devices(UPDATE).next().unwrap()
    }

    /// Sends an uplink, and returns FPort and payload of its downlink in one.
    fn send(&mut self, f_port: u8, data: &[u8]) -> Vec<u8> {
        self.f_cnt += 1;
        let (f_port, data, received_at) = (Some(f_port), data.to_vec().into(), wall(self.log.now));
        self.log.propose(accept(AcceptUplink { f_port, data, received_at, ..uplink(self.f_cnt) }));
        let plan = PlanDownlink {
            uplink_f_cnt: self.f_cnt,
            max_payload: self.max_payload,
            ..plan_request(1)
        };
        let reply = self.log.propose(Command::PlanDownlink(plan)).0;
        let Reply::Plan(PlanReply::Planned { item, .. }) = reply else { panic!("{reply:?}") };
        self.lead();
        item.map_or_else(Vec::new, |item| [&[item.f_port], &item.data[..]].concat())
    }

    fn accept_group(&mut self) -> Vec<u8> {
        assert_eq!(self.send(1, &[])[..2], [MULTICAST, 2]);
        self.send(MULTICAST, &[2, 0])
    }

    fn accept_fragmentation(&mut self) -> Vec<u8> {
        match self.send(FRAGMENTS, &[2, 0]) {
            request if request == [FRAGMENTS, 1, 1] => {
                self.send(FRAGMENTS, &[1, self.first_count, 0, 0, 0])
            }
            request => request,
        }
    }

    fn accept_session(&mut self, clock_error_s: u64) -> Vec<u8> {
        let left = self.progress().session_starts_at.unwrap().since(wall(self.log.now));
        let [low, mid, high, ..] = (left.as_secs() + clock_error_s).to_le_bytes();
        self.send(MULTICAST, &[4, 0, low, mid, high])
    }

    /// Goes through a round up to the status `answer`, and returns the numbers of its fragments.
    fn round(&mut self, answer: [u8; 5]) -> Vec<u16> {
        let request = if self.device().mc_group_setup_completed_at.is_none() {
            assert_eq!(self.accept_group()[..2], [FRAGMENTS, 2]);
            self.accept_fragmentation()
        } else {
            self.send(1, &[])
        };
        assert_eq!(request[..2], [MULTICAST, 4]);
        assert!(self.accept_session(0).is_empty());
        let numbers = self.run_until(Phase::Status);
        assert_eq!(self.send(1, &[]), [FRAGMENTS, 1, 1]);
        self.send(FRAGMENTS, &answer);
        numbers
    }
}

#[test]
fn an_update_keeps_its_timetable_and_cleans_up() {
    let mut update = Update::started(2);
    let estimate = update.log.state.fuota_estimate(UPDATE).unwrap();
    assert!(update.round([1, 0, 22, 0, 0]).into_iter().eq(1..=25));
    let took = wall(update.log.now).since(wall(0));
    assert!(took.abs_diff(estimate.setup + estimate.transfer) <= estimate.fragment_interval);
    assert_eq!(update.log.device().tags["firmware"], "2");
    assert_eq!(update.log.state.multicast_groups().count(), 0);
    let jobs = &update.log.state.fuota_deployment(UPDATE).unwrap().jobs;
    assert_eq!(jobs.iter().filter(|job| job.completed_at.is_some()).count(), 10);
}

#[test]
fn an_update_outlasts_a_clock_step_in_each_phase() {
    let step = |update: &mut Update| {
        update.log.step_clock(3_000, 1);
        update.lead()
    };
    let mut update = Update::started(2);
    update.accept_group();
    step(&mut update);
    update.send(FRAGMENTS, &[2, 0]);
    update.accept_session(0);
    let mut sent = update.run_until(Phase::Transfer);
    sent.extend(step(&mut update));
    sent.extend(update.run_until(Phase::Status));
    assert!(sent.into_iter().eq(1..=25));
    step(&mut update);
    assert_eq!(update.send(1, &[]), [FRAGMENTS, 1, 1]);
    update.send(FRAGMENTS, &[1, 0, 22, 0, 0]);
    assert_eq!((update.progress().devices_completed, update.progress().round), (1, 0));
}

#[test]
fn repairs_send_new_parity_and_come_to_an_end() {
    let mut update = Update::started(2);
    update.round([1, 0, 16, 0, 4]);
    assert!(update.round([1, 0, 19, 0, 1]).into_iter().eq(26..=45));
    assert!(update.round([1, 0, 21, 0, 1]).into_iter().eq(46..=59));
    update.round([1, 0, 21, 0, 1]);
    assert_eq!(
        update.device().error.to_string(),
        "after 3 repair rounds the device still lacks 1 of the fragments"
    );
    assert!(!update.log.device().tags.contains_key("firmware"));
}

#[test]
fn a_device_that_restarts_gets_everything_once_more() {
    let mut update = Update::started(1);
    update.round([1, 0, 0, 0, 0]);
    assert!(update.round([1, 0, 0, 0, 0]).into_iter().eq((1..=20).chain(26..=42)));
    assert!(update.device().error.to_string().contains("twice had no fragment"));
}

#[test]
fn a_decoder_that_has_stopped_counting_has_the_image() {
    for (version, status) in [(1, [1, 23, 0, 2, 0]), (1, [1, 20, 0, 1, 0]), (2, [1, 0, 20, 0, 1])] {
        let mut update = Update::started(version);
        for completed in [0, 1] {
            update.round(status);
            assert_eq!(update.progress().devices_completed, completed);
        }
    }
}

#[test]
fn the_count_of_an_earlier_session_proves_nothing() {
    for (first_count, last_count, error) in
        [(20, 20, "it is unknown whether"), (23, 23, "twice had no fragment"), (23, 20, "")]
    {
        let mut update = Update { first_count, ..Update::started(1) };
        update.round([1, first_count, 0, 0, 0]);
        assert_eq!(update.progress().devices_completed, 0);
        assert_eq!(update.round([1, last_count, 0, 0, 0])[0], 1, "the image is sent again");
        assert!(update.device().error.to_string().contains(error), "{:?}", update.device());
        assert_eq!(update.log.device().tags.contains_key("firmware"), error.is_empty());
    }
}

#[test]
#[ignore = "known fault: a device that misses a whole repair round can pass for one with the image"]
fn known_fault_an_unchanged_status_is_no_evidence_of_the_image() {
    let mut update = Update::started(1);
    // It has lost 2 fragments and has heard only the second of parity. Then it hears nothing.
    for _ in 0..2 {
        update.round([1, 22, 0, 2, 0]);
    }
    assert_eq!(update.progress().devices_completed, 0);
}

#[test]
#[ignore = "known fault: an update overwrites the device's multicast group 0"]
fn known_fault_an_update_asks_which_multicast_groups_are_free() {
    const MC_GROUP_STATUS_REQ: u8 = 1;
    assert_eq!(Update::started(1).send(1, &[])[..2], [MULTICAST, MC_GROUP_STATUS_REQ]);
}

#[test]
fn a_count_above_what_was_sent_is_no_success() {
    let mut update = Update::started(1);
    update.round([1, 0, 3, 0, 0]);
    assert_eq!(
        update.device().error.to_string(),
        "the device reports 768 fragments, more than were sent"
    );
}

#[test]
fn a_replayed_counter_and_a_wrong_clock_are_put_right() {
    let mut update = Update::started(2);
    assert_eq!(update.accept_group()[12], 0);
    update.send(FRAGMENTS, &[2, 0x10]);
    assert_eq!(update.send(1, &[])[12], 5);
    update.send(FRAGMENTS, &[2, 0]);
    assert_eq!(update.accept_session(30), [CLOCK, 3, 1]);
    assert_eq!(update.send(CLOCK, &[1, 0, 0, 0, 0, 0])[..2], [CLOCK, 1]);
    assert_eq!(update.send(1, &[])[..2], [MULTICAST, 4]);
    update.accept_session(1);
    assert_eq!(update.progress().devices_set_up, 1);
}

#[test]
fn a_device_that_does_not_take_part_ends_with_the_reason() {
    let mut silent = Update::started(1);
    assert!(silent.run_until(Phase::Completed).is_empty());
    assert_eq!(
        silent.device().error.to_string(),
        "the device sent no uplink in time for McGroupSetupReq"
    );
    let mut deaf = Update::started(1);
    for is_asked in [true, true, false] {
        deaf.log.now += 60;
        assert_eq!(deaf.send(MULTICAST, &[0xFF]).is_empty(), !is_asked);
    }
    assert_eq!(deaf.device().error.to_string(), "no answer to McGroupSetupReq (attempts: 2)");
    let mut small = Update::started(1);
    small.accept_group();
    small.send(FRAGMENTS, &[2, 2]);
    assert!(
        small.device().error.to_string().contains("refuses FragSessionSetupReq: it has no memory")
    );
}

#[test]
fn a_deletion_or_a_restore_frees_the_device_and_keeps_its_own_downlinks() {
    for restores in [false, true] {
        let mut update = Update::started(1);
        update.create(id(51), settings());
        let Update { mut log, .. } = update;
        assert!(matches!(log.refused(fuota(FuotaCommand::Start(id(51)))), Refusal::InUse(_)));
        log.done(enqueue(item(1, false, 1)));
        log.propose(accept(uplink(20)));
        assert_eq!(log.device().queue.len(), 2);
        if restores {
            log.state.renew(&crate::Renewal { cluster: id(77), ..Default::default() }).unwrap();
        } else {
            log.done(fuota(FuotaCommand::Delete(UPDATE)));
        }
        assert!(log.device().queue.iter().map(|item| item.id).eq([id(1)]));
        assert_eq!(log.state.multicast_groups().count(), 0);
        log.done(fuota(FuotaCommand::Start(id(51))));
        log.done(Command::DeleteApplication(APPLICATION));
        assert!(log.state.fuota_devices.is_empty() && log.state.fuota_targets.is_empty());
    }
}

#[test]
fn firmware_that_is_too_large_is_refused_with_the_size_that_fits() {
    let Update { mut log, .. } = Update::created(1);
    for (is_class_b, dr, limit) in [(true, 5, "16383 fragments"), (false, 0, "lasts 32768 s")] {
        let with = |len| {
            let settings = Settings { is_class_b, dr, payload: vec![0; len].into(), ..settings() };
            fuota(FuotaCommand::Update { id: UPDATE, settings })
        };
        let text = log.refused(with(if is_class_b { 200_000 } else { 100_000 })).to_string();
        assert!(text.contains(limit), "{text}");
        let fits: usize =
            text.split(' ').skip_while(|word| *word != "most").nth(1).unwrap().parse().unwrap();
        log.refused(with(fits + 1));
        log.done(with(fits));
    }
}

#[test]
fn the_time_is_answered_ahead_of_the_queue() {
    let mut update = Update::created(1);
    update.log.done(enqueue(item(1, false, 1)));
    // The frame began in the second before its reception.
    let [a, b, c, d, ..] = (wall(-8).to_gps().since_epoch().as_secs()).to_le_bytes();
    let request = [1, a, b, c, d, 3];
    assert_eq!(update.send(CLOCK, &request), [CLOCK, 1, 7, 0, 0, 0, 3]);
    let (f_port, data, device_time_req) = (Some(CLOCK), request.to_vec().into(), vec![0x0D].into());
    update.log.propose(accept(AcceptUplink {
        f_port,
        data,
        mac_commands: device_time_req,
        ..uplink(20)
    }));
    assert_eq!(update.log.device().queue[0].data[..], [1, 0, 0, 0, 0, 3]);
}

#[test]
fn a_clock_that_is_not_set_corrects_no_device() {
    for (level, answers) in [(FEATURE_LEVEL, 0), (OldRule::AnswersWithUnsetClock.last_level(), 1)] {
        let mut update = Update::created(1);
        update.log.state.core.feature_level = level;
        update.log.propose(accept(AcceptUplink {
            f_port: Some(CLOCK),
            data: vec![1, 0, 0, 0, 0, 3].into(),
            received_at: WallTime::UNIX_EPOCH,
            ..uplink(20)
        }));
        assert_eq!(update.log.device().queue.len(), answers);
    }
}

#[test]
fn an_old_memory_error_does_not_fail_a_whole_image() {
    let mut update = Update::started(1);
    update.round([1, 20, 0, 0, 1]);
    assert_eq!(update.progress().devices_completed, 1);
}

#[test]
fn before_its_start_an_update_holds_its_profile_and_has_a_version() {
    let Update { mut log, .. } = Update::created(1);
    let edit = crate::Update::Deployment(UPDATE, Box::new(settings())).into_command(Some(wall(0)));
    log.done(edit.clone());
    assert!(matches!(log.refused(edit), Refusal::InUse(_)));
    log.done(Command::DeleteDevice(DEVICE));
    assert!(matches!(log.refused(Command::DeleteDeviceProfile(PROFILE)), Refusal::InUse(_)));
    log.done(fuota(FuotaCommand::Delete(UPDATE)));
    log.done(Command::DeleteDeviceProfile(PROFILE));
}

#[test]
fn without_a_status_a_device_is_complete_only_if_the_fragments_went_out() {
    for (fragment_end, completed) in [(ItemEnd::Sent, 1), (ItemEnd::Missed("away".into()), 0)] {
        let mut update = Update { fragment_end, ..Update::created(1) };
        let settings = Settings { status_request: StatusRequest::NoRequest, ..settings() };
        update.log.done(fuota(FuotaCommand::Update { id: UPDATE, settings }));
        update.log.done(fuota(FuotaCommand::Start(UPDATE)));
        update.lead();
        update.accept_group();
        update.send(FRAGMENTS, &[2, 0]);
        update.accept_session(0);
        update.run_until(Phase::Completed);
        assert_eq!(update.progress().devices_completed, completed);
    }
}

#[test]
fn a_class_c_device_is_set_up_at_once_but_after_the_session_asked_with_its_uplinks() {
    let mut update = Update::created(1);
    let radio = mac::RadioSettings { class_c_timeout_s: Some(8), ..Default::default() };
    class_b_c::set_radio(&mut update.log, radio);
    update.send(1, &[]);
    update.log.done(fuota(FuotaCommand::Start(UPDATE)));
    update.lead();
    let requests = |update: &Update| update.log.device().queue.len();
    assert_eq!(requests(&update), 1);
    update.send(MULTICAST, &[2, 0]);
    update.send(FRAGMENTS, &[2, 0]);
    update.send(FRAGMENTS, &[1, 0, 0, 0, 0]);
    update.accept_session(0);
    let before = requests(&update);
    update.run_until(Phase::Status);
    assert_eq!(requests(&update), before);
    update.send(1, &[]);
    assert_eq!(update.log.device().queue.last().unwrap().data[..], [1, 1]);
    update.send(FRAGMENTS, &[1, 16, 0, 4, 0]);
    assert_eq!(update.progress().round, 1);
    assert!(update.log.device().queue.iter().all(|item| item.state != ItemState::Queued));
}

#[test]
fn a_request_that_does_not_fit_rx2_waits_for_an_uplink() {
    let mut update = Update::created(1);
    class_b_c::set_dwell_time(&mut update.log);
    update.send(1, &[]);
    assert_eq!(update.log.session().class(), mac::DeviceClass::C);
    update.log.done(fuota(FuotaCommand::Start(UPDATE)));
    update.lead();
    assert!(update.log.device().queue.is_empty());
    assert_eq!(update.send(1, &[])[..2], [MULTICAST, 2]);
}

#[test]
fn a_request_that_fits_no_window_is_named_as_the_cause() {
    let mut update = Update { max_payload: 11, ..Update::started(1) };
    update.send(1, &[]);
    update.run_until(Phase::Completed);
    assert!(update.device().error.to_string().starts_with("McGroupSetupReq is too long"));
}

#[test]
fn a_device_that_was_never_heard_does_not_slow_the_set_up() {
    let estimate = Update::created(1).log.state.fuota_estimate(UPDATE).unwrap();
    assert_eq!(estimate.setup.as_secs(), 6 * 60 + 16);
}

#[test]
fn the_time_waits_for_a_ping_slot_if_no_uplink_may_take_it() {
    let Update { mut log, .. } = Update::created(1);
    let class_b = Some(mac::ClassBSettings {
        timeout_s: 8,
        periodicity: 7,
        dr: 3,
        frequency_hz: 0,
        downlink_only: true,
    });
    class_b_c::set_radio(&mut log, mac::RadioSettings { class_b, ..Default::default() });
    let (f_port, data) = (Some(CLOCK), vec![1, 0, 0, 0, 0, 0].into());
    log.propose(accept(AcceptUplink { f_port, data, class_b: true, ..uplink(20) }));
    assert!(log.device().queue[0].expires_at > Some(wall(256)));
}
