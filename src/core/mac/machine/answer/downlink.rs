//! Functions for building downlinks. These functions compute receive windows, answer MAC commands
//! and encode the frame. All functions of this module are pure.
//!
//! Source: LoRaWAN 1.0.4 §3.3 (windows), §5.1 and §5.9 (LinkCheckAns, DeviceTimeAns), §6.2.6
//! (join).

use bytes::Bytes;
use clock::{Duration, GpsTime};
use lorawan::{
    DataMessage, DevAddr, DeviceMode, Direction, DownlinkMacCommand, DutyCycle, EncodeError, FCtrl,
    JOIN_ACCEPT_DELAY1, MacCommand as _, MicContext, Modulation, RX2_AFTER_RX1, Region,
    UplinkMacCommand, apply_payload_cipher,
};
use planted_bugs::Bug;

use crate::machine::effect::NotSent;
use crate::machine::flow::RxInfo;
use crate::machine::receive::mic_1_1::low_half;
use crate::transition::{downlink_dwell_time, is_sticky, required_snr_ddb};
use crate::{AssignedItem, DeviceSession, MacProfile, SessionKeys};

/// Total length of MHDR and MIC in bytes. A PHYPayload consists of the MHDR, the MACPayload and the
/// MIC.
const MHDR_AND_MIC_LEN: usize = 5;

/// One receive window of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Window {
    /// Which receive window this is: 1 for RX1, 2 for RX2, 0 for a ping slot.
    pub(crate) number: u8,
    /// Time from the end of the uplink to the start of the receive window.
    pub(crate) delay: Duration,
    pub(crate) frequency_hz: u32,
    pub(crate) modulation: Modulation,
    pub(crate) eirp_dbm: i8,
    /// Longest MACPayload (M) in this receive window, in bytes.
    pub(crate) mac_payload_max: u8,
    /// Maximum combined length of FRMPayload and FOpts in this receive window, in bytes. This limit
    /// is named N in the LoRaWAN Regional Parameters.
    pub(crate) payload_max: u8,
    pub(crate) duty_cycle: Option<DutyCycle>,
}

impl Window {
    pub(crate) fn new(
        region: &Region,
        number: u8,
        delay: Duration,
        (frequency_hz, dr): (u32, u8),
        dwell_time: bool,
    ) -> Option<Self> {
        let max = region.max_payload(dr, dwell_time)?;
        if !region.allows_downlink(frequency_hz, dr) {
            return None;
        }
        let mut eirp_dbm = region.downlink_eirp_dbm(frequency_hz);
        if planted_bugs::planted(Bug::TooLoud) {
            eirp_dbm = eirp_dbm.max(20);
        }
        Some(Self {
            number,
            delay,
            frequency_hz,
            modulation: region.modulation(dr)?,
            eirp_dbm,
            mac_payload_max: max.mac_payload,
            payload_max: max.frm_payload,
            duty_cycle: region.duty_cycle(frequency_hz),
        })
    }

    /// Returns whether a frame of `len` bytes can be sent in this window.
    pub(crate) fn carries(&self, len: usize) -> bool {
        len <= usize::from(self.mac_payload_max) + MHDR_AND_MIC_LEN
    }
}

/// Finds the receive windows after a data uplink, RX1 first. A receive window is omitted if the
/// region does not allow its frequency or its data rate.
///
/// While the device's dwell time is not known, the windows are those that it has either way.
pub(crate) fn data_windows(
    region: &Region,
    (session, profile): (&DeviceSession, &MacProfile),
    uplink_hz: u32,
    uplink_dr: u8,
) -> Vec<Window> {
    let delay = Duration::from_secs(session.rx1_delay_s.max(1).into());
    let known = downlink_dwell_time(session, region);
    let is_limited = known != Some(false) || profile.tx_params().downlink_dwell_time;

    let moved = session.link.as_ref().filter(|link| !link.rx1_frequencies_hz.is_empty());
    let moved_hz = moved.and_then(|link| {
        let extra = session.extra_channels.iter().map(|(index, one)| (*index, one.frequency_hz));
        link.rx1_frequencies_hz.get(&region.uplink_channel_index(uplink_hz, extra)?).copied()
    });
    let rx1 = moved_hz
        .or_else(|| region.rx1_frequency(uplink_hz))
        .zip(rx1_dr(region, uplink_dr, session.rx1_dr_offset, known))
        .and_then(|at| Window::new(region, 1, delay, at, is_limited));
    let at = (session.rx2_frequency_hz, session.rx2_dr);
    let rx2 = Window::new(region, 2, delay + RX2_AFTER_RX1, at, is_limited);
    rx1.into_iter().chain(rx2).collect()
}

/// What a class C device listens on between its receive windows: the parameters of RX2.
pub(crate) fn class_c_window(
    region: &Region,
    session: &DeviceSession,
    profile: &MacProfile,
) -> Option<Window> {
    let at = (session.rx2_frequency_hz, session.rx2_dr);
    Window::new(region, 2, Duration::ZERO, at, has_dwell_time(region, session, profile))
}

