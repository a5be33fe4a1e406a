//! Tests for the device import. The test inputs imitate real files from network servers, scripts,
//! device manufacturers and spreadsheets. Some test inputs are malicious.

use api::wire::{DeviceKeys, DeviceToImport, ImportedSession};
use serde_json::json;

use super::export;
use super::file::{FileError, ParsedFile, ROWS_MAX, ReadOptions};

const EUI: &str = "70b3d57ed0001234";
const KEY: &str = "00112233445566778899aabbccddeeff";

fn read(text: impl AsRef<[u8]>) -> ParsedFile {
    ParsedFile::of(text.as_ref(), ReadOptions::default()).unwrap()
}

fn read_with(text: impl AsRef<[u8]>, columns: &[&str]) -> Result<ParsedFile, FileError> {
    let columns = columns.iter().map(|choice| choice.parse().unwrap()).collect();
    ParsedFile::of(text.as_ref(), ReadOptions { columns, ..ReadOptions::default() })
}

/// Returns why a file, or else its first row, is refused.
fn refusal(text: impl AsRef<[u8]>, columns: &[&str]) -> String {
    match read_with(text, columns) {
        Ok(mut reading) => reading.rows.remove(0).device.unwrap_err(),
        Err(error) => error.to_string(),
    }
}

fn first(reading: &ParsedFile) -> &DeviceToImport {
    reading.rows[0].device.as_ref().unwrap()
}

/// Returns the DevEUI, the name and the key of the only device in a file.
fn only(text: impl AsRef<[u8]>) -> (String, Option<String>, String) {
    let mut reading = read(text);
    assert_eq!(reading.rows.len(), 1, "{:?}", reading.rows);
    let device = reading.rows.remove(0).device.unwrap();
    let key = device.device_keys.map(|keys| keys.nwk_key).unwrap_or_default();
    (device.device.dev_eui, device.device.name.or(device.device.default_name), key)
}

fn session(text: &str) -> ImportedSession {
    read(text).rows.remove(0).device.unwrap().session.expect("an activation")
}

#[test]
fn one_device_is_the_same_in_every_kind_of_file() {
    let wanted = (EUI.to_owned(), Some("room 5".to_owned()), KEY.to_owned());
    let upper = KEY.to_uppercase();
    let files = [
        format!("dev_eui,join_eui,app_key,name\n{EUI},0000000000000000,{KEY},room 5\n"),
        // In some countries, spreadsheets separate values by semicolons. This file has two extra
        // lines before the table: a `sep=;` line that declares the separator, and a title.
        format!("sep=;\r\nKeys;;\r\n\r\nName;Device EUI;AppKey\r\nroom 5;{EUI};{upper}\r\n"),
        format!("\"APP KEY\"\t\"DevEUI\"\t\"Name\"\r{upper}\t70-B3-D5-7E-D0-00-12-34\troom 5\r"),
        format!("DevEUI list\nlora_dev_eui;OTAA AppKey (hex);Name\n{EUI};{KEY};\"room\r\n5\"\n"),
        // A table of keys in the format that device manufacturers supply.
        format!("SN,Name,DevEUI,AppEUI,AppKey\n6468,room 5,=\"{EUI}\",n/a,{KEY}\n"),
        format!(
            "id;dev_eui;join_eui;name;lorawan_version;app_key;nwk_key\n\
                 x;{EUI};1111111111111111;room 5;MAC_V1_0_4;{KEY};{KEY}\n"
        ),
        json!({"ids": {"device_id": "x", "dev_eui": EUI, "application_ids": {"x": "a"}},
            "name": "room 5", "root_keys": {"app_key": {"key": upper}}})
        .to_string(),
        json!({"end_devices": [{"ids": {"dev_eui": EUI, "device_id": "room 5"},
            "root_keys": {"app_key": {"key": KEY}}}]})
        .to_string(),
        json!({"app_id": "a", "dev_id": "room 5",
            "lorawan_device": {"dev_eui": EUI, "app_eui": "", "app_key": KEY}})
        .to_string(),
        json!({"device": {"devEUI": EUI, "name": "room 5", "referenceAltitude": 0},
            "deviceKeys": {"nwkKey": KEY}, "createdAt": "2026-11-20T12:00:00Z"})
        .to_string(),
        json!([{"device": {"dev_eui": EUI, "name": "room 5"}, "device_keys": {"nwk_key": KEY}}])
            .to_string(),
        json!({"totalCount": 1, "result": [{"devEui": EUI, "name": "room 5", "appKey": KEY}]})
            .to_string(),
    ];
    for file in files {
        assert_eq!(only(&file), wanted, "{file}");
    }
}

