//! Decides when a gateway can transmit, from its booked downlinks and its duty cycle.

pub(super) mod airtime;
pub(super) mod booking;
mod duty_cycle;
mod immediate;
pub(super) mod round_trips;
pub(super) mod tx_schedule;
