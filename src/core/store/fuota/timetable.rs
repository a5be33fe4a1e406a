//! Plans a round. The estimate is the plan of the first round, and it holds because the server
//! keeps to the plan: fragments use less air time than they may, so they catch up after a failover.

use std::collections::BTreeMap;

use clock::{Duration, GpsTime, WallTime};
use lorawan::app_layer::fec::FRAGMENTS_MAX;
use lorawan::app_layer::fragmentation::FRAGMENT_HEADER_LEN;
use lorawan::app_layer::multicast_setup::TIMEOUT_MAX;
use lorawan::{DUTY_CYCLE_WINDOW, DevAddr, GatewayEui, Region};
use mac::DeviceClass;

use super::model::{Deployment, StatusRequest};
use super::run::{Content, Estimate, Round, TargetProfile, Window};
use crate::legacy::OldRule;
use crate::model::Device;
use crate::{Id, Refusal, State};

/// Share of a sub-band's limit that a deployment plans with. Queued downlinks stop at 75 %.
const SHARE_PERCENT: u32 = 45;
/// The same for requests that fall back to RX2, which often is the fragments' sub-band.
const RX2_SHARE_PERCENT: u32 = 15;
/// PHYPayload lengths of the three requests of a set-up, and of one repetition.
const SETUP_FRAMES: [u8; 4] = [43, 30, 24, 30];
const STATUS_FRAMES: [u8; 1] = [15];
/// FRMPayload length of McGroupSetupReq, the longest request.
const GROUP_SETUP_LEN: u8 = 30;
/// Periods of a set-up without a retry: one for each request, and one for the last answer.
const SETUP_PERIODS: u32 = 4;
/// An answer's PHYPayload length.
const ANSWER_LEN: u8 = 18;
const PERIOD_MIN: Duration = Duration::from_secs(10);
const CLASS_C_PERIOD: Duration = Duration::from_secs(30);
/// Time from one class C device to the next, so that their answers do not collide.
const CLASS_C_SPACING: Duration = Duration::from_secs(3);
pub(super) const BEACON_PERIOD: Duration = Duration::from_secs(128);
/// Time from the start of a session to its first fragment. It covers the error of a device's clock.
pub(super) const LEAD: Duration = Duration::from_secs(10);
/// Allows for the commits around a gateway's turn.
const TURN_MARGIN: Duration = Duration::from_millis(150);

/// Plans for the devices of a deployment that have neither the image nor an error.
pub(super) struct Planner<'a> {
    state: &'a State,
    deployment: &'a Deployment,
    target: &'a TargetProfile,
    devices: Vec<&'a Device>,
    cover: Vec<GatewayEui>,
}

/// The timetable of a round.
pub(super) struct Plan {
    pub(super) round: Round,
    pub(super) setup: Window,
    pub(super) estimate: Estimate,
}

