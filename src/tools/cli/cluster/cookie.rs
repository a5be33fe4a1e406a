//! Implements `tern cluster cookie`, which locates, generates, rotates and imports the cluster's
//! shared secret (cookie).

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use api::ops;
use clap::Subcommand;
use client::{CliError, Client};
use cluster::cookie::{check_given_cookie, cookie_from_random};
use cluster::cookie_rotation::{Cookie, Phase, RotationRequest};
use runtime::data_folder::DataFolder;
use runtime::world::random_bytes;
use serde_json::json;
use zeroize::Zeroizing;

use crate::Common;
use crate::cluster::netsplit::names;
use crate::print::Printer;

/// Maximum number of bytes to read from a cookie file.
const FILE_BYTES_MAX: u64 = 8 * 1024;

const ROTATE: &str = "\
  tern cluster cookie rotate                       to a random cookie
  tern cluster cookie rotate --file new.cookie     if the cookie is a setting, or a Secret
The members first accept both cookies, then use the new one, then refuse the old one. Each phase
waits for every member. If the command is interrupted, repeat it on any member. Each member stores
the new cookie in its data folder. Change the setting cluster.cookie afterwards, not before.";

const IMPORT: &str = "\
  ssh HOST cat /var/lib/tern/cluster.cookie | tern cluster cookie import -
Run it on the machine of the node that was left behind, then restart that node.";

#[derive(Debug, Subcommand)]
pub(crate) enum CookieCommand {
    /// Generate a new shared secret (cookie) and print it, without changing anything.
    New,
    /// Change the cluster's shared secret (cookie) on all members, without a restart.
    #[command(after_help = ROTATE)]
    Rotate {
        /// File that contains the new shared secret. Use `-` to read from standard input.
        #[arg(long, value_name = "FILE")]
        file: Option<PathBuf>,
        /// Continue even if some members are unreachable. You must then install the new secret on
        /// those members yourself, with `tern cluster cookie import`.
        #[arg(long)]
        force: bool,
    },
    /// Install the cluster's current shared secret (cookie) on a node that missed a change of the
    /// secret.
    #[command(after_help = IMPORT)]
    Import {
        /// File that contains the shared secret, or - for standard input.
        file: PathBuf,
    },
}

/// Runs a `tern cluster cookie` command. Only the `rotate` subcommand needs a running server.
pub(crate) fn cookie(
    command: Option<&CookieCommand>,
    common: &Common,
    out: &Printer,
) -> Result<(), CliError> {
    match command {
        None => show(common, out),
        Some(CookieCommand::New) => new(out),
        Some(CookieCommand::Rotate { file, force }) => {
            let cookie = file.as_deref().map(read).transpose()?;
            rotate(cookie.as_ref(), *force, &Client::new(common.server()?)?, out)
        }
        Some(CookieCommand::Import { file }) => {
            let folder = folder_of(common)?;
            let imported = runtime::cookies::import(&folder, read(file)?);
            imported.map_err(|error| CliError::Usage(error.to_string()))?;
            let path = folder.cookie_file().display().to_string();
            let text = format!("the cookie is in {path}. Restart the node, or start it");
            out.done(&text, &json!({"path": path}))
        }
    }
}

fn new(out: &Printer) -> Result<(), CliError> {
    let cookie = cookie_from_random(random_bytes());
    if out.json {
        return out.line(&json!({"cookie": cookie}).to_string());
    }
    out.line(&cookie)?;
    eprintln!(
        "Give it to every node before its first start: as TERN_CLUSTER__COOKIE, or as the file \
         cluster.cookie (mode 600) in its data folder. A running cluster takes it with `tern \
         cluster cookie rotate --file FILE`."
    );
    Ok(())
}