#[test]
fn pages_of_a_response_may_follow_each_other() {
    let page = |last: u8| json!([{"devEui": format!("70b3d57ed00000{last:02x}"), "appKey": KEY}]);
    assert_eq!(read(format!("{}\n{}\n", page(1), page(2))).rows.len(), 2);
    let page = |last: u8| json!({ "totalCount": 2, "result": page(last) });
    assert_eq!(read(format!("{}{}", page(1), page(2))).rows.len(), 2);
}

#[test]
fn the_bytes_of_a_file_are_read_as_its_program_saved_them() {
    let text = format!("dev_eui,name\r\n{EUI},Büro\r\n");
    let wide = |unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect::<Vec<u8>>();
    let latin: Vec<u8> =
        text.chars().map(|letter| u8::try_from(u32::from(letter)).unwrap()).collect();
    let little = wide(u16::to_le_bytes);
    let files = [
        text.clone().into_bytes(),
        [b"\xEF\xBB\xBF", text.as_bytes()].concat(),
        [b"\xFF\xFE", &little[..]].concat(),
        [b"\xFE\xFF", &wide(u16::to_be_bytes)[..]].concat(),
        little,
        latin,
    ];
    for file in files {
        assert_eq!(only(&file).1.as_deref(), Some("Büro"), "{file:?}");
    }
    let named = |name: &[u8]| [format!("dev_eui,name\n{EUI},").as_bytes(), name].concat();
    assert_eq!(only(named(b"\x84Gr\xF6\xDFe\x93 \x80")).1.as_deref(), Some("„Größe“ €"));
    assert!(read(named(b"B\xFCro")).notes[0].contains("Windows-1252. If `Büro` looks wrong"));
    // Cyrillic in Windows-1251, a mixture with UTF-8, and the code page of DOS.
    for other in [&b"\xCA\xF3\xF5\xED\xFF"[..], b"B\xC3\xBCro S\xFCd", b"B\x81ro"] {
        let why = refusal(named(other), &[]);
        assert!(why.contains("save the text as UTF-8"), "{why}");
    }
}

#[test]
fn an_activation_comes_with_its_counters() {
    let stack = json!({"ids": {"dev_eui": EUI, "dev_addr": "01020304"},
        "session": {"dev_addr": "01020304", "last_f_cnt_up": 12, "last_n_f_cnt_down": 4,
            "last_a_f_cnt_down": 6,
            "keys": {"f_nwk_s_int_key": {"key": KEY}, "app_s_key": {"key": KEY}}},
        "mac_state": {"current_parameters": {"rx1_delay": "RX_DELAY_5",
            "rx2_data_rate_index": "DATA_RATE_3", "rx2_frequency": "869525000"}}});
    let seen = session(&stack.to_string());
    assert_eq!((seen.dev_addr.as_str(), seen.f_nwk_s_int_key.as_str()), ("01020304", KEY));
    assert_eq!((seen.f_cnt_up, seen.n_f_cnt_down, seen.rx1_delay), (13, 5, Some(5)));
    assert_eq!((seen.rx2_dr, seen.rx2_frequency), (Some(3), Some(869_525_000)));
    assert_eq!(seen.a_f_cnt_down, 7, "LoRaWAN 1.1 counts application data by itself");
    let table =
        format!("DevEUI,DevAddr,NwkSKey,AppSKey,FCntUp\n{EUI},01:02:03:04,{KEY},{KEY},12\n");
    assert_eq!((session(&table).f_cnt_up, session(&table).dev_addr.as_str()), (12, "01020304"));
    let own = json!({"device": {"devEui": EUI}, "session": {"devAddr": "01020304",
        "nwkSEncKey": KEY, "fCntUp": 8, "channels": "0-7"}, "queue": [{"fPort": 10}]});
    assert_eq!(
        (session(&own.to_string()).f_cnt_up, session(&own.to_string()).channels.as_str()),
        (8, "0-7")
    );
    // Some exported device lists include the last DevAddr of an OTAA device, without any session
    // keys.
    let mut joins = read(format!("DevEUI,AppKey,DevAddr\n{EUI},{KEY},01020304\n"));
    assert_eq!(joins.rows.remove(0).device.unwrap().session, None);
}

