//! The arguments of `tern serve`, the settings that they lead to, and the command `tern demo`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use client::CliError;
use demo::DemoArgs;
use rest::PageFile;
use serve::{Options, Signals};
use settings::{ConfigError, RawSettings};

/// Configuration files that `tern serve` looks for if the user does not specify a file.
const USUAL_FILES: [&str; 2] = ["tern.toml", "/etc/tern/tern.toml"];
/// The Debian package closes `/etc/tern` to other users.
const HIDDEN_FILE: &str = "this user may not look into /etc/tern, so no settings are read from \
    there: run as a user who may, or name another file with --config";

/// Arguments of `tern serve` and `tern doctor`.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ServeArgs {
    /// Configuration file.
    #[arg(long, env = "TERN_CONFIG", hide_env_values = true, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Region of the devices, such as EU868 or AS923.
    #[arg(long)]
    region: Option<String>,
    /// Offset added to every port number, so that several nodes can run on one machine.
    #[arg(long, value_name = "N")]
    port_offset: Option<u16>,
    /// Name of this node, like n1@10.0.0.11 (node.name).
    #[arg(long, visible_alias = "sname", value_name = "NAME")]
    name: Option<String>,
    /// Secret of the cluster (cluster.cookie). Other users of this machine can see a command line.
    #[arg(long, visible_alias = "setcookie", value_name = "TEXT")]
    cookie: Option<String>,
    /// Flags of Erlang, like '-kernel inet_dist_listen_min 6900'; this option can be repeated.
    #[arg(long, allow_hyphen_values = true, value_name = "FLAGS")]
    erl: Vec<String>,
    /// Override a configuration value; this option can be repeated.
    #[arg(long = "set", value_name = "NAME=VALUE")]
    set: Vec<String>,
    /// Shut down when standard input is closed, so that the node exits together with its parent
    /// process.
    #[arg(long, hide = true)]
    until_stdin_ends: bool,
    /// The socket of the `tern demo` that starts this node.
    #[arg(long, hide = true)]
    demo_socket: Option<PathBuf>,
}

impl ServeArgs {
    /// Returns the arguments of a command line that has at most `--config`.
    pub(crate) fn with_config(config: Option<PathBuf>) -> Self {
        Self { config, ..Self::default() }
    }

    /// Reads the settings from the file, the environment and the command line.
    pub(crate) fn source(&self, data: Option<&Path>) -> Result<RawSettings, CliError> {
        let usage = |error: ConfigError| CliError::Usage(error.to_string());
        let mut source = RawSettings::defaults();
        // systemd's `LoadCredential=` hands over a copy of a file that only root may read.
        let credentials = std::env::var_os("CREDENTIALS_DIRECTORY").map(PathBuf::from);
        let credential = credentials.map(|folder| folder.join("tern.toml")).into_iter();
        let usual = || credential.chain(USUAL_FILES.map(PathBuf::from)).find(|file| file.exists());
        if let Some(file) = self.config.clone().or_else(usual) {
            source.add_file(&file).map_err(usage)?;
        } else if Path::new(USUAL_FILES[1]).try_exists().is_err() {
            source.warn(HIDDEN_FILE);
        }
        if let Ok(folder) = std::env::var("STATE_DIRECTORY") {
            source.add("STATE_DIRECTORY", "data", folder).map_err(usage)?;
        }
        let variables = std::env::vars_os();
        let variables = variables.filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        source.add_environment(variables).map_err(usage)?;
        self.erl.iter().try_for_each(|flags| source.add_erl_flags(flags)).map_err(usage)?;
        for pair in &self.set {
            let Some((name, value)) = pair.split_once('=') else {
                return Err(CliError::Usage(format!("--set {pair}: write NAME=VALUE")));
            };
            source.add("--set", name.trim(), value.to_owned()).map_err(usage)?;
        }
        let flags = [
            ("--region", "region", self.region.clone()),
            ("--name", "node.name", self.name.clone()),
            ("--cookie", "cluster.cookie", self.cookie.clone()),
            ("--port-offset", "port_offset", self.port_offset.map(|offset| offset.to_string())),
            ("--data", "data", data.map(|data| data.display().to_string())),
        ];
        for (endpoint, name, value) in flags {
            if let Some(value) = value {
                source.add(endpoint, name, value).map_err(usage)?;
            }
        }
        Ok(source)
    }
}

/// Runs the command `tern serve`.
pub(crate) fn run(
    args: &ServeArgs,
    data: Option<&Path>,
    page: &'static [PageFile],
) -> Result<ExitCode, CliError> {
    let signals =
        Signals::install().map_err(|error| CliError::Serve(format!("signals: {error}")))?;
    let (until_stdin_ends, demo_socket) = (args.until_stdin_ends, args.demo_socket.clone());
    serve::run(args.source(data)?, &signals, &Options { page, until_stdin_ends, demo_socket })?;
    Ok(ExitCode::SUCCESS)
}

/// Runs the command `tern demo`.
pub(crate) fn demo(
    args: DemoArgs,
    json: bool,
    page: &'static [PageFile],
) -> Result<ExitCode, CliError> {
    // `tern demo --split` runs the nodes in this process. Hide the nodes' warnings to keep the
    // demo's output readable.
    serve::start_logging(if args.split { "error,openraft=off" } else { "warn,openraft=error" })?;
    let ran = serve::executor()?.block_on(demo::run(args, json, page));
    ran.map(|()| ExitCode::SUCCESS).map_err(|error| CliError::Serve(error.to_string()))
}
