//! Runs `tern history`, the `history` of devices, gateways and nodes, and their `note`.

use api::wire::{Coverage, Graph, NoteDetails, PastFrames};
use clap::Args;
use client::{CliError, Client, part, query};
use device_file::history::{self, FramesCsv};
use serde::Deserialize;
use serde_json::{Value, json};

use super::print::{Printer, clean, table};

/// Number of frames in a table, unless the user names a limit.
const FRAMES_DEFAULT: u64 = 100;

pub(super) const HELP: &str = "\
  tern history --last 30d                          the frames of the network, day by day
  tern device history room-5                       the last 24 hours, hour by hour
  tern device history room-5 --frames              its last 100 frames
  tern device history room-5 --frames --csv > room-5.csv
  tern gateway history roof --last 2h
  tern node history n2 --last 7d --csv
A table leaves out the columns in which nothing happened. CSV and JSON have all of them, and also
the counts by data rate, frequency and error.";

/// Which periods to show, and in which form.
#[derive(Debug, Args)]
pub(super) struct GraphArgs {
    /// Length of the range, like 1h or 30d. A graph shows 24h by default.
    #[arg(long, value_name = "DURATION", conflicts_with = "start")]
    last: Option<String>,
    /// Where the range begins, like 2026-11-20T12:00:00Z.
    #[arg(long, value_name = "TIME")]
    start: Option<String>,
    /// Where the range ends; now by default.
    #[arg(long, value_name = "TIME")]
    end: Option<String>,
    /// Length of the periods; by default one that suits the range.
    #[arg(long, value_parser = ["minute", "hour", "day", "month"])]
    resolution: Option<String>,
    /// Print CSV for a spreadsheet.
    #[arg(long)]
    csv: bool,
}

/// Whether to show sums or frames, and which.
#[derive(Debug, Args)]
pub(super) struct HistoryArgs {
    #[command(flatten)]
    graph: GraphArgs,
    /// List the frames, newest first, instead of their sums.
    #[arg(long, conflicts_with = "resolution")]
    frames: bool,
    /// Maximum number of frames: 100 by default, and all with --csv.
    #[arg(long, requires = "frames", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Only frames that need attention.
    #[arg(long, requires = "frames")]
    problems: bool,
}

/// What to do with a note. Without an option it is shown.
#[derive(Debug, Args)]
pub(super) struct NoteArgs {
    /// Write this text in place of the note before.
    #[arg(long, value_name = "TEXT")]
    set: Option<String>,
    /// Delete the note.
    #[arg(long, conflicts_with = "set")]
    delete: bool,
}

