//! Remote multicast set-up (TS005): groups, their keys, and sessions of class C and B.
//!
//! Source: Lora-net/LoRaMac-node, `LmhpRemoteMcastSetup.c`; for McGroupStatusAns and version 2,
//! ChirpStack, `lrwn/src/applayer/multicastsetup`. LoRaMac-node enters class C for a class B
//! session, too. This device follows the beacon.

use clock::Duration;
use lorawan::{DevAddr, SessionKeys};

use super::context::{Context, PACKAGE_VERSION, Reader, derive_key};
use crate::beacon_timing::BEACON_PERIOD;
use crate::config::{MulticastChannel, MulticastClass};
use crate::effect::DeviceStatus;
use crate::multicast::{Group, MulticastSession};

pub(super) const PORT: u8 = 200;
const PACKAGE_ID: u8 = 2;
const GROUP_STATUS: u8 = 1;
const GROUP_SETUP: u8 = 2;
const GROUP_DELETE: u8 = 3;
const CLASS_C_SESSION: u8 = 4;
const CLASS_B_SESSION: u8 = 5;

// The error bits in the answer to a session request.
const DR_ERROR: u8 = 0x04;
const FREQ_ERROR: u8 = 0x08;
const GROUP_UNDEFINED: u8 = 0x10;
const START_MISSED: u8 = 0x20;

pub(super) fn execute(context: &mut Context<'_>, reader: &mut Reader<'_>) -> Option<()> {
    match reader.u8()? {
        PACKAGE_VERSION => context.answer_version(PACKAGE_ID),
        GROUP_STATUS => answer_status(context, reader.u8()?),
        GROUP_SETUP => set_up_group(context, reader)?,
        GROUP_DELETE => {
            let id = reader.u8()? & 3;
            let is_undefined = context.groups.by_id.remove(&id).is_none();
            context.answer.extend([GROUP_DELETE, id | (u8::from(is_undefined) << 2)]);
        }
        cid @ (CLASS_C_SESSION | CLASS_B_SESSION) => set_up_session(context, reader, cid)?,
        _ => return None,
    }
    Some(())
}

fn answer_status(context: &mut Context<'_>, mask: u8) {
    let (mut total, mut listed, mut list) = (0, 0, Vec::new());
    for (id, group) in &context.groups.by_id {
        total += 1;
        if mask & (1 << id) != 0 {
            listed |= 1 << id;
            list.push(*id);
            list.extend(group.mc_addr.to_le_bytes());
        }
    }
    context.answer.extend([GROUP_STATUS, (total << 4) | listed]);
    context.answer.extend(list);
}

fn set_up_group(context: &mut Context<'_>, reader: &mut Reader<'_>) -> Option<()> {
    let (id, address, encrypted) = (reader.u8()? & 3, reader.bytes::<4>()?, reader.bytes::<16>()?);
    let fcnt = reader.u32()?..=reader.u32()?;
    let mc_root_key = derive_key(context.root_key(), &[context.app_key.map_or(0, |_| 0x20)]);
    let mc_ke_key = derive_key(&mc_root_key, &[]);
    let mc_key = derive_key(&mc_ke_key, &encrypted);
    let session_key = |tag: u8| derive_key(&mc_key, &[&[tag][..], &address].concat());
    let keys = SessionKeys::V1_0 { app_s_key: session_key(1), nwk_s_key: session_key(2) };
    let mc_addr = DevAddr::from_le_bytes(address);
    context.groups.by_id.insert(id, Group::new(mc_addr, &keys, fcnt));
    context.report(DeviceStatus::MulticastGroupSetUp { mc_addr });
    context.answer.extend([GROUP_SETUP, id]);
    Some(())
}

fn set_up_session(context: &mut Context<'_>, reader: &mut Reader<'_>, cid: u8) -> Option<()> {
    let (id, session_time) = (reader.u8()? & 3, reader.u32()?);
    let [timing, low, mid, high, data_rate] = reader.bytes()?;
    let step_hz = if context.plan.region.rx2_frequency_hz >= 2_400_000_000 { 200 } else { 100 };
    let frequency_hz = u32::from_le_bytes([low, mid, high, 0]) * step_hz;
    let (class, time_out_unit) = match cid {
        CLASS_B_SESSION => (MulticastClass::B { periodicity: (timing >> 4) & 7 }, BEACON_PERIOD),
        _ => (MulticastClass::C, Duration::from_secs(1)),
    };
    let is_hopping = cid == CLASS_B_SESSION && frequency_hz == 0;
    // In whole seconds, so the session starts up to a second late.
    let time_to_start = session_time.wrapping_sub(context.clock.seconds(context.now));
    let too_late = if context.is_v2() { START_MISSED } else { GROUP_UNDEFINED };
    let group = context.groups.by_id.get_mut(&id);
    let errors = [
        (context.plan.rx2(frequency_hz, data_rate).is_none(), DR_ERROR),
        (!is_hopping && !context.plan.knows_frequency(frequency_hz), FREQ_ERROR),
        (group.is_none(), GROUP_UNDEFINED),
        (time_to_start.cast_signed() <= 0, too_late),
    ];
    let errors = errors.iter().filter(|(is_set, _)| *is_set).fold(0, |all, (_, bit)| all | bit);
    context.answer.extend([cid, id | errors]);
    if let Some(group) = group.filter(|_| errors == 0) {
        let start = context.now + Duration::from_secs(u64::from(time_to_start));
        group.session = Some(MulticastSession {
            channel: MulticastChannel { frequency_hz, data_rate, class },
            during: start..start + time_out_unit * (1 << (timing & 0x0F)),
            is_running: false,
        });
        context.answer.extend(&time_to_start.to_le_bytes()[..3]);
    }
    Some(())
}
