//! Pins the region tables and the limits that `apply` reads. If one of them changed, an old and a
//! new node would compute different states from the same log during an upgrade. A change therefore
//! needs a [`crate::Feature`], with the old value in force until the upgrade is finished.

use lorawan::{ChMaskCntl, ChannelBlock, ClassB, DataRate, REGIONS, Region, SubBand};
use sha2::{Digest as _, Sha256};

use crate::{MqttLimit, legacy, limits};

/// Each region with the digest of its table, and then the earlier tables. A region that is added
/// here needs a [`crate::Feature`], too.
const TABLES: &[(&str, &str)] = &[
    ("EU868", "84d9bf47d930dd76"),
    ("US915", "8e3555c0f98f6174"),
    ("AU915", "ff1f03ba44aa0716"),
    ("AS923", "b0499ff9b50bbcb2"),
    ("AS923_2", "0a1be5c1ed40fee6"),
    ("AS923_3", "2c80a6f3cbed5bf7"),
    ("AS923_4", "71eff84179bfcb97"),
    ("IN865", "797aa6babd9f877f"),
    ("KR920", "3c7098d5e54e39b7"),
    ("RU864", "2c199a5639d65f2d"),
    ("EU433", "c6b43f142d71dfc8"),
    ("CN779", "506c1bf6b4140f06"),
    ("CN470", "6874d8cf8a715c22"),
    ("ISM2400", "7e25bc3b87b1a649"),
    ("EU868", "84845d9220983cdc"),
    ("US915", "8d834291609a8c08"),
    ("AU915", "6848a4bff85662d1"),
    ("AU915", "a68e0d825af48181"),
    ("AS923", "883e64e0d600e99b"),
    ("AS923", "99dbb9310960b017"),
    ("AS923", "15e795be732e8032"),
    ("IN865", "8251c1f1d52f2494"),
    ("KR920", "66a84f4e1126948e"),
    ("CN470", "eebcc76a68592a86"),
];

/// Digests the values of a table, and none of the names in the code. The patterns have no `..`, so
/// whoever adds a field must decide whether it counts.
fn digest(region: &Region) -> String {
    let Region {
        name: _,
        band_hz,
        uplink,
        downlink,
        first_wide_channel,
        ch_mask_cntl,
        cf_list,
        data_rates,
        join_data_rates,
        adr_max_dr,
        rx1_frequency,
        rx1_dr,
        rx1_dr_dwell,
        rx2_frequency_hz,
        rx2_dr,
        max_eirp_dbm,
        tx_power_steps_db,
        tx_param_setup,
        sub_bands,
        // `apply` asks `released_duty_cycle`, which leaves these out.
        stricter_duty_cycles: _,
        downlink_eirp_dbm,
        class_b: ClassB { data_rate, beacon_hz, ping_slot_hz, beacon_len },
    } = *region;
    let block = |&ChannelBlock { first_hz, step_hz, count, min_dr, max_dr }: &_| {
        (first_hz, step_hz, count, min_dr, max_dr)
    };
    let rate = |DataRate { modulation, max_mac_payload, up, down }| {
        (modulation, max_mac_payload, up, down)
    };
    let sub_band = |one: &SubBand| {
        let SubBand { from_hz, to_hz, duty_cycle_permille, max_eirp_cdbm, downlink_eirp_dbm } =
            *one;
        (from_hz, to_hz, duty_cycle_permille, max_eirp_cdbm, downlink_eirp_dbm)
    };
    let mask = |cntl| match cntl {
        ChMaskCntl::Channels { first } => (0_u8, first),
        ChMaskCntl::AllOn => (1, 0),
        ChMaskCntl::SubBands => (2, 0),
        ChMaskCntl::NarrowOn => (3, 0),
        ChMaskCntl::NarrowOff => (4, 0),
        ChMaskCntl::Reserved => (5, 0),
    };
    let blocks = [uplink, downlink].map(|all| all.iter().map(block).collect::<Vec<_>>());
    let sub_bands: Vec<_> = sub_bands.iter().map(sub_band).collect();
    let values = (
        (band_hz, blocks, first_wide_channel, ch_mask_cntl.map(mask), cf_list as u8),
        (data_rates.map(|one| one.map(rate)), join_data_rates, adr_max_dr),
        (rx1_frequency as u8, rx1_dr, rx1_dr_dwell, rx2_frequency_hz, rx2_dr),
        (max_eirp_dbm, tx_power_steps_db, tx_param_setup, sub_bands, downlink_eirp_dbm),
        (data_rate, beacon_hz, ping_slot_hz, beacon_len),
    );
    hex::encode(&Sha256::digest(minicbor::to_vec(values).unwrap())[..8])
}

