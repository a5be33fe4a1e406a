//! Implements the commands `tern serve` and `tern demo`. `tern serve` runs a node in the current
//! process.

use std::io::{IsTerminal, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use api::{Credentials, Outcome, ops};
use clap::Args;
use client::{CliError, SOCKET};
use demo::DemoArgs;
use futures_util::FutureExt as _;
use rest::NodeHandle;
use rest::{HttpError, HttpServer, HttpSettings, Page, PageFile};
use runtime::Running;
use runtime::Supervisor;
use runtime::config::{Config, ConfigError, RawSettings};
use runtime::start_error::{bind_advice, explained};
use tokio::runtime::Runtime;

use crate::node::process::Server;
use crate::node::signals::Signals;

/// Configuration files that `tern serve` looks for if the user does not specify a file.
const USUAL_FILES: [&str; 2] = ["tern.toml", "/etc/tern/tern.toml"];
/// The Debian package closes `/etc/tern` to other users.
const HIDDEN_FILE: &str = "this user may not look into /etc/tern, so no settings are read from \
    there: run as a user who may, or name another file with --config";

/// How often a starting node checks whether its machine has a network address yet.
const NETWORK_CHECK_EVERY: Duration = Duration::from_millis(500);
/// If a graceful shutdown takes longer than this, the node prints a message that explains the
/// delay.
const EXPLAIN_AFTER: Duration = Duration::from_secs(1);

/// Like `eprintln!`, but does not panic if the terminal or the pipe is closed: the node goes on.
macro_rules! say {
    ($($text:tt)*) => {{
        let text = format!($($text)*);
        let _ = writeln!(std::io::stderr(), "{}", user_text::terminal::escape_lines(&text));
    }};
}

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

/// Runs a node until a shutdown signal arrives or the node cannot continue.
pub(crate) fn run(
    args: &ServeArgs,
    data: Option<&Path>,
    page: &'static [PageFile],
) -> Result<ExitCode, CliError> {
    let signals =
        Signals::install().map_err(|error| CliError::Serve(format!("signals: {error}")))?;
    let usage = |error: ConfigError| CliError::Usage(error.to_string());
    let mut source = args.source(data)?;
    let config = await_network(&source).map_err(usage)?;
    start_logging(&config.serve.log_level)?;
    let (config, _placement) = source.place(config).map_err(usage)?;
    config.warnings.iter().for_each(|remark| tracing::warn!("{remark}"));
    raise_file_limit();
    runtime()?.block_on(serve(&config, page, &signals, args))
}

/// Builds the node's configuration from the settings. If the machine has no network address yet, as
/// can happen during boot, waits until an address is assigned.
fn await_network(source: &RawSettings) -> Result<Config, ConfigError> {
    let mut config = source.finish();
    if let Err(error @ ConfigError::NoAddress) = &config {
        say!("tern: waits: {error}");
    }
    while matches!(config, Err(ConfigError::NoAddress)) {
        std::thread::sleep(NETWORK_CHECK_EVERY);
        config = source.finish();
    }
    config
}

/// Runs the command `tern demo`.
pub(crate) fn demo(
    args: DemoArgs,
    json: bool,
    page: &'static [PageFile],
) -> Result<ExitCode, CliError> {
    // `tern demo --split` runs the nodes in this process. Hide the nodes' warnings to keep the
    // demo's output readable.
    start_logging(if args.split { "error,openraft=off" } else { "warn,openraft=error" })?;
    let ran = runtime()?.block_on(demo::run(args, json, page));
    ran.map(|()| ExitCode::SUCCESS).map_err(|error| CliError::Serve(error.to_string()))
}

fn runtime() -> Result<Runtime, CliError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.map_err(|error| CliError::Serve(error.to_string()))
}

/// Raises this process's limit on open file descriptors to the hard limit. Every connection uses a
/// file descriptor. The common default limit of 1,024 descriptors is lower than the number of
/// connections that the settings can allow. With only 1,024 file descriptors, MQTT connections
/// could leave none for the HTTP server and for disk access.
fn raise_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::debug!(%error, "the limit of open files stays as it is");
    }
}

