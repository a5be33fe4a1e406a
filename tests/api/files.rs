//! Tests the upload and the download of files of devices, over TCP and with API keys.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};
use tests::process::{Tern, eventually};

const KEY: &str = "00112233445566778899aabbccddeeff";
const PREVIEW: &str = "preview-file?defaultApplicationId=office&defaultDeviceProfileId=sensor";
const IMPORT: &str = "import-file?defaultApplicationId=office&defaultDeviceProfileId=sensor";
const PATIENCE: Duration = Duration::from_secs(60);

struct Fixture {
    tern: Tern,
    token: String,
}

impl Fixture {
    fn open() -> Self {
        let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
        tern.ok(&["application", "add", "office"]);
        tern.ok(&["profile", "add", "sensor"]);
        let mut fixture = Self { tern, token: String::new() };
        fixture.use_key(&json!({"name": "importer", "isAdmin": true}));
        fixture
    }

    fn use_key(&mut self, key: &Value) {
        let body = json!({"apiKey": key}).to_string();
        let (status, created) = self.tern.call("POST", "/api/internal/api-keys", &body);
        assert_eq!(status, 200, "{created}");
        created["token"].as_str().unwrap().clone_into(&mut self.token);
    }

    /// Sends the head of a request. With HTTP/1.0 the response is not divided into chunks.
    fn begin(&self, method: &str, path: &str, length: usize) -> TcpStream {
        let mut stream = TcpStream::connect(self.tern.http()).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let head = format!(
            "{method} /api/v1/devices/{path} HTTP/1.0\r\nHost: tern\r\n\
             Authorization: Bearer {}\r\nContent-Length: {length}\r\n\r\n",
            self.token
        );
        stream.write_all(head.as_bytes()).unwrap();
        stream
    }

    /// Uploads a file, and returns the last line of the response.
    fn upload(&self, path: &str, file: &str) -> Value {
        let mut stream = self.begin("POST", path, file.len());
        stream.write_all(file.as_bytes()).unwrap();
        let (status, body) = response(stream);
        assert_eq!(status, 200, "{body}");
        serde_json::from_str(body.lines().last().unwrap()).unwrap()
    }

    fn count(&self) -> u64 {
        self.tern.json(&["device", "list"])["totalCount"].as_u64().unwrap()
    }
}

fn response(mut stream: TcpStream) -> (u16, String) {
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap();
    (head[9..12].parse().unwrap(), body.to_owned())
}

fn fleet(count: usize) -> String {
    let rows = (0..count).map(|number| format!("70b3d57ed1{number:06x},{KEY}\n"));
    format!("dev_eui,app_key\n{}", rows.collect::<String>())
}

#[test]
fn a_file_is_previewed_and_imported_only_if_its_refused_rows_are_left_out() {
    let fixture = Fixture::open();
    fixture.tern.ok(&["device", "add", "70b3d57ed0000001", "--name", "hall"]);
    let file = format!(
        "Name;Unit;AppKey;Application\r\nkitchen;70B3D57ED0000001;{KEY};theirs\r\n\
         cellar;70B3D57ED0000002;{KEY};theirs\r\nloft;7.0B3D5E+15;{KEY};\r\n"
    );
    let unread = fixture.upload(PREVIEW, &file);
    assert_eq!(unread["importStep"], "FAILED");
    assert_eq!(unread["report"]["columns"][1]["name"], "Unit", "{unread}");

    let column = "&columns%5BUnit%5D=dev_eui";
    let preview = fixture.upload(&format!("{PREVIEW}{column}"), &file);
    let report = &preview["report"];
    assert_eq!(preview["importStep"], "DONE", "{preview}");
    assert_eq!([&report["created"], &report["changed"], &report["refused"]], [&json!(1); 3]);
    assert_eq!(report["rows"][0]["changes"][0]["to"], "kitchen");
    assert_eq!(report["notes"][0], "the file's application `theirs` does not exist here: not used");
    assert!(!preview.to_string().contains(KEY), "{preview}");

    let stopped = fixture.upload(&format!("{IMPORT}{column}"), &file);
    assert_eq!((&stopped["importStep"], fixture.count()), (&json!("FAILED"), 1), "{stopped}");
    let done = fixture.upload(&format!("{IMPORT}{column}&keepGoing=true"), &file);
    assert_eq!((&done["importStep"], &done["report"]["written"]), (&json!("DONE"), &json!(2)));
    assert_eq!(fixture.tern.json(&["device", "keys", "cellar"])["deviceKeys"]["nwkKey"], KEY);
}