/// Whose history is shown.
#[derive(Clone, Copy, Debug)]
pub(super) enum Of<'a> {
    /// A tenant, or all that the user may see.
    Traffic(Option<&'a str>),
    Device(&'a str),
    Gateway(&'a str),
    /// A member, or the node that is asked.
    Node(Option<&'a str>),
}

impl Of<'_> {
    fn path(self, client: &Client) -> Result<String, CliError> {
        let below = match self {
            Self::Traffic(_) => "traffic".to_owned(),
            Self::Device(device) => format!("devices/{}", part(device)),
            Self::Gateway(gateway) => format!("gateways/{}", part(gateway)),
            Self::Node(Some(member)) => format!("nodes/{}", part(member)),
            Self::Node(None) => format!("nodes/{}", client.get("/api/v1/node")?["nodeId"]),
        };
        Ok(format!("/api/v1/history/{below}"))
    }

    /// Returns the query parameter that selects its frames.
    fn filter(self) -> (&'static str, Option<String>) {
        match self {
            Self::Traffic(tenant) => ("tenantId", tenant.map(str::to_owned)),
            Self::Device(device) => ("devEui", Some(device.to_owned())),
            Self::Gateway(gateway) => ("gatewayId", Some(gateway.to_owned())),
            Self::Node(_) => ("", None),
        }
    }
}

impl GraphArgs {
    fn range(&self) -> Vec<(&'static str, Option<String>)> {
        vec![("last", self.last.clone()), ("start", self.start.clone()), ("end", self.end.clone())]
    }
}

pub(super) fn show(
    of: Of<'_>,
    args: &HistoryArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    if args.frames { frames(of, args, client, out) } else { graph(of, &args.graph, client, out) }
}

pub(super) fn graph(
    of: Of<'_>,
    args: &GraphArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let mut pairs = args.range();
    pairs.push(("resolution", args.resolution.clone()));
    pairs.extend(matches!(of, Of::Traffic(_)).then(|| of.filter()));
    let response = client.get(&(of.path(client)? + &query(&pairs)))?;
    let graph: Graph = parsed(&response)?;
    if args.csv {
        out.data(&history::graph(&graph))?;
    } else if out.json {
        out.line(&response.to_string())?;
    } else {
        let plain = graph.series.iter().filter(|one| one.key.is_empty()).enumerate();
        let shown =
            plain.filter(|(at, one)| *at == 0 || one.values.iter().flatten().any(|n| *n != 0.0));
        let mut lines = graph_table(&graph, &shown.map(|(_, one)| one).collect::<Vec<_>>());
        let measured: Vec<_> =
            graph.series.iter().filter(|one| one.name == "measurements").collect();
        if !measured.is_empty() {
            lines.push(String::new());
            lines.extend(graph_table(&graph, &measured));
        }
        lines.iter().try_for_each(|line| out.line(line))?;
    }
    warn(&graph.coverage);
    Ok(())
}

fn graph_table(graph: &Graph, shown: &[&api::wire::GraphSeries]) -> Vec<String> {
    let heads = shown.iter().map(|one| match one.key.as_str() {
        "" => heading(&one.name, &one.unit),
        key => clean(key).to_string(),
    });
    let heads = ["TIME".to_owned()].into_iter().chain(heads).enumerate();
    let columns: Vec<_> = heads.map(|(at, head)| (head, format!("/{at}"))).collect();
    let row = |(at, time): (usize, &clock::WallTime)| {
        let cells = shown.iter().map(|one| {
            let value = one.values.get(at).copied().flatten();
            json!(value.map(|value| ((value * 100.0).round() / 100.0).to_string()))
        });
        [json!(time)].into_iter().chain(cells).collect::<Value>()
    };
    let rows: Vec<_> = graph.times.iter().enumerate().map(row).collect();
    let columns: Vec<_> = columns.iter().map(|(head, at)| (head.as_str(), at.as_str())).collect();
    table(&columns, &rows)
}

/// Returns the heading of a series, like `ROUND TRIP (ms)`.
fn heading(name: &str, unit: &str) -> String {
    let mut heading = String::new();
    for letter in name.chars() {
        heading.extend(letter.is_ascii_uppercase().then_some(' '));
        heading.push(letter.to_ascii_uppercase());
    }
    clean(&if unit.is_empty() { heading } else { format!("{heading} ({unit})") })
}

/// Prints frames page by page, so that a week of them needs no more memory than one page.
fn frames(of: Of<'_>, args: &HistoryArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let mut left = args.limit.unwrap_or(if args.graph.csv { u64::MAX } else { FRAMES_DEFAULT });
    let (mut csv, mut last, mut has_head) = (FramesCsv::default(), PastFrames::default(), false);
    loop {
        let mut pairs = args.graph.range();
        pairs.extend([
            of.filter(),
            ("problems", args.problems.then(|| "true".to_owned())),
            ("limit", Some(left.min(u32::MAX.into()).to_string())),
            ("cursor", Some(last.cursor)),
        ]);
        let response = client.get(&format!("/api/v1/history/frames{}", query(&pairs)))?;
        let page: PastFrames = parsed(&response)?;
        let items = response["frames"].as_array().map_or(&[][..], Vec::as_slice);
        if args.graph.csv {
            out.data(&csv.page(&page))?;
        } else if out.json {
            items.iter().try_for_each(|frame| out.line(&frame.to_string()))?;
        } else if !items.is_empty() || (page.cursor.is_empty() && !has_head) {
            frame_table(items).iter().try_for_each(|line| out.line(line))?;
            has_head = true;
        }
        if page.coverage != last.coverage {
            warn(&page.coverage);
        }
        left = left.saturating_sub(page.frames.len() as u64);
        if left == 0 || page.cursor.is_empty() {
            return Ok(());
        }
        last = page;
    }
}

fn frame_table(frames: &[Value]) -> Vec<String> {
    let columns = [
        ("TIME", "/time"),
        ("DEVICE", "/deviceName"),
        ("GATEWAY", "/gatewayId"),
        ("DATA RATE", "/receptions/0/dataRate"),
        ("RSSI", "/receptions/0/rssi"),
        ("SNR", "/receptions/0/snr"),
        ("VERDICT", "/verdict"),
    ];
    table(&columns, frames)
}

pub(super) fn note(
    of: Of<'_>,
    args: &NoteArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let path = of.path(client)? + "/note";
    let response = match (&args.set, args.delete) {
        (Some(text), _) => client.put(&path, &json!({"text": text}))?,
        (None, true) => client.delete(&path)?,
        (None, false) => client.get(&path)?,
    };
    let NoteDetails { note, coverage } = parsed(&response)?;
    let text = match note {
        Some(_) if args.set.is_some() => "note written".to_owned(),
        Some(note) => format!("{}\n\n{}, {}", note.text, clean(&note.author), note.written_at),
        None if args.delete => "note deleted".to_owned(),
        None => "there is no note".to_owned(),
    };
    out.done(&text, &response)?;
    warn(&coverage);
    Ok(())
}

fn parsed<'a, T: Deserialize<'a>>(response: &'a Value) -> Result<T, CliError> {
    T::deserialize(response)
        .map_err(|error| CliError::Serve(format!("the answer cannot be read: {error}")))
}

fn warn(coverage: &Coverage) {
    if !coverage.warning.is_empty() {
        eprintln!("warning: {}", clean(&coverage.warning));
    }
}
