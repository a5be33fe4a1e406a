//! Implements `tern db`, which shows and changes the copies of tables, and the part of
//! `tern cluster leave` that shows how the node's history goes to the others.

use std::time::{Duration, Instant};

use api::ops;
use api::wire::{CopyChange, DbInfo, DbMember};
use clap::Subcommand;
use client::{CliError, Client};

use crate::args::values;
use crate::cluster::db_info;
use crate::print::{Printer, clean};

pub(crate) const HELP: &str = "\
  tern db info                          the lines of mnesia:info()
  tern db set-copy frames n2 ram        n2 keeps its frames in memory alone
  tern db set-copy 'device_*' n3 none   n3 hands the sums of devices to the others
  tern db set-copy schema n4 disc       n4 writes the log to its disk, and votes
  tern db set-factor 3                  three members keep each row of the history";

/// The interval at which a command asks for the progress. Each time, all members are asked.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// How long `set-copy` waits for a member that has only just started.
const START_MAX: Duration = Duration::from_secs(15);
/// How Erlang's shell names the node on which it runs.
const THIS_NODE: &str = "node()";

#[derive(Debug, Subcommand)]
pub(crate) enum DbCommand {
    /// Show all tables, and where their copies lie. This needs no majority.
    Info {
        /// Name or raft id of a member; by default, the node that this command talks to.
        node: Option<String>,
    },
    /// Change where a member keeps a table, and wait until it is there.
    SetCopy {
        /// `schema`, a table of the history, or several of those, like 'device_*' or '*'.
        table: String,
        /// Name or raft id of the member.
        node: String,
        /// ram, disc, disc_only, none or default; also Mnesia's words, like disc_copies.
        kind: String,
        /// How long to wait; 0 does not wait. The change goes on by itself.
        #[arg(long, value_name = "DURATION", default_value = "10m")]
        #[arg(value_parser = values::duration)]
        timeout: Duration,
    },
    /// Change on how many members each row of the history lies.
    SetFactor {
        /// From 1 to the number of members.
        factor: u8,
    },
}

pub(crate) fn run(command: DbCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        DbCommand::Info { node } => {
            let info = client.call(ops::GetDbInfo)?;
            let member = member(&info, node.as_deref().unwrap_or(THIS_NODE))?;
            out.done(&db_info::lines(&info, member).join("\n"), &info.json)?;
            if !member.error.is_empty() {
                eprintln!("note: {}: {}", clean(&member.name), clean(&member.error));
            }
            notes(&info.warnings);
            Ok(())
        }
        DbCommand::SetCopy { table, node, kind, timeout } => {
            let before = client.call(ops::GetDbInfo)?;
            let node = member(&before, &node)?.node_id;
            if table != "schema" && start_progress(&before, node).is_some() {
                // If the time runs out, the server says why it refuses.
                wait(client, START_MAX, |info| start_progress(info, node))?;
            }
            let change = client.set_copy(&table, node, &kind)?;
            notes(&change.warnings);
            if let Some(left) = wait(client, timeout, |info| copy_progress(info, &change))? {
                let text = format!("not done yet: {left}. It goes on by itself: `tern db info`");
                return Err(CliError::Serve(text));
            }
            let begun = "the change has begun; `tern db info` shows how far it is";
            out.done(if timeout.is_zero() { begun } else { "{atomic,ok}" }, &change.json)
        }
        DbCommand::SetFactor { factor } => {
            let reply = client.call(ops::SetReplicationFactor(factor))?;
            let text =
                format!("the replication factor is {factor}; `tern db info` shows what moves");
            out.done(&text, &reply.json)
        }
    }
}

fn notes(texts: &[String]) {
    for text in texts {
        eprintln!("note: {}", clean(text));
    }
}

