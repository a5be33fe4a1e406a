//! Tests through the public interface, on members whose files are in memory.

mod frames;
mod members;
mod notes;
mod sums;

use bytes::Bytes;
use clock::{Duration, WallTime};
use lorawan::{CodeRate, DevAddr, DevEui, GatewayEui, Modulation};

use crate::{
    Channel, Entry, Frame, FrameKind, FrameResult, Logged, Owner, Reception, Record, Trace,
};

fn time(text: &str) -> WallTime {
    text.parse().unwrap()
}

fn later(time: WallTime, secs: u64) -> WallTime {
    time.saturating_add(Duration::from_secs(secs))
}

/// Stands in for random bits.
const fn noise(seed: u64) -> u64 {
    let value = seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (value ^ value >> 31).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 16
}

fn device(number: u32) -> Owner {
    let eui = 0x70b3_d57e_d100_0000 + u64::from(number);
    Owner::Device(DevEui::from_be_bytes(eui.to_be_bytes()), number)
}

const fn gateway_eui(number: u8) -> GatewayEui {
    GatewayEui::from_be_bytes([0, 0x16, 0xc0, 1, 0xff, 0x10, 0, number])
}

const fn gateway(number: u8) -> Owner {
    Owner::Gateway(gateway_eui(number), 1)
}

/// Even devices belong to the tenant 0, and odd ones to the tenant 1.
fn tenant_of(number: u32) -> [u8; 16] {
    [u8::from(number % 2 == 1); 16]
}

/// Returns an accepted uplink with 20 bytes of payload, which the gateways 1 and 2 have heard.
fn uplink(sequence: u64, number: u32, time: WallTime) -> Logged {
    let drawn =
        |salt: u64, end: u16| u16::try_from(noise(sequence * 8 + salt) % u64::from(end)).unwrap();
    let reception = |gateway: u8| Reception {
        gateway: gateway_eui(gateway),
        rssi_dbm: Some(-80 - drawn(gateway.into(), 40).cast_signed()),
        snr_ddb: Some(100 - drawn(gateway.into(), 250).cast_signed()),
        via: None,
        after_ms: 0,
        channel: None,
    };
    let modulation =
        Modulation::Lora { spreading_factor: 7, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 };
    let frame = Frame {
        kind: FrameKind::Uplink,
        result: FrameResult::Accepted,
        is_problem: false,
        dev_addr: Some(DevAddr::from_u32(0x2600_0000 + number)),
        f_cnt: Some(20_000 + u32::from(drawn(3, 9_000))),
        f_port: Some(10),
        data: Bytes::from_static(&[0x5a; 20]),
        channel: Some(Channel {
            frequency_hz: 867_100_000 + 200_000 * u32::from(drawn(4, 8)),
            modulation,
        }),
        dr: Some(5),
        lost: i32::from(drawn(5, 20) == 0),
        receptions: vec![reception(1), reception(2)],
        trace: None,
        measurements: Vec::new(),
        summed_in: None,
    };
    let id = u32::try_from(noise(sequence * 8 + 6) >> 16).unwrap();
    let time = time.saturating_add(Duration::from_millis(drawn(7, 1_000).into()));
    let record = Record { owner: device(number), time, id, entry: Entry::Frame(Box::new(frame)) };
    Logged {
        sequence,
        record,
        tenant: tenant_of(number),
        gateways: vec![gateway(1), gateway(2)],
        late_by: Duration::ZERO,
    }
}

fn frame_of(record: &mut Record) -> &mut Frame {
    let Entry::Frame(frame) = &mut record.entry else { panic!("no frame") };
    frame
}

/// Adds what the owner of the device knows.
fn traced(mut record: Record) -> Record {
    let frame = frame_of(&mut record);
    let address = frame.dev_addr.unwrap().to_u32().to_le_bytes();
    let phy_payload = [&[0x40][..], &address, &[0xa5; 28]].concat().into();
    frame.trace =
        Some(Trace { node: 2, phy_payload, decided_after_ms: Some(203), ..Trace::default() });
    (frame.receptions[1].via, frame.receptions[1].after_ms) = (Some(3), 12);
    record
}
