//! The process of `tern serve`. It joins a node of `runtime` to the API and the HTTP server, and
//! stops them in order at a signal.

/// Like `eprintln!`, but does not panic if the terminal or the pipe is closed: the node goes on.
macro_rules! say {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let text = format!($($text)*);
        let _ = writeln!(std::io::stderr(), "{}", user_text::terminal::escape_lines(&text));
    }};
}

mod banner;
mod last_seen;
mod logging;
mod node_api;
mod process;
mod signals;

use std::convert::Infallible;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use client::{CliError, SOCKET};
use futures_util::future::LocalBoxFuture;
use rest::{HttpError, HttpServer, HttpSettings, Page, PageFile};
use runtime::start_error::{bind_advice, explained};
use runtime::{LocalNode, Observer, Running, Supervisor, placement};
use settings::{Config, ConfigError, RawSettings, ServeSettings};
use tokio::runtime::Runtime;

use self::banner::print_banner;
pub use self::logging::start_logging;
use self::node_api::NodeApi;
use self::process::Server;
pub use self::signals::{Signals, end_if_process_1};

/// How often a starting node checks whether its machine has a network address yet.
const NETWORK_CHECK_EVERY: Duration = Duration::from_millis(500);
/// If a graceful shutdown takes longer than this, the node prints a message that explains the
/// delay.
const EXPLAIN_AFTER: Duration = Duration::from_secs(1);

/// What a process is given beside its settings.
pub struct Options {
    /// The files of the web page and the manual.
    pub page: &'static [PageFile],
    /// Whether the node stops when standard input is closed.
    pub until_stdin_ends: bool,
    /// The socket of the `tern demo` that has started this process.
    pub demo_socket: Option<PathBuf>,
}

/// Runs a node until a signal stops it, or until it is removed from its cluster.
///
/// * Errors: a setting is invalid, or the node cannot start or go on.
pub fn run(mut source: RawSettings, signals: &Signals, options: &Options) -> Result<(), CliError> {
    let usage = |error: ConfigError| CliError::Usage(error.to_string());
    let config = await_network(&source).map_err(usage)?;
    start_logging(&config.serve.log_level)?;
    let (config, _placement) = placement::place(&mut source, config).map_err(usage)?;
    config.warnings.iter().for_each(|remark| tracing::warn!("{remark}"));
    raise_file_limit();
    executor()?.block_on(serve(&config, signals, options))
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

/// Creates the threads on which nodes run.
///
/// * Errors: the system refuses them.
pub fn executor() -> Result<Runtime, CliError> {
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

async fn serve(config: &Config, signals: &Signals, options: &Options) -> Result<(), CliError> {
    let supervisor = Supervisor::new(config.serve.clone());
    // Open the storage first, because opening fails if another process is using the data folder.
    let prepared =
        supervisor.prepare().map_err(|error| CliError::Serve(explained(&error, config)))?;
    watch_certificates(&config.serve)
        .map_err(|error| CliError::Serve(format!("no thread for TLS: {error}")))?;
    let own = config.serve.cluster.listen.first().copied();
    let demo = options.demo_socket.clone().zip(own);
    let prepared =
        prepared.with_link_filter(demo.map(|(socket, own)| demo::control::follow(socket, own)));
    let process = Arc::new(Server::new(config, options.demo_socket.clone()));
    let node_api = Arc::new(NodeApi::new(&config.serve, supervisor.clone(), process));
    let settings = HttpSettings {
        listen: vec![config.serve.http],
        https: config.serve.https.zip(config.serve.tls.clone()),
        socket: Some(prepared.folder().path().join(SOCKET)),
        connections_max: config.serve.http_connections_max,
        page: Page {
            files: options.page,
            map_tiles: config.serve.map_tiles.template.clone(),
            map_origin: config.serve.map_tiles.origin.clone(),
            map_attribution: config.serve.map_attribution.clone(),
        },
        ..HttpSettings::default()
    };
    let http = HttpServer::start(node_api.handle(), settings).await;
    let http = http.map_err(|error| explained_http(&error, config))?;
    signals.defer();
    let observer = Serving { node_api: &node_api, http: &http, config };
    let ended = tokio::select! {
        biased;
        ended = async { supervisor.run(prepared, &observer).await } => ended,
        () = stop_requested(signals, options.until_stdin_ends) => {
            tokio::select! {
                biased;
                () = stop(&supervisor, &node_api, http) => {}
                () = signals.stop_requested() => {
                    say!("tern: ends at once; what is not committed yet is lost");
                }
            }
            return Ok(());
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
    Ok(())
}

/// Logs what is wrong with the files of certificates, and reloads them from now on.
fn watch_certificates(settings: &ServeSettings) -> std::io::Result<()> {
    if let Some(tls) = &settings.tls {
        tls.watch()?;
    }
    let Some(certificates) = &settings.peer_certificates else { return Ok(()) };
    if !certificates.ignored.is_empty() {
        let options = &certificates.ignored;
        tracing::warn!(?options, "these options of node.ssl_dist_optfile have no effect");
    }
    certificates.tls.watch()
}

/// Follows the nodes of this process for its API and its operator.
struct Serving<'a> {
    node_api: &'a Arc<NodeApi>,
    http: &'a HttpServer,
    config: &'a Config,
}

impl Observer for Serving<'_> {
    fn node_changed(&self, node: Option<&LocalNode>) {
        self.node_api.set_node(node);
    }

    fn node_ready(&self, running: Running) -> LocalBoxFuture<'_, Infallible> {
        Box::pin(async {
            print_banner(running, &self.node_api.handle(), self.http, self.config).await;
            self.node_api.save_last_seen().await
        })
    }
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
async fn stop(supervisor: &Supervisor, node_api: &NodeApi, http: HttpServer) {
    let mut drained = pin!(node_api.drain());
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