/// Reads a cookie from a file, or from standard input if the path is `-`.
fn read(path: &Path) -> Result<Cookie, CliError> {
    let is_input = path == Path::new("-");
    let shown = if is_input { Path::new("standard input") } else { path };
    let error = |why: &dyn ToString| CliError::File { path: shown.into(), why: why.to_string() };
    let source: Box<dyn Read> = match is_input {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(path).map_err(|why| error(&why))?),
    };
    let mut bytes = Zeroizing::new(Vec::new());
    source.take(FILE_BYTES_MAX).read_to_end(&mut bytes).map_err(|why| error(&why))?;
    let text = user_text::text(&bytes).map_err(|why| error(&why))?;
    check_given_cookie(text.trim()).map_err(|why| error(&why))?;
    Ok(Cookie::new(text.trim()))
}

fn rotate(
    cookie: Option<&Cookie>,
    force: bool,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let advance = |phase| {
        let rotation = RotationRequest { cookie: cookie.cloned(), until: Some(phase), force };
        client.call(ops::RotateCookie(rotation))
    };
    let first = advance(Phase::Accept)?;
    if first.resumed {
        eprintln!("an unfinished rotation goes on");
    }
    eprintln!("1/3 both cookies are accepted by {}", names(&first.reached));
    let second = advance(Phase::Use)?;
    eprintln!("2/3 the new cookie is used by {}", names(&second.reached));
    let mut last = advance(Phase::Drop)?;
    eprintln!("3/3 the old cookie is refused by {}", names(&last.reached));
    // The later phases resume what this command has begun.
    last.json["resumed"] = json!(first.resumed);
    out.done("the cookie is changed; it is in cluster.cookie in each data folder", &last.json)?;
    if !last.left_behind.is_empty() {
        let names = names(&last.left_behind);
        eprintln!("note: left behind: {names}. There, run `tern cluster cookie import FILE`");
    }
    if !last.outdated_settings.is_empty() {
        let names = names(&last.outdated_settings);
        eprintln!("note: now put the new cookie into the setting cluster.cookie of {names}");
    }
    Ok(())
}

/// Prints the path of the file that holds the cluster's shared secret (cookie).
fn show(common: &Common, out: &Printer) -> Result<(), CliError> {
    let folder = folder_of(common)?;
    let path = folder.cookie_file();
    let text = |why: io::Error| CliError::File { path: path.clone(), why: why.to_string() };
    let is_there = path.try_exists().map_err(text)?;
    let shown = path.display();
    if out.json {
        return out.line(&json!({"path": shown.to_string(), "exists": is_there}).to_string());
    }
    if !is_there {
        return out.line(&format!(
            "there is no cookie at {shown}. A node that has started has it from the setting \
             cluster.cookie, or from TERN_CLUSTER__COOKIE, CLUSTER_COOKIE or ERLANG_COOKIE. \
             Without them, the first start takes that of ~/.erlang.cookie or makes one. All \
             nodes of a cluster need the same cookie"
        ));
    }
    out.line(&shown.to_string())?;
    out.line(
        "all nodes of the cluster need this file. To copy it to a machine before its first start:",
    )?;
    out.line(&format!("  ssh HOST install -d -m 700 {}", folder.path().display()))?;
    out.line(&format!("  scp -p {shown} HOST:{shown}"))
}

/// Finds the data folder of the node on this machine, which need not run.
pub(crate) fn folder_of(common: &Common) -> Result<DataFolder, CliError> {
    let usual = [Path::new("tern-data"), Path::new("/var/lib/tern")];
    let state = std::env::var_os("STATE_DIRECTORY").map(PathBuf::from);
    let found = common.data.clone().or(state);
    let found = found.or_else(|| usual.into_iter().find(|path| path.exists()).map(Path::to_owned));
    let Some(path) = found.filter(|path| path.exists()) else {
        let text = "no data folder here: say where it is with --data DIR, on the node's own host";
        return Err(CliError::Usage(text.to_owned()));
    };
    DataFolder::open(&path).map_err(|error| CliError::Usage(error.to_string()))
}