/// Returns whether a downlink must keep to 400 ms, or might have to.
pub(crate) fn has_dwell_time(
    region: &Region,
    session: &DeviceSession,
    profile: &MacProfile,
) -> bool {
    downlink_dwell_time(session, region) != Some(false) || profile.tx_params().downlink_dwell_time
}

/// The data rate of RX1; `None` if it depends on a dwell time that is not known.
fn rx1_dr(region: &Region, uplink_dr: u8, offset: u8, dwell_time: Option<bool>) -> Option<u8> {
    let dr = region.rx1_dr(uplink_dr, offset, dwell_time.unwrap_or(false));
    dr.filter(|_| dr == region.rx1_dr(uplink_dr, offset, dwell_time.unwrap_or(true)))
}

/// Finds the receive windows after a join-request. The receive windows after a join-request always
/// use the region's default settings.
pub(crate) fn join_windows(region: &Region, uplink_hz: u32, uplink_dr: u8) -> Vec<Window> {
    let rx1 = region
        .rx1_frequency(uplink_hz)
        .zip(rx1_dr(region, uplink_dr, 0, None))
        .and_then(|at| Window::new(region, 1, JOIN_ACCEPT_DELAY1, at, false));
    let at = (region.rx2_frequency_hz, region.rx2_dr);
    let rx2 = Window::new(region, 2, JOIN_ACCEPT_DELAY1 + RX2_AFTER_RX1, at, false);
    rx1.into_iter().chain(rx2).collect()
}

/// The answers to the MAC commands of an uplink.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MacAnswers {
    /// Encoded MAC answers, in the order in which the device asked for them.
    pub(crate) bytes: Vec<u8>,
    /// Whether the uplink contains a "sticky" MAC answer, which obliges the node to send a
    /// downlink, even an empty one. A device repeats its sticky MAC answers in every uplink until
    /// it receives a downlink.
    pub(crate) sticky: bool,
    /// Whether a DeviceTimeReq is answered.
    pub(crate) tells_time: bool,
}

/// Builds the answers to the MAC requests that a device sent in an uplink. If an uplink contains
/// the same request twice, the node answers the request once.
///
/// * `end_of_uplink`: when the uplink ended, in GPS time, if that is known.
pub(crate) fn answers(
    session: &DeviceSession,
    mac_commands: &[u8],
    copies: &[RxInfo],
    modulation: Modulation,
    end_of_uplink: Option<GpsTime>,
) -> MacAnswers {
    let mut answers = MacAnswers::default();
    let mut commands = Vec::new();
    for command in UplinkMacCommand::walk(mac_commands).map_while(Result::ok) {
        let answer = if command == UplinkMacCommand::LinkCheckReq {
            link_check(copies, modulation)
        } else if command == UplinkMacCommand::DeviceTimeReq {
            let Some(end_of_uplink) = end_of_uplink else { continue };
            answers.tells_time = true;
            device_time(end_of_uplink)
        } else if let Some(answer) = confirmation(session, command) {
            // The device acts on it, so the log must have its request.
            answers.sticky |= !matches!(command, UplinkMacCommand::RekeyInd { .. });
            answer
        } else {
            answers.sticky |= is_sticky(command);
            continue;
        };
        let bytes = DownlinkMacCommand::encode_all(core::slice::from_ref(&answer));
        if !commands.contains(&answer)
            && answers.bytes.len() + bytes.len() <= lorawan::F_OPTS_LEN_MAX
        {
            commands.push(answer);
            answers.bytes.extend(bytes);
        }
    }

    answers
}

/// Answers the requests of class B and the indications of LoRaWAN 1.1 (§5.1, §5.10, §18.1).
#[expect(clippy::wildcard_enum_match_arm, reason = "the other commands get no such answer")]
fn confirmation(session: &DeviceSession, command: UplinkMacCommand) -> Option<DownlinkMacCommand> {
    use {DownlinkMacCommand as Down, UplinkMacCommand as Up};
    match command {
        // Whatever the profile says: a multicast session in ping slots needs it, too.
        Up::PingSlotInfoReq { .. } => Some(Down::PingSlotInfoAns),
        _ if !session.mac_version.is_1_1() => None,
        Up::RekeyInd { minor: 1.. } => Some(Down::RekeyConf { minor: 1 }),
        Up::ResetInd { minor: 1.. } if session.abp => Some(Down::ResetConf { minor: 1 }),
        Up::DeviceModeInd { mode: mode @ DeviceMode::ClassC } => {
            Some(Down::DeviceModeConf { mode })
        }
        Up::DeviceModeInd { .. } => Some(Down::DeviceModeConf { mode: DeviceMode::ClassA }),
        _ => None,
    }
}

fn link_check(copies: &[RxInfo], modulation: Modulation) -> DownlinkMacCommand {
    let best_ddb =
        copies.iter().filter_map(|copy| copy.reception.device_snr_ddb()).max().unwrap_or(0);
    let margin_db = (i32::from(best_ddb) - required_snr_ddb(modulation)) / 10;
    let gateways = gateway_count(copies);
    DownlinkMacCommand::LinkCheckAns {
        // The margin 255 is reserved in a LinkCheckAns (LoRaWAN 1.0.4 §5.2).
        margin_db: u8::try_from(margin_db.clamp(0, 254)).unwrap_or(0),
        gateway_count: u8::try_from(gateways).unwrap_or(u8::MAX),
    }
}

