//! Compares every table, in every revision, with those of The Things Stack and of ChirpStack's
//! `lrwn`. Each difference is named here with its reason, and each named difference must exist.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::tests::{channels, load, names};
use crate::*;

const BANDS: [&str; 14] = [
    "EU_863_870",
    "US_902_928",
    "AU_915_928",
    "AS_923",
    "AS_923_2",
    "AS_923_3",
    "AS_923_4",
    "IN_865_867",
    "KR_920_923",
    "RU_864_870",
    "EU_433",
    "CN_779_787",
    "CN_470_510",
    "ISM_2400",
];

const REVISIONS: [(&str, Revision); 8] = [
    ("RP001_V1_0_2", Revision::V1_0_2A),
    ("RP001_V1_0_2_REV_B", Revision::V1_0_2B),
    ("RP001_V1_1_REV_A", Revision::V1_1A),
    ("RP001_V1_0_3_REV_A", Revision::V1_0_3A),
    ("RP001_V1_1_REV_B", Revision::V1_0_3A),
    ("RP002_V1_0_0", Revision::Rp002V1_0_0),
    ("RP002_V1_0_3", Revision::Rp002V1_0_1),
    ("RP002_V1_0_4", Revision::Rp002V1_0_1),
];

/// The differences from The Things Stack, as `REGION field`, each group with its reason.
const FROM_TTS: &[(&[&str], &str)] = &[
    (
        &["US915 power steps 1_0_3", "AU915 power steps 1_0_3"],
        "TXPower 15 means `keep` from 1.0.4 on",
    ),
    (&["AU915 data rates 1_0_3"], "they have a dwell time there, but no payload sizes for it"),
    (&["CN779 channels"], "the other three are optional join channels; lrwn has three, too"),
    (&["ISM2400 data rates"], "a MACPayload of 248, as in lrwn"),
    (&["ISM2400 ADR"], "DR0 would switch ADR off; all eight data rates have one bandwidth"),
    (&["IN865 ping slot", "EU433 ping slot"], "the frequency of RX2, as in lrwn"),
    (
        &[
            "AS923 sub-bands",
            "AS923_2 sub-bands",
            "AS923_3 sub-bands",
            "AS923_4 sub-bands",
            "KR920 sub-bands",
            "EU433 sub-bands",
        ],
        "theirs end before channels of their own frequency plans, or at a channel's centre",
    ),
    (&["IN865 sub-bands"], "India allows 30 dBm, as their table says for devices"),
];

/// The differences from `lrwn`.
const FROM_LRWN: &[(&[&str], &str)] = &[
    (&["CN470 data rates"], "lrwn has the data rates of RP002 with the channels of RP001"),
    (
        &["AS923 RX1", "AS923_2 RX1", "AS923_3 RX1", "AS923_4 RX1", "IN865 RX1"],
        "lrwn ends at DR5, as RP001",
    ),
    (&["KR920 RX1"], "lrwn has values for the reserved offsets 6 and 7"),
];

/// Tern knows the data rates of LR-FHSS in all revisions. Older devices do not use them.
fn rates(region: &Region) -> impl Iterator<Item = (u8, &DataRate)> {
    let all = (0..16).filter_map(|dr| Some((dr, region.data_rate(dr)?)));
    all.filter(|(_, rate)| !matches!(rate.modulation, Modulation::LrFhss { .. }))
}

fn rx1(region: &Region, dr: u8, dwell_time: bool) -> Value {
    (0..8).map_while(|offset| region.rx1_dr(dr, offset, dwell_time)).collect()
}

fn frequencies(channels: &Value) -> Value {
    channels.as_array().unwrap().iter().map(|one| json!([one[0], one[1]])).collect()
}

fn steps(region: &Region) -> Vec<i16> {
    region.tx_power_steps_db.iter().map(|step| -i16::from(*step)).collect()
}

fn named(groups: &[(&[&str], &str)]) -> BTreeSet<String> {
    groups.iter().flat_map(|(names, _)| names.iter().map(ToString::to_string)).collect()
}

