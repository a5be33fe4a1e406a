//! Payload codecs from the air to the application and back, with real worker processes.

use std::time::Duration;

use emulator::AppUplink;
use lorawan::EU868;
use serde_json::{Value, json};
use tests::site::{Site, otaa};
use tests::{Tern, eventually};

const GATEWAY: &str = "0016c001ff10a235";
const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";
/// A script that hangs is killed when it has had 2 s of a processor, at a low priority. On a busy
/// machine the node waits up to 30 s for that, and then as long for a second process.
const SCRIPT_ENDS_WITHIN: Duration = Duration::from_secs(90);

/// On port 4 it hangs in a built-in function, where the engine counts no instructions.
const SCRIPT: &str = "function decodeUplink(input) {
  if (input.fPort == 3) for (;;);
  if (input.fPort == 4) Array.prototype.reverse.call({length: 2 ** 53 - 1});
  console.log('hour', new Date(0).getHours());
  return {data: {celsius: Buffer.from(input.bytes).readInt16BE(0) / 10}};
}
function encodeDownlink(input) {
  if (input.data.level > 100) return {errors: ['at most 100']};
  return {bytes: [input.data.level], fPort: 9};
}";

/// Returns a node with a device whose profile has a codec, or else [`SCRIPT`].
fn start(codec: Option<&str>) -> Tern {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, SCRIPT).unwrap();
    tern.ok(&["gateway", "add", GATEWAY]);
    tern.ok(&["application", "add", "office"]);
    tern.ok(&["profile", "add", "sensor", "--codec", codec.or(file.path().to_str()).unwrap()]);
    tern.ok(&["device", "add", DEVICE, "--app-key", APP_KEY]);
    tern
}

fn joined(tern: &Tern) -> Site {
    let site = Site::start(tern.udp(), GATEWAY, vec![otaa(&EU868, DEVICE, APP_KEY)]);
    site.join(DEVICE.parse().unwrap());
    site
}

/// Sends an uplink, and returns its event with the description of its `log` event.
fn send(tern: &Tern, site: &Site, f_port: u8, bytes: &'static [u8]) -> (Value, String) {
    site.fleet.send(DEVICE.parse().unwrap(), AppUplink::confirmed(f_port, bytes)).unwrap();
    site.done();
    let data = json!(base64::Engine::encode(&base64::prelude::BASE64_STANDARD, bytes));
    let [up, before] = eventually("the codec has ended", SCRIPT_ENDS_WITHIN, || {
        let (_, page) = tern.call("GET", "/api/v1/events?newestFirst=true&limit=2", "");
        let newest = [0, 1].map(|at| page["events"][at]["body"].clone());
        (newest[0]["fPort"] == f_port && newest[0]["data"] == data).then_some(newest)
    });
    let is_told = before["code"] == "UPLINK_CODEC"
        && before["context"]["deduplication_id"] == up["deduplicationId"];
    (up, before["description"].as_str().filter(|_| is_told).unwrap_or_default().to_owned())
}

fn queued(tern: &Tern) -> Vec<Value> {
    let queue = tern.json(&["queue", "list", DEVICE]);
    queue["result"]
        .as_array()
        .unwrap()
        .iter()
        .map(|item| json!([item["fPort"], item["data"]]))
        .collect()
}

