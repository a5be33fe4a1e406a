//! Runs `tern gateway import`. It first decides what becomes of every row, and then writes the
//! gateways one by one.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use api::ops;
use api::wire::{Gateway, ImportAction, ListQuery, ObjectImport, TenantListItem};
use clap::Args;
use client::{CliError, Client};
use device_file::gateways::{self, GatewayRow, GivenGateway};
use device_file::{ColumnChoice, ParsedFile, ReadOptions, is_written, shown};
use serde::Serialize;
use serde_json::json;

use crate::files::bytes_of;
use crate::print::{Printer, clean};

pub(super) const HELP: &str = "\
  tern gateway import sites.csv --dry-run    shows what would be done
  tern gateway import sites.csv --replace    also changes existing gateways
FILE is xlsx, or CSV as spreadsheets save it, with column names in the first line:
  gateway_id,name,latitude,longitude,tag.site
or JSON as ChirpStack lists gateways. Nothing is written unless every row is good.
The reports of a gateway no longer overwrite a location that the file gives it.";

/// How long a row is retried while the cluster is unavailable. An election ends well within it.
const RETRY_FOR: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Args)]
pub(crate) struct ImportArgs {
    /// The CSV, xlsx or JSON file to import. Use `-` to read from standard input.
    file: PathBuf,
    /// The tenant for new gateways, unless the file names one that exists here.
    #[arg(long)]
    tenant: Option<String>,
    /// Show what the import would do, without changing anything.
    #[arg(long)]
    dry_run: bool,
    /// Skip existing gateways, without comparing them.
    #[arg(long, conflicts_with = "replace")]
    new_only: bool,
    /// Let the values in the file replace those of existing gateways.
    #[arg(long)]
    replace: bool,
    /// Say what a column holds, like Site=name or Floor=tag.floor; NAME=none leaves it out. This
    /// option can be repeated.
    #[arg(long = "column", value_name = "NAME=FIELD", value_parser = gateways::column_choice)]
    columns: Vec<ColumnChoice>,
    /// The sheet to read, if several sheets of a workbook list gateways.
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// Import the valid rows even if other rows are rejected.
    #[arg(long)]
    keep_going: bool,
}

/// What becomes of one row.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Verdict {
    line: usize,
    gateway_id: String,
    tenant_id: String,
    action: ImportAction,
    /// The columns in which the file differs from an existing gateway.
    differences: Vec<&'static str>,
    error: String,
}

impl Verdict {
    fn refuse(&mut self, why: String) {
        self.action = ImportAction::Refused;
        self.error = why;
    }

    /// Takes an error that concerns this row as its refusal, and passes any other on.
    fn record(&mut self, result: Result<(), CliError>) -> Result<(), CliError> {
        match result {
            Err(
                CliError::Usage(why)
                | CliError::Refused { status: 400 | 403 | 404 | 409 | 429, message: why },
            ) => {
                self.refuse(why);
                Ok(())
            }
            other => other,
        }
    }
}

pub(super) fn run(args: &ImportArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let error = |why: String| CliError::File { path: args.file.clone(), why };
    let bytes = bytes_of(&args.file).map_err(error)?;
    let options = ReadOptions {
        columns: args.columns.clone(),
        sheet: args.sheet.clone(),
        ..ReadOptions::default()
    };
    let file = gateways::read(&bytes, options).map_err(|why| error(why.to_string()))?;
    let mut planner = Planner::new(args, client)?;
    let mut verdicts =
        file.rows.iter().map(|row| planner.judge(row)).collect::<Result<Vec<_>, _>>()?;
    let writes = !args.dry_run && (args.keep_going || count(&verdicts, ImportAction::Refused) == 0);
    if writes {
        write_all(client, &file.rows, &mut verdicts).map_err(error)?;
    }
    report(&file, &verdicts, writes, out)?;
    match count(&verdicts, ImportAction::Refused) {
        0 => Ok(()),
        refused if writes => {
            Err(error(format!("{refused} of {} gateways were not imported", verdicts.len())))
        }
        refused => Err(error(format!(
            "{refused} of {} gateways cannot be taken; nothing was written. Correct these rows, or \
             leave them out with --keep-going",
            verdicts.len()
        ))),
    }
}

