//! Sets up the log of this process.

use std::io::IsTerminal as _;

use client::CliError;

/// Logs to standard error from now on.
///
/// * Errors: `level` is no value of `log.level`.
pub fn start_logging(level: &str) -> Result<(), CliError> {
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
