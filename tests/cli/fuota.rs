//! `tern fuota` up to the start. A transfer takes minutes, so the simulator checks the rest.

use tests::Tern;
use tests::traffic::{GATEWAY, dev_eui};

use crate::command_line::{json, ok, refused};

const KEY: &str = "00112233445566778899aabbccddeeff";

fn two_lamps() -> Tern {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    ok(&tern, &format!("gateway add {GATEWAY} --name roof"));
    ok(&tern, "profile add lamp --ts003 2 --ts004 2 --ts005 2 --uplink-interval 60");
    for number in 0..2 {
        let eui = dev_eui(number);
        ok(&tern, &format!("device add {eui} --name lamp-{number} --app-key {KEY}"));
        ok(&tern, &format!("device keys {eui} --gen-app-key {}", "ab".repeat(16)));
        ok(&tern, &format!("device activate {eui} --nwk-s-key {KEY} --app-s-key {KEY}"));
    }
    assert_eq!(json(&tern, "device keys lamp-0")["deviceKeys"]["nwkKey"], KEY);
    tern
}

#[test]
fn a_deployment_is_estimated_before_its_start_and_outlasts_a_kill() {
    let (mut tern, file) = (two_lamps(), tempfile::NamedTempFile::new().unwrap());
    let add = |bytes: usize, options: &str| {
        std::fs::write(&file, vec![0xa5; bytes]).unwrap();
        format!("fuota add v2 {} {options}", file.path().display())
    };
    assert!(refused(&tern, &add(0, "")).contains("is empty"));
    assert!(refused(&tern, &add(200_000, "--fragment-size 10")).contains("16383"));
    assert!(refused(&tern, &add(4_800, "--device lamp-0 lamp-9")).contains("lamp-9"));
    assert_eq!(json(&tern, "fuota list")["totalCount"], 0);

    let said = ok(&tern, &add(4_800, "--all-devices"));
    assert!(said.contains("100 of 48 bytes, and 25 for parity"), "{said}");
    ok(&tern, "fuota add-gateway v2 roof");
    let slow = json(&tern, "fuota estimate v2")["transferSeconds"].as_u64().unwrap();
    let fast = json(&tern, "fuota update v2 --dr 5")["estimate"].take();
    assert!(fast["transferSeconds"].as_u64().unwrap() < slow / 4, "{fast}, {slow}");
    assert!(refused(&tern, "fuota status v2 --wait").contains("not been started"));
    assert_eq!(json(&tern, "queue list lamp-0")["totalCount"], 0);

    ok(&tern, "fuota start v2");
    tern.kill();
    tern.start_again();
    assert_eq!(json(&tern, "fuota status v2")["progress"]["state"], "RUNNING");
    assert!(ok(&tern, "fuota status v2").contains("lamp-1"));
    assert!(refused(&tern, "fuota remove-device v2 lamp-1").contains("start"));
    ok(&tern, "fuota delete v2");
    for list in ["fuota list", "multicast list"] {
        assert_eq!(json(&tern, list)["totalCount"], 0, "{list}");
    }
}
