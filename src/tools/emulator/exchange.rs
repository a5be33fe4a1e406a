//! Tracks a device's attempts to send one frame, which together form an *exchange*. Each attempt
//! consists of a transmission and two receive windows.
//!
//! Source: LoRaWAN 1.0.4 §3.3 for the windows, RP002-1.0.4 §3.1 for RETRANSMIT_TIMEOUT.

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{DevNonce, FCtrl};

use crate::air::{OnAir, Signal};
use crate::channel_plan::Tuning;
use crate::config::RejoinType;
use crate::effect::Missed;

/// A device receives a downlink only if the transmission starts within ±20 ms of the receive
/// window's opening time. The tolerance allows for clock errors, and for the time that a receiver
/// spends searching for a preamble.
pub const WINDOW_TOLERANCE: Duration = Duration::from_millis(20);

/// The timeout for receiving a downlink, measured from the opening of RX2. The demo runs in real
/// time and can deliver a downlink slightly late, so the device must not give up too soon.
const GIVE_UP: Duration = Duration::from_millis(100);

/// The contents of a data frame. A retransmission sends the same message again.
#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) confirmed: bool,
    pub(crate) fctrl: FCtrl,
    pub(crate) fcnt: u32,
    pub(crate) f_opts: Vec<u8>,
    pub(crate) f_port: Option<u8>,
    pub(crate) payload: Vec<u8>,
    /// The frame counter of the downlink that this frame acknowledges. In LoRaWAN 1.1, the MIC of
    /// the uplink includes this counter.
    pub(crate) conf_fcnt: u16,
}

/// The frame that a device is sending.
#[derive(Clone, Debug)]
pub(crate) enum PendingFrame {
    Join { dev_nonce: DevNonce },
    Rejoin { rejoin_type: RejoinType, rj_count: u16, data_rate: u8, phy_payload: Bytes },
    Data(Message),
}

/// One receive window of a device.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub(crate) opens: Instant,
    pub(crate) tuning: Tuning,
}

impl Window {
    fn is_open(&self, at: Instant) -> bool {
        at + WINDOW_TOLERANCE >= self.opens && at <= self.opens + WINDOW_TOLERANCE
    }
}

/// When a device has received a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RxSlot {
    /// In RX1 or RX2.
    Window,
    PingSlot,
    ClassC,
}

/// A downlink that the device is currently receiving.
#[derive(Clone, Debug)]
pub(crate) struct Reception {
    pub(crate) frame: OnAir,
    pub(crate) signal: Signal,
    pub(crate) slot: RxSlot,
}

/// Whether the device is listening for a reply to its frame, or waiting to retransmit the frame.
#[derive(Clone, Debug)]
pub(crate) enum Phase {
    /// The device is transmitting, or is waiting for a downlink in the receive windows that follow.
    Listening { windows: [Option<Window>; 2], reception: Option<Reception> },
    /// The device is waiting to retransmit the frame.
    Pausing { until: Instant },
}

/// The state of a device while it sends one frame, listens for a reply and retransmits if
/// necessary.
#[derive(Clone, Debug)]
pub(crate) struct Exchange {
    pub(crate) pending: PendingFrame,
    pub(crate) phase: Phase,
    /// Number of transmissions so far.
    pub(crate) attempts: u8,
    /// Maximum number of transmissions of the frame.
    pub(crate) attempts_max: u8,
    /// The time at which the latest transmission ended.
    pub(crate) sent_at: Instant,
    /// Whether the network has acknowledged the frame.
    pub(crate) acked: bool,
    /// Whether the device has received a downlink in reply to at least one transmission of this
    /// frame.
    pub(crate) got_downlink: bool,
}

impl Tuning {
    /// Checks that a receiver with this tuning can demodulate the frame.
    pub(crate) fn check(&self, frame: &OnAir) -> Result<(), Missed> {
        if !frame.inverted_polarity {
            return Err(Missed::Polarity);
        }
        if frame.frequency_hz != self.frequency_hz {
            return Err(Missed::Frequency { listening_hz: self.frequency_hz });
        }
        if frame.modulation != self.modulation {
            return Err(Missed::Modulation);
        }
        Ok(())
    }
}

impl Exchange {
    pub(crate) const fn is_receiving(&self) -> bool {
        matches!(self.phase, Phase::Listening { reception: Some(_), .. })
    }

    /// Returns the next deadline, together with a name that identifies the deadline.
    pub(crate) fn due(&self) -> (Instant, &'static str) {
        match &self.phase {
            Phase::Listening { reception: Some(reception), .. } => {
                (reception.frame.ends_at(), "reception")
            }
            Phase::Listening { windows, reception: None } => (self.closes(windows), "windows"),
            Phase::Pausing { until } => (*until, "retransmission"),
        }
    }

    /// Returns the opening times of the receive windows that follow the latest transmission.
    /// Returns `[None, None]` while the device is waiting to retransmit.
    pub(crate) fn windows_open_at(&self) -> [Option<Instant>; 2] {
        match &self.phase {
            Phase::Listening { windows, .. } => windows.map(|one| one.map(|window| window.opens)),
            Phase::Pausing { .. } => [None; 2],
        }
    }

    fn closes(&self, windows: &[Option<Window>; 2]) -> Instant {
        let last = windows.iter().flatten().map(|window| window.opens).max();
        last.unwrap_or(self.sent_at) + GIVE_UP
    }

    /// Makes the device start receiving `frame`. Fails unless a receive window is open at the
    /// frame's start time.
    pub(crate) fn begin_reception(&mut self, frame: &OnAir, signal: Signal) -> Result<(), Missed> {
        let Phase::Listening { windows, reception } = &mut self.phase else {
            return Err(Missed::NotListening);
        };
        let open = windows.iter().flatten().find(|window| window.is_open(frame.starts_at));
        let Some(Window { tuning, .. }) = open else { return Err(Missed::NotListening) };
        if reception.is_some() {
            return Err(Missed::Busy);
        }
        tuning.check(frame)?;
        *reception = Some(Reception { frame: frame.clone(), signal, slot: RxSlot::Window });
        Ok(())
    }
}
