//! `tern codec`, and the options that name a payload codec.

mod redecode;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{ArgGroup, Args, Subcommand};
use client::{CliError, Client, query};
use serde_json::{Value, json};

use super::print::{Printer, clean};
use super::queue::from_hex;

pub(super) const HELP: &str = "\
Examples:
  tern codec try --codec decoder.js --fport 2 --hex 0110
  tern codec try --codec decoder.js --device room-1 --last 5
  tern codec try --profile valve --hex 0110
  tern codec redecode --profile valve --since 2026-11-20T12:00:00Z --integration db";

/// A script is read no further than this, in bytes. The server names the exact limit.
const FILE_BYTES_MAX: u64 = 600_000;

#[derive(Debug, Subcommand)]
pub(super) enum CodecCommand {
    /// Decode a payload or encode an object, without storing or sending anything.
    Try(TryArgs),
    /// Decode stored uplinks anew, after their codec was mended.
    Redecode(redecode::RedecodeArgs),
}

#[derive(Debug, Args)]
#[command(group = ArgGroup::new("input").required(true).args(["hex", "base64", "object", "last"]))]
pub(super) struct TryArgs {
    /// A JavaScript file, or cayenne-lpp.
    #[arg(long, value_name = "FILE", required_unless_present_any = ["profile", "device"])]
    codec: Option<PathBuf>,
    /// Try the codec of this device profile.
    #[arg(long, conflicts_with = "codec")]
    profile: Option<String>,
    /// Use the variables of this device, and its codec if no other is named.
    #[arg(long)]
    device: Option<String>,
    /// A variable for the script; can be repeated.
    #[arg(long = "variable", value_name = "NAME=VALUE", value_parser = variable)]
    variables: Vec<(String, String)>,
    /// FPort; 1 for a payload, unless it is given.
    #[arg(long, conflicts_with = "last")]
    fport: Option<u8>,
    /// Payload to decode in hexadecimal, like 0102 or 01-02.
    #[arg(long)]
    hex: Option<String>,
    /// Payload to decode in base64, like AQI=.
    #[arg(long)]
    base64: Option<String>,
    /// JSON object to encode.
    #[arg(long, value_name = "JSON", value_parser = object)]
    object: Option<Value>,
    /// Decode the last uplinks of the device, 1 to 100.
    #[arg(long, value_name = "N", requires = "device")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=100))]
    last: Option<u8>,
}

fn variable(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

pub(super) fn object(text: &str) -> Result<Value, String> {
    match serde_json::from_str(text) {
        Ok(Value::Object(fields)) if !fields.is_empty() => Ok(fields.into()),
        Ok(_) => Err(r#"write an object with a field, like {"open": true}"#.to_owned()),
        Err(error) => Err(format!("this is not JSON: {error}")),
    }
}

/// Returns the fields of the API for the value of `--codec`.
pub(super) fn fields(codec: &Path) -> Result<Vec<(&'static str, Option<Value>)>, CliError> {
    let wrong = |why| {
        let path = codec.display();
        CliError::Usage(format!("--codec takes a script, cayenne-lpp or none. {path}: {why}"))
    };
    let (runtime, script) = match codec.to_string_lossy().to_lowercase().replace('_', "-").as_str()
    {
        "none" | "" => ("NONE", None),
        "cayenne-lpp" => ("CAYENNE_LPP", None),
        _ => ("JS", Some(read(codec).map_err(wrong)?.into())),
    };
    Ok(vec![("payloadCodecRuntime", Some(runtime.into())), ("payloadCodecScript", script)])
}

pub(super) fn read(path: &Path) -> Result<String, Box<dyn std::error::Error>> {
    let mut bytes = Vec::new();
    std::io::copy(
        &mut std::io::Read::take(std::fs::File::open(path)?, FILE_BYTES_MAX),
        &mut bytes,
    )?;
    Ok(lenient::text(&bytes)?.into_owned())
}

/// Fails if the codec has failed on any input.
pub(super) fn run(
    command: CodecCommand,
    client: &Client,
    out: &Printer,
) -> Result<ExitCode, CliError> {
    match command {
        CodecCommand::Try(args) => try_codec(&args, client, out),
        CodecCommand::Redecode(args) => redecode::run(&args, client, out),
    }
}

fn try_codec(args: &TryArgs, client: &Client, out: &Printer) -> Result<ExitCode, CliError> {
    let variables: serde_json::Map<_, _> =
        args.variables.iter().map(|(name, value)| (name.clone(), json!(value))).collect();
    let mut trial = json!({"deviceProfileId": args.profile, "devEui": args.device,
        "variables": variables, "object": args.object});
    if let Some(codec) = &args.codec {
        super::network::set(&mut trial, &fields(codec)?);
    }
    let mut has_failed = false;
    for (f_port, data) in inputs(args, client)? {
        if args.last.is_some() && !out.json {
            out.line(&format!("port {f_port}, {}:", hex_of(&data)))?;
        }
        (trial["fPort"], trial["data"]) = (f_port, data);
        let result = client.post("/api/v1/codecs/try", &trial)?;
        has_failed |= !result["error"].is_null();
        print(&result, out)?;
    }
    Ok(if has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// The port and the base64 of each payload.
fn inputs(args: &TryArgs, client: &Client) -> Result<Vec<(Value, Value)>, CliError> {
    let Some(count) = args.last else {
        let data =
            args.hex.as_deref().map(from_hex).transpose()?.map(|bytes| STANDARD.encode(bytes));
        let f_port = args.fport.unwrap_or(u8::from(args.object.is_none()));
        return Ok(vec![(f_port.into(), json!(data.or(args.base64.clone())))]);
    };
    let filter = query(&[("devEui", args.device.clone()), ("limit", Some(count.to_string()))]);
    let page = client.get(&format!("/api/v1/events{filter}&event=up&newestFirst=true"))?;
    let bodies = page["events"].as_array().into_iter().flatten().rev().map(|event| &event["body"]);
    let bodies = bodies.filter(|body| body["fPort"] != 0);
    let all: Vec<_> = bodies.map(|body| (body["fPort"].clone(), body["data"].clone())).collect();
    if all.is_empty() {
        return Err(CliError::Usage(
            "the latest events have no payload of this device: give --hex".to_owned(),
        ));
    }
    Ok(all)
}

fn hex_of(base64: &Value) -> String {
    hex::encode(base64.as_str().and_then(lenient::base64).unwrap_or_default())
}

fn print(result: &Value, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.line(&result.to_string());
    }
    for (field, label) in [("console", "console"), ("warnings", "warning")] {
        for text in result[field].as_array().into_iter().flatten().filter_map(Value::as_str) {
            out.line(&format!("{label}: {}", clean(text)))?;
        }
    }
    let after = |words: &str, field: &str| {
        result[field].as_u64().map_or_else(String::new, |number| format!(" {words} {number}"))
    };
    match (result["error"].as_str(), &result["object"]) {
        (Some(error), _) => {
            out.line(&format!("error{}: {}", after("in line", "line"), clean(error)))
        }
        (None, Value::Null) => {
            out.line(&format!("{}{}", hex_of(&result["data"]), after("on port", "fPort")))
        }
        (None, object) => format!("{object:#}").lines().try_for_each(|line| out.line(&clean(line))),
    }
}
