//! Fragmented data block transport (TS004): sessions, their status, and the finished image.
//!
//! Source: Lora-net/LoRaMac-node, `LmhpFragmentation.c`; Lora-net/SWL2001,
//! `lorawan_fragmentation_package_v2.0.0.c`.

use std::collections::BTreeMap;

use clock::Duration;
use lorawan::{Aes, Key};

use super::answers::Answers;
use super::context::{Context, PACKAGE_VERSION, Reader, derive_key};
use super::decoder::Decoder;
use crate::config::AppUplink;
use crate::effect::{DeviceEffect, DeviceStatus};

pub(super) const PORT: u8 = 201;
const PACKAGE_ID: u8 = 3;
const SESSION_STATUS: u8 = 1;
const SESSION_SETUP: u8 = 2;
const SESSION_DELETE: u8 = 3;
const BLOCK_RECEIVED: u8 = 4;
const DATA_FRAGMENT: u8 = 8;

/// A fragment's number has 14 bits; FragIndex has the other two.
const NUMBER_MAX: u16 = 0x3FFF;
/// How often a FragDataBlockReceivedReq is sent without an answer.
const BLOCK_RECEIVED_TRIES: u8 = 3;
/// The random delay of an answer at BlockAckDelay 0.
const ACK_SPREAD_MIN: Duration = Duration::from_secs(16);

#[derive(Clone, Debug)]
struct FragSession {
    index: u8,
    group_mask: u8,
    image_len: usize,
    descriptor: [u8; 4],
    ack_spread: Duration,
    ack_reception: bool,
    /// SessionCnt and MIC, in version 2.
    integrity: Option<(u16, [u8; 4])>,
    is_mic_wrong: bool,
    decoder: Decoder,
}

/// The state of the package.
#[derive(Clone, Debug, Default)]
pub(super) struct Fragmentation {
    /// By FragIndex.
    sessions: BTreeMap<u8, FragSession>,
    /// By FragIndex, the SessionCnt of the last session that has received a fragment.
    used_session_cnt: [Option<u16>; 4],
}