#[test]
fn a_script_decodes_uplinks_and_cannot_lose_one() {
    let tern = start(None);
    let site = joined(&tern);
    let tried = tern.ok(&["codec", "try", "--device", DEVICE, "--fport", "2", "--hex", "ff38"]);
    assert_eq!(tried, "console: hour 0\n{\n  \"celsius\": -20\n}\n");
    let (up, told) = send(&tern, &site, 2, &[0, 215]);
    assert_eq!(
        (&up["object"], &up["data"], &*told),
        (&json!({"celsius": 21.5}), &json!("ANc="), "")
    );
    assert!(tern.ok(&["codec", "try", "--device", DEVICE, "--last", "1"]).contains("21.5"));
    eventually("the mean in the history", Duration::from_secs(15), || {
        let (_, all) = tern.call("GET", &format!("/api/devices/{DEVICE}/metrics"), "");
        let means = all["metrics"]["celsius"]["datasets"][0]["data"].as_array()?;
        means.contains(&json!(21.5)).then_some(())
    });
    assert!(tern.ok(&["device", "history", DEVICE, "--last", "5m"]).contains("21.5"));
    let profile = tern.json(&["device", "show", DEVICE])["device"]["deviceProfileId"].take();
    tern.ok(&["profile", "measurement", profile.as_str().unwrap(), "celsius", "--kind", "counter"]);
    assert!(tern.ok(&["device", "history", DEVICE, "--last", "5m"]).contains("celsius/h"));
    let (up, told) = send(&tern, &site, 2, &[0]);
    assert!(up.get("object").is_none() && told.ends_with("(line 5)"), "{told}");
    for f_port in [3, 4] {
        let (up, told) = send(&tern, &site, f_port, &[1]);
        assert!(up.get("object").is_none() && !told.is_empty(), "{up}");
    }
    let push = || {
        tern.call(
            "POST",
            &format!("/api/devices/{DEVICE}/queue"),
            r#"{"queueItem": {"object": {"level": 1}}}"#,
        )
    };
    eventually("the script is killed", Duration::from_secs(10), || {
        push().1["message"].as_str()?.contains("had to be killed").then_some(())
    });
    let tried = tern.ok(&["codec", "try", "--profile", "sensor", "--object", r#"{"level": 7}"#]);
    assert_eq!(tried, "07 on port 9\n", "a new process takes over");
}

#[test]
fn objects_from_rest_and_mqtt_are_queued_in_their_order() {
    let tern = start(None);
    tern.ok(&["queue", "push", DEVICE, "--object", r#"{"level": 1}"#]);
    let body = r#"{"queueItem": {"object": {"level": 101}}, "flushQueue": true}"#;
    let (status, refusal) = tern.call("POST", &format!("/api/devices/{DEVICE}/queue"), body);
    assert!(status == 400 && refusal.to_string().contains("at most 100"), "{refusal}");

    let account = tern.json(&["mqtt-user", "add", "app", "--all", "--publish"]);
    let application = &tern.json(&["application", "get", "office"])["application"]["id"];
    let topic =
        format!("application/{}/device/{DEVICE}/command/down", application.as_str().unwrap());
    let commands = [
        r#"{"object":{"level":2}}"#,
        r#"{"object":{"level":101}}"#,
        r#"{"fPort":1,"data":"Aw=="}"#,
    ];
    // At QoS 0 the client leaves before the script has run.
    let script = format!(
        "printf '%s\\n' \"$@\" | mosquitto_pub -h 127.0.0.1 -p {} -u app -P \"$0\" -t {topic} -l",
        tern.mqtt().port()
    );
    let mut publisher = std::process::Command::new("sh");
    publisher.args(["-c", &script, account["password"].as_str().unwrap()]).args(commands);
    assert!(publisher.status().unwrap().success());
    let queue = eventually("three items", Duration::from_secs(10), || {
        Some(queued(&tern)).filter(|all| all.len() == 3)
    });
    assert_eq!(queue, [json!([9, "AQ=="]), json!([9, "Ag=="]), json!([1, "Aw=="])]);
}

#[test]
fn cayenne_lpp_needs_no_script() {
    let tern = start(Some("cayenne-lpp"));
    let (up, _) = send(&tern, &joined(&tern), 1, &[3, 103, 1, 16]);
    assert_eq!(up["object"], json!({"temperatureSensor": {"3": 27.2}}));
    tern.ok(&["queue", "push", DEVICE, "--fport", "2", "--object", r#"{"switch": {"4": true}}"#]);
    assert_eq!(queued(&tern), [json!([2, "BI4B"])]);
}

#[test]
fn a_checkout_becomes_profiles_once_and_a_broken_model_stops_no_other() {
    let (tern, checkout) = (start(None), tempfile::tempdir().unwrap());
    let device = |name: &str, codec: &str| {
        format!(
            "[device]\nname = '{name}'\n[[device.firmware]]\nversion = '2'\n\
             profiles = ['eu.toml', 'us.toml']\ncodec = '{codec}'"
        )
    };
    let profile = |region: &str| {
        format!(
            "[profile]\nregion = '{region}'\nmac_version = '1.0.4'\n\
             reg_params_revision = 'RP002-1.0.3'\nsupports_otaa = true"
        )
    };
    for (path, text) in [
        ("vendor.toml", "[vendor]\nname = 'Acme'".to_owned()),
        ("devices/bad.toml", device("Bad", "../../../private.js")),
        ("devices/t1.toml", device("T1", "t1.js")),
        ("profiles/eu.toml", profile("EU868")),
        ("profiles/us.toml", profile("US915")),
        ("codecs/t1.js", format!("\u{feff}{SCRIPT}")),
        ("../../private.js", SCRIPT.to_owned()),
    ] {
        let path = checkout.path().join("vendors/acme").join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let import = ["profile", "import", checkout.path().to_str().unwrap(), "--region", "eu868"];
    let all = tern.run(&import);
    let said = String::from_utf8_lossy(&all.stderr);
    assert!(!all.status.success() && said.contains("outside its maker's folder"), "{said}");
    let again = tern.json(&[&import[..], &["--model", "t1"]].concat());
    assert_eq!(again["result"], json!([{"name": "Acme T1 2 EU868", "outcome": "exists already"}]));
    let tried = tern.ok(&["codec", "try", "--profile", "Acme T1 2 EU868", "--hex", "00d7"]);
    assert!(tried.contains("21.5"), "{tried}");
}
