//! Pure functions that change a [`crate::DeviceSession`]. Only code that applies Raft log entries
//! is allowed to change sessions with these functions.
//!
//! The functions use no clock, no random numbers and no keys. The functions are deterministic:
//! given equal inputs, every node computes an identical session, byte for byte. [`crate::Mac`] also
//! calls the read-only functions, [`classify()`] and [`plan()`]. By running `classify` and `plan`
//! locally, a node can predict the result of a Raft proposal before submitting it. A wrong
//! prediction can cause an unnecessary Raft proposal, but never an incorrect frame.
//!
//! To process an uplink, call [`accept_uplink()`], [`apply_mac_answers()`], [`note_back_off()`],
//! [`note_for_adr()`], [`steer()`], [`review_requests()`] and [`confirm()`]. To process a downlink,
//! call [`plan()`] and [`assign()`], and then [`record_tx_ack()`] when the gateway's TX_ACK
//! arrives.

mod activate;
mod adr;
mod back_off;
mod channel_plan;
mod class_b;
mod class_b_c;
mod confirm;
mod f_cnt_range;
mod gaps;
mod link_adr;
mod lost_answer;
mod mac_answers;
mod pause;
mod plan;
mod rejoin;
mod relay;
mod requests;
mod restart;
mod uplink;

#[cfg(test)]
mod adr_tests;
#[cfg(test)]
mod dialogue_tests;
#[cfg(test)]
mod tests;

pub use activate::{AbpActivation, activate_abp, activate_join, install};
pub(crate) use adr::required_snr_ddb;
pub use adr::{ADR_HISTORY_MAX, ADR_NOT_APPLIED_MAX, note_for_adr, steer};
pub use back_off::{PreviousUplink, note_back_off};
pub use class_b::note_class_b;
pub(crate) use class_b_c::{
    BEGINS_WITHIN, GATEWAYS_MAX, OVERHEAD_LEN, class_b_c_airtime, is_class_c, windows_last,
};
pub use class_b_c::{
    CLASS_B_C_TRIES_MAX, ClassBCStep, class_b_c_step, forget_gateways, is_channel_in_doubt,
    note_assigned, note_device_mode, note_gateways, note_gps_lost,
};
pub use confirm::{CONFIRMED_RETRIES_MAX, Confirmation, ItemOutcome, confirm, record_tx_ack};
pub use f_cnt_range::ahead::with_ranges_ahead;
pub use f_cnt_range::{raise_next, reserve_range, void_ranges};
pub use gaps::{GapHorizon, date_gap, fill_gap, gap_of, note_gap};
pub use lost_answer::{holds_items_back, windows_after_rekey, with_requested_windows};
pub use mac_answers::{DeviceStatus, MacOutcome, apply_mac_answers};
pub(crate) use pause::is_sticky;
pub use pause::{Pause, PauseCause, review_requests};
pub use plan::{DiscardReason, ItemState, Plan, QueueItem, assign, plan};
pub use rejoin::{force_rejoin, note_rejoin};
pub(crate) use relay::lists::with_root_wor_s_keys;
pub use relay::lists::{follow_relay, is_trusted};
pub(crate) use requests::channel_mask_request;
pub use requests::{downlink_dwell_time, request_name};
pub use restart::{follow_restart, is_overtaken};
pub(crate) use uplink::CONFIRMED_REPEATS;
pub use uplink::{
    FCntVerdict, accept_uplink, classify, forget_last, is_past_repeats, is_past_repeats_at,
    note_lost_channels, repeats_for,
};