impl Fragmentation {
    pub(super) fn execute(
        &mut self,
        context: &mut Context<'_>,
        reader: &mut Reader<'_>,
        answers: &mut Answers,
    ) -> Option<()> {
        match (reader.u8()?, context.group_id) {
            (PACKAGE_VERSION, None) => context.answer_version(PACKAGE_ID),
            (SESSION_STATUS, _) => self.answer_status(context, reader.u8()?),
            (SESSION_SETUP, None) => self.set_up(context, reader)?,
            (SESSION_DELETE, None) => {
                let index = reader.u8()? & 3;
                let is_unknown = self.sessions.remove(&index).is_none();
                context.answer.extend([SESSION_DELETE, index | (u8::from(is_unknown) << 2)]);
            }
            (BLOCK_RECEIVED, None) if context.is_v2() => {
                if let Some(session) = self.sessions.get(&(reader.u8()? & 3)) {
                    answers.cancel(&session.block_received_req());
                }
            }
            (DATA_FRAGMENT, _) => {
                let [low, high] = reader.bytes()?;
                let session = self.sessions.get_mut(&(high >> 6))?;
                if context.group_id.is_some_and(|id| session.group_mask & (1 << id) == 0) {
                    return None;
                }
                self.used_session_cnt[usize::from(session.index)] =
                    session.integrity.map(|(session_cnt, _)| session_cnt);
                let number = u16::from_le_bytes([low, high]) & NUMBER_MAX;
                if let Some(padded) = session.decoder.add(number, core::mem::take(&mut reader.0)) {
                    session.finish(context, padded, answers);
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn set_up(&mut self, context: &mut Context<'_>, reader: &mut Reader<'_>) -> Option<()> {
        let (header, nb_frag) = (reader.u8()?, reader.u16()?);
        let ([frag_size, control, padding], descriptor) = (reader.bytes()?, reader.bytes()?);
        let integrity = if context.is_v2() { Some((reader.u16()?, reader.bytes()?)) } else { None };
        let index = (header >> 4) & 3;
        let padded_len = usize::from(nb_frag) * usize::from(frag_size);
        let image_len = padded_len.saturating_sub(usize::from(padding));
        let is_unsupported = (control >> 3) & 7 != 0 || image_len == 0;
        let is_too_large = nb_frag > NUMBER_MAX || image_len > context.config.image_len_max;
        let used = self.used_session_cnt[usize::from(index)];
        let is_replay = integrity.is_some_and(|(session_cnt, _)| Some(session_cnt) <= used);
        let errors =
            u8::from(is_unsupported) | (u8::from(is_too_large) << 1) | (u8::from(is_replay) << 4);
        context.answer.extend([SESSION_SETUP, (index << 6) | errors]);
        if errors == 0 {
            let session = FragSession {
                index,
                group_mask: header & 0x0F,
                image_len,
                descriptor,
                ack_spread: ACK_SPREAD_MIN * (1 << (control & 7)),
                ack_reception: context.is_v2() && control & 0x40 != 0,
                integrity,
                is_mic_wrong: false,
                decoder: Decoder::new(context.config.version, nb_frag, frag_size),
            };
            self.sessions.insert(index, session);
            context.report(DeviceStatus::FragSessionSetUp { nb_frag });
        }
        Some(())
    }

    fn answer_status(&self, context: &mut Context<'_>, request: u8) {
        let (index, asks_all) = ((request >> 1) & 3, request & 1 == 1);
        let session = self.sessions.get(&index);
        let (received, missing) = match session.map(|session| &session.decoder) {
            None => (0, 0),
            Some(decoder) if context.config.reports_lost_fragments => {
                (decoder.last_number, decoder.lost() % 256)
            }
            Some(decoder) => (decoder.received.min(NUMBER_MAX), decoder.missing()),
        };
        if missing == 0 && !asks_all {
            return;
        }
        // Both sources report nothing missing until the first fragment arrives.
        let missing = if received == 0 { 0 } else { u8::try_from(missing).unwrap_or(u8::MAX) };
        let [low, high] = (received | (u16::from(index) << 14)).to_le_bytes();
        context.answer_spread = session.map_or(ACK_SPREAD_MIN, |session| session.ack_spread);
        if context.is_v2() {
            let status = session.map_or(0x04, |session| u8::from(session.is_mic_wrong) << 1);
            context.answer.extend([SESSION_STATUS, status, low, high, missing]);
        } else {
            context.answer.extend([SESSION_STATUS, low, high, missing, 0]);
        }
    }
}

impl FragSession {
    fn finish(&mut self, context: &mut Context<'_>, mut image: Vec<u8>, answers: &mut Answers) {
        image.truncate(self.image_len);
        self.is_mic_wrong = !self.verify(context.root_key(), &image);
        context.effects.push_back(match self.is_mic_wrong {
            true => DeviceEffect::Status(DeviceStatus::ImageMicWrong),
            false => DeviceEffect::Image { descriptor: self.descriptor, data: image.into() },
        });
        if self.ack_reception {
            let mut due = context.now;
            for _ in 0..BLOCK_RECEIVED_TRIES {
                let spread = context.rng.between(&(Duration::ZERO..self.ack_spread));
                due = due + context.config.answer_delay + spread;
                answers.push(due, self.block_received_req());
            }
        }
    }

    fn verify(&self, root_key: &Key, image: &[u8]) -> bool {
        let Some((session_cnt, mic)) = self.integrity else { return true };
        let data_block_int_key = Aes::new(&derive_key(root_key, &[0x30]));
        let [low, high] = session_cnt.to_le_bytes();
        let len = u32::try_from(image.len()).unwrap_or(u32::MAX).to_le_bytes();
        let b0 = [[0x49, low, high, self.index], self.descriptor, [0; 4], len];
        data_block_int_key.mic(&[b0.as_flattened(), image]) == mic
    }

    fn block_received_req(&self) -> AppUplink {
        let status = self.index | (u8::from(self.is_mic_wrong) << 2);
        AppUplink::unconfirmed(PORT, vec![BLOCK_RECEIVED, status])
    }
}
