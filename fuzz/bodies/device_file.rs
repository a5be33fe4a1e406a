//! Fuzzes the parser for the CSV, xlsx and JSON files from which devices are imported. The parser
//! must never panic, and its error message must be one short line. Every parsed device must survive
//! a JSON round trip unchanged.

use std::collections::BTreeSet;

use device_file::lorawan_server::Tables;
use device_file::{FileError, ParsedFile, ReadOptions, gateways};

/// The maximum length of an error message in bytes. A message should be short enough to read in a
/// terminal.
const MESSAGE_LEN_MAX: usize = 1_000;

/// Runs the fuzz target on one input.
pub fn run(bytes: &[u8]) {
    backup_folder(bytes);
    if let Err(error) = gateways::read(bytes, ReadOptions::default()) {
        refused(&error);
    }
    let reading = match ParsedFile::of(bytes, ReadOptions::default()) {
        Ok(reading) => reading,
        Err(error) => return refused(&error),
    };
    assert!(!reading.rows.is_empty());
    let mut euis = BTreeSet::new();
    let mut above = 0;
    for row in &reading.rows {
        assert!(row.line >= above.max(1), "line {} after {above}", row.line);
        above = row.line;
        let device = match &row.device {
            Ok(device) => device,
            Err(why) => {
                assert!(!why.is_empty());
                continue;
            }
        };
        let eui = &device.device.dev_eui;
        let digits = eui.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        assert!(eui.len() == 16 && digits, "{eui:?}");
        assert!(euis.insert(eui.clone()), "{eui} twice");
        let written = serde_json::to_vec(device).expect("plain values");
        let again =
            ParsedFile::of(&written, ReadOptions::default()).expect("what was read can be written");
        let again = again.rows.first().and_then(|row| row.device.as_ref().ok());
        assert_eq!(again, Some(device), "{}", String::from_utf8_lossy(&written));
    }
}

/// Reads a JSON object as the folder of lorawan-server, with one field for each file.
fn backup_folder(bytes: &[u8]) {
    let mut tables = Tables::default();
    if let Err(error) = tables.add("nodes", bytes) {
        assert!(error.to_string().len() < MESSAGE_LEN_MAX);
    }
    let files: serde_json::Value = serde_json::from_slice(bytes).unwrap_or_default();
    let added = Tables::names().try_for_each(|it| tables.add(it, files[it].to_string().as_bytes()));
    let Ok(backup) = added.and_then(|()| tables.convert(1)) else { return };
    let (mut euis, mut addresses) = (BTreeSet::new(), BTreeSet::new());
    for device in &backup.devices {
        assert!(backup.profiles.contains_key(&device.profile));
        assert!(euis.insert(&device.import.device.dev_eui));
        if let Some(session) = &device.import.session {
            assert!(addresses.insert(&session.dev_addr) && session.n_f_cnt_down > 1);
        }
    }
}

fn refused(error: &FileError) {
    let message = error.to_string();
    assert!(message.len() < MESSAGE_LEN_MAX, "{} bytes of message", message.len());
    assert!(!message.contains(char::is_control), "more than one line: {message:?}");
}

/// Hand-written sample files for the device importer. Some of the sample files use the formats of
/// other programs, and some contain malicious data.
#[rustfmt::skip]
const FILES: &[(&str, &[u8])] = &[
    ("plain", b"dev_eui,join_eui,app_key,name\n70b3d57ed0001234,0000000000000000,\
       00112233445566778899aabbccddeeff,room 5\n"),
    ("semicolons", b"sep=;\r\nName;Device EUI;AppKey\r\n\"room; 5\";70-B3-D5-7E-D0-00-12-34;\r\n"),
    ("tabs", b"DevEUI\tName\r70b3d57ed0001234\t\"a \"\"b\"\"\"\r"),
    ("latin", b"DevEUI,Name\n70b3d57ed0001234,B\xFCro\n"),
    ("mark", b"\xEF\xBB\xBFDevEUI,Name\n70b3d57ed0001234,a\n"),
    ("wide", b"\xFF\xFEE\0U\0I\0\n\x007\x000\0b\x003\0d\x005\x007\0e\0d\x000\x000\x000\
       \x001\x002\x003\x004\0"),
    ("wide_cut", b"\xFE\xFF\0E\0U\0I\0\n\xD8"),
    ("number", b"DevEUI\n7.0B3D5E+15\n"),
    ("array", b"DevEUI;AppKey\n{ 0x34, 0x12, 0x00, 0xD0, 0x7E, 0xD5, 0xB3, 0x70 };\n"),
    ("formula", b"DevEUI,Name\n=\"70b3d57ed0001234\",=cmd|' /C calc'!A0\n"),
    ("zero_byte", b"DevEUI,Name\n70b3d57ed0001234,a\0b\n"),
    ("zip", b"PK\x03\x04\x14\0\0\0"),
    ("open_quote", b"DevEUI,Name\n70b3d57ed0001234,\"a\n"),
    ("many_values", b"DevEUI,Name\n70b3d57ed0001234,a,b,c,,,\n"),
    ("tags", b"DevEUI,tag.floor,TAG:x,variables.y\n70b3d57ed0001234,2,,3\n"),
    ("activation", b"DevEUI,DevAddr,NwkSKey,AppSKey,last_f_cnt_up,rx1_delay\n70b3d57ed0001234,\
       01020304,00112233445566778899aabbccddeeff,,4294967295,RX_DELAY_5\n"),
    ("own", br#"[{"device":{"devEui":"70b3d57ed0001234","tags":{"a":"b"}},"deviceKeys":{"nwkKey":
       "00"},"session":{"devAddr":"01020304"},"queue":[{"fPort":1,"object":{"a":[1]}}]}]"#),
    ("stream", br#"{"ids":{"dev_eui":"70b3d57ed0001234"},"root_keys":{"app_key":{"key":
       "00112233445566778899aabbccddeeff"}}}
       {"ids":{"dev_eui":"70b3d57ed0001235"},"session":{"keys":{}}}"#),
    ("list", br#"{"totalCount":1,"result":[{"devEui":"70b3d57ed0001234","name":"\u0000"}]}"#),
    ("of_old", br#"{"dev_id":"a","lorawan_device":{"dev_eui":"70b3d57ed0001234","f_cnt_up":7}}"#),
    ("cut_off", br#"[{"dev_eui":"70b3d57ed0001234"},{"a":"\"#),
    ("brackets", b"[[[[}{]]]]"),
    ("nothing", b""),
];

/// Returns each entry of `FILES` as a file for the fuzzer's corpus: a file name and the file's
/// bytes.
pub fn files() -> impl Iterator<Item = (String, Vec<u8>)> {
    FILES.iter().map(|(name, bytes)| (format!("hand_{name}"), bytes.to_vec()))
}
