//! Tests gateways that are not registered, and devices that share a small block of addresses.

use lorawan::{DevEui, GatewayEui, Key};

use super::super::UplinkError;
use super::world::{GATEWAY, World, plain_up};
use crate::SessionKeys;
use crate::fixtures::{DEV_EUI, lora, sealed};

fn foreign(number: u64) -> GatewayEui {
    GatewayEui::from_be_bytes((0xF0 << 56 | number).to_be_bytes())
}

/// Adds a device with the same address and other keys.
fn add_neighbour(world: &mut World, number: u8) -> DevEui {
    let mut device = World::new("EU868").state.devices.remove(&DEV_EUI).unwrap();
    let keys = SessionKeys::v1_0(Key::from_bytes([number; 16]), None);
    device.session.as_mut().unwrap().keys = sealed(&keys, [0; 24]);
    let dev_eui = DevEui::from_be_bytes(u64::from(number).to_be_bytes());
    world.state.devices.insert(dev_eui, device);
    dev_eui
}

#[test]
fn made_up_gateways_share_one_budget_of_mic_checks_and_leave_registered_ones_theirs() {
    let mut world = World::new("EU868");
    world.state.hears_foreign = true;
    (1..=255).for_each(|number| _ = add_neighbour(&mut world, number));
    let radio = (868_100_000, lora(12, 125));
    let forge = |number: u32| {
        let mut frame = plain_up(100 + number).to_vec();
        frame[12] ^= 1;
        world.hear(1_000, foreign(number.into()), 0, radio, &frame.into()).unwrap_err()
    };
    let is_checked = |error: &UplinkError| matches!(error, UplinkError::Mic { .. });
    assert_eq!((0..400).map(forge).filter(is_checked).count(), 256);
    assert_eq!(world.hear(1_000, GATEWAY, 0, radio, &plain_up(10)), Ok(()));
    assert_eq!(world.hear(2_000, foreign(1), 0, radio, &plain_up(11)), Ok(()));
}

#[test]
fn what_is_known_of_silent_foreign_gateways_is_forgotten() {
    let mut world = World::new("EU868");
    world.state.hears_foreign = true;
    world.hear_868(0, &plain_up(10));
    let (radio, noise) = ((868_100_000, lora(12, 125)), vec![0xFF].into());
    for number in 0..20_000 {
        world.hear(1_000, foreign(number), 0, radio, &noise).unwrap_err();
    }
    assert!(world.mac.gps.heard_count() <= 4_096);
    assert!(!world.mac.gps.may_send_beacons(GATEWAY), "it is still known to have no GPS");
}
