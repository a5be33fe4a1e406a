//! Simulates the failure of one node during `tern demo`. The demo kills the cluster's leader. The
//! gateways that used the killed node stop receiving responses, and switch to the next node. The
//! demo later restarts the killed node, which then catches up with the cluster.
//!
//! The web page can ask for further failures: a node is killed in the same way, or cut off.

use api::wire::{DemoFault, DemoOrder};
use clock::{Duration, Instant};
use serde_json::{Value, json};

use super::DemoError;
use super::processes::{Node, Nodes};

/// Minimum delay before a node is killed, so that all devices can activate first.
const EARLIEST: Duration = Duration::from_secs(10);
/// How long a simulated gateway waits for a response before switching to the next node. This
/// imitates the failover of a load balancer.
const SILENCE: Duration = Duration::from_secs(2);
/// How long the killed node stays down before it is restarted.
const DEAD: Duration = Duration::from_secs(6);
/// How long a node stays cut off. The others give it up after `cluster.ticktime`, 10 s.
const CUT: Duration = Duration::from_secs(20);
/// Minimum time between the node's restart and the end of the demo. If the demo is too short to
/// allow for this time, no node is killed.
const REST: Duration = Duration::from_secs(4);

/// The stages of a simulated node failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Calm { until: Instant },
    Silent { since: Instant },
    Dead { since: Instant },
    Returning { since: Instant, started: Instant },
    Cut { until: Instant },
    Healing,
    Over,
}

/// The state of the simulated node failure: the current stage, and which node was killed.
#[derive(Debug)]
pub(super) struct Outage {
    stage: Stage,
    /// Index of the killed node.
    victim: usize,
}

/// Describes one step of the simulated node failure, such as killing the node or restarting it.
/// Each step has a message to print, and can redirect gateways to another node.
#[derive(Debug)]
pub(super) struct OutageStep {
    /// A human-readable description of the step.
    pub(super) text: String,
    /// A machine-readable description of the step, for JSON output.
    pub(super) json: Value,
    /// The gateway redirection that this step requires, if any, as a pair `(from, to)`. Both values
    /// are node indices. The gateways originally assigned to node `from` now send their traffic to
    /// node `to`.
    pub(super) point: Option<(usize, usize)>,
}

impl Outage {
    /// Schedules the simulated node failure. A node is killed after a third of the demo's duration,
    /// or after `EARLIEST` if that is later. No node is killed if the demo is too short or has only
    /// one node.
    pub(super) fn new(nodes: usize, now: Instant, duration: Option<Duration>) -> Self {
        let wait = duration.map_or(EARLIEST, |duration| (duration / 3).max(EARLIEST));
        let fits = duration.is_none_or(|duration| wait + DEAD + REST <= duration);
        let stage = match nodes > 1 && fits {
            true => Stage::Calm { until: now + wait },
            false => Stage::Over,
        };
        Self { stage, victim: 0 }
    }

    /// Returns whether the killed node is currently down or catching up.
    pub(super) fn is_on(&self) -> bool {
        !matches!(self.stage, Stage::Calm { .. } | Stage::Over)
    }

    /// Says what is under way; empty if nothing is.
    pub(super) fn describe(&self, nodes: &Nodes) -> String {
        let name = &nodes.all[self.victim].short;
        match self.stage {
            Stage::Calm { .. } | Stage::Over => String::new(),
            Stage::Silent { .. } | Stage::Dead { .. } => {
                format!("{name} is dead, and restarts soon")
            }
            Stage::Cut { .. } => format!("{name} is cut off for {} seconds", CUT.as_secs()),
            Stage::Returning { .. } | Stage::Healing => format!("{name} is back, and catches up"),
        }
    }

    /// Begins the failure that the web page has asked for, in place of the scripted one.
    fn obey(
        &mut self,
        now: Instant,
        order: &DemoOrder,
        nodes: &mut Nodes,
        silent: impl Fn(usize) -> Vec<&'static str>,
    ) -> Option<OutageStep> {
        self.victim = nodes.all.iter().position(|node| node.short == order.node)?;
        if order.fault == DemoFault::Kill {
            self.stage = Stage::Silent { since: now };
            let leads = leader(nodes) == Some(self.victim);
            return Some(kill(&mut nodes.all[self.victim], leads, &silent(self.victim)));
        }
        self.stage = Stage::Cut { until: now + CUT };
        nodes.control.shared().isolated = Some(nodes.all[self.victim].peers);
        Some(self.tell("cut off", nodes))
    }

    fn tell(&self, note: &str, nodes: &Nodes) -> OutageStep {
        let json = json!({"note": note, "node": nodes.all[self.victim].short});
        OutageStep { text: self.describe(nodes), json, point: None }
    }