/// Counts the distinct gateways that received the frame.
pub(crate) fn gateway_count(copies: &[RxInfo]) -> usize {
    let mut gateways: Vec<_> = copies.iter().map(|copy| copy.reception.gateway).collect();
    gateways.sort_unstable();
    gateways.dedup();
    gateways.len()
}

fn device_time(at: GpsTime) -> DownlinkMacCommand {
    let micros = at.as_micros();
    DownlinkMacCommand::DeviceTimeAns {
        gps_seconds: u32::try_from(micros / 1_000_000).unwrap_or(u32::MAX),
        fraction: u8::try_from(micros % 1_000_000 * 256 / 1_000_000).unwrap_or(u8::MAX),
    }
}

/// The content of one data downlink.
#[derive(Clone, Debug, Default)]
pub(crate) struct DownlinkContent {
    /// Encoded MAC answers, followed by MAC requests. More than 15 bytes go on port 0.
    pub(crate) mac_commands: Vec<u8>,
    pub(crate) item: Option<AssignedItem>,
    pub(crate) f_pending: bool,
    /// FCntUp of the uplink that the downlink acknowledges.
    pub(crate) ack: Option<u32>,
    /// The AFCntDown that the cluster has reserved for `item` (LoRaWAN 1.1).
    pub(crate) a_range: Option<crate::FCntRange>,
}

/// The reasons why a data downlink cannot be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum BuildError {
    /// The queue item is not encrypted yet, and this node does not have the AppSKey.
    #[error("the AppSKey is not here")]
    NoAppKey,
    /// The application encrypted the queue item with a frame counter that differs from this
    /// downlink's frame counter.
    #[error("encrypted for another frame counter")]
    WrongFCnt,
    /// The MAC commands and the queue item together are too long for one frame.
    #[error(transparent)]
    Encode(#[from] EncodeError),
}

impl From<BuildError> for NotSent {
    fn from(error: BuildError) -> Self {
        match error {
            BuildError::NoAppKey => Self::NoKey,
            BuildError::WrongFCnt => Self::FCntExhausted,
            BuildError::Encode(_) => Self::TooLarge,
        }
    }
}

/// Builds the PHYPayload of a downlink with the frame counter `f_cnt_down`.
pub(crate) fn build(
    keys: &SessionKeys,
    session: &DeviceSession,
    f_cnt_down: u32,
    content: &DownlinkContent,
) -> Result<Bytes, BuildError> {
    let item = content.item.as_ref();
    let commands = content.mac_commands.as_slice();
    let (f_opts, f_port, payload) = match item {
        Some(item) => {
            (commands, Some(item.f_port), payload_of(item, keys, session.dev_addr, f_cnt_down)?)
        }
        None if commands.len() > lorawan::F_OPTS_LEN_MAX => (&[][..], Some(0), commands.to_vec()),
        None => (commands, None, Vec::new()),
    };
    let message = DataMessage {
        direction: Direction::Down,
        confirmed: item.is_some_and(|item| item.confirmed),
        dev_addr: session.dev_addr,
        // In a downlink, the ADR bit tells the device that the network is able to control its data
        // rate. Tern always sets the ADR bit of a downlink.
        fctrl: FCtrl {
            adr: true,
            ack: content.ack.is_some(),
            f_pending: content.f_pending,
            ..FCtrl::default()
        },
        fcnt: f_cnt_down,
        f_opts,
        f_port,
        payload: &payload,
    };
    let ciphers = keys.ciphers(session.mac_version);
    let conf_fcnt = content.ack.map_or(0, low_half);
    Ok(ciphers.seal(&message, MicContext { conf_fcnt, ..MicContext::default() })?.into())
}

/// Returns a queue item's payload in the form that the frame encoder expects. The frame encoder
/// encrypts every payload that it is given. However, if the application has already encrypted the
/// payload, the payload must reach the device unchanged. The LoRaWAN payload cipher is its own
/// inverse, so applying it twice returns the original bytes. This function therefore runs an
/// already encrypted payload through the cipher, to cancel out the frame encoder's encryption.
fn payload_of(
    item: &AssignedItem,
    keys: &SessionKeys,
    dev_addr: DevAddr,
    f_cnt_down: u32,
) -> Result<Vec<u8>, BuildError> {
    let mut payload = item.data.to_vec();
    match (item.encrypted_f_cnt, &keys.app_s) {
        (Some(wanted), _) if wanted != f_cnt_down => Err(BuildError::WrongFCnt),
        (Some(_), _) => {
            let key = (&keys.app_s_or_blank()).into();
            apply_payload_cipher(&key, Direction::Down, dev_addr, f_cnt_down, &mut payload);
            Ok(payload)
        }
        (None, Some(_)) => Ok(payload),
        (None, None) => Err(BuildError::NoAppKey),
    }
}
