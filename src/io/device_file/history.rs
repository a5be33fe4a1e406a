//! Writes graphs and frames of the past as CSV that is safe to open in a spreadsheet. The last
//! column, `warning`, says in each line if the history may be outdated or incomplete.

use api::wire::{Frame, FrameReception, Graph, GraphSeries, PastFrames};
use serde_json::{Value, json};

use super::export::{digits, escaped, text};

/// The name of a column, and the function that gives its cell.
type FrameColumn = (&'static str, fn(&Frame) -> String);

/// Numbers are not escaped, because a minus sign would get the mark of a text.
const FRAME_COLUMNS: [FrameColumn; 20] = [
    ("time", |one| one.time.to_string()),
    ("kind", |one| name(&json!(one.kind))),
    ("outcome", |one| name(&json!(one.outcome))),
    ("reason", |one| escaped(&one.reason)),
    ("dev_eui", |one| digits(&text(one.dev_eui))),
    ("device_name", |one| escaped(&text(one.device_name.as_ref()))),
    ("dev_addr", |one| digits(&text(one.dev_addr))),
    ("f_cnt", |one| text(one.f_cnt)),
    ("f_port", |one| text(one.f_port)),
    ("data", payload),
    ("gateway_id", |one| digits(&text(one.gateway_id))),
    ("gateway_name", |one| escaped(&text(best(one).and_then(|best| best.gateway_name.as_ref())))),
    ("gateways", |one| one.receptions.len().to_string()),
    ("frequency", |one| text(best(one).map(|best| best.frequency))),
    ("data_rate", |one| text(best(one).map(|best| &best.data_rate))),
    ("rssi", |one| text(best(one).and_then(|best| best.rssi))),
    ("snr", |one| text(best(one).and_then(|best| best.snr))),
    ("node", |one| escaped(&one.node)),
    ("verdict", |one| escaped(&one.verdict)),
    ("answer", |one| escaped(&text(one.answer.as_ref().map(|answer| &answer.verdict)))),
];

/// Returns the name of a series as a column, like `rssi` or `uplinksByDr.5`.
pub fn column_name(series: &GraphSeries) -> String {
    match series.key.as_str() {
        "" => series.name.clone(),
        key => format!("{}.{key}", series.name),
    }
}

/// Formats a graph, one period a line.
pub fn graph(graph: &Graph) -> String {
    let names = graph.series.iter().map(|series| escaped(&column_name(series)));
    let mut csv = line(["time".to_owned()].into_iter().chain(names), "warning");
    for (at, time) in graph.times.iter().enumerate() {
        let values = graph.series.iter().map(|one| text(one.values.get(at).copied().flatten()));
        csv += &line([time.to_string()].into_iter().chain(values), &graph.coverage.warning);
    }
    csv
}

/// Formats the pages of a search for frames, one frame a line.
#[derive(Debug, Default)]
pub struct FramesCsv {
    /// The warning of the last line; `None` before the header.
    warning: Option<String>,
}

impl FramesCsv {
    /// Returns the lines of the next page. A new warning on a page without frames gets a line of
    /// its own.
    pub fn page(&mut self, page: &PastFrames) -> String {
        let (mut csv, warning) = (String::new(), &page.coverage.warning);
        if self.warning.is_none() {
            csv = line(FRAME_COLUMNS.iter().map(|(name, _)| (*name).to_owned()), "warning");
        }
        if page.frames.is_empty() && !warning.is_empty() && self.warning.as_ref() != Some(warning) {
            csv += &line(FRAME_COLUMNS.iter().map(|_| String::new()), warning);
        }
        for frame in &page.frames {
            csv += &line(FRAME_COLUMNS.iter().map(|(_, cell)| cell(frame)), warning);
        }
        self.warning = Some(warning.clone());
        csv
    }
}

fn line(cells: impl Iterator<Item = String>, warning: &str) -> String {
    cells.chain([escaped(warning)]).collect::<Vec<_>>().join(",") + "\n"
}

fn name(variant: &Value) -> String {
    text(variant.as_str())
}

fn best(frame: &Frame) -> Option<&FrameReception> {
    frame.receptions.first()
}

/// Returns the payload in hexadecimal digits. The `0x` keeps it from being read as a number.
fn payload(frame: &Frame) -> String {
    let bytes = frame.data.as_deref().and_then(user_text::base64).filter(|bytes| !bytes.is_empty());
    text(bytes.map(|bytes| format!("0x{}", hex::encode(bytes))))
}

#[cfg(test)]
mod tests {
    use api::wire::Coverage;

    use super::*;

    #[test]
    fn names_stay_text_and_numbers_stay_numbers() {
        let heard = FrameReception { rssi: Some(-97), ..FrameReception::default() };
        let frame = Frame {
            dev_eui: "0000000000001234".parse().ok(),
            device_name: Some("=1+1;\"a\"".into()),
            data: Some("AAE=".into()),
            receptions: vec![heard],
            ..Frame::default()
        };
        let csv =
            FramesCsv::default().page(&PastFrames { frames: vec![frame], ..Default::default() });
        let row = csv.lines().nth(1).unwrap();
        assert!(row.contains(",00-00-00-00-00-00-12-34,\"'=1+1;\"\"a\"\"\","), "{row}");
        assert!(row.contains(",0x0001,") && row.contains(",-97,"), "{row}");
    }

    #[test]
    fn a_warning_is_written_although_no_frame_is_found() {
        let coverage = Coverage { warning: "may be incomplete".into(), ..Coverage::default() };
        let (mut csv, page) = (FramesCsv::default(), PastFrames { coverage, ..Default::default() });
        assert!(csv.page(&page).ends_with(",,may be incomplete\n"));
        assert_eq!(csv.page(&page), "");
    }
}
