//! Implements `tern demo cases FILE`, which runs each test case in a file against a fresh node. The
//! test runner talks to the node as ordinary clients do, through the API, UDP datagrams and MQTT.
//!
//! A test case is skipped only if it needs a feature that the server lacks. The ID of a test case
//! has no effect on its result. A test case fails if it contains an unknown field.

mod compare;
mod earlier_uplink;
mod file;
mod gateways;
mod multicast;
mod provision;
mod runner;

use std::io::{self, Write};
use std::path::Path;

use futures_util::StreamExt;
use serde_json::Value;

use self::file::{Case, CaseFile, RawCase};
use super::DemoError;

pub use self::file::CaseFileError;

/// The optional features that this server supports in addition to LoRaWAN 1.0 class A. A test case
/// is skipped if it needs a feature that is not listed here.
const FEATURES: [&str; 6] =
    ["adr", "class_b", "class_c", "lorawan_1_1", "multicast", "private_gateways"];
/// Maximum number of nodes that run at the same time. It is fine to run more nodes than there are
/// CPUs, because the nodes are idle most of the time.
const NODES_MAX: usize = 8;

/// The result of one test case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The node behaved as the test case expects.
    Passed,
    /// The node did not behave as the test case expects. Each string describes one deviation from
    /// the expected behaviour.
    Failed(Vec<String>),
    /// The test case was skipped, because the server lacks the listed features.
    Skipped(Vec<String>),
}

/// The name and the result of one test case.
#[derive(Clone, Debug)]
pub struct CaseReport {
    /// The test case's `id` field.
    pub id: String,
    /// The name of the test case.
    pub name: String,
    /// Whether the test case passed, failed or was skipped.
    pub verdict: Verdict,
}

/// Runs all test cases in a file. Prints each failed or skipped test case, followed by the totals.
///
/// * Errors: fails if the file cannot be loaded. Returns [`DemoError::Failed`] if any test case
///   fails.
pub async fn run_file(file: &Path) -> Result<(), DemoError> {
    let reports = run_cases(file).await?;
    let mut out = io::stdout().lock();
    let written = report(&mut out, &reports);
    written.map_err(|source| DemoError::Io { what: "standard output", source })?;
    let failed = count(&reports, |verdict| matches!(verdict, Verdict::Failed(_)));
    if failed == 0 { Ok(()) } else { Err(DemoError::Failed(format!("{failed} cases failed"))) }
}

/// Runs all test cases in a file without printing their results.
///
/// * Returns one report per test case, in the order in which the file lists them.
/// * Errors: the file cannot be loaded.
pub async fn run_cases(file: &Path) -> Result<Vec<CaseReport>, CaseFileError> {
    let cases = read(file)?;
    let net_id = cases.common.network.net_id.as_str();
    let runs = cases.cases.into_iter().map(|case| run_case(case, net_id));
    Ok(futures_util::stream::iter(runs).buffered(NODES_MAX).collect().await)
}

fn read(file: &Path) -> Result<CaseFile, CaseFileError> {
    let name = file.display().to_string();
    let error = |source| CaseFileError::Read { file: name.clone(), source };
    let bytes = std::fs::metadata(file).map_err(error)?.len();
    if bytes > file::FILE_BYTES_MAX {
        return Err(CaseFileError::TooLarge { file: name, bytes });
    }
    let text = std::fs::read(file).map_err(error)?;
    serde_json::from_slice(&text).map_err(|source| CaseFileError::Json { file: name, source })
}

async fn run_case(raw: RawCase, net_id: &str) -> CaseReport {
    let RawCase { id, name, blackbox, rest } = raw;
    let missing: Vec<String> = blackbox
        .features
        .into_iter()
        .filter(|feature| !FEATURES.contains(&feature.as_str()))
        .collect();
    let verdict = if missing.is_empty() {
        match judged(rest, net_id).await {
            Ok(differences) if differences.is_empty() => Verdict::Passed,
            Ok(differences) => Verdict::Failed(differences),
            Err(why) => Verdict::Failed(vec![why]),
        }
    } else {
        Verdict::Skipped(missing)
    };
    CaseReport { id, name, verdict }
}

async fn judged(rest: serde_json::Map<String, Value>, net_id: &str) -> Result<Vec<String>, String> {
    let case: Case = serde_json::from_value(Value::Object(rest))
        .map_err(|error| format!("not understood: {error}"))?;
    let observed = runner::run(&case, net_id).await?;
    Ok(compare::differences(&case.expect, &observed))
}

fn count(reports: &[CaseReport], of: impl Fn(&Verdict) -> bool) -> usize {
    reports.iter().filter(|report| of(&report.verdict)).count()
}

fn report(out: &mut impl Write, reports: &[CaseReport]) -> io::Result<()> {
    for CaseReport { id, name, verdict } in reports {
        match verdict {
            Verdict::Passed => {}
            Verdict::Failed(differences) => {
                writeln!(out, "FAIL  {id}  {name}")?;
                for difference in differences {
                    writeln!(out, "      {difference}")?;
                }
            }
            Verdict::Skipped(features) => {
                writeln!(out, "skip  {id}  {name}: needs {}", features.join(", "))?;
            }
        }
    }
    writeln!(
        out,
        "{} passed, {} failed, {} skipped",
        count(reports, |verdict| *verdict == Verdict::Passed),
        count(reports, |verdict| matches!(verdict, Verdict::Failed(_))),
        count(reports, |verdict| matches!(verdict, Verdict::Skipped(_)))
    )
}
