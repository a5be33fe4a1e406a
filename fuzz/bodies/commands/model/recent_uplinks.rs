//! Models how the copies of an uplink are recognised if its device has `skipFCntCheck`. No script
//! has late uplinks, or members that report an empty buffer.

use mac::transition::repeats_for;
use mac::{AcceptUplink, UplinkReply};

use super::Model;

const REMEMBERED: usize = 512;

impl Model {
    /// Refuses a copy of an earlier uplink, and judges all other uplinks by their counters.
    pub(super) fn judge_with_recent(&mut self, uplink: &AcceptUplink) -> UplinkReply {
        let device = self.devices.get(&uplink.dev_eui).filter(|device| !device.is_disabled);
        let Some(device) = device else { return UplinkReply::Gone };
        if !device.skip_f_cnt_check {
            self.recent_uplinks.remove(&uplink.dev_eui);
            return self.judge_uplink(uplink);
        }
        let reply = self.refusal_of_copy(uplink).unwrap_or_else(|| self.judge_uplink(uplink));
        if matches!(reply, UplinkReply::Accepted { .. }) {
            let recent = self.recent_uplinks.entry(uplink.dev_eui).or_default();
            recent.insert(0, uplink.clone());
            recent.truncate(REMEMBERED);
        }
        reply
    }

    fn refusal_of_copy(&self, uplink: &AcceptUplink) -> Option<UplinkReply> {
        let session = self.devices[&uplink.dev_eui].session.as_ref()?;
        let counter = session.uplink;
        let is_first = counter.at.is_none() && session.epoch == uplink.session_epoch;
        let is_last = counter.last == Some(uplink.f_cnt) && counter.digest == Some(uplink.digest);
        let recent = self.recent_uplinks.get(&uplink.dev_eui).filter(|_| !is_first && !is_last)?;
        let best =
            |of: &AcceptUplink| of.receptions.first().map(|best| (best.uplink_id, best.ns_time));
        let is_original = |known: &AcceptUplink| {
            let mut times = [known.received_at, uplink.received_at];
            times.sort();
            let [from, to] = times;
            let is_repeat = to.since(from) < repeats_for(session, uplink.confirmed)
                && recent.iter().all(|other| other.received_at <= from || to <= other.received_at);
            (known.f_cnt, known.digest) == (uplink.f_cnt, uplink.digest)
                && (is_repeat || best(known).is_some() && best(known) == best(uplink))
        };
        let last = counter.last.unwrap_or(uplink.f_cnt);
        recent.iter().any(is_original).then_some(UplinkReply::FCntTooLow { last })
    }
}
