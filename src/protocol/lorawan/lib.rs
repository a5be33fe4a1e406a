//! The basic LoRaWAN types and algorithms: identifiers, keys, the PHYPayload codec, MAC commands,
//! cryptography and regional parameters. The crate also has the types [`Uplink`], [`Downlink`] and
//! [`TxAck`]. The gateway protocols and the network server exchange frames as values of these
//! types. This crate uses no socket, clock or random numbers, and keeps no state.

mod airtime;
pub mod app_layer;
mod channel_mask;
mod command;
mod counter;
mod crypto;
mod data;
mod derive;
mod duty_cycle;
mod fcnt;
mod frame;
mod freq;
mod ids;
mod join;
mod keys;
mod ping_slot;
mod radio;
mod region;
mod rejoin;
mod relay;
mod relay_frame;
mod rx_extras;
mod session;

#[cfg(test)]
mod roundtrip;

pub use airtime::airtime;
pub use channel_mask::{
    CHANNEL_COUNT_MAX, ChannelMask, ChannelTextError, ReservedChMaskCntl, parse_channels,
};
pub use command::down::{DownlinkMacCommand, LINK_ADR_KEEP, LinkAdrReq};
pub use command::up::UplinkMacCommand;
pub use command::{DeviceMode, MacCommand, MacCommandError, MacCommands};
pub use counter::CounterSample;
pub use crypto::{
    Aes, Direction, FCntKind, Mic, MicContext, apply_f_opts_cipher, apply_payload_cipher,
    downlink_mic_1_1, mic_1_0, mic_eq, uplink_mic_1_1,
};
pub use data::{Ciphers1_1, DataFrame, DataMessage, F_OPTS_LEN_MAX, FCtrl};
pub use derive::{derive_js_enc_key, derive_js_int_key, derive_session_1_0, derive_session_1_1};
pub use duty_cycle::{DUTY_CYCLE_WINDOW, DutyCycle};
pub use fcnt::{FCntExhausted, fcnt_candidates};
pub use frame::{
    EncodeError, Frame, MType, PHY_PAYLOAD_LEN_MAX, ParseError, Signed, encode_proprietary,
};
pub use ids::{
    DevAddr, DevEui, DevNonce, GatewayEui, JoinEui, JoinNonce, NetId, NsId, ParseIdError, RelayId,
};
pub use join::{
    CF_LIST_FREQUENCIES, CF_LIST_MASKS, CfList, DecryptedJoinAccept, EncryptedJoinAccept,
    JoinAccept, JoinAcceptError, JoinContext, JoinReqType, JoinRequest,
};
pub use keys::Key;
pub use ping_slot::{PingSlot, next_ping_slot};
pub use radio::{
    CONTEXT_LEN_MAX, CodeRate, CrcStatus, Downlink, DownlinkTiming, LrFhssCodeRate, Modulation,
    SecondWindow, TxAck, TxStatus, Uplink,
};
pub use region::as923::{AS923, AS923_2, AS923_3, AS923_4};
pub use region::au915::AU915;
pub use region::cn470::CN470;
pub use region::cn779::CN779;
pub use region::eu433::EU433;
pub use region::eu868::EU868;
pub use region::in865::IN865;
pub use region::ism2400::ISM2400;
pub use region::kr920::KR920;
pub use region::revision::{EARLIER_TABLES, Revision};
pub use region::ru864::RU864;
pub use region::us915::US915;
pub use region::{
    CfListKind, ChMaskCntl, Channel, ChannelBlock, ClassB, DataRate, JOIN_ACCEPT_DELAY1,
    MAX_EIRP_DBM, MAX_FCNT_GAP, MaxPayload, RECEIVE_DELAY1, REGIONS, RX2_AFTER_RX1, Region,
    Rx1Frequency, SubBand, UnknownRegion, is_one_channel, same_rate,
};
pub use rejoin::RejoinRequest;
pub use relay::{
    EndDeviceConf, FILTER_EUI_LEN_MAX, FilterAction, FilterRule, ForwardLimit, ForwardLimits,
    NewEndDevice, RelayActivation, RelayConf, ResetLimitCounter, SecondChannel, UplinkListEntry,
};
pub use relay_frame::{ForwardUplinkReq, RELAY_F_PORT, RelayRx, derive_root_wor_s_key};
pub use rx_extras::{Location, RxExtras, bounded_metadata};
pub use session::{OpenedData, SessionCiphers, SessionKeys};