#[test]
fn the_region_tables_stay_as_they_are() {
    let all: Vec<_> = REGIONS.into_iter().chain(lorawan::EARLIER_TABLES.map(|one| one.0)).collect();
    let digests: Vec<_> = all.iter().copied().map(digest).collect();
    let tables = all.iter().zip(&digests);
    let tables = tables.map(|(region, digest)| (region.name, &**digest));
    assert_eq!(tables.collect::<Vec<_>>(), TABLES);
}

/// The pinned replay is too short to reach these.
#[test]
fn the_limits_stay_as_they_are() {
    use limits::*;
    macro_rules! pinned {
        ($($name:expr => $value:expr,)*) => { $(assert_eq!($name, $value, stringify!($name));)* };
    }
    pinned! {
        ENTRY_BYTES_MAX => 8 << 20,
        ELAPSED_MICROS_MAX => 24 * 3_600 * 1_000_000,
        legacy::ELAPSED_MICROS_MAX => 60_000_000,
        REPLIES_MAX => 16_384,
        MEMBERS_MAX => 9,
        crate::RAM_MEMBERS_MAX => 16,
        REVOKED_MAX => 1_000,
        DEVICE_QUEUE_MAX => 256,
        CHANNEL_PLANS_MAX => 256,
        IMPORT_DEVICES_MAX => 256,
        DEVICE_BATCH_MAX => 256,
        MULTICAST_GROUPS_MAX => 10_000,
        MULTICAST_MEMBERS_MAX => 10_000,
        MULTICAST_GATEWAYS_MAX => 1_000,
        MULTICAST_QUEUE_MAX => 4_096,
        MULTICAST_ITEMS_MAX => 200_000,
        crate::fuota::DEPLOYMENT_DEVICES_MAX => 2_000,
        crate::fuota::PAYLOAD_BYTES_MAX => 1_000_000,
        crate::integrations::INTEGRATIONS_MAX => 256,
        crate::integrations::OF_APPLICATION_MAX => 8,
        crate::integrations::SKIPPED_KEPT => 20,
        crate::set_aside::SET_ASIDE_MAX => 5_000,
        crate::alerts::ALERTS_MAX => 5_000,
        crate::alerts::ALERT_CHANGES_MAX => 2_000,
        crate::alerts::ALERT_STEPS_MAX => 128,
        DOWNLINK_BYTES_MAX => 242,
        RETIRED_MAX => 100_000,
        EVENT_AGE_MAX.as_secs() => 7 * 24 * 3_600,
        EVENT_BYTES_MAX => 1 << 30,
        EVENT_SEGMENT_BYTES => 4 << 20,
        EVENT_SEGMENT_AGE.as_secs() => 3_600,
        ENTRY_STEPS => 5_000,
        MERGE_ITEMS_MAX => 256,
        AWAITING_COMP_MAX => 1_024,
        WILLS_MAX => 50_000,
        WILL_BYTES_MAX => 32 << 20,
        MQTT_RULES_MAX => 100,
        CLEANED_GRACE_MICROS => 7 * 24 * 3_600 * 1_000_000,
        CLIENT_SESSIONS_MAX => 10_000,
        SESSION_QUEUE_MAX => 1_000,
        LONG_QUEUE_MAX => 100_000,
        QUEUED_MAX => 1_000_000,
        SESSION_EVENTS_MAX => 2_048,
        FIRST_EVENTS => 256,
        LISTED_PER_QUEUED => 32,
        SESSION_QUEUE_BYTES_MAX => 16 << 20,
        QUEUED_BYTES_MAX => 64 << 20,
        MqttLimit::RetainedMessages.default_value() => 1_000_000,
        MqttLimit::RetainedBytes.default_value() => 1 << 30,
        MqttLimit::Subscriptions.default_value() => 1_000_000,
        MqttLimit::SessionSubscriptions.default_value() => 10_000,
        legacy::mqtt_limit(MqttLimit::RetainedMessages) => Some(20_000),
        legacy::mqtt_limit(MqttLimit::RetainedBytes) => Some(64 << 20),
        legacy::mqtt_limit(MqttLimit::SessionSubscriptions) => Some(100),
        mqtt::MAX_TOPIC_BYTES => 4_096,
        mqtt::MAX_NAME_LEVELS => 128,
        mqtt::MAX_FILTER_LEVELS => 16,
        mqtt::MAX_WILDCARDS => 8,
        mqtt::MAX_GROUP_BYTES => 128,
        mqtt::LOOKUP_BUDGET => 10_000,
    }
}