fn equal_to_tts(region: &Region, tts: &Value) -> [(&'static str, bool); 10] {
    let theirs = tts["dr[mod,maxM(no dwell),maxM(dwell)]"].as_object().unwrap();
    let count = theirs.values().filter(|rate| !rate[0].as_str().unwrap().starts_with("LRFHSS"));
    let has_rate = |(dr, rate): (u8, &DataRate)| {
        let [free, dwell] = rate.max_mac_payload;
        let dwell =
            if region.tx_param_setup { json!(dwell) } else { theirs[&dr.to_string()][2].clone() };
        theirs[&dr.to_string()] == json!([names(rate.modulation)[0], free, dwell])
    };
    let has_rx1 = |(dr, _)| {
        [false, true].map(|dwell| &tts["rx1_dr"][format!("{dr}/dwell={dwell}")])
            == [&rx1(region, dr, false), &rx1(region, dr, true)]
    };
    let band = |one: &SubBand| {
        let duty_cycle = f64::from(one.duty_cycle_permille) / 1e3;
        [one.from_hz.into(), one.to_hz.into(), duty_cycle, f64::from(one.max_eirp_cdbm) / 1e2]
    };
    let their_band = |one: &Value| {
        ["MinFrequency", "MaxFrequency", "DutyCycle", "MaxEIRP"]
            .map(|key| one[key].as_f64().unwrap())
    };
    let their_bands = tts["subbands"].as_array().unwrap().iter().map(their_band);
    let eirp_dbm = tts["default_max_eirp"].as_f64().unwrap().floor();
    let uplink = channels(region.uplink_channels());
    [
        ("data rates", count.count() == rates(region).count() && rates(region).all(has_rate)),
        ("RX1", rates(region).filter(|(_, rate)| rate.up).all(has_rx1)),
        ("channels", frequencies(&tts["uplink_channels"]) == frequencies(&uplink)),
        ("RX2", tts["rx2"] == json!([region.rx2_frequency_hz, region.rx2_dr])),
        ("power steps", tts["tx_offset"] == json!(steps(region))),
        ("EIRP", eirp_dbm == f64::from(region.max_eirp_dbm)),
        ("ADR", tts["max_adr_dr"] == region.adr_max_dr),
        ("TxParamSetup", tts["tx_param_setup_req"] == region.tx_param_setup),
        ("ping slot", tts["pingslot"] == json!(region.class_b.ping_slot_hz)),
        ("sub-bands", region.sub_bands.iter().map(band).eq(their_bands)),
    ]
}

#[test]
fn all_revisions_equal_those_of_the_things_stack() {
    let (all, mut found, mut compared) = (load("regions_tts.json"), BTreeSet::new(), 0);
    for (newest, band) in REGIONS.into_iter().zip(BANDS) {
        for (name, revision) in REVISIONS {
            let Some(tts) = all.get(format!("{band}/{name}")) else { continue };
            compared += 1;
            for (field, is_equal) in equal_to_tts(newest.in_revision(revision), tts) {
                let is_dwell_time = (newest.name, field) == ("AU915", "data rates");
                let is_1_0_3 =
                    revision == Revision::V1_0_3A && (field == "power steps" || is_dwell_time);
                let suffix = if is_1_0_3 { " 1_0_3" } else { "" };
                found.extend((!is_equal).then(|| format!("{} {field}{suffix}", newest.name)));
            }
        }
    }
    assert_eq!(found, named(FROM_TTS));
    assert!(compared > 80, "{compared}");
}

#[test]
fn the_newest_tables_equal_those_of_lrwn() {
    let (all, mut found) = (load("regions_lrwn.json"), BTreeSet::new());
    for region in REGIONS {
        let lrwn = &all[region.name];
        let has_rate = |(dr, rate): (u8, &DataRate)| {
            let theirs = &lrwn["dr[mod,[M,N],[M,N]repeater]"][dr.to_string()];
            theirs[0] == names(rate.modulation)[1] && theirs[1][0] == rate.max_mac_payload[0]
        };
        let has_rx1 = |(dr, _): (u8, _)| lrwn["rx1_dr"][dr.to_string()] == rx1(region, dr, false);
        let rx1_hz = region.uplink_channels().map(|one| region.rx1_frequency(one.frequency_hz));
        let known = lrwn["tx_power_offsets"].as_array().unwrap().len();
        let rx2 = json!([lrwn["defaults"]["rx2_frequency"], lrwn["defaults"]["rx2_dr"]]);
        for (field, is_equal) in [
            ("data rates", rates(region).all(has_rate)),
            ("RX1", rates(region).filter(|(_, rate)| rate.up).all(has_rx1)),
            (
                "channels",
                frequencies(&lrwn["uplink_channels"])
                    == frequencies(&channels(region.uplink_channels())),
            ),
            ("RX1 frequencies", lrwn["rx1_freqs"] == rx1_hz.collect::<Value>()),
            ("RX2", rx2 == json!([region.rx2_frequency_hz, region.rx2_dr])),
            ("power steps", lrwn["tx_power_offsets"] == json!(steps(region).get(..known))),
        ] {
            found.extend((!is_equal).then(|| format!("{} {field}", region.name)));
        }
    }
    assert_eq!(found, named(FROM_LRWN));
}

#[test]
fn every_table_can_answer_on_each_channel_and_in_rx2() {
    for region in REGIONS.into_iter().chain(EARLIER_TABLES.map(|(table, _)| table)) {
        assert!(region.allows_downlink(region.rx2_frequency_hz, region.rx2_dr), "{}", region.name);
        for Channel { frequency_hz, min_dr, .. } in region.uplink_channels() {
            let (hz, dr) = (region.rx1_frequency(frequency_hz), region.rx1_dr(min_dr, 0, false));
            assert!(region.allows_downlink(hz.unwrap(), dr.unwrap()), "{}", region.name);
        }
    }
}