#[test]
fn each_doubtful_row_has_its_line_and_its_reason() {
    let text = format!(
        "dev_eui;app_key;name;colour\n7.0B3D5E+15;;a;red\n\n341200D07ED5B370;;b;\n{EUI};0011;c;\n\
         {EUI};{KEY};\"two\nlines\";\n{EUI};{KEY};other;\n{EUI};{KEY};\"two\nlines\";\n;{KEY};d;\n\
         70b3d57ed0001235;;e;;f\n0000000000000000;;;\n"
    );
    let reading = read(text);
    assert_eq!(reading.left_out.iter().collect::<Vec<_>>(), ["colour"]);
    assert_eq!(reading.notes, ["1 repeated rows are ignored"]);
    let reasons = [
        (2, "a spreadsheet has turned it into the number"),
        (4, "written backwards"),
        (5, "AppKey: 4 hexadecimal digits"),
        (6, ""),
        (8, "is already in line 6"),
        (11, "no DevEUI"),
        (12, "5 values under 4 columns"),
        (13, "zeros"),
    ];
    assert_eq!(reading.rows.len(), reasons.len(), "{:?}", reading.rows);
    for (row, (line, reason)) in reading.rows.iter().zip(reasons) {
        let why = row.device.as_ref().err().cloned().unwrap_or_default();
        assert_eq!(row.line, line, "{why}");
        assert!(why.contains(reason) && why.is_empty() == reason.is_empty(), "{line}: {why}");
    }
}

#[test]
fn two_keys_are_told_apart_or_left_to_the_profile() {
    let other = "ff".repeat(16);
    let keys = |version: &str, app: &str, nwk: &str| {
        let text =
            format!("deveui,version,lorawan_version,appkey,nwkkey\n{EUI},,{version},{app},{nwk}\n");
        read(text).rows.remove(0).device.map(|device| device.device_keys)
    };
    let made = |nwk_key: &str, app_key: &str| {
        let (nwk_key, app_key) = (nwk_key.to_owned(), app_key.to_owned());
        Ok(Some(DeviceKeys { nwk_key, app_key, ..DeviceKeys::default() }))
    };
    assert_eq!(keys("1.0.3", KEY, &other), made(KEY, ""));
    assert_eq!(keys("MAC_V1_1", KEY, &other), made(&other, KEY));
    assert_eq!(keys("", KEY, KEY), made(KEY, KEY));
    assert_eq!(keys("", &"00".repeat(16), KEY), made(KEY, ""));
    assert_eq!(keys("1.0.3", &"00".repeat(16), KEY), made(KEY, ""));
    assert_eq!(keys("", "", ""), Ok(None));
    assert_eq!(keys("", KEY, &other), made(&other, KEY));
}

#[test]
fn a_gen_app_key_is_read_beside_the_app_key() {
    let other = "ff".repeat(16);
    for (cell, wanted) in [(other.clone(), other.as_str()), ("00".repeat(16), "")] {
        let reading = read(format!("DevEUI,GenAppKey,AppKey\n{EUI},{cell},{KEY}\n"));
        let keys = first(&reading).device_keys.as_ref().unwrap();
        assert_eq!([&keys.nwk_key, &keys.gen_app_key], [KEY, wanted]);
    }
    assert!(refusal(format!("DevEUI,GenAppKey\n{EUI},{KEY}\n"), &[]).contains("AppKey beside"));
}

#[test]
fn a_session_of_1_1_shows_that_both_root_keys_count() {
    let [app, serving] = ["aa", "bb"].map(|byte| byte.repeat(16));
    let file = json!({"device": {"devEui": EUI}, "deviceKeys": {"nwkKey": KEY, "appKey": app},
        "deviceActivation": {"devAddr": "01020304", "fNwkSIntKey": KEY, "sNwkSIntKey": serving}});
    let reading = read(file.to_string());
    let keys = first(&reading).device_keys.as_ref().unwrap();
    assert_eq!([&keys.nwk_key, &keys.app_key], [KEY, &app]);
}

#[test]
fn objects_stand_alone_in_a_list_or_below_each_other() {
    for (text, lines) in [
        ("{\"a\":1}", &[1][..]),
        ("[{},{}]", &[1, 1]),
        ("{}\n\n{}\n{}", &[1, 3, 4]),
        ("{\"devices\":\n[{},\n{\"b\":[]}]}\n{}", &[2, 3, 4]),
    ] {
        let seen: Vec<usize> = read(text).rows.iter().map(|row| row.line).collect();
        assert_eq!(seen, lines, "{text}");
    }
}

