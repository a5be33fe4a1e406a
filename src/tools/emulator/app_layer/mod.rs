//! The device's side of a firmware update: clock synchronisation (TS003), multicast set-up (TS005)
//! and fragmentation (TS004). None of it uses the server's codecs, so it can find their mistakes.
//!
//! Source: Lora-net/LoRaMac-node, `LmHandler/packages`, which has version 1. Each package names
//! its source for version 2.

mod answers;
mod clock_sync;
mod context;
mod decoder;
mod fragmentation;
mod multicast_setup;

use clock::{Duration, Instant};

use self::answers::Answers;
use self::clock_sync::ClockSync;
pub(crate) use self::context::Context;
use self::context::Reader;
use self::fragmentation::Fragmentation;
use crate::config::AppUplink;
use crate::effect::AppDownlink;

/// The state of the three packages.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppLayer {
    pub(crate) clock_sync: ClockSync,
    pub(crate) answers: Answers,
    fragmentation: Fragmentation,
}

impl AppLayer {
    /// Executes the commands of a downlink, up to the first that is unknown or cut off. Their
    /// answers share one uplink.
    pub(crate) fn handle_downlink(&mut self, context: &mut Context<'_>, downlink: &AppDownlink) {
        let mut reader = Reader(&downlink.payload);
        while self.execute(context, downlink.f_port, &mut reader).is_some() {}
        if !context.answer.is_empty() {
            let spread = context.rng.between(&(Duration::ZERO..context.answer_spread));
            let answer = AppUplink::unconfirmed(downlink.f_port, context.answer.clone());
            self.answers.push(context.now + context.config.answer_delay + spread, answer);
        }
    }

    /// When a package next wants to send.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.answers.due().into_iter().chain(self.clock_sync.due()).min()
    }

    fn execute(
        &mut self,
        context: &mut Context<'_>,
        f_port: u8,
        reader: &mut Reader<'_>,
    ) -> Option<()> {
        match (f_port, context.group_id) {
            (clock_sync::PORT, None) => self.clock_sync.execute(context, reader),
            (multicast_setup::PORT, None) => multicast_setup::execute(context, reader),
            (fragmentation::PORT, _) => {
                self.fragmentation.execute(context, reader, &mut self.answers)
            }
            _ => None,
        }
    }
}
