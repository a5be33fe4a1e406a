//! Tests the reading of gateway files from spreadsheets and from other servers.

use super::*;

const EUI: &str = "0016c001ff10a235";

fn rows(bytes: impl AsRef<[u8]>) -> Vec<Result<GivenGateway, String>> {
    let file = read(bytes.as_ref(), ReadOptions::default()).unwrap();
    file.rows.into_iter().map(|row| row.gateway).collect()
}

#[test]
fn each_program_has_its_own_names() {
    let sheet = b"Sites\r\nID;Gateway EUI;Name;Lat;TAG:a\r\n1;0016C001FF10A235;B\xFCro;-52,5;b\r\n";
    let chirpstack = r#"{"totalCount": 1, "result": [{"gatewayId": "0016c001ff10a235",
        "name": "Büro", "location": {"latitude": -52.5, "source": "GPS"}, "tags": {"a": "b"}}]}"#;
    let things = r#"{"gateways": [{"ids": {"gateway_id": "office", "eui": "0016C001FF10A235"},
        "name": "Büro", "latitude": -52.5, "attributes": {"a": "b"}}]}"#;
    for bytes in [&sheet[..], chirpstack.as_bytes(), things.as_bytes()] {
        let given = rows(bytes).remove(0).unwrap();
        let gateway = given.applied_to(Gateway::default());
        assert_eq!([&given.gateway_id, &gateway.name, &gateway.tags["a"]], [EUI, "Büro", "b"]);
        assert_eq!(gateway.location.latitude, -52.5);
    }
}

#[test]
fn each_bad_row_has_its_reason() {
    let rows = rows(format!("eui,lat\n{EUI},1\n{EUI},1\n{EUI},2\n{EUI},NaN\n,1\n1.6E+15,1\n"));
    assert!(rows.len() == 5 && rows[0].is_ok(), "{rows:?}");
    for (row, why) in rows[1..].iter().zip(["in line 2", "-90 to 90", "no EUI", "spreadsheet"]) {
        assert!(row.as_ref().unwrap_err().contains(why), "{row:?}");
    }
    let devices = read(format!("dev_eui,name\n{EUI},a\n").as_bytes(), ReadOptions::default());
    assert!(matches!(devices, Err(FileError::NoGatewayColumns { .. })));
}