#[test]
fn a_misspelt_counter_of_an_activation_is_not_lost() {
    let text = json!({"device": {"devEui": EUI}, "session": {"devAddr": "01020304", "fCntUpp": 8}});
    let why = read(text.to_string()).rows.remove(0).device.unwrap_err();
    assert!(why.contains("fCntUpp"), "{why}");
}

#[test]
fn hostile_files_are_refused_or_stay_text() {
    let formula = only(format!("dev_eui,name\n{EUI},=cmd|' /C calc'!A0\n"));
    assert_eq!(formula.1.as_deref(), Some("=cmd|' /C calc'!A0"));
    let error = |bytes: &[u8]| ParsedFile::of(bytes, ReadOptions::default()).unwrap_err();
    let long = [b"dev_eui,name\n".to_vec(), vec![b'x'; 1 << 20]].concat();
    assert!(matches!(error(&long), FileError::LongRow { line: 2, .. }));
    let quote = [b"dev_eui,name\n1,\"".to_vec(), vec![b'\n'; 1 << 20]].concat();
    assert!(matches!(error(&quote), FileError::LongRow { quoted: true, .. }));
    assert!(matches!(error(b"dev_eui\n70b3\0d57e"), FileError::Binary { at: 12 }));
    assert!(matches!(error(b"PK\x03\x04.."), FileError::Workbook { .. }));
    assert_eq!(error(b"\xD0\xCF\x11\xE0.."), FileError::Spreadsheet);
    assert_eq!(error(b"\xEF\xBB\xBF \r\n"), FileError::Empty);
    assert_eq!(error(b"dev_eui\n"), FileError::Empty);
    assert_eq!(error(b"[]"), FileError::Empty);
    assert!(matches!(error(b"a,b\n1,2\n"), FileError::NoColumns { .. }));
    assert!(matches!(error(b"deveui,dev_eui\n1,2\n"), FileError::TwoColumns { .. }));
    assert_eq!(error(b"[{\"dev_eui\": 1},\n{\"a\": "), FileError::OpenObject { line: 2 });
    assert_eq!(error(b"[{}]\n[{},\n{},\n"), FileError::OpenList { line: 2 });
    assert_eq!(error(b"{}\nx"), FileError::NotJson { line: 2 });
    let deep = format!("{{\"a\":{}1{}}}", "[".repeat(100_000), "]".repeat(100_000));
    assert!(read(deep).rows[0].device.is_err());
}

#[test]
fn of_two_columns_for_one_field_none_is_dropped_in_silence() {
    let table = format!("dev_eui,Description,Notes\n{EUI},by the door,tested\n");
    let object = json!({"dev_eui": EUI, "Description": "by the door", "Notes": "tested"});
    for file in [table, object.to_string()] {
        let reading = read(&file);
        assert_eq!(first(&reading).device.description.as_deref(), Some("by the door"));
        assert_eq!(
            reading.notes,
            ["`Notes` is not used, because `Description` is the Description"]
        );
    }
    let other = "ff".repeat(16);
    let table = format!("dev_eui,app_key,Key\n{EUI},{KEY},{other}\n");
    let object = json!({"dev_eui": EUI, "app_key": KEY, "Key": other});
    for file in [table, object.to_string()] {
        assert!(refusal(&file, &[]).contains("are both the AppKey"), "{file}");
        for choice in ["Key=none", "app_key=app_key"] {
            let reading = read_with(&file, &[choice]).unwrap();
            assert_eq!(first(&reading).device_keys.as_ref().unwrap().nwk_key, KEY);
        }
    }
    assert!(refusal("dev_eui,f_cnt_up,last_f_cnt_up\n", &[]).contains("are both the FCntUp"));
}

