//! Tests `tern device import`: a dry run writes nothing, a file with an error is refused as a
//! whole, and a second import of the same file changes nothing.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tests::process::Tern;

const KEY: &str = "00112233445566778899aabbccddeeff";

struct Office {
    tern: Tern,
}

impl Office {
    fn open() -> Self {
        let binary = env!("CARGO_BIN_EXE_tern-under-test").as_ref();
        let tern = Tern::start(binary, "EU868", &[]);
        tern.ok(&["application", "add", "office"]);
        tern.ok(&["profile", "add", "sensor"]);
        Self { tern }
    }

    fn file(&self, name: &str, bytes: impl AsRef<[u8]>) -> PathBuf {
        let path = self.tern.data().join(name);
        std::fs::write(&path, bytes).unwrap();
        path
    }

    /// Runs `tern device import`. Returns a tuple of a success flag, the command's stdout and its
    /// stderr.
    fn import(&self, path: &Path, options: &[&str]) -> (bool, String, String) {
        let path = path.to_str().unwrap();
        let output = self.tern.run(&[&["device", "import", path][..], options].concat());
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        (output.status.success(), text(&output.stdout), text(&output.stderr))
    }

    fn count(&self) -> u64 {
        self.tern.json(&["device", "list"])["totalCount"].as_u64().unwrap()
    }
}

#[test]
fn a_list_of_keys_is_looked_at_then_written_whole() {
    let office = Office::open();
    office.tern.ok(&["device", "add", "70b3d57ed0000001", "--name", "hall"]);
    let good = format!(
        "Name;DevEUI;AppKey;Colour\r\nkitchen;70B3D57ED0000001;{KEY};red\r\n\
         cellar;70B3D57ED0000002;{KEY};\r\n"
    );
    let bad = office.file("bad.csv", format!("{good}loft;7.0B3D5E+15;{KEY};\r\n"));
    let (done, text, error) = office.import(&bad, &[]);
    assert!(!done && office.count() == 1, "{text}{error}");
    assert!(text.contains("line 4  -  DevEUI: a spreadsheet has turned it into"), "{text}");
    assert!(text.contains("line 2  70b3d57ed0000001  name `hall` -> `kitchen`, keys"), "{text}");
    assert!(text.contains("not used: Colour"), "{text}");
    assert!(error.contains("1 of 3 devices cannot be taken; nothing was written"), "{error}");

    let good = office.file("good.csv", good);
    let (done, text, _) = office.import(&good, &["--dry-run"]);
    assert!(done && text.contains("would register 1 and change 1"), "{text}");
    assert_eq!(office.count(), 1);
    let (done, text, _) = office.import(&good, &["--new-only"]);
    assert!(done && text.contains("1 imported, 0 failed"), "{text}");
    let kept = office.tern.json(&["device", "get", "70b3d57ed0000001"]);
    assert_eq!(kept["device"]["name"], "hall");
    let (done, text, _) = office.import(&bad, &["--keep-going"]);
    assert!(!done && text.contains("1 imported, 1 failed"), "{text}");
    let keys = office.tern.json(&["device", "keys", "70b3d57ed0000001"]);
    assert_eq!(keys["deviceKeys"]["nwkKey"], KEY);
    let again = office.import(&good, &["--json"]).1;
    let again: Value = serde_json::from_str(&again).unwrap();
    assert_eq!((&again["imported"], &again["unchanged"]), (&json!(0), &json!(2)));
}

#[test]
fn a_file_saved_on_windows_is_read() {
    let office = Office::open();
    let device = |eui: &str| {
        json!([{"device": {"devEui": eui, "name": "Büro", "applicationId": "office",
            "deviceProfileId": "sensor"}, "deviceKeys": {"nwkKey": KEY}}])
        .to_string()
    };
    let mark = format!("\u{feff}{}", device("70b3d57ed0008002"));
    let wide = format!("\u{feff}{}", device("70b3d57ed0008003"));
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, bytes) in [("mark.json", mark.into_bytes()), ("wide.json", wide)] {
        let (done, text, error) = office.import(&office.file(name, bytes), &[]);
        assert!(done, "{name}: {text}{error}");
    }
    assert_eq!(office.tern.json(&["device", "get", "70b3d57ed0008003"])["device"]["name"], "Büro");
}

#[test]
fn thousands_go_in_by_pieces() {
    let office = Office::open();
    let rows: String =
        (0..3_000).map(|number| format!("70b3d57ed100{number:04x},{KEY}\n")).collect();
    let file = office.file("many.csv", format!("dev_eui,app_key\n{rows}"));
    let (done, text, error) = office.import(&file, &[]);
    assert!(done && text.starts_with("3000 imported, 0 failed"), "{text}{error}");
    assert_eq!(office.count(), 3_000);
}