/// Compares rows with what the server has, and writes nothing.
struct Planner<'a> {
    args: &'a ImportArgs,
    client: &'a Client,
    tenants: Vec<TenantListItem>,
    /// The id of the tenant that `--tenant` names.
    chosen: Option<String>,
    /// The tenant of each gateway that exists or that an earlier row registers, by EUI.
    owners: BTreeMap<String, String>,
}

impl<'a> Planner<'a> {
    fn new(args: &'a ImportArgs, client: &'a Client) -> Result<Self, CliError> {
        let tenants = client.all(ops::ListTenants, ListQuery::default())?;
        let chosen = args.tenant.clone().map(|name| client.call(ops::GetTenant(name)));
        let chosen = chosen.transpose()?.map(|reply| reply.body.tenant.id);
        let gateways = client.all(ops::ListGateways, ListQuery::default())?.into_iter();
        let owners = gateways.map(|gateway| (gateway.gateway_id, gateway.tenant_id)).collect();
        Ok(Self { args, client, tenants, chosen, owners })
    }

    fn judge(&mut self, row: &GatewayRow) -> Result<Verdict, CliError> {
        let mut verdict = Verdict { line: row.line, ..Verdict::default() };
        match &row.gateway {
            Ok(given) => {
                verdict.gateway_id.clone_from(&given.gateway_id);
                let judged = if let Some(owner) = self.owners.get(&given.gateway_id) {
                    verdict.tenant_id.clone_from(owner);
                    self.judge_existing(given, &mut verdict)
                } else {
                    self.judge_new(given, &mut verdict)
                };
                verdict.record(judged)?;
            }
            Err(why) => verdict.refuse(why.clone()),
        }
        Ok(verdict)
    }

    fn judge_new(&mut self, given: &GivenGateway, verdict: &mut Verdict) -> Result<(), CliError> {
        if given.has_half_a_position() {
            return Err(CliError::Usage("give both latitude and longitude, or neither".into()));
        }
        let tenant = self.tenant_for(given).map_err(CliError::Usage)?;
        let TenantListItem { id, name, max_gateway_count: limit, .. } = tenant;
        let owned = || self.owners.values().filter(|owner| *owner == id).count();
        if !tenant.can_have_gateways {
            return Err(CliError::Usage(format!("tenant {name} may not own gateways")));
        }
        if *limit != 0 && owned() >= *limit as usize {
            return Err(CliError::Usage(format!("tenant {name} may own only {limit} gateways")));
        }
        self.check(new_gateway(given, id))?;
        verdict.action = ImportAction::Created;
        verdict.tenant_id.clone_from(id);
        self.owners.insert(given.gateway_id.clone(), verdict.tenant_id.clone());
        Ok(())
    }

    fn judge_existing(&self, given: &GivenGateway, verdict: &mut Verdict) -> Result<(), CliError> {
        verdict.action = ImportAction::Kept;
        if self.args.new_only {
            return Ok(());
        }
        if self.tenant_for(given).is_ok_and(|tenant| tenant.id != verdict.tenant_id) {
            return Err(CliError::Usage("another tenant has this gateway here".into()));
        }
        let old = self.client.call(ops::GetGateway(given.gateway_id.clone()))?.body.gateway;
        let new = given.applied_to(old.clone());
        verdict.differences = gateways::differences(&old, &new);
        if verdict.differences.is_empty() {
            verdict.action = ImportAction::Unchanged;
        } else if self.args.replace {
            self.check(new)?;
            verdict.action = ImportAction::Changed;
        }
        Ok(())
    }

