//! Applies changes to the queue of a multicast group, and lets one gateway send at a time.

use lorawan::DevEui;
use mac::multicast::TURN_BEGINS_WITHIN;

use super::model::{ItemEnd, MulticastGroup, MulticastItem, NextStep, Step};
use crate::apply::ApplyResult;
use crate::limits::{MULTICAST_ITEMS_MAX, MULTICAST_QUEUE_MAX};
use crate::{Applied, Dropped, Id, Notice, Refusal, Reply, State, Text};

impl State {
    /// The longest payload of a group, in bytes. One member with a dwell time limits all.
    pub fn multicast_payload_max(&self, group: &MulticastGroup) -> u8 {
        self.payload_max_for(group, self.multicast_members(group.id))
    }

    pub(super) fn payload_max_for(
        &self,
        group: &MulticastGroup,
        members: impl Iterator<Item = DevEui>,
    ) -> u8 {
        let [free, limited] = [false, true].map(|dwell_time| group.channel.max_payload(dwell_time));
        let devices = members.filter_map(|one| self.device(one));
        let mut profiles = devices.filter_map(|one| self.device_profile(one.device_profile_id));
        let is_limited =
            free != limited && profiles.any(|one| one.mac.tx_params().downlink_dwell_time);
        if is_limited { limited } else { free }.unwrap_or(0)
    }

    /// Returns the item's frame counter.
    pub(crate) fn enqueue_multicast(
        &mut self,
        id: Id,
        item: &MulticastItem,
        applied: &mut Applied,
    ) -> Result<u32, Refusal> {
        let group = self.need_multicast_group(id)?;
        let (f_cnt, len, len_max) =
            (group.f_cnt, item.data.len(), self.multicast_payload_max(group));
        if !(1..=223).contains(&item.f_port) {
            return Err(Refusal::Invalid(format!("FPort {} is not within 1..=223", item.f_port)));
        }
        if len > len_max.into() {
            let text = format!("{len} bytes, DR{} carries at most {len_max}", group.channel.dr);
            return Err(Refusal::Invalid(text));
        }
        if group.queue.len >= MULTICAST_QUEUE_MAX
            || self.multicast_items.len() >= MULTICAST_ITEMS_MAX
        {
            return Err(Refusal::LimitReached(format!(
                "{MULTICAST_QUEUE_MAX} items can wait for a group, {MULTICAST_ITEMS_MAX} for all"
            )));
        }
        if f_cnt == u32::MAX {
            let text = "the group's frame counter is used up: give the group new keys";
            return Err(Refusal::LimitReached(text.into()));
        }
        let (expires_at, lifetime) = self.begin_expiry((item.expires_at, item.lifetime));
        self.multicast_items
            .insert((id, f_cnt), MulticastItem { expires_at, lifetime, ..item.clone() });
        self.change_multicast_group(id, |group| {
            group.f_cnt += 1;
            group.queue.len += 1;
        });
        applied.multicast_groups.push(id);
        Ok(f_cnt)
    }

    pub(crate) fn flush_multicast(&mut self, id: Id) {
        for f_cnt in self.multicast_queue(id).map(|(f_cnt, _)| f_cnt).collect::<Vec<_>>() {
            self.multicast_items.remove(&(id, f_cnt));
        }
        self.change_multicast_group(id, |group| {
            group.queue.len = 0;
            group.queue.step += 1;
            group.queue.sent_by.clear();
        });
    }

    pub(super) fn step_multicast(
        &mut self,
        id: Id,
        step: &Step,
        applied: &mut Applied,
    ) -> ApplyResult {
        let (group, ticks) = (self.need_multicast_group(id)?, self.core.ticks);
        let is_due = group.queue.step == step.after
            && (step.next != NextStep::Turn || ticks >= group.queue.busy_until);
        let first = self.multicast_queue(id).next();
        let Some((_, item)) = first.filter(|(f_cnt, _)| is_due && *f_cnt == step.f_cnt) else {
            return Err(Refusal::InUse("another step came first".into()));
        };
        let turn = TURN_BEGINS_WITHIN + group.channel.airtime(item.data.len());
        self.change_multicast_group(id, |group| {
            group.queue.step += 1;
            group.queue.sent_by.extend(step.sent_by);
            if step.next == NextStep::Turn {
                group.queue.busy_until =
                    ticks.saturating_add(u64::try_from(turn.as_micros()).unwrap_or(0));
            }
        });
        if let NextStep::End(end) = &step.next {
            self.end_multicast_item(id, step.f_cnt, end, applied);
        }
        Ok(Reply::Done)
    }

    fn end_multicast_item(&mut self, id: Id, f_cnt: u32, end: &ItemEnd, applied: &mut Applied) {
        let (now, level) = (self.time(), self.feature_level());
        self.multicast_items.remove(&(id, f_cnt));
        self.change_multicast_group(id, |MulticastGroup { queue, name, .. }| {
            let went_out = !core::mem::take(&mut queue.sent_by).is_empty();
            queue.len -= 1;
            queue.last_sent_at = went_out.then_some(now).or(queue.last_sent_at);
            match end {
                ItemEnd::Sent => queue.sent += 1,
                ItemEnd::Missed(why) => {
                    *(if went_out { &mut queue.partly_sent } else { &mut queue.dropped }) += 1;
                    let mut error = Text::from(Notice::MulticastMissed(f_cnt, why.clone()));
                    error.keep_to_level(level);
                    queue.last_error = Some((now, error));
                    applied.dropped.push(Dropped::MulticastItem { group: name.clone() });
                }
            }
        });
    }
}
