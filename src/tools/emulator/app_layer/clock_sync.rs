//! Clock synchronisation (TS003): the device sends its time, and adds the server's correction.
//!
//! Source: Lora-net/LoRaMac-node, `LmhpClockSync.c`; for the fields of version 2, ChirpStack,
//! `lrwn/src/applayer/clocksync`.

use clock::{Duration, Instant};

use super::context::{Context, PACKAGE_VERSION, Reader};
use crate::config::AppUplink;
use crate::effect::DeviceStatus;

pub(super) const PORT: u8 = 202;
const PACKAGE_ID: u8 = 1;
const APP_TIME: u8 = 1;
const PERIODICITY: u8 = 2;
const FORCE_RESYNC: u8 = 3;
/// The time between the requests of one ForceDeviceResyncReq.
const REPEAT_DELAY: Duration = Duration::from_secs(15);

/// The state of the package.
#[derive(Clone, Debug, Default)]
pub(crate) struct ClockSync {
    token: u8,
    /// When the next AppTimeReq is due, and how many are left.
    requests: Option<(Instant, u8)>,
    /// When the next periodic AppTimeReq is due, and the period.
    periodic: Option<(Instant, Duration)>,
    requested_at: Option<Instant>,
}

impl ClockSync {
    pub(crate) fn request(&mut self, at: Instant, count: u8) {
        self.requests = (count > 0).then_some((at, count));
    }

    pub(crate) fn due(&self) -> Option<Instant> {
        self.requests.map(|(at, _)| at).into_iter().chain(self.periodic.map(|(at, _)| at)).min()
    }

    /// AnsRequired is never set.
    pub(crate) fn app_time_req(&self, seconds: u32) -> AppUplink {
        AppUplink::unconfirmed(
            PORT,
            [&[APP_TIME][..], &seconds.to_le_bytes(), &[self.token]].concat(),
        )
    }

    pub(crate) fn count_request(&mut self, now: Instant) {
        self.requested_at = Some(now);
        self.request(now + REPEAT_DELAY, self.requests.map_or(0, |(_, count)| count - 1));
        self.periodic = self.periodic.map(|(_, period)| (now + period, period));
    }

    pub(super) fn execute(
        &mut self,
        context: &mut Context<'_>,
        reader: &mut Reader<'_>,
    ) -> Option<()> {
        match reader.u8()? {
            PACKAGE_VERSION => context.answer_version(PACKAGE_ID),
            APP_TIME => self.correct(context, reader.u32()?.cast_signed(), reader.u8()? & 0x0F),
            PERIODICITY => {
                let period = Duration::from_secs(128 << (reader.u8()? & 0x0F));
                // LoRaMac-node answers NotSupported.
                self.periodic = context.is_v2().then_some((context.now + period, period));
                context.answer.extend([PERIODICITY, u8::from(self.periodic.is_none())]);
                context.answer.extend(context.clock.seconds(context.now).to_le_bytes());
            }
            FORCE_RESYNC => {
                self.request(context.now + context.config.answer_delay, reader.u8()? & 7)
            }
            _ => return None,
        }
        Some(())
    }

    fn correct(&mut self, context: &mut Context<'_>, seconds: i32, token: u8) {
        self.requests = None;
        // A correction is out of date once the clock has been set. LoRaMac-node notices that only
        // if the DeviceTimeAns is in the same downlink, and otherwise corrects its clock twice.
        let since = self.requested_at.filter(|_| context.is_v2()).unwrap_or(context.now);
        if token == self.token && context.clock.set_at.is_none_or(|at| at < since) {
            context.clock.correct(context.now, seconds);
            self.token = (self.token + 1) & 0x0F;
            context.report(DeviceStatus::ClockCorrected { seconds });
        }
    }
}