fn start_logging(level: &str) -> Result<(), CliError> {
    use tracing_subscriber::layer::SubscriberExt as _;
    use tracing_subscriber::util::SubscriberInitExt as _;
    // At INFO level, openraft logs every step that it takes. While a cluster member is down,
    // openraft logs more than ten warnings per second. Suppress openraft's messages below ERROR
    // level, unless the `log.level` setting mentions openraft explicitly.
    // The clients of Kafka and AMQP log each try, which the integration reports itself.
    let quiet = ["openraft", "rskafka", "amqprs", "rustls"]
        .into_iter()
        .filter(|name| !level.contains(name));
    let quiet = quiet.map(|name| [",", name, "=error"].concat()).collect::<Vec<_>>().concat();
    // These modules log an error for each call that is under way at an orderly stop. The host
    // reports a Raft that has failed, with its cause.
    let at_stop = "openraft::raft::raft_inner=off,openraft::raft::stream_append=off";
    let filter = tracing_subscriber::EnvFilter::try_new(format!("{at_stop},{level}{quiet}"))
        .map_err(|error| CliError::Usage(format!("log.level: {error}")))?;
    let subscriber = tracing_subscriber::fmt()
        .fmt_fields(user_text::terminal::LogFields)
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        // It would report a closed standard error there, and panic.
        .log_internal_errors(false)
        .with_ansi(std::io::stderr().is_terminal());
    // If logging is already set up in this process, as in tests, the first setup stays in effect.
    let _ = subscriber.finish().with(runtime::RecentLog).try_init();
    Ok(())
}

async fn serve(
    config: &Config,
    files: &'static [PageFile],
    signals: &Signals,
    args: &ServeArgs,
) -> Result<ExitCode, CliError> {
    // Open the storage first, because opening fails if another process is using the data folder.
    let prepared = runtime::prepare(&config.serve)
        .map_err(|error| CliError::Serve(explained(&error, config)))?;
    if let Some(tls) = &config.serve.tls {
        tls.watch().map_err(|error| CliError::Serve(format!("no thread for TLS: {error}")))?;
    }
    if let Some(tls) = &config.serve.peer_certificates {
        tls.watch().map_err(|error| CliError::Serve(format!("no thread for TLS: {error}")))?;
    }
    let own = config.serve.cluster.listen.first().copied();
    let demo = args.demo_socket.clone().zip(own);
    let prepared =
        prepared.with_link_filter(demo.map(|(socket, own)| demo::control::follow(socket, own)));
    let process = Arc::new(Server::new(config, args.demo_socket.clone()));
    let supervisor = Supervisor::new(config.serve.clone(), process);
    let (for_calls, for_backups) = (supervisor.clone(), supervisor.clone());
    let node =
        NodeHandle::new(move |credentials, operation| for_calls.call(credentials, operation))
            .with_backups(move |passphrase, bare| for_backups.back_up(passphrase, bare));
    let settings = HttpSettings {
        listen: vec![config.serve.http],
        https: config.serve.https.zip(config.serve.tls.clone()),
        socket: Some(prepared.folder().path().join(SOCKET)),
        connections_max: config.serve.http_connections_max,
        page: Page {
            files,
            map_tiles: config.serve.map_tiles.template.clone(),
            map_origin: config.serve.map_tiles.origin.clone(),
            map_attribution: config.serve.map_attribution.clone(),
        },
        ..HttpSettings::default()
    };
    let http = HttpServer::start(node.clone(), settings).await;
    let http = http.map_err(|error| explained_http(&error, config))?;
    signals.defer();
    let ready = |running| print_banner(running, &node, &http, config).boxed_local();
    let ended = tokio::select! {
        biased;
        ended = async { supervisor.run(prepared, &ready).await } => ended,
        () = stop_requested(signals, args.until_stdin_ends) => {
            tokio::select! {
                biased;
                () = stop(&supervisor, http) => {}
                () = signals.stop_requested() => {
                    say!("tern: ends at once; what is not committed yet is lost");
                }
            }
            return Ok(ExitCode::SUCCESS);
        }
    };
    // The HTTP listeners are still open, so an error can say that they hold a port.
    let aside = ended.map_err(|error| CliError::Serve(explained(&error, config)))?;
    drop(http);
    say!(
        "tern: removed from cluster; the data is kept in {}. If you start this node again, it \
         does not serve until `tern cluster join NAME@HOST` or `tern cluster standalone`",
        aside.display()
    );
    Ok(ExitCode::SUCCESS)
}

/// Completes the error of an HTTP listener with the setting that is meant, and what to do.
fn explained_http(error: &HttpError, config: &Config) -> CliError {
    let advice = match error {
        HttpError::Bind { address, source } => {
            let is_https = config.serve.https == Some(*address);
            let setting = if is_https { "listen.https" } else { "listen.http" };
            bind_advice("tcp", *address, setting, source)
        }
        HttpError::Socket { .. } => {
            ". The data folder needs a path of at most 97 bytes, on a file \
            system that can hold sockets: name another one with --data"
                .to_owned()
        }
    };
    CliError::Serve(format!("{error}{advice}"))
}