#[test]
fn a_refusal_comes_before_the_body() {
    let mut fixture = Fixture::open();
    let refusal = |fixture: &Fixture, path, length| response(fixture.begin("POST", path, length));
    let (status, body) = refusal(&fixture, IMPORT, (64 << 20) + 1);
    assert!(status == 413 && body.contains("64 MiB"), "{status} {body}");
    assert_eq!(refusal(&fixture, "import-file?dryRun=true", 100).0, 400);
    assert_eq!(refusal(&fixture, "import-file?columns%5Ba%5D=password", 100).0, 400);
    assert_eq!(refusal(&fixture, "import-file?defaultDeviceProfileId=sensr", 100).0, 404);

    fixture.use_key(&json!({"name": "reader", "isAdmin": true, "isReadOnly": true}));
    assert_eq!(refusal(&fixture, PREVIEW, 100).0, 403);
    let (status, _) = fixture.tern.call("POST", "/api/tenants", r#"{"tenant": {"name": "acme"}}"#);
    assert_eq!(status, 200);
    fixture.use_key(&json!({"name": "neighbour", "tenantId": "acme"}));
    assert_eq!(refusal(&fixture, IMPORT, 100).0, 404, "it cannot see the application");
    fixture.token = "unknown".to_owned();
    assert_eq!(refusal(&fixture, IMPORT, 100).0, 401);
}

#[test]
fn a_broken_upload_writes_nothing_and_a_broken_import_is_completed_by_its_repeat() {
    let (fixture, file) = (Fixture::open(), fleet(3_000));
    let mut stream = fixture.begin("POST", IMPORT, file.len());
    stream.write_all(fleet(10).as_bytes()).unwrap();
    drop(stream);
    eventually("the broken upload is counted", PATIENCE, || {
        fixture.tern.get("/metrics")?.1.contains("reason=\"connection_broken\"").then_some(())
    });
    assert_eq!(fixture.count(), 0);

    let mut stream = fixture.begin("POST", IMPORT, file.len());
    stream.write_all(file.as_bytes()).unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("WRITING") || line.contains("DONE")));
    drop(lines);

    let again = fixture.upload(IMPORT, &file);
    let count = |name: &str| again["report"][name].as_u64().unwrap();
    assert_eq!(again["importStep"], "DONE", "{}", again["report"]["error"]);
    assert_eq!((count("created") + count("unchanged"), fixture.count()), (3_000, 3_000));
    assert_eq!(count("written"), count("created"));
}

#[test]
fn a_download_is_the_file_of_the_command_and_imports_as_unchanged() {
    let mut fixture = Fixture::open();
    fixture.upload(IMPORT, &fleet(1_001));
    // The only device with a tag is on the second page.
    fixture.upload(IMPORT, "dev_eui,name,tag.floor\n70b3d57ed2000000,'=1+1,2\n");
    let download = |fixture: &Fixture, path| response(fixture.begin("GET", path, 0));
    let (status, csv) = download(&fixture, "export.csv?keys=true");
    assert_eq!((status, csv.lines().count()), (200, 1_003));
    assert_eq!(csv, fixture.tern.ok(&["device", "export", "--keys"]));
    assert!(csv.contains(",'=1+1,") && csv.contains("tag.floor"));
    let (_, lines) = download(&fixture, "export.jsonl?keys=true");
    for file in [csv, lines] {
        assert_eq!(fixture.upload("preview-file", &file)["report"]["unchanged"], 1_002);
    }

    fixture.use_key(&json!({"name": "reader", "isAdmin": true, "isReadOnly": true}));
    assert_eq!(download(&fixture, "export.csv?keys=true").0, 403);
    let (status, csv) = download(&fixture, "export.csv");
    assert!(status == 200 && !csv.contains(KEY));
}
