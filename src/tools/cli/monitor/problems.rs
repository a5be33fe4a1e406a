//! Implements `tern problems`, which prints the list of the web page's overview.

use api::ops;
use api::wire::AlertSeverity;
use client::{CliError, Client};

use crate::print::{Colour, Printer, clean};

pub(crate) fn run(tenant: Option<String>, client: &Client, out: &Printer) -> Result<(), CliError> {
    let list = client.call(ops::ListProblems(tenant.unwrap_or_default()))?;
    if out.json {
        return out.object(&list.json);
    }
    for warning in &list.warnings {
        eprintln!("warning: {}", clean(warning));
    }
    for problem in &list.result {
        let severity = match problem.severity {
            AlertSeverity::Critical => (Colour::Red, "critical  "),
            AlertSeverity::Warning => (Colour::Plain, "warning   "),
        };
        out.coloured(&[severity, (Colour::Plain, &clean(&problem.title))])?;
        out.line(&format!("{:10}{}", "", clean(&problem.detail)))?;
    }
    for (kind, count) in &list.omitted {
        out.line(&format!("{count} more: tern alert list --kinds {}", clean(kind)))?;
    }
    if list.total_count == 0 { out.line("No problem is known.") } else { Ok(()) }
}
