//! Observability: logs, traces, metrics and health checks. docs/observe.md describes them for operators.
//!
//! The library only uses `tracing`, and does not depend on this module.
//!
//! | module | what it holds |
//! |---|---|
//! | [`logs`] | lines on standard error, as text or as JSON |
//! | [`traces`] | spans of changes, for a collector |
//! | [`fields`] | the fields of spans and events, as JSON |
//! | [`identity`] | the node's id in logs and traces |
//! | [`http`] | a minimal HTTP server and client |

mod fields;
mod http;
mod identity;
mod logs;
mod traces;

use std::net::SocketAddr;

use rejoin::Node;
use rejoin::net::replica::traces::TARGET;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::{Layer, Registry};

use crate::failure::{Failure, talk};
pub(crate) use identity::name;
pub(crate) use logs::Format;
use logs::Logs;
pub(crate) use traces::Exporter;

/// The variable that filters logs: a comma-separated list of levels or `TARGET=LEVEL` entries.
const LEVELS: &str = "REJOIN_LOG";

/// The content type of `/metrics`.
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The one metric that the command adds to those of the library.
const START: &str = "process_start_time_seconds";

/// Installs the `tracing` subscriber: for logs if a format is given, and for traces if the environment names a
/// collector.
pub(crate) fn begin(log: Option<Format>) -> Result<Option<Exporter>, Failure> {
    let mut layers: Vec<Box<dyn Layer<Registry> + Send + Sync>> = Vec::new();
    if let Some(format) = log {
        let levels = levels(&std::env::var(LEVELS).unwrap_or_default())?;
        layers.push(Logs(format).with_filter(levels).boxed());
    }
    let exporter = Exporter::from_environment();
    if let Some(exporter) = &exporter {
        let changes = Targets::new().with_target(TARGET, LevelFilter::DEBUG);
        layers.push(exporter.layer().with_filter(changes).boxed());
    }
    if !layers.is_empty() {
        let twice = |error| Failure::other(format!("cannot set up logs and traces: {error}"));
        tracing::subscriber::set_global_default(Registry::default().with(layers)).map_err(twice)?;
    }
    Ok(exporter)
}

fn levels(setting: &str) -> Result<Targets, Failure> {
    // openraft reports each heartbeat that fails as an error. A later entry overrides this one.
    const QUIET: &str = "openraft=off";
    let entries: Vec<&str> = setting.split(',').map(str::trim).filter(|entry| !entry.is_empty()).collect();
    for entry in &entries {
        if !entry.contains('=') && !entry.starts_with("rejoin") && entry.parse::<LevelFilter>().is_err() {
            talk(&format!(
                "`{entry}` in {LEVELS} is read as a module: the levels are off, error, warn, info, debug and trace"
            ));
        }
    }
    let entries = if entries.is_empty() { format!("info,{TARGET}=debug") } else { entries.join(",") };
    format!("{QUIET},{entries}")
        .parse()
        .map_err(|error| Failure::usage(format!("{LEVELS}={setting}: {error}")))
}

/// Answers `/metrics`, `/healthz` and `/readyz` for a node.
pub(crate) struct Endpoint {
    server: http::Server,
    /// The start time, in seconds since 1970.
    started: f64,
}

impl Endpoint {
    pub(crate) async fn open(address: SocketAddr) -> Result<Self, Failure> {
        let cannot = |error| Failure::other(format!("cannot listen on {address} for --metrics: {error}"));
        let started = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
        Ok(Self { server: http::Server::open(address).await.map_err(cannot)?, started })
    }

    /// The URL of the metrics.
    pub(crate) fn address(&self) -> String {
        format!("http://{}/metrics", self.server.address())
    }

    /// Serves requests until it is cancelled.
    pub(crate) async fn serve(self, node: &Node) {
        let node = node.clone();
        let started = self.started;
        let start = format!(
            "# HELP {START} Start time of this process, in seconds since 1970.\n# TYPE {START} gauge\n{START} {started}\n"
        );
        let answer = move |path: &str| match path {
            "/metrics" => {
                let fleet = rejoin_fleet::Fleet::of(&node).map(|fleet| fleet.metrics()).unwrap_or_default();
                Some(http::Page { status: 200, kind: PROMETHEUS, text: node.metrics() + &fleet + &start })
            }
            // Any response shows that the process is alive.
            "/healthz" => Some(http::Page::plain(200, "ok\n".to_owned())),
            "/readyz" => Some(match node.obstacles() {
                none if none.is_empty() => http::Page::plain(200, "ready\n".to_owned()),
                some => http::Page::plain(503, some.join("\n") + "\n"),
            }),
            _ => None,
        };
        self.server.serve(answer).await;
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    /// Regression: an empty entry meant `error`, a space hid an entry, and `warn` added an error for each lost heartbeat.
    #[test]
    fn levels_ignore_blanks_and_keep_openraft_quiet() {
        for (setting, target, level, is_logged) in [
            ("", "rejoin_net", Level::INFO, true),
            ("", TARGET, Level::DEBUG, true),
            ("info,", "rejoin_net", Level::INFO, true),
            ("warn, rejoin_net=debug", "rejoin_net", Level::DEBUG, true),
            ("warn, rejoin_net=debug", "rejoin_fleet", Level::INFO, false),
            ("warn", "openraft::core", Level::ERROR, false),
            ("warn,openraft=info", "openraft::core", Level::INFO, true),
        ] {
            let enables = levels(setting).ok().map(|levels| levels.would_enable(target, &level));
            assert_eq!(enables, Some(is_logged), "{setting:?} for {target}");
        }
    }
}
