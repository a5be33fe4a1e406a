//! Scripts as makers write them, and scripts that misbehave.

use serde_json::json;

use super::*;

fn input(task: Task) -> Input {
    let variables = [("offset".to_owned(), "2".to_owned())].into();
    Input { task, variables, unix_ms: 1_700_000_000_000 }
}

fn run(script: &str, task: Task) -> Report {
    Engine::new(script).map_or_else(|report| report, |mut engine| engine.run(&input(task)))
}

fn uplink() -> Task {
    Task::Decode { bytes: vec![0xFF, 0x38, 0x41], f_port: 7 }
}

fn object(report: Report) -> Value {
    let Ok(Output::Object(object)) = report.result else { panic!("{report:?}") };
    object.into()
}

/// Decodes with a script that returns `expression` as its data.
fn data(expression: &str) -> Report {
    run(&format!("function decodeUplink(input) {{ return {{ data: {expression} }}; }}"), uplink())
}

fn encode(script: &str) -> Result<Output, String> {
    let object = json!({"level": 5}).as_object().unwrap().clone();
    run(script, Task::Encode { object, f_port: Some(3) }).result
}

#[test]
fn each_entry_point_gets_its_arguments_in_sloppy_mode() {
    for script in [
        "function decodeUplink(i) { out = {port: i.fPort, n: i.bytes.length}; return {data: out} }",
        "function Decode(port, bytes, v) { return {port: port, n: bytes.length + 02 - v.offset} }",
        "\u{FEFF}Decoder = function (bytes, port) { return {port, n: bytes.length} } // end",
    ] {
        assert_eq!(object(run(script, uplink())), json!({"port": 7, "n": 3}), "{script}");
    }
    for (script, f_port) in [
        ("const encodeDownlink = (i) => ({bytes: [i.data.level, i.fPort], fPort: 9})", Some(9)),
        ("function Encode(port, object) { return Buffer.from([object.level, port]) }", None),
        ("function Encoder(object, port) { return [object.level, port] }", None),
    ] {
        assert_eq!(encode(script), Ok(Output::Payload { bytes: vec![5, 3], f_port }), "{script}");
    }
}

#[test]
fn the_clock_shows_the_time_of_reception() {
    let times = object(data("{a: input.recvTime, b: new Date(), c: Date.now(), d: new Date(0)}"));
    let (then, zero) = ("2023-11-14T22:13:20.000Z", "1970-01-01T00:00:00.000Z");
    assert_eq!(times, json!({"a": then, "b": then, "c": 1_700_000_000_000_i64, "d": zero}));
}

#[test]
fn buffer_reads_and_writes_as_in_node() {
    let expression = "((b) => ({all: [b.readInt16BE(0), b.readUIntLE(0, 3), b.readIntBE(0, 3),
        b.slice(1).toString(), b.toString('hex'), b.toString('base64'), atob('OEE='),
        Buffer.from('é€').toString(), b.writeIntBE(-2, 0, 3), b]}))(Buffer.from(input.bytes))";
    let all =
        json!([-200, 0x41_38FF, -51_135, "8A", "ff3841", "/zhB", "8A", "é€", 3, [255, 255, 254]]);
    assert_eq!(object(data(expression))["all"], all);
}

#[test]
fn what_json_lacks_becomes_null() {
    let values =
        object(data("{a: NaN, b: 1 / 0, c: undefined, d: 1n, e: '\\ud800', f: 0.1 + 0.2}"));
    let expected =
        json!({"a": null, "b": null, "c": null, "d": null, "e": "\u{FFFD}", "f": 0.1 + 0.2});
    assert_eq!(values, expected);
}

#[test]
fn no_variable_outlives_its_frame() {
    let script = "var own = 0; function decodeUplink() {
        stray = (globalThis.stray ?? 0) + 1; return {data: {own: ++own, stray}} }";
    let mut engine = Engine::new(script).ok().unwrap();
    for _ in 0..2 {
        assert_eq!(object(engine.run(&input(uplink()))), json!({"own": 1, "stray": 1}));
    }
}

