//! Checks that each setting of the systemd units in `deploy/` is in the right section. If a setting
//! is in the wrong section, systemd ignores it and only prints a warning.
//!
//! Source: systemd.unit(5), systemd.service(5), systemd.exec(5).

use std::process::Command;

use tests::process::plain;

/// The systemd settings that belong in the sections `[Unit]` and `[Install]`. The test expects any
/// setting that is not listed here to be in the `[Service]` section of the unit file.
const UNIT: [&str; 12] = [
    "Description",
    "Documentation",
    "After",
    "Before",
    "Wants",
    "Requires",
    "BindsTo",
    "PartOf",
    "OnFailure",
    "StartLimitIntervalSec",
    "StartLimitBurst",
    "StartLimitAction",
];
const INSTALL: [&str; 4] = ["WantedBy", "RequiredBy", "Alias", "Also"];

/// The two systemd unit files: one for a manually installed binary, and one for the Debian package.
const UNITS: [&str; 2] = ["tern.service", "debian/tern.service"];

fn unit(name: &str) -> String {
    let file = tests::root().join("deploy").join(name);
    std::fs::read_to_string(file).unwrap()
}

#[test]
fn every_setting_stands_in_its_section() {
    let (text, mut section, mut seen) = (UNITS.map(unit).concat(), "", 0);
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if line.starts_with('[') {
            section = line;
            continue;
        }
        let (name, _) = line.split_once('=').unwrap_or_else(|| panic!("no setting: {line}"));
        let belongs = match name {
            name if UNIT.contains(&name) => "[Unit]",
            name if INSTALL.contains(&name) => "[Install]",
            _ => "[Service]",
        };
        assert_eq!(section, belongs, "{line}");
        seen += 1;
    }
    assert!(seen > 10 && text.contains("\nStartLimitBurst="), "{text}");
}

#[test]
fn the_units_differ_only_in_program_settings_and_user() {
    let own =
        ["#", "Documentation=", "ExecStart=", "Environment=", "DynamicUser=", "User=", "Group="];
    let [copied, packaged] = UNITS.map(|name| {
        let is_common = |line: &&str| !own.iter().any(|begin| line.starts_with(begin));
        unit(name).lines().filter(is_common).collect::<Vec<_>>().join("\n")
    });
    assert_eq!(copied, packaged);
}

/// Does what systemd does for `LoadCredential=` and `SetCredential=`, and runs the unit's command.
#[test]
fn the_units_hand_over_settings_that_only_root_may_read() {
    for name in UNITS {
        let (unit, folder) = (unit(name), tempfile::tempdir().unwrap());
        let value = |key: &str| unit.lines().find_map(|line| line.strip_prefix(key)).expect(key);
        let (id, source) = value("LoadCredential=").split_once(':').unwrap();
        assert_eq!(source, "/etc/tern/tern.toml");
        let (fallback_id, fallback) = value("SetCredential=").split_once(':').unwrap();
        assert_eq!(fallback_id, id);
        // A region that does not exist ends the start, and shows which place has given it.
        let refusal = |content: &str, arguments: &[&str]| {
            std::fs::write(folder.path().join(id), content).unwrap();
            let mut tern = plain(env!("CARGO_BIN_EXE_tern").as_ref());
            tern.args(value("ExecStart=").split(' ').skip(1)).args(arguments);
            tern.env("CREDENTIALS_DIRECTORY", folder.path()).current_dir(folder.path().join(".."));
            String::from_utf8(tern.output().unwrap().stderr).unwrap()
        };
        let said = refusal("region = \"ATLANTIS\"", &[]);
        assert!(said.contains("ATLANTIS"), "{name}: {said}");
        let said = refusal(fallback, &["--region", "LEMURIA"]);
        assert!(said.contains("LEMURIA"), "{name}: {said}");
    }
}

#[test]
#[ignore = "second tier: needs systemd-analyze"]
fn systemd_takes_the_units_without_a_word() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("tern.service");
    for name in UNITS {
        // Neither the program nor its man page is installed on the test machine.
        let unit = unit(name).replace("/usr/local/bin/", "/usr/bin/");
        let unit = unit.replace("/usr/bin/tern", env!("CARGO_BIN_EXE_tern"));
        std::fs::write(&file, unit).unwrap();
        let mut verify = Command::new("systemd-analyze");
        let verified = verify.args(["verify", "--man=no"]).arg(&file).output();
        let verified = verified.expect("this test needs systemd-analyze");
        let said = String::from_utf8_lossy(&verified.stderr);
        assert!(verified.status.success() && !said.contains("tern.service"), "{name}: {said}");
    }
}
