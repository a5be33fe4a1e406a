//! Passes the MAC layer's questions to join servers, within their limits, and reads the answers.
//!
//! Anybody can send a join-request, and only the join server can tell that it is forged. So the
//! calls are limited for each device and for each join server.

use std::collections::BTreeMap;

use backend_interfaces::{HttpAnswer, JoinAns, JoinReq, Keks};
use clock::{Duration, Instant, Now};
use integration::backend_post::Post;
use integration::join_server::Settings;
use lorawan::DevEui;
use mac::{JoinServerFailure, RequestId};
use reports::Metric;
use reports::metrics::catalog;
use store::State;

use crate::context::Context;
use crate::effect::Effect;
use crate::rate::Rate;

/// A device listens for six seconds after a join-request, so its own requests never meet this.
const DEVICE_RATE: Rate = Rate { interval: Duration::from_secs(5), burst: 4 };

struct Call {
    server: String,
    question: JoinReq,
    keks: Keks,
}

/// The calls of this node to join servers. The I/O layer ends each one, with or without an answer.
#[derive(Default)]
pub(crate) struct JoinServerCalls {
    open: BTreeMap<RequestId, Call>,
    /// See [`Rate::spend`].
    devices: BTreeMap<DevEui, Instant>,
    servers: BTreeMap<String, Instant>,
    forget_at: Instant,
    /// By join server and result.
    counts: BTreeMap<(String, &'static str), u64>,
}

impl JoinServerCalls {
    pub(crate) fn ask(
        &mut self,
        cx: &mut Context,
        now: Now,
        request: RequestId,
        question: JoinReq,
    ) {
        self.forget_old(now.instant, &cx.state);
        let server = cx.state.join_server_of(question.join_eui);
        let found =
            server.and_then(|one| Some((one.name.clone(), Settings::open(&cx.vault, one)?)));
        let Some((server, settings)) = found else {
            let why = "it was deleted, or this node cannot open its settings".to_owned();
            let (mac, devices) = cx.mac_with_view(now);
            mac.handle_join_answer(now, &devices, request, Err(JoinServerFailure::Unanswered(why)));
            return;
        };
        let rate = Rate::per_second(settings.calls_per_second);
        if let Err(failure) = self.admit(now.instant, question.dev_eui, &server, rate) {
            return self.finish(cx, now, request, server, Err(failure));
        }
        let (body, keks) = (question.to_json(settings.ns_id), settings.keks());
        self.open.insert(request, Call { server, question, keks });
        let post = Box::new(Post { target: settings.target, body, shares_connection: false });
        cx.effects.push_back(Effect::PostMessage { request, post });
    }

    pub(crate) fn handle_answer(
        &mut self,
        cx: &mut Context,
        now: Now,
        request: RequestId,
        response: Result<HttpAnswer, String>,
    ) {
        let Some(Call { server, question, keks }) = self.open.remove(&request) else { return };
        let answer = response
            .map_err(JoinServerFailure::Unanswered)
            .and_then(|response| Ok(question.read_answer(&response, &keks)?));
        self.finish(cx, now, request, server, answer);
    }

    fn admit(
        &mut self,
        now: Instant,
        dev_eui: DevEui,
        server: &str,
        rate: Rate,
    ) -> Result<(), JoinServerFailure> {
        let of_device = DEVICE_RATE.spend(now, self.devices.get(&dev_eui));
        let of_device = of_device.ok_or(JoinServerFailure::DeviceLimit)?;
        let of_server = rate.spend(now, self.servers.get(server));
        self.servers.insert(server.to_owned(), of_server.ok_or(JoinServerFailure::ServerLimit)?);
        self.devices.insert(dev_eui, of_device);
        Ok(())
    }

    fn finish(
        &mut self,
        cx: &mut Context,
        now: Now,
        request: RequestId,
        server: String,
        answer: Result<JoinAns, JoinServerFailure>,
    ) {
        let result = match &answer {
            Ok(_) => "accepted",
            Err(failure) => failure.reason().trim_start_matches("join_server_"),
        };
        let is_consent = answer.is_ok();
        let (mac, devices) = cx.mac_with_view(now);
        let is_in_time = mac.handle_join_answer(now, &devices, request, answer);
        let result = if is_consent && !is_in_time { "too_late" } else { result };
        *self.counts.entry((server, result)).or_default() += 1;
    }

    fn forget_old(&mut self, now: Instant, state: &State) {
        if now >= self.forget_at {
            self.forget_at = now + DEVICE_RATE.interval;
            self.devices.retain(|_, until| *until > now);
            self.servers.retain(|_, until| *until > now);
            self.counts.retain(|(server, _), _| state.join_server(server).is_some());
        }
    }

    pub(crate) fn metric(&self) -> Metric {
        let each = self.counts.iter();
        let each =
            each.map(|((server, result), count)| ([server.clone(), (*result).into()], *count));
        catalog::JOIN_SERVER_CALLS.export(each)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many of the requests are admitted, which come `every` so often for a minute.
    fn admitted(every: Duration, device_of: impl Fn(u64) -> u64) -> usize {
        let mut calls = JoinServerCalls::default();
        let times = (0..).map(|n| (n, Instant::ZERO + every * u32::try_from(n).unwrap()));
        let minute = times.take_while(|(_, at)| *at < Instant::from_secs(60));
        let admit = |(n, at): &(u64, Instant)| {
            let dev_eui = DevEui::from_be_bytes(device_of(*n).to_be_bytes());
            calls.admit(*at, dev_eui, "maker", Rate::per_second(10)).is_ok()
        };
        minute.filter(admit).count()
    }

    #[test]
    fn a_real_device_is_never_limited_and_a_flood_is() {
        assert_eq!(admitted(Duration::from_secs(6), |_| 1), 10);
        assert_eq!(admitted(Duration::from_millis(10), |_| 1), 4 + 11);
        assert_eq!(admitted(Duration::from_millis(10), |n| n), 10 + 599);
    }
}