/// Drains and then stops the node. During the drain, the HTTP server keeps running so that load
/// balancers can see that the node is draining.
async fn stop(supervisor: &Supervisor, http: HttpServer) {
    let mut drained = pin!(supervisor.drain());
    if tokio::time::timeout(EXPLAIN_AFTER, drained.as_mut()).await.is_err() {
        say!(
            "tern: stops when its frames are committed, and its gateways and clients have turned \
             to other nodes, after 25 seconds at the latest; a second signal ends it at once"
        );
        drained.await;
    }
    drop(http);
    supervisor.stop().await;
}

/// Waits for a signal that stops the node. If `until_stdin_ends` is set, also returns when standard
/// input is closed.
async fn stop_requested(signals: &Signals, until_stdin_ends: bool) {
    tokio::select! {
        biased;
        () = signals.stop_requested() => {}
        () = stdin_ended(), if until_stdin_ends => {}
    }
}

/// Waits until standard input is closed. A blocking read from the terminal cannot be cancelled, so
/// a dedicated thread does the reading. The reader thread can outlive the future that this function
/// returns.
async fn stdin_ended() {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let wait = move || {
        let ended = std::io::copy(&mut std::io::stdin().lock(), &mut std::io::sink());
        // If the channel's receiver has been dropped, the process is already shutting down.
        let _ = sender.send(ended);
    };
    if std::thread::Builder::new().name("stdin".into()).spawn(wait).is_ok() {
        let _ = receiver.await;
    }
}

/// Prints the node's status and addresses at startup, and the initial admin password if that
/// password was just created.
async fn print_banner(running: Running, node: &NodeHandle, http: &HttpServer, config: &Config) {
    let data = std::fs::canonicalize(&running.data).unwrap_or_else(|_| running.data.clone());
    let join = |addresses: &[SocketAddr]| {
        addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    };
    let result = node.call(Credentials::Local, ops::GetNode.into()).await;
    match &result {
        Ok(Outcome::Node(info)) if !info.reason.is_empty() => {
            say!("tern {} runs and is not ready: {}", env!("CARGO_PKG_VERSION"), info.reason);
        }
        _ => say!("tern {} is ready", env!("CARGO_PKG_VERSION")),
    }
    say!("  data      {}", data.display());
    if let Ok(Outcome::Node(info)) = result {
        say!("  cluster   {} {}", info.cluster_name, info.cluster_id);
        match &*info.region {
            "" => say!("  region    none; choose it on the web page, or start with --region"),
            region if ![region, ""].contains(&&*config.serve.region) => {
                say!("  region    {region}, because the cluster's setting overrides this node's");
            }
            region => say!("  region    {region}"),
        }
        say!("  devices   {}", info.counts.get("devices").copied().unwrap_or(0));
    }
    let addresses = running.handle.addresses();
    say!("  gateways  udp {}", join(&addresses.gateways));
    if !addresses.stations.is_empty() {
        say!("  stations  tcp {}", join(&addresses.stations));
    }
    say!("  mqtt      tcp {}", join(&addresses.mqtt[..1]));
    for (listener, address) in config.serve.mqtt_options.listeners.iter().zip(&addresses.mqtt[1..])
    {
        say!("  {:<9} tcp {address}", listener.setting.trim_start_matches("listen."));
    }
    say!("  http      tcp {}", join(http.addresses()));
    if let Some(address) = http.https() {
        say!("  https     tcp {address}");
    }
    if let Some(address) = http.addresses().first() {
        say!("  page      {}", page_url(*address));
    }
    if let Some(password) = &running.new_password {
        // Print the password only on a terminal, so that it never ends up in a service log.
        if std::io::stderr().is_terminal() {
            say!("  user      admin, password {}", password.as_str());
        } else {
            say!("  user      admin, password in {}", running.password_file.display());
        }
    } else {
        let command = format!("tern --data {} user reset-password admin", data.display());
        say!("  login     if you have no password: {command}");
    }
}

/// Returns the URL under which a browser on this machine finds the web page.
fn page_url(address: SocketAddr) -> String {
    match address.ip().is_unspecified() {
        true => format!("http://localhost:{}/", address.port()),
        false => format!("http://{address}/"),
    }
}