fn count<T>(all: &[T]) -> u32 {
    u32::try_from(all.len()).unwrap_or(u32::MAX)
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        state: &'a State,
        deployment: &'a Deployment,
        target: &'a TargetProfile,
    ) -> Self {
        let open = state.fuota_devices(deployment.id).filter(|one| !one.exchange.state.is_final());
        let devices: Vec<_> = open.filter_map(|one| state.device(one.dev_eui)).collect();
        let named = deployment.gateways.keys().copied().collect();
        let members = devices.iter().map(|one| one.dev_eui);
        let coverage =
            state.coverage_of(deployment.settings.application_id, &target.channel, &named, members);
        let cover = coverage.cover().into_iter().map(|(gateway, _)| gateway).collect();
        Self { state, deployment, target, devices, cover }
    }

    pub(super) fn has_gateways(&self) -> bool {
        !self.cover.is_empty()
    }

    /// Plans the first round, and refuses an image that outlasts its session.
    pub(super) fn first_round(&self) -> Result<Plan, Refusal> {
        let (settings, data) = (&self.deployment.settings, self.target.fragments);
        let content = Content { data, parity: settings.parity_for(data), parity_before: 0 };
        let interval = self.interval(content.len().into());
        let plan = self.round(0, content, interval, settings.session_timeout);
        let timeout = plan.round.timeout;
        if content.len() <= self.frames_within(timeout, interval) {
            return Ok(plan);
        }
        let unpaced = self.frames_within(timeout, self.turns()).min(self.unpaced_frames_max());
        let frames = self.frames_within(timeout, interval).max(unpaced);
        Err(Refusal::Invalid(format!(
            "the fragments take {} s, but the multicast session lasts {} s, and at most {} bytes \
             fit into it: choose {}, a faster data rate, fewer gateways or less redundancy",
            plan.estimate.transfer.as_secs(),
            self.session_len(timeout).as_secs(),
            settings.bytes_within(frames, self.target.fragment_size),
            if timeout < TIMEOUT_MAX { "a longer timeout" } else { "class B" },
        )))
    }

    /// Plans a later round, with as much of the parity as a session has time and numbers for.
    pub(super) fn repair_round(&self, number: u8, mut content: Content, sent: u32) -> Plan {
        content.parity = content.parity.min(FRAGMENTS_MAX - self.target.fragments);
        let interval = self.interval(sent + u32::from(content.len()));
        let room = self.frames_within(TIMEOUT_MAX, interval).saturating_sub(content.data);
        content.parity = content.parity.min(room);
        self.round(number, content, interval, None)
    }

    fn round(&self, number: u8, content: Content, interval: Duration, timeout: Option<u8>) -> Plan {
        let (now, channel) = (self.state.time(), &self.target.channel);
        // After a session, LoRaMac-node is in class A.
        let is_class_c = number == 0 && self.is_class_c();
        let mut setup = self.setup_window(now, is_class_c);
        let session_start = round_up(setup.closes_at, self.session_len(0));
        setup.closes_at = session_start;
        let transfer = self.lead() + interval * content.len().into();
        // Room for a failover, and for a gateway that the cover gains.
        let wanted = transfer * 3 / 2 + LEAD;
        let long_enough = (0..TIMEOUT_MAX).find(|timeout| self.session_len(*timeout) >= wanted);
        let timeout = timeout.or(long_enough).unwrap_or(TIMEOUT_MAX);
        let session_end = session_start.saturating_add(self.session_len(timeout));
        let estimate = Estimate {
            setup: session_start.since(now),
            transfer,
            status: self.status_time(session_start.saturating_add(transfer), session_end),
            devices: count(&self.devices),
            gateways: count(&self.cover).max(1),
            fragment_size: self.target.fragment_size,
            fragments: content.data,
            parity_fragments: content.parity,
            fragment_interval: interval,
            airtime: self.airtime() * content.len().into(),
            frequency_hz: channel.frequency_at(DevAddr::default(), 0).unwrap_or(0),
            duty_cycle_permille: self.duty_cycle_permille(),
            is_paced: interval > self.turns(),
            session_timeout: timeout,
        };
        let round = Round {
            number,
            content,
            queued: 0,
            interval,
            timeout,
            session_start,
            first_fragment_at: session_start.saturating_add(self.lead()),
            session_end,
            expected_end: now.saturating_add(estimate.total()),
            went_out: false,
        };
        Plan { round, setup, estimate }
    }

    fn setup_window(&self, opens_at: WallTime, is_class_c: bool) -> Window {
        if !self.target.asks_first_count {
            return self.window(opens_at, &SETUP_FRAMES, SETUP_PERIODS, is_class_c);
        }
        let frames = [&SETUP_FRAMES[..], &STATUS_FRAMES].concat();
        let window = self.window(opens_at, &frames, SETUP_PERIODS + 1, is_class_c);
        let closes_at = window.closes_at.saturating_add(self.deployment.status_delay());
        Window { closes_at, ..window }
    }

    /// In class B a device may have to find the beacon first.
    fn lead(&self) -> Duration {
        if self.deployment.settings.is_class_b { BEACON_PERIOD + LEAD } else { LEAD }
    }

    fn session_len(&self, timeout: u8) -> Duration {
        let unit = if self.deployment.settings.is_class_b {
            BEACON_PERIOD
        } else {
            Duration::from_secs(1)
        };
        unit * (1 << timeout)
    }

    fn frames_within(&self, timeout: u8, interval: Duration) -> u16 {
        times(self.session_len(timeout).saturating_sub(self.lead()), interval)
    }

    fn payload_len(&self) -> usize {
        usize::from(self.target.fragment_size) + usize::from(FRAGMENT_HEADER_LEN)
    }

    fn airtime(&self) -> Duration {
        self.target.channel.airtime(self.payload_len())
    }

    /// The time in which all gateways send one fragment.
    fn turns(&self) -> Duration {
        (self.target.channel.turn_time(self.payload_len()) + TURN_MARGIN)
            * count(&self.cover).max(1)
    }

    fn is_exempt(&self, gateway: GatewayEui) -> bool {
        self.state.gateway(gateway).is_some_and(|one| one.enforce_duty_cycle == Some(false))
    }

    fn duty_cycle_permille(&self) -> Option<u16> {
        let is_exempt = self.has_gateways() && self.cover.iter().all(|one| self.is_exempt(*one));
        let channel = &self.target.channel;
        let frequency_hz = channel.frequency_at(DevAddr::default(), 0)?;
        let region = channel.region_table()?;
        let limit = match self.state.is_under(OldRule::SubBandTimetables) {
            true => region.released_duty_cycle(frequency_hz),
            false => region.duty_cycle(frequency_hz),
        };
        limit.filter(|_| !is_exempt).map(|limit| limit.permille)
    }

    /// The interval at which the fragments use just their share of the duty cycle.
    fn paced_interval(&self) -> Duration {
        self.duty_cycle_permille().map_or(Duration::ZERO, |permille| {
            time_to_earn(self.airtime(), permille, SHARE_PERCENT)
        })
    }

    fn unpaced_frames_max(&self) -> u16 {
        times(DUTY_CYCLE_WINDOW, self.paced_interval())
    }

    fn interval(&self, frames: u32) -> Duration {
        let is_paced = frames > self.unpaced_frames_max().into();
        if is_paced { self.turns().max(self.paced_interval()) } else { self.turns() }
    }

    /// Whether the set-up can go in RX2. Under a dwell time, McGroupSetupReq may fit only RX1.
    fn is_class_c(&self) -> bool {
        let profile = self.state.device_profile(self.deployment.settings.device_profile_id);
        let dwell_time = profile.is_some_and(|one| one.mac.tx_params().downlink_dwell_time);
        let has_room = |dr| {
            let max =
                self.target.channel.region_table().and_then(|it| it.max_payload(dr, dwell_time));
            max.is_some_and(|max| max.frm_payload >= GROUP_SETUP_LEN)
        };
        let mut sessions = self.devices.iter().filter_map(|one| one.sessions.current()).peekable();
        self.target.uplink_interval > CLASS_C_PERIOD
            && sessions.peek().is_some()
            && sessions.all(|one| one.class() == DeviceClass::C && has_room(one.rx2_dr))
    }

    /// The window for the status requests, if the last fragment has gone out at `sent_at`.
    pub(super) fn status_window(&self, sent_at: WallTime, session_end: WallTime) -> Window {
        let waits = self.deployment.settings.status_request == StatusRequest::AfterSessionTimeout;
        // It waits for uplinks: in the session a class C device listens on the group's channel, and
        // after it LoRaMac-node is in class A.
        let opens_at = if waits { session_end.saturating_add(LEAD) } else { sent_at };
        // The window ends with the last answer, so it can afford a lost uplink for each attempt.
        let attempts = u32::from(self.deployment.settings.unicast_max_retry_count) + 1;
        let mut window = self.window(opens_at, &STATUS_FRAMES, 2 + attempts, false);
        window.closes_at =
            window.closes_at.saturating_add(self.deployment.status_delay() * attempts);
        window
    }

    /// The slowest device ends the status. About one attempt in eight is taken to fail.
    fn status_time(&self, sent_at: WallTime, session_end: WallTime) -> Duration {
        let settings = &self.deployment.settings;
        if settings.status_request == StatusRequest::NoRequest {
            return Duration::ZERO;
        }
        let window = self.status_window(sent_at, session_end);
        let retries =
            count(&self.devices).max(1).ilog(8).min(settings.unicast_max_retry_count.into());
        let waiting = window.period * (retries + 1);
        window.opens_at.since(sent_at) + window.spread + waiting + self.deployment.status_delay()
    }

    /// A window for `frames` to each device, of so many `periods` and one more for each retry.
    fn window(&self, opens_at: WallTime, frames: &[u8], periods: u32, is_class_c: bool) -> Window {
        let mut period =
            if is_class_c { CLASS_C_PERIOD } else { self.target.uplink_interval.max(PERIOD_MIN) };
        let mut loads: BTreeMap<Option<GatewayEui>, Duration> = BTreeMap::new();
        let region = self.target.channel.region_table();
        // The data rate of a device that was never heard is only a default.
        for device in self.devices.iter().filter(|one| one.heard_by.is_some()) {
            let Some((region, session)) = region.zip(device.sessions.current()) else { continue };
            let uplink_hz = region.uplink_channels().next().map_or(0, |one| one.frequency_hz);
            // A device keeps a duty cycle, too.
            period = period.max(load(region, (uplink_hz, session.dr), &[ANSWER_LEN], 100));
            let rx1_dr = region.rx1_dr(session.dr, session.rx1_dr_offset, false).unwrap_or(0);
            let rx1 = load(region, (uplink_hz, rx1_dr), frames, SHARE_PERCENT);
            let rx2 =
                load(region, (session.rx2_frequency_hz, session.rx2_dr), frames, RX2_SHARE_PERCENT);
            let gateway = device.heard_by.iter().flatten().next().map(|one| one.gateway);
            if !gateway.is_some_and(|one| self.is_exempt(one)) {
                // Of the requests to a class C device, only the first follows no uplink.
                let first = if is_class_c { rx2 / count(frames) } else { Duration::ZERO };
                *loads.entry(gateway).or_default() += in_parallel(rx1, rx2).max(first);
            }
        }
        // The limit is one of each hour, so what fits into it can go at once.
        let busiest = loads.into_values().max().filter(|load| *load > DUTY_CYCLE_WINDOW / 2);
        let spacing = if is_class_c { CLASS_C_SPACING } else { Duration::ZERO };
        let spread = busiest.unwrap_or_default().max(spacing * count(&self.devices));
        let periods = periods + u32::from(self.deployment.settings.unicast_max_retry_count);
        let closes_at = opens_at.saturating_add(spread + period * periods);
        Window { opens_at, spread, period, is_class_c, closes_at }
    }
}