    /// Returns the row's tenant if it exists here, or else that of `--tenant`, or the only one.
    fn tenant_for(&self, given: &GivenGateway) -> Result<&TenantListItem, String> {
        for name in given.tenant.iter().chain(&self.chosen) {
            let mut found =
                self.tenants.iter().filter(|tenant| tenant.id == *name || tenant.name == *name);
            match (found.next(), found.next()) {
                (Some(only), None) => return Ok(only),
                (Some(_), Some(_)) => {
                    return Err(format!("several tenants are called `{name}`: give an id"));
                }
                (None, _) => {}
            }
        }
        match (&given.tenant, &self.tenants[..]) {
            (None, [only]) => Ok(only),
            (None, _) => Err("say which tenant it belongs to: --tenant NAME".into()),
            (Some(name), _) => Err(format!(
                "there is no tenant `{}`: make it, or choose another with --tenant NAME",
                shown(name)
            )),
        }
    }

    /// Asks the server whether it would take a gateway.
    fn check(&self, gateway: Gateway) -> Result<(), CliError> {
        if let Some(plan) = gateway.channel_plan.clone().filter(|plan| !plan.is_empty()) {
            self.client.call(ops::GetChannelPlan(plan))?;
        }
        let import =
            ObjectImport { gateway: Some(gateway), dry_run: true, ..ObjectImport::default() };
        match self.client.call(ops::ImportObject(Box::new(import))) {
            // Only a global administrator has this dry run.
            Ok(_) | Err(CliError::Refused { status: 403..=409, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

fn new_gateway(given: &GivenGateway, tenant_id: &str) -> Gateway {
    given.applied_to(Gateway {
        gateway_id: given.gateway_id.clone(),
        name: given.gateway_id.clone(),
        tenant_id: tenant_id.to_owned(),
        ..Gateway::default()
    })
}

fn write_all(client: &Client, rows: &[GatewayRow], verdicts: &mut [Verdict]) -> Result<(), String> {
    let mut imported = 0;
    for (row, verdict) in rows.iter().zip(verdicts) {
        if let Ok(given) = &row.gateway
            && is_written(verdict.action)
        {
            let written = write_with_retries(client, given, verdict);
            imported += usize::from(written.is_ok());
            verdict.record(written).map_err(|why| {
                format!(
                    "the import stopped at line {}, with {imported} imported so far. Run the same \
                     command again to import the rest.\nThe error of that line alone: {why}",
                    row.line
                )
            })?;
        }
    }
    Ok(())
}

fn write_with_retries(
    client: &Client,
    given: &GivenGateway,
    verdict: &Verdict,
) -> Result<(), CliError> {
    let (since, mut is_retry) = (Instant::now(), false);
    loop {
        match write(client, given, verdict) {
            Err(CliError::Refused { status: 503, .. }) if since.elapsed() < RETRY_FOR => {
                is_retry = true;
                std::thread::sleep(RETRY_PAUSE);
            }
            // An earlier attempt with an unknown outcome may have been committed.
            Err(conflict @ CliError::Refused { status: 409, .. }) if is_retry => {
                let stored = client.call(ops::GetGateway(given.gateway_id.clone()))?.body.gateway;
                let is_ours = stored.tenant_id == verdict.tenant_id
                    && gateways::differences(&stored, &given.applied_to(stored.clone())).is_empty();
                return if is_ours { Ok(()) } else { Err(conflict) };
            }
            result => return result,
        }
    }
}

fn write(client: &Client, given: &GivenGateway, verdict: &Verdict) -> Result<(), CliError> {
    if verdict.action == ImportAction::Created {
        client.call(ops::CreateGateway(new_gateway(given, &verdict.tenant_id)))?;
    } else {
        client.update(ops::GetGateway(given.gateway_id.clone()), |read| {
            // Left out, it is up to the server, which locks a new location.
            let old = Gateway { is_location_locked: None, ..read.gateway };
            Ok(ops::UpdateGateway(given.applied_to(old), read.updated_at))
        })?;
    }
    Ok(())
}

fn count(verdicts: &[Verdict], action: ImportAction) -> usize {
    verdicts.iter().filter(|verdict| verdict.action == action).count()
}

fn report(
    file: &ParsedFile<GatewayRow>,
    verdicts: &[Verdict],
    has_written: bool,
    out: &Printer,
) -> Result<(), CliError> {
    use ImportAction::{Changed, Created, Kept, Refused, Unchanged};
    let [created, changed, unchanged, kept, refused] =
        [Created, Changed, Unchanged, Kept, Refused].map(|action| count(verdicts, action));
    let imported = if has_written { created + changed } else { 0 };
    let mut lines = file.notes.clone();
    if !file.left_out.is_empty() {
        lines.push(format!("not used: {}", Vec::from_iter(file.left_out.clone()).join(", ")));
    }
    for Verdict { line, gateway_id, action, differences, error, .. } in verdicts {
        let fields = differences.join(", ");
        let text = match action {
            Refused => clean(error),
            Changed => format!("new {fields}"),
            Kept if !fields.is_empty() => format!("kept its {fields} (--replace takes the file's)"),
            Created | Unchanged | Kept => continue,
        };
        let eui = if gateway_id.is_empty() { "-" } else { gateway_id.as_str() };
        lines.push(format!("line {line}  {eui}  {text}"));
    }
    let rest = format!("{} left as they are", unchanged + kept);
    lines.push(if has_written {
        format!("{imported} imported, {refused} failed ({created} new, {changed} changed, {rest})")
    } else {
        format!(
            "would register {created} and change {changed}; {rest}, {refused} cannot be taken. \
             Nothing was written"
        )
    });
    let json = json!({
        "imported": imported,
        "failed": refused,
        "isWritten": has_written,
        "created": created,
        "changed": changed,
        "unchanged": unchanged,
        "kept": kept,
        "refused": refused,
        "notUsed": file.left_out,
        "notes": file.notes,
        "rows": verdicts,
    });
    out.done(&lines.join("\n"), &json)
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::os::unix::net::UnixListener;

    use client::Endpoint;

    use super::*;

    /// Imports two new gateways into a server that gives these answers, and then hangs up.
    fn import(answers: Vec<(u16, &'static str)>) -> Result<[ImportAction; 2], String> {
        let folder = tempfile::tempdir().unwrap();
        let socket = folder.path().join(client::SOCKET);
        let listener = UnixListener::bind(&socket).unwrap();
        std::thread::spawn(move || {
            for (stream, (status, body)) in listener.incoming().zip(answers) {
                let mut stream = stream.unwrap();
                stream.read_exact(&mut [0]).unwrap();
                let headers = format!("connection: close\r\ncontent-length: {}", body.len());
                write!(stream, "HTTP/1.1 {status} -\r\n{headers}\r\n\r\n{body}").unwrap();
                std::thread::spawn(move || stream.read_to_end(&mut Vec::new()));
            }
        });
        let csv = b"gateway_id,name\naa00000000000001,roof\naa00000000000002,mast\n";
        let file = gateways::read(csv, ReadOptions::default()).unwrap();
        let mut verdicts =
            [(); 2].map(|()| Verdict { action: ImportAction::Created, ..Verdict::default() });
        write_all(&Client::new(Endpoint::Socket(socket)).unwrap(), &file.rows, &mut verdicts)?;
        Ok(verdicts.map(|verdict| verdict.action))
    }

    #[test]
    fn an_election_does_not_stop_the_import() {
        for (stored, action) in [
            (r#"{"gateway": {"name": "mast"}}"#, ImportAction::Created),
            (r#"{"gateway": {"name": "of somebody else"}}"#, ImportAction::Refused),
        ] {
            let answers = vec![(503, "{}"), (200, "{}"), (503, "{}"), (409, "{}"), (200, stored)];
            assert_eq!(import(answers), Ok([ImportAction::Created, action]));
        }
    }

    #[test]
    fn an_import_that_stops_says_what_it_has_written() {
        let text = import(vec![(200, "{}")]).unwrap_err();
        assert!(text.contains("line 3, with 1 imported") && text.ends_with("there?"), "{text}");
    }
}