#[test]
fn the_user_says_what_a_column_holds() {
    let file = format!("Unit,Secret,Floor\n{EUI},{KEY},2\n");
    assert!(refusal(&file, &[]).contains("--column NAME=dev_eui"));
    let partly = read_with(&file, &["unit=dev_eui"]).unwrap();
    assert!(partly.has_keys && first(&partly).device_keys.is_none());
    let reading = read_with(&file, &["Unit=DevEUI", "Secret=app_key", "Floor=tag.floor"]).unwrap();
    assert_eq!(first(&reading).device_keys.as_ref().unwrap().nwk_key, KEY);
    assert_eq!(first(&reading).device.tags["floor"], "2");
    assert!(refusal(&file, &["Unit=dev_eui", "Secert=app_key"]).contains("no column `Secert`"));
    assert!("Secret=password".parse::<super::ColumnChoice>().is_err());
}

#[test]
fn placeholders_and_serial_numbers_are_no_new_values() {
    let reading = read(format!("SN,DevEUI,AppEUI\n6468,{EUI},0000000000000000\n"));
    let device = &first(&reading).device;
    assert_eq!((&device.name, &device.join_eui), (&None, &None));
    assert_eq!(device.default_name.as_deref(), Some("6468"));
    let reading = read(json!({"device": {"devEui": EUI, "description": ""}}).to_string());
    assert_eq!(first(&reading).device.description, None);
}

#[test]
fn an_eui_that_was_a_number_is_not_taken_on_trust() {
    assert!(refusal(r#"{"dev_eui": 1234567890123456}"#, &[]).contains("into the number"));
    assert!(read("dev_eui\n1234567890123450\n").notes[0].contains("as if a spreadsheet"));
    assert!(read("dev_eui\n1234567890123450\n1234567890123451\n").notes.is_empty());
}

#[test]
fn too_many_devices_are_refused_by_their_count() {
    let file = format!("dev_eui\n{}", "1\n".repeat(ROWS_MAX + 1));
    let mut reading: ParsedFile = ParsedFile::new(ReadOptions::default());
    let refusal = FileError::ManyRows { rows_max: ROWS_MAX };
    assert_eq!(super::table::read_csv(&file, &mut reading), Err(refusal));
    assert!(reading.rows.is_empty(), "no memory was spent on them");
}

#[test]
fn an_export_is_read_as_it_was_and_holds_no_formula() {
    let other = "12".repeat(16);
    for text in ["=1+1", "+49 30", "-5", "@home", "'=x", "'tis", "a;=b", "a \"b\", c", "東京"] {
        let one: DeviceToImport = serde_json::from_value(json!({
            "device": {"devEui": "1234567890123e45", "joinEui": EUI, "name": text,
                "description": format!("{text}\nmore"), "applicationId": text,
                "deviceProfileId": "p", "isDisabled": true, "skipFcntCheck": false,
                "tags": {"a.b, c": text, "key": "1"}, "variables": {"v": text}},
            "deviceKeys": {"nwkKey": KEY, "appKey": other, "genAppKey": "34".repeat(16)},
            "session": {"devAddr": "26011e03", "macVersion": "LORAWAN_1_0_3", "appSKey": other,
                "nwkSEncKey": KEY, "sNwkSIntKey": KEY, "fNwkSIntKey": KEY, "fCntUp": 8,
                "nFCntDown": 5, "aFCntDown": 4, "rx1Delay": 5, "rx1DrOffset": 1, "rx2Dr": 8,
                "rx2Frequency": 923_300_000, "channels": "8-15+65", "dr": 3, "txPower": 2,
                "nbTrans": 1, "abp": false},
            "region": "US915"}))
        .unwrap();
        let file = export::csv(std::slice::from_ref(&one), true, true).unwrap();
        let reading = read(&file);
        assert_eq!(first(&reading), &one, "{file}");
        assert!(reading.left_out.is_empty() && reading.notes.is_empty(), "{reading:?}");
        let mut records = super::csv::CsvRecords::new(&file, ',');
        while let Some(row) = records.next().unwrap() {
            assert!(
                !row.values.iter().any(|cell| cell.starts_with(['=', '+', '-', '@'])),
                "{file}"
            );
        }
        assert!(file.contains("12-34-56-78-90-12-3e-45") && file.contains("26-01-1e-03"), "{file}");
    }
}

#[test]
fn a_table_that_ends_within_its_last_row_is_refused() {
    let cut = "dev_eui,name,app_key\n70b3d57ed0000001,one,\n70b3d57ed0000002,tw";
    let read = |text: &str| ParsedFile::of(text.as_bytes(), ReadOptions::default()).map(drop);
    assert_eq!(read(cut), Err(FileError::OpenRow { line: 3 }));
    assert_eq!(read(&format!("{cut}\n")), Ok(()));
}