/// Finds a member by its raft id, or by its name with or without `@host`.
fn member<'a>(info: &'a DbInfo, text: &str) -> Result<&'a DbMember, CliError> {
    let id = if text == THIS_NODE { Some(info.node_id) } else { text.parse().ok() };
    if let Some(member) = info.members.iter().find(|member| Some(member.node_id) == id) {
        return Ok(member);
    }
    let is_called =
        |member: &&DbMember| member.name == text || member.name.split('@').next() == Some(text);
    let found: Vec<_> = info.members.iter().filter(is_called).collect();
    if let [only] = found[..] {
        return Ok(only);
    }
    let all: Vec<_> =
        info.members.iter().map(|member| format!("{} ({})", member.name, member.node_id)).collect();
    let how = if found.is_empty() { "no member is" } else { "several members are" };
    Err(CliError::Usage(clean(&format!("{how} called `{text}`: give one of {}", all.join(", ")))))
}

/// Prints what `progress` says, until it has nothing more to say. Returns its last text if the
/// time runs out first. With a `timeout` of 0 it asks nothing.
fn wait(
    client: &Client,
    timeout: Duration,
    progress: impl Fn(&DbInfo) -> Option<String>,
) -> Result<Option<String>, CliError> {
    if timeout.is_zero() {
        return Ok(None);
    }
    let since = Instant::now();
    let mut shown = String::new();
    loop {
        let text = match client.call(ops::GetDbInfo) {
            Ok(info) => progress(&info),
            // A change of `schema` restarts the member.
            Err(CliError::Refused { status: 503, .. }) => Some("the node restarts".to_owned()),
            Err(error) => return Err(error),
        };
        let Some(text) = text.as_deref().map(clean) else { return Ok(None) };
        if since.elapsed() >= timeout {
            return Ok(Some(text));
        }
        if text != shown {
            eprintln!("{text}");
            shown = text;
        }
        std::thread::sleep(CHECK_EVERY);
    }
}

/// Says why a running member cannot take a table of the history yet. A node serves its API before
/// it has finished joining, and before it has opened its history.
fn start_progress(info: &DbInfo, node: u64) -> Option<String> {
    let member = info.members.iter().find(|one| one.node_id == node && one.running)?;
    let copy = |table: &str| {
        let table = info.tables.iter().find(|one| one.name == table)?;
        table.copies.iter().find(|copy| copy.node_id == node)
    };
    if copy("frames")?.choices.is_empty() {
        let progress = &copy("schema")?.progress;
        return (!progress.is_empty()).then(|| format!("{}: {progress}", member.name));
    }
    member.history.is_none().then(|| format!("{} has not reported its history yet", member.name))
}

/// Says what is left to do for the first of the changed tables that is not done. After a change of
/// `schema` a member comes back under another raft id, so it is followed by its name.
fn copy_progress(info: &DbInfo, change: &CopyChange) -> Option<String> {
    let copies = |name: &str| -> Vec<_> {
        let tables = info.tables.iter().filter(|table| table.name == name);
        tables.flat_map(|table| &table.copies).filter(|copy| copy.member == change.member).collect()
    };
    let mut open = change.tables.iter().filter_map(|table| {
        let copy = copies(table).into_iter().find(|copy| !copy.progress.is_empty())?;
        Some(format!("{table} on {}: {}", copy.member, copy.progress))
    });
    let Some(first) = open.next() else {
        let table = change.tables.first()?;
        let is_done = matches!(copies(table)[..], [only] if only.kind == change.kind);
        return (!is_done).then(|| format!("{table} on {}: waits for the member", change.member));
    };
    Some(match open.count() {
        0 => first,
        more => format!("{first}; other tables that are not done: {more}"),
    })
}

/// Says what the others have yet to confirm of the history of the node that is leaving.
pub(crate) fn leave_progress(client: &Client) -> Option<String> {
    let info = client.call(ops::GetDbInfo).ok()?;
    let own = member(&info, THIS_NODE).ok()?;
    let open = own
        .history
        .iter()
        .flat_map(|history| &history.transfers)
        .filter(|transfer| transfer.unconfirmed > 0);
    let is_down = |id| info.members.iter().any(|member| member.node_id == id && !member.running);
    let state = |id| if is_down(id) { " (down)" } else { "" };
    let open = open.map(|transfer| {
        format!("{} for {}{}", transfer.unconfirmed, transfer.to, state(transfer.node_id))
    });
    let open: Vec<_> = open.collect();
    let text = format!("{} hands its history over; partitions: {}", own.name, open.join(", "));
    (!open.is_empty()).then_some(text)
}