    /// Performs the next step of the simulated node failure, if that step is due.
    ///
    /// * `silent`: a callback that lists the gateways affected by killing a node. The callback
    ///   takes the node's index and returns the gateways' names.
    /// * Errors: the killed node cannot be restarted.
    pub(super) fn step(
        &mut self,
        now: Instant,
        nodes: &mut Nodes,
        silent: impl Fn(usize) -> Vec<&'static str>,
    ) -> Result<Option<OutageStep>, DemoError> {
        let order = nodes.control.shared().order.take_if(|_| !self.is_on());
        if let Some(order) = order {
            return Ok(self.obey(now, &order, nodes, silent));
        }
        let (victim, count) = (self.victim, nodes.all.len());
        let next = (victim + 1) % count;
        match self.stage {
            Stage::Calm { until } if until <= now => {
                let leads = leader(nodes);
                self.victim = leads.unwrap_or(count - 1);
                self.stage = Stage::Silent { since: now };
                let gateways = silent(self.victim);
                Ok(Some(kill(&mut nodes.all[self.victim], leads.is_some(), &gateways)))
            }
            Stage::Silent { since } if since + SILENCE <= now => {
                self.stage = Stage::Dead { since };
                let (to, gateways) = (nodes.all[next].short.clone(), silent(victim));
                let text = format!("gateways that send to {to} from now on: {}", list(&gateways));
                let json = json!({"note": "moved", "node": to, "gateways": gateways});
                Ok(Some(OutageStep { text, json, point: Some((victim, next)) }))
            }
            Stage::Dead { since } if since + DEAD <= now => {
                nodes.all[victim].spawn()?;
                self.stage = Stage::Returning { since, started: now };
                let name = nodes.all[victim].short.clone();
                let text = format!("{name} is started again, with the data on its disk");
                Ok(Some(OutageStep {
                    text,
                    json: json!({"note": "started", "node": name}),
                    point: None,
                }))
            }
            Stage::Returning { since, started } => {
                if !is_caught_up(nodes, victim) {
                    return Ok(None);
                }
                self.stage = Stage::Over;
                let (name, took) = (nodes.all[victim].short.clone(), now.since(started));
                let text = format!(
                    "{name} has caught up: lag 0, {:.1} s after its start, {:.1} s after its death",
                    took.as_secs_f64(),
                    now.since(since).as_secs_f64(),
                );
                let json =
                    json!({"note": "caught up", "node": name, "seconds": took.as_secs_f64()});
                Ok(Some(OutageStep { text, json, point: Some((victim, victim)) }))
            }
            Stage::Cut { until } if until <= now => {
                (self.stage, nodes.control.shared().isolated) = (Stage::Healing, None);
                Ok(Some(self.tell("joined", nodes)))
            }
            Stage::Healing if is_caught_up(nodes, victim) => {
                self.stage = Stage::Over;
                Ok(None)
            }
            Stage::Calm { .. }
            | Stage::Silent { .. }
            | Stage::Dead { .. }
            | Stage::Cut { .. }
            | Stage::Healing
            | Stage::Over => Ok(None),
        }
    }
}

fn list(names: &[&str]) -> String {
    if names.is_empty() { "no gateway".to_owned() } else { names.join(", ") }
}

fn kill(node: &mut Node, leads: bool, gateways: &[&str]) -> OutageStep {
    let pid = node.pid().unwrap_or_default();
    node.kill();
    let role = if leads { ", the leader" } else { "" };
    let text =
        format!("kill -9 {pid}: {}{role}, is dead. Its gateways: {}", node.short, list(gateways));
    let json = json!({"note": "killed", "node": node.short, "leader": leads, "gateways": gateways});
    OutageStep { text, json, point: None }
}

/// Fetches the list of cluster members from a running node, and returns the first member that
/// matches the predicate `wanted`.
fn member(nodes: &Nodes, wanted: impl Fn(&Value) -> bool) -> Option<Value> {
    let info = nodes.any()?.get("/api/v1/cluster")?;
    info["members"].as_array()?.iter().find(|one| wanted(one)).cloned()
}

fn leader(nodes: &Nodes) -> Option<usize> {
    let leads = member(nodes, |one| one["leads"] == true)?["name"].as_str()?.to_owned();
    nodes.all.iter().position(|node| leads.split('@').next() == Some(node.short.as_str()))
}

/// Reports whether a node is ready and has fully caught up with the Raft log.
fn is_caught_up(nodes: &Nodes, place: usize) -> bool {
    let node = &nodes.all[place];
    let own = |one: &Value| one["name"].as_str().unwrap_or_default().starts_with(&node.short);
    let seen = member(nodes, own).is_some_and(|one| one["running"] == true && one["lag"] == 0);
    seen && node.get("/health/ready").is_some()
}
