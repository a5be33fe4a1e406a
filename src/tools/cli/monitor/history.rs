//! Runs `tern history`, the `history` of devices, gateways and nodes, and their `note`.

use std::collections::BTreeMap;
use std::time::Duration;

use api::wire::{Coverage, Frame, Graph, GraphSeries, NoteDetails, PastFrames, Resolution};
use api::{FrameFilter, GraphQuery, TimeRange, ops};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use client::{CliError, Client, Reply};
use clock::WallTime;
use device_file::history::{self, FramesCsv};
use serde_json::{Value, json};

use crate::args::values::{OrEmpty, duration, or_empty, past_time};
use crate::print::{Printer, aligned, cells, clean, table_lines};

/// Number of frames in a table, unless the user names a limit.
const FRAMES_DEFAULT: u64 = 100;

pub(crate) const HELP: &str = "\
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
pub(crate) struct GraphArgs {
    /// Length of the range, like 1h or 30d. A graph shows 24h by default.
    #[arg(long, value_name = "DURATION", value_parser = or_empty(duration))]
    #[arg(conflicts_with = "start")]
    last: Option<OrEmpty<Duration>>,
    /// Where the range begins, like 2026-11-20T12:00:00Z, 2026-11-20, or 2h for two hours ago.
    #[arg(long, value_name = "TIME", value_parser = or_empty(past_time))]
    start: Option<OrEmpty<WallTime>>,
    /// Where the range ends; now by default.
    #[arg(long, value_name = "TIME", value_parser = or_empty(past_time))]
    end: Option<OrEmpty<WallTime>>,
    /// Length of the periods; by default one that suits the range.
    #[arg(long, value_parser = resolution())]
    resolution: Option<Resolution>,
    /// Print CSV for a spreadsheet.
    #[arg(long)]
    csv: bool,
}

/// Whether to show sums or frames, and which.
#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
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
pub(crate) struct NoteArgs {
    /// Write this text in place of the note before, and of conflicting notes.
    #[arg(long, value_name = "TEXT")]
    set: Option<String>,
    /// Delete the note, and conflicting notes.
    #[arg(long, conflicts_with = "set")]
    delete: bool,
}