/// The time in which `percent` of a duty cycle add up to `airtime`.
fn time_to_earn(airtime: Duration, permille: u16, percent: u32) -> Duration {
    airtime * 100_000 / (u32::from(permille) * percent).max(1)
}

/// The same for frames of these lengths at a frequency and data rate.
fn load(region: &Region, (frequency_hz, dr): (u32, u8), frames: &[u8], percent: u32) -> Duration {
    let limit = region.released_duty_cycle(frequency_hz);
    let Some((limit, modulation)) = limit.zip(region.modulation(dr)) else {
        return Duration::ZERO;
    };
    let airtime = frames.iter().map(|len| lorawan::airtime(modulation, *len, false)).sum();
    time_to_earn(airtime, limit.permille, percent)
}

/// The time for work that two sub-bands share, if each alone would take so long.
fn in_parallel(a: Duration, b: Duration) -> Duration {
    let millis = a.as_millis() * b.as_millis() / (a + b).as_millis().max(1);
    Duration::from_millis(u64::try_from(millis).unwrap_or(0))
}

fn times(whole: Duration, part: Duration) -> u16 {
    u16::try_from(whole.as_micros() / part.as_micros().max(1)).unwrap_or(u16::MAX)
}

/// Rounds up to a multiple of `unit` in GPS time.
fn round_up(at: WallTime, unit: Duration) -> WallTime {
    GpsTime::from_micros(at.to_gps().as_micros().next_multiple_of(unit.as_secs() * 1_000_000))
        .to_wall()
}

impl State {
    /// How long a deployment takes if it is started now, or what was said at its start.
    pub fn fuota_estimate(&self, id: Id) -> Result<Estimate, Refusal> {
        let deployment = self.need_fuota(id)?;
        if let Some(run) = &deployment.run {
            return Ok(run.estimate);
        }
        let target = self.fuota_profile(&deployment.settings)?;
        Ok(Planner::new(self, deployment, &target).first_round()?.estimate)
    }
}
