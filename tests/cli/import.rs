//! Tests `tern device import`: a dry run writes nothing, a file with an error is refused as a
//! whole, and a second import of the same file changes nothing. Also tests `tern device export`.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tests::process::Tern;

const KEY: &str = "00112233445566778899aabbccddeeff";

struct Fixture {
    tern: Tern,
}

impl Fixture {
    fn empty() -> Self {
        Self { tern: Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]) }
    }

    fn open() -> Self {
        let Self { tern } = Self::empty();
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
    let fixture = Fixture::open();
    fixture.tern.ok(&["device", "add", "70b3d57ed0000001", "--name", "hall"]);
    let good = format!(
        "Name;DevEUI;AppKey;Colour\r\nkitchen;70B3D57ED0000001;{KEY};red\r\n\
         cellar;70B3D57ED0000002;{KEY};\r\n"
    );
    let bad = fixture.file("bad.csv", format!("{good}loft;7.0B3D5E+15;{KEY};\r\n"));
    let (done, text, error) = fixture.import(&bad, &[]);
    assert!(!done && fixture.count() == 1, "{text}{error}");
    assert!(text.contains("line 4  -  DevEUI: a spreadsheet has turned it into"), "{text}");
    assert!(text.contains("line 2  70b3d57ed0000001  name `hall` -> `kitchen`, keys"), "{text}");
    assert!(text.contains("not used: Colour"), "{text}");
    assert!(error.contains("1 of 3 devices cannot be taken; nothing was written"), "{error}");

    let good = fixture.file("good.csv", good);
    let (done, text, _) = fixture.import(&good, &["--dry-run"]);
    assert!(done && text.contains("would register 1 and change 1"), "{text}");
    assert_eq!(fixture.count(), 1);
    let (done, text, _) = fixture.import(&good, &["--new-only"]);
    assert!(done && text.contains("1 imported, 0 failed"), "{text}");
    let kept = fixture.tern.json(&["device", "get", "70b3d57ed0000001"]);
    assert_eq!(kept["device"]["name"], "hall");
    let (done, text, _) = fixture.import(&bad, &["--keep-going"]);
    assert!(!done && text.contains("1 imported, 1 failed"), "{text}");
    let keys = fixture.tern.json(&["device", "keys", "70b3d57ed0000001"]);
    assert_eq!(keys["deviceKeys"]["nwkKey"], KEY);
    let again = fixture.import(&good, &["--json"]).1;
    let again: Value = serde_json::from_str(&again).unwrap();
    assert_eq!((&again["imported"], &again["unchanged"]), (&json!(0), &json!(2)));
}

#[test]
fn a_file_saved_on_windows_is_read() {
    let fixture = Fixture::open();
    let device = |eui: &str| {
        json!([{"device": {"devEui": eui, "name": "Büro", "applicationId": "office",
            "deviceProfileId": "sensor"}, "deviceKeys": {"nwkKey": KEY}}])
        .to_string()
    };
    let mark = format!("\u{feff}{}", device("70b3d57ed0008002"));
    let wide = format!("\u{feff}{}", device("70b3d57ed0008003"));
    let wide: Vec<u8> = wide.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (name, bytes) in [("mark.json", mark.into_bytes()), ("wide.json", wide)] {
        let (done, text, error) = fixture.import(&fixture.file(name, bytes), &[]);
        assert!(done, "{name}: {text}{error}");
    }
    assert_eq!(fixture.tern.json(&["device", "get", "70b3d57ed0008003"])["device"]["name"], "Büro");
}

#[test]
fn thousands_go_in_by_pieces() {
    let fixture = Fixture::open();
    let rows: String =
        (0..3_000).map(|number| format!("70b3d57ed100{number:04x},{KEY}\n")).collect();
    let file = fixture.file("many.csv", format!("dev_eui,app_key\n{rows}"));
    let (done, text, error) = fixture.import(&file, &[]);
    assert!(done && text.starts_with("3000 imported, 0 failed"), "{text}{error}");
    assert_eq!(fixture.count(), 3_000);
    let exported = fixture.tern.ok(&["device", "export"]);
    let euis = exported.lines().skip(1).map(|line| line.split(',').next());
    assert!(euis.eq(rows.lines().map(|line| line.split(',').next())));
}

