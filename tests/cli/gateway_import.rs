//! Tests `tern gateway import` and `tern gateway export`.

use serde_json::{Value, json};
use tests::process::Tern;

const ROOF: &str = "0016c001ff10a235";
/// A spreadsheet would take this EUI for a number.
const MAST: &str = "0016000000001e15";

fn start() -> Tern {
    Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[])
}

/// Returns whether the import has succeeded, and all that it has printed.
fn import(tern: &Tern, content: &str, options: &[&str]) -> (bool, String) {
    let path = tern.data().join("sites");
    std::fs::write(&path, content).unwrap();
    let output = tern.run(&[&["gateway", "import", path.to_str().unwrap()][..], options].concat());
    (output.status.success(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn gateway(tern: &Tern, name: &str) -> Value {
    tern.json(&["gateway", "get", name])["gateway"].take()
}

#[test]
fn every_bad_row_is_named_before_anything_is_written() {
    let tern = start();
    tern.ok(&["tenant", "add", "acme"]);
    tern.ok(&["tenant", "add", "guest", "--no-gateways"]);
    let sites = format!(
        "Gateway ID;Site;Lat;Channel plan;Tenant;Colour;Lon\n{ROOF};roof;52,5;;acme;red;1\n\
         aa00000000000003;a;91;;acme;;\naa00000000000004;b;;nowhere;acme;;\n\
         aa00000000000005;c;;;guest;;\naa00000000000006;d;;;acne;;\n\
         aa00000000000007;{};;;acme;;\n",
        "x".repeat(1_000)
    );
    let (done, text) = import(&tern, &sites, &["--column", "Site=name"]);
    assert!(!done && text.contains("not used: Colour"), "{text}");
    assert!((3..=7).all(|line| text.contains(&format!("line {line}  "))), "{text}");
    assert_eq!(tern.json(&["gateway", "list"])["totalCount"], 0);

    let options = ["--column", "Site=name", "--keep-going", "--tenant", "acme"];
    let (done, text) = import(&tern, &sites, &options);
    assert!(!done && text.contains("2 imported, 4 failed"), "{text}");
    assert_eq!(gateway(&tern, "roof")["location"]["latitude"], 52.5);
}

#[test]
fn a_location_from_a_command_or_a_file_is_locked() {
    let tern = start();
    let is_locked = || gateway(&tern, "roof")["isLocationLocked"] == true;
    tern.ok(&["gateway", "add", ROOF, "--name", "roof"]);
    tern.ok(&["gateway", "update", "roof", "--location", "52.5,13.4"]);
    tern.ok(&["gateway", "update", "roof", "--description", "north"]);
    assert!(is_locked());
    tern.ok(&["gateway", "update", "roof", "--lock-location", "false"]);
    assert!(!is_locked());
    let (done, text) = import(&tern, &format!("eui,lat,lon\n{ROOF},48.1,11.6\n"), &["--replace"]);
    assert!(done && is_locked(), "{text}");
}

#[test]
fn a_gateway_is_changed_only_on_request() {
    let tern = start();
    tern.ok(&["gateway", "add", ROOF, "--name", "roof", "--description", "north"]);
    let sites = format!("eui,name,description\n{ROOF},tower,\n{MAST},mast,\n");
    for (options, said, name) in [
        (&["--dry-run", "--replace"][..], "would register 1 and change 1", "roof"),
        (&["--new-only"], "1 new, 0 changed", "roof"),
        (&[], "kept its name", "roof"),
        (&["--replace"], "0 new, 1 changed", "tower"),
        (&["--replace"], "0 imported", "tower"),
    ] {
        let (done, text) = import(&tern, &sites, options);
        assert!(done && text.contains(said), "{options:?}: {text}");
        assert_eq!(gateway(&tern, name)["description"], "north");
    }
}

#[test]
fn what_a_file_lacks_is_told_and_replaces_nothing() {
    let tern = start();
    let (done, text) = import(&tern, &format!("eui,lat,lng\n{ROOF},52.5,"), &[]);
    assert!(!done && text.contains("both latitude and longitude"), "{text}");
    assert!(import(&tern, &format!("eui,lat,lng\n{ROOF},\u{2212}52.5,1\n"), &[]).0);
    let unplaced = json!({"gatewayId": ROOF, "location": {"latitude": 0, "longitude": 0}});
    let page = format!(r#"{{"totalCount": 5, "result": [{unplaced}]}}"#);
    let (done, text) = import(&tern, &page, &["--replace"]);
    assert!(done && text.contains("only 1 of 5"), "{text}");
    assert_eq!(gateway(&tern, ROOF)["location"]["latitude"], -52.5);
}

#[test]
fn an_export_gives_the_same_gateways_again() {
    let tern = start();
    let plans = tern.json(&["channel-plan", "list"]);
    let mast = json!({"gateway": {
        "gatewayId": MAST, "name": "=1+1", "description": "Büro; \"a\",\nb", "statsInterval": 60,
        "location": {"latitude": -33.8688197, "longitude": 151.2, "altitude": 58.5},
        "tags": {"a.b": "@c"}, "metadata": {"model": "x"}, "antennaGain": -2.5, "maxEirp": 14,
        "downlinkRfChain": 1, "enforceDutyCycle": false, "isLocationLocked": true,
        "channelPlan": plans["result"][0]["name"], "site": "north",
    }});
    let (done, text) = import(&tern, &mast.to_string(), &[]);
    assert!(done, "{text}");
    tern.ok(&["gateway", "add", ROOF]);
    let before = [MAST, ROOF].map(|eui| gateway(&tern, eui));
    for (name, value) in mast["gateway"].as_object().unwrap() {
        assert_eq!(&before[0][name], value, "{name}");
    }
    let csv = tern.ok(&["gateway", "export"]);
    assert!(csv.contains("00-16-00-00-00-00-1e-15,'=1+1,") && csv.contains(",-33.8"), "{csv}");
    for name in ["sites.csv", "sites.json"] {
        let path = tern.data().join(name);
        let path = path.to_str().unwrap();
        tern.ok(&["gateway", "export", path]);
        assert!(!tern.run(&["gateway", "export", path]).status.success());
        for eui in [MAST, ROOF] {
            tern.ok(&["gateway", "delete", eui]);
        }
        assert_eq!(tern.json(&["gateway", "import", path])["notUsed"], json!([]));
        assert_eq!([MAST, ROOF].map(|eui| gateway(&tern, eui)), before, "{name}");
    }
}