#[test]
fn an_error_comes_with_its_line_and_the_console_before_it() {
    let report = run("function decodeUplink() {\nconsole.log('at', {a: 1});\nnone.x }", uplink());
    assert_eq!(report.console, [r#"at {"a":1}"#]);
    let expected = "JS error: ReferenceError: none is not defined (line 3)";
    assert_eq!(report.into_result().unwrap_err(), expected);
    for (script, line) in [("\nvar 1;\n\n", 2), ("function decodeUplink() {\nif (1) {\n}", 3)] {
        let report = run(script, uplink());
        assert_eq!(report.line, Some(line), "{report:?}");
        assert!(report.result.unwrap_err().contains("SyntaxError"));
    }
    let report = run("decodeUplink = () => ({errors: ['a', 'b'], warnings: ['c']})", uplink());
    assert_eq!(report.result.unwrap_err(), "decodeUplink returned errors: a, b");
    assert_eq!(report.warnings, ["c"]);
}

#[test]
fn a_script_that_misbehaves_is_told_why() {
    for (expression, why) in [
        ("(() => { for (;;) try { for (;;); } catch {} })()", "stopped after 2000000 loops"),
        ("(function f() { return f() + 1 })()", "stack"),
        ("(() => { for (const a = []; ; ) a.push(new Uint8Array(1e6)) })()", "out of memory"),
        ("(() => { const a = {}; a.a = a; return a })()", "circular"),
        ("{text: 'x'.repeat(1e6)}", "more than 16384 bytes"),
        ("{text: 'x'.repeat(2e4)}", "more than 16384"),
        ("JSON.parse('{\"a\":'.repeat(30) + '1' + '}'.repeat(30))", "levels of nesting"),
        ("[1]", "not an object"),
        ("undefined", "decodeUplink did not return 'data'"),
        ("require('fs')", "require is not defined"),
    ] {
        let error = data(expression).result.unwrap_err();
        assert!(error.contains(why), "{expression}: {error}");
    }
    for (result, why) in [
        ("{bytes: [1, 256]}", "returned 256 in bytes[1]"),
        ("{bytes: [-1.5]}", "returned -1.5 in bytes[0]"),
        ("{bytes: Array(243).fill(0)}", "returned 243 bytes"),
        ("{bytes: [], fPort: 0}", "the fPort 0"),
        ("{}", "did not return 'bytes'"),
    ] {
        let error = encode(&format!("encodeDownlink = () => ({result})")).unwrap_err();
        assert!(error.contains(why), "{result}: {error}");
    }
}

/// The expected values are those of Node.js 20.
#[test]
fn buffer_searches_compares_and_fills_as_in_node() {
    for (expression, expected) in [
        ("b.swap16().toString('hex')", json!("02014241")),
        ("b.swap32().toString('hex')", json!("42410201")),
        ("b.indexOf('AB')", json!(2)),
        ("b.indexOf(0x42, -1)", json!(3)),
        ("b.lastIndexOf('41', 'hex')", json!(2)),
        ("b.includes(Buffer.from([2, 65]))", json!(true)),
        (
            "[b.compare(b.slice(0, 2)), b.slice(0, 2).compare(b), b.compare(b, 1)]",
            json!([1, -1, -1]),
        ),
        ("b.toJSON()", json!({"type": "Buffer", "data": [1, 2, 65, 66]})),
        ("b.toString('utf16le').length", json!(2)),
        ("Buffer.from('é€', 'ucs2').toString('hex')", json!("e900ac20")),
        ("Buffer.alloc(3, 'AB').toString()", json!("ABA")),
        ("b.fill('ff', 1, 3, 'hex').toString('hex')", json!("01ffff42")),
        ("Buffer.concat([b, b], 5).toString('hex')", json!("0102414201")),
        ("Buffer.concat([b], 5).toString('hex')", json!("0102414200")),
        ("Buffer.from('+/ 8\\n=x', 'base64').toString('base64url')", json!("-_8")),
        (
            "[b.writeInt8(-128), b.writeUIntBE(65535, 1, 2), b.toString('hex')]",
            json!([1, 3, "80ffff42"]),
        ),
    ] {
        let report = data(&format!("((b) => ({{v: {expression}}}))(Buffer.from([1, 2, 65, 66]))"));
        assert_eq!(object(report)["v"], expected, "{expression}");
    }
    for call in ["writeUInt8(256)", "writeInt8(-129)", "writeUIntLE(-1, 0, 1)", "swap16()"] {
        let why = data(&format!("Buffer.alloc(1).{call}")).result.unwrap_err();
        assert!(why.contains("RangeError"), "{call}: {why}");
    }
}

#[test]
fn a_byte_loses_its_fraction() {
    let payload = encode("const encodeDownlink = () => ({bytes: [600 / 256, 600 % 256]})");
    assert_eq!(payload, Ok(Output::Payload { bytes: vec![2, 88], f_port: None }));
}

#[test]
fn a_module_runs_with_the_packages_of_chirpstack() {
    for script in [
        "export function decodeUplink(i) { return {data: {v: 1}} }",
        "export default function decodeUplink(i) { return {data: {v: 1}} }",
        "function a(){return{data:{v:1}}}export{a as decodeUplink};",
        "import {\n Buffer as B } from 'node:buffer'\n\
         export const decodeUplink = () => ({data: {v: B.from([1])[0]}}); export default {a: 1}",
        "import * as ieee from \"ieee754\"; import b from 'base64-js';\n\
         const v = ieee.read(b.toByteArray('PAA='), 0, false, 10, 2);\n\
         const decodeUplink = () => ({data: {v}})",
    ] {
        assert_eq!(object(run(script, uplink())), json!({"v": 1}), "{script}");
    }
    let report = run("import {\n a } from 'buffer';\nimport fs from 'fs';", uplink());
    assert_eq!(report.line, Some(3));
    assert!(report.result.unwrap_err().contains("there is no module fs"));
}