/// Whose history is shown.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Of<'a> {
    /// A tenant, or all that the user may see.
    Traffic(Option<&'a str>),
    Device(&'a str),
    Gateway(&'a str),
    /// A member, or the node that is asked.
    Node(Option<&'a str>),
}

impl Of<'_> {
    fn graph(self, query: GraphQuery, client: &Client) -> Result<Reply<Graph>, CliError> {
        match self {
            Self::Traffic(tenant) => {
                client.call(ops::GetTrafficGraph(tenant.unwrap_or_default().into(), query))
            }
            Self::Device(device) => client.call(ops::GetDeviceGraph(device.into(), query)),
            Self::Gateway(gateway) => client.call(ops::GetGatewayGraph(gateway.into(), query)),
            Self::Node(Some(member)) => client.call(ops::GetNodeGraph(member.into(), query)),
            Self::Node(None) => {
                let node_id = client.call(ops::GetNode)?.node_id;
                client.call(ops::GetNodeGraph(node_id.to_string(), query))
            }
        }
    }

    /// Returns the filter that selects its frames.
    fn filter(self) -> FrameFilter {
        let mut filter = FrameFilter::default();
        match self {
            Self::Traffic(Some(tenant)) => filter.tenant_id = tenant.into(),
            Self::Device(device) => filter.dev_eui = device.into(),
            Self::Gateway(gateway) => filter.gateway_id = gateway.into(),
            Self::Traffic(None) | Self::Node(_) => {}
        }
        filter
    }
}

impl GraphArgs {
    fn range(&self) -> TimeRange {
        TimeRange {
            start: self.start.and_then(|start| start.0),
            end: self.end.and_then(|end| end.0),
            last: self.last.and_then(|last| last.0),
        }
    }
}

fn resolution() -> impl TypedValueParser<Value = Resolution> {
    PossibleValuesParser::new(["minute", "hour", "day", "month"])
        .try_map(|name| serde_json::from_value(name.into()))
}

pub(crate) fn show(
    of: Of<'_>,
    args: &HistoryArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    if args.frames { frames(of, args, client, out) } else { graph(of, &args.graph, client, out) }
}

pub(crate) fn graph(
    of: Of<'_>,
    args: &GraphArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let graph =
        of.graph(GraphQuery { range: args.range(), resolution: args.resolution }, client)?;
    if args.csv {
        out.data(&history::graph(&graph))?;
    } else if out.json {
        out.object(&graph.json)?;
    } else {
        let mut plain = graph.series.iter().filter(|series| series.key.is_empty());
        let mut shown = Vec::from_iter(plain.next());
        shown.extend(plain.filter(|series| series.values.iter().flatten().any(|sum| *sum != 0.0)));
        let mut lines = graph_table(&graph, &shown);
        // A sum or a rate comes behind the mean of its key, and takes its place.
        let measured = graph.series.iter().filter(|series| series.name.starts_with("measurement"));
        let by_key: BTreeMap<_, _> = measured.map(|series| (&series.key, series)).collect();
        let measured: Vec<_> = by_key.into_values().collect();
        if !measured.is_empty() {
            lines.push(String::new());
            lines.extend(graph_table(&graph, &measured));
        }
        lines.iter().try_for_each(|line| out.line(line))?;
    }
    warn(&graph.coverage);
    Ok(())
}

fn graph_table(graph: &Graph, shown: &[&GraphSeries]) -> Vec<String> {
    let heads = shown.iter().map(|series| match series.key.as_str() {
        "" => heading(&series.name, &series.unit),
        key if series.name == "measurementRates" => clean(&format!("{key}/h")),
        key => clean(key),
    });
    let heads: Vec<_> = ["TIME".to_owned()].into_iter().chain(heads).collect();
    let row = |(at, time): (usize, &WallTime)| {
        let cells = shown.iter().map(|series| {
            let value = series.values.get(at).copied().flatten();
            json!(value.map(|value| ((value * 100.0).round() / 100.0).to_string()))
        });
        [json!(time)].into_iter().chain(cells).collect::<Vec<Value>>()
    };
    let rows: Vec<_> = graph.times.iter().enumerate().map(row).collect();
    aligned(&heads.iter().map(String::as_str).collect::<Vec<_>>(), &rows, usize::MAX)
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
    let mut csv = FramesCsv::default();
    let mut last = PastFrames::default();
    let mut has_head = false;
    loop {
        let filter = FrameFilter {
            problems: args.problems,
            limit: Some(left.min(u32::MAX.into())),
            cursor: last.cursor,
            ..of.filter()
        };
        let page = client.call(ops::ListPastFrames(filter, args.graph.range()))?;
        if args.graph.csv {
            out.data(&csv.page(&page))?;
        } else if out.json {
            let mut frames = page.json["frames"].as_array().into_iter().flatten();
            frames.try_for_each(|frame| out.object(frame))?;
        } else if !page.frames.is_empty() || (page.cursor.is_empty() && !has_head) {
            frame_table(&page.frames).iter().try_for_each(|line| out.line(line))?;
            has_head = true;
        }
        if page.coverage != last.coverage {
            warn(&page.coverage);
        }
        left = left.saturating_sub(page.frames.len() as u64);
        if left == 0 || page.cursor.is_empty() {
            return Ok(());
        }
        last = page.body;
    }
}

fn frame_table(frames: &[Frame]) -> Vec<String> {
    let heads = ["TIME", "DEVICE", "GATEWAY", "DATA RATE", "RSSI", "SNR", "VERDICT"];
    table_lines(frames, heads, |frame| {
        let first = frame.receptions.first();
        let data_rate = first.map(|reception| &reception.data_rate);
        let rssi = first.and_then(|reception| reception.rssi);
        let snr = first.and_then(|reception| reception.snr);
        cells![frame.time, frame.device_name, frame.gateway_id, data_rate, rssi, snr, frame.verdict]
    })
}

pub(crate) fn note(
    of: Of<'_>,
    args: &NoteArgs,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let subject = match of {
        Of::Device(device) => ops::NoteSubject::Device(device.into()),
        Of::Gateway(gateway) => ops::NoteSubject::Gateway(gateway.into()),
        Of::Traffic(_) | Of::Node(_) => unreachable!("only devices and gateways have notes"),
    };
    let response = match (&args.set, args.delete) {
        (Some(text), _) => client.call(ops::SetNote(subject, text.clone()))?,
        (None, true) => client.call(ops::DeleteNote(subject))?,
        (None, false) => client.call(ops::GetNote(subject))?,
    };
    let NoteDetails { note, conflicts, coverage } = response.body;
    let mut text = match note {
        Some(_) if args.set.is_some() => "note written".to_owned(),
        Some(note) => format!("{}\n\n{}, {}", note.text, clean(&note.author), note.written_at),
        None if args.delete => "note deleted".to_owned(),
        None => "there is no note".to_owned(),
    };
    for lost in &conflicts {
        let (author, at) = (clean(&lost.author), lost.written_at);
        text += &format!("\n\nconflicting note by {author}, {at}:\n{}", lost.text);
    }
    if !conflicts.is_empty() {
        text += "\n\nThese edits were made while nodes were apart. --set or --delete replaces all.";
    }
    out.done(&text, &response.json)?;
    warn(&coverage);
    Ok(())
}

fn warn(coverage: &Coverage) {
    if !coverage.warning.is_empty() {
        eprintln!("warning: {}", clean(&coverage.warning));
    }
}
