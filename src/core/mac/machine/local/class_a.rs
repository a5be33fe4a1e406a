//! Chooses the local item for the answer to a buffered uplink.

use clock::Now;
use lorawan::F_OPTS_LEN_MAX;

use crate::AssignedItem;
use crate::machine::Mac;
use crate::machine::answer::class_c_items::can_follow_windows;
use crate::machine::answer::respond::DownlinkContext;
use crate::machine::flow::DataFlow;
use crate::machine::views::{Devices, SessionView};
use crate::transition::{OVERHEAD_LEN, holds_items_back};

impl Mac {
    /// Returns the first local item, if it fits beside the MAC answers and `requests_len` bytes.
    pub(crate) fn local_answer(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &DataFlow,
        context: &DownlinkContext<'_>,
        requests_len: usize,
    ) -> Option<AssignedItem> {
        if flow.body.repeat
            || flow.body.accept.late
            || !self.local.has(context.view.dev_eui)
            || holds_items_back(context.session())
        {
            return None;
        }
        let payload_max = context.windows.iter().map(|one| one.payload_max).max()?;
        let item = self.next_local_item(now.wall, devices, &context.view, payload_max)?;
        if item.confirmed
            && flow.body.follows_pause
            && let Some((view, session)) = self.last_uplinks.session(devices, context.view.dev_eui)
            && can_follow_windows(&SessionView { session: &session, ..view }, item.data.len())
        {
            return None;
        }
        let commands_len = context.answers.bytes.len() + requests_len;
        let len = commands_len + item.data.len();
        let fits = commands_len <= F_OPTS_LEN_MAX
            && len <= usize::from(payload_max)
            && self.no_room(now, devices, flow, context, (len + OVERHEAD_LEN, true)).is_none();
        fits.then_some(item)
    }
}