#[test]
fn a_key_sheet_imported_again_takes_nothing_back() {
    let fixture = Fixture::open();
    let eui = "70b3d57ed0000001";
    let sheet =
        format!("SN,DevEUI,AppKey,DevAddr,NwkSKey,AppSKey\n17,{eui},{KEY},0a0b0c0d,{KEY},{KEY}");
    let sheet = fixture.file("sheet.csv", sheet);
    assert!(fixture.import(&sheet, &[]).0);
    let other = "ab".repeat(16);
    fixture.tern.ok(&["device", "update", "17", "--rename", "hall"]);
    fixture.tern.ok(&["device", "keys", eui, "--app-key", &other]);
    let activate = ["device", "activate", eui, "--nwk-s-key", &other, "--app-s-key", &other];
    fixture.tern.ok(&activate);
    let activation =
        || fixture.tern.json(&["device", "activation", "hall"])["deviceActivation"].take();
    let live = activation();
    let (done, text, _) = fixture.import(&sheet, &[]);
    assert_eq!(activation(), live, "{text}");
    assert!(
        done && text.contains("kept its keys (--replace-keys takes the file's), session"),
        "{text}"
    );
    fixture.tern.ok(&activate);
    assert_eq!(activation(), live, "the same command draws no other address");
    assert!(fixture.import(&sheet, &["--replace-session"]).0);
    assert_eq!(activation()["devAddr"], "0a0b0c0d");
    assert_eq!(fixture.tern.json(&["device", "keys", eui])["deviceKeys"]["nwkKey"], other);
}

#[test]
fn foreign_names_plans_and_missing_keys_stop_an_import_until_an_option_decides() {
    let fixture = Fixture::open();
    for (column, value, reason, options) in [
        ("application", "theirs", "no application `theirs`", &["--application", "office"][..]),
        (
            "frequency_plan_id",
            "AU_915_928_FSB_2",
            "is for EU868",
            &["--column", "frequency_plan_id=none"],
        ),
        ("name", "a\n70b3d57ed0000099,,b", "no key is given", &["--allow-keyless"]),
    ] {
        let before = fixture.count();
        let file = format!("dev_eui,app_key,{column}\n70b3d57ed000000{before},{KEY},{value}\n");
        let file = fixture.file("list.csv", file);
        let (done, text, _) = fixture.import(&file, &[]);
        assert!(!done && text.contains(reason) && fixture.count() == before, "{text}");
        let (done, text, error) = fixture.import(&file, options);
        assert!(done && fixture.count() > before, "{text}{error}");
    }
}

#[test]
fn devices_move_from_one_new_server_to_another_by_export_and_import() {
    let (old, eui) = (Fixture::empty(), "70b3d57ed0000001");
    assert!(!old.tern.run(&["device", "add", "70b3", "--app-key", KEY]).status.success());
    assert_eq!(old.tern.json(&["profile", "list"])["totalCount"], 0);
    old.tern.ok(&["device", "add", eui, "--app-key", KEY, "--name", "=hall", "--tag", "floor=-1"]);
    old.tern.ok(&[
        "device",
        "activate",
        eui,
        "--nwk-s-key",
        KEY,
        "--app-s-key",
        KEY,
        "--fcnt-up",
        "9",
    ]);
    let plain = old.tern.ok(&["device", "export"]);
    assert!(plain.contains(",'=hall,") && !plain.contains(KEY), "{plain}");

    let everything = ["device", "export", "--keys", "--sessions"];
    let new = Fixture::empty();
    for name in ["all.csv", "all.json"] {
        let file = old.tern.data().join(name);
        let export = [&everything[..], &[file.to_str().unwrap()]].concat();
        old.tern.ok(&export);
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!old.tern.run(&export).status.success(), "a file is not overwritten unasked");
        old.tern.ok(&[&export[..], &["--replace"]].concat());
        let applications = new.tern.json(&["application", "list"]);
        assert!(new.import(&file, &["--dry-run"]).1.contains("would register 1"));
        assert_eq!(new.tern.json(&["application", "list"]), applications);
        let (done, text, error) = new.import(&file, &[]);
        assert!(done, "{text}{error}");
        assert_eq!(new.tern.json(&everything), old.tern.json(&everything));
        new.tern.ok(&["device", "delete", eui]);
    }
}

#[test]
fn the_profile_decides_what_two_root_keys_mean() {
    let fixture = Fixture::open();
    fixture.tern.ok(&["profile", "add", "modern", "--mac-version", "1.1.0"]);
    let (first, second, other) = ("70b3d57ed0000001", "70b3d57ed0000002", "ff".repeat(16));
    let rows = format!("DevEUI,NwkKey,AppKey\n{first},{KEY},{other}\n{second},{KEY},{KEY}\n");
    let file = fixture.file("keys.csv", rows);
    let (done, text, error) = fixture.import(&file, &["--profile", "sensor"]);
    assert!(!done && text.contains("AppKey and NwkKey differ"), "{text}{error}");
    assert!(error.contains("1 of 2 devices cannot be taken"), "{error}");
    let (done, text, error) = fixture.import(&file, &["--profile", "modern"]);
    assert!(done, "{text}{error}");
    for (eui, app_key) in [(first, other.as_str()), (second, KEY)] {
        let keys = fixture.tern.json(&["device", "keys", eui]);
        assert_eq!(keys["deviceKeys"]["nwkKey"], KEY);
        assert_eq!(keys["deviceKeys"]["appKey"], app_key);
    }
}
