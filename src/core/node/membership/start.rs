//! Brings a node's start into the log: the cluster, if there is none yet, its boot, and its site.

use clock::{Instant, WallTime};
use store::limits::FEATURE_LEVEL;
use store::{Command, Reply};

use crate::config::BootstrapConfig;
use crate::context::{Context, Phase};
use crate::effect::Effect;
use crate::outbox::{Owner, RETRY_AFTER};
use crate::timers::Timer;

/// What a node proposes before it serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StartCommand {
    Bootstrap,
    /// The node has booted from a copy of its data folder. The original may have used more
    /// downlink frame counters since, so they skip ahead. A repetition changes nothing.
    SkipFCnts,
    Boot,
}

/// How far the node's start has come in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    /// No leader was known yet.
    #[default]
    Waiting,
    /// The log has no entry for the node's current boot yet.
    Reporting,
    /// It has that entry, but old data must still rise, or counters be skipped.
    Booted,
    /// Like `Booted`, and the operator was told which members hold up the rise.
    Blocked,
    Done,
}

#[derive(Debug, Default)]
pub(crate) struct Start {
    bootstrap: Option<Box<BootstrapConfig>>,
    /// When the data folder was copied, by the replicated clock, if the node boots from a copy.
    copied_at: Option<WallTime>,
    step: Step,
    /// The site is proposed at most once in each boot, so that a refusal causes no loop.
    has_proposed_site: bool,
}

impl Start {
    pub(crate) fn new(bootstrap: Option<BootstrapConfig>) -> Self {
        Self { bootstrap: bootstrap.map(Box::new), ..Self::default() }
    }

    pub(crate) fn set_copied_at(&mut self, copied_at: Option<WallTime>) {
        self.copied_at = copied_at;
    }

    /// Returns whether the cluster has committed all that this node's start needs.
    pub(crate) fn is_done(&self) -> bool {
        self.step == Step::Done
    }

    /// Makes the node's first proposal, once a leader is known.
    pub(crate) fn begin(&mut self, cx: &mut Context) {
        if cx.leader.is_none() || self.step != Step::Waiting {
            return;
        }
        self.step = Step::Reporting;
        if let Some(config) = self.bootstrap.take().filter(|_| cx.state.cluster().is_none()) {
            propose_bootstrap(cx, *config);
        } else if !self.skip_f_cnts(cx) {
            propose_boot(cx);
        }
    }

    pub(crate) fn handle_reply(&mut self, cx: &mut Context, command: StartCommand, reply: &Reply) {
        match (command, reply) {
            (StartCommand::Boot, Reply::Refused(refusal)) => {
                cx.effects.push_back(Effect::Fatal(refusal.to_string()));
            }
            (StartCommand::Boot, _) => {
                self.step = Step::Booted;
                cx.mac.void_ranges();
                self.advance(cx);
            }
            // It does not matter whether this node or another founder has created the cluster.
            _ if self.step == Step::Reporting => propose_boot(cx),
            (StartCommand::Bootstrap | StartCommand::SkipFCnts, _) => {}
        }
    }

    /// Takes the next step after the node's boot is in the log.
    pub(crate) fn advance(&mut self, cx: &mut Context) {
        match self.step {
            Step::Waiting | Step::Reporting => {}
            Step::Booted | Step::Blocked if !cx.state.may_serve() => self.rise(cx),
            Step::Booted | Step::Blocked => self.finish(cx),
            Step::Done => self.report_site(cx),
        }
    }

    /// Each try decides anew, because members start and are upgraded meanwhile.
    fn rise(&mut self, cx: &mut Context) {
        if let Some(why) = cx.state.why_no_rise() {
            if core::mem::replace(&mut self.step, Step::Blocked) != Step::Blocked {
                tracing::warn!("{why}");
            }
        } else if let Some(command) = cx.state.rise().filter(|_| !cx.timers.is_set(Timer::Rise)) {
            cx.propose(Owner::Rise, command);
        }
    }

    fn finish(&mut self, cx: &mut Context) {
        if self.skip_f_cnts(cx) || cx.outbox.is_open(Owner::Start(StartCommand::SkipFCnts)) {
            return;
        }
        self.step = Step::Done;
        if cx.phase == Phase::Starting {
            cx.serve();
        }
        self.report_site(cx);
    }

    /// Returns whether it has proposed to. Old data must rise first.
    fn skip_f_cnts(&mut self, cx: &mut Context) -> bool {
        let Some(copied_at) = self.copied_at.take_if(|_| cx.state.may_serve()) else {
            return false;
        };
        cx.propose(Owner::Start(StartCommand::SkipFCnts), Command::SkipFCnts(copied_at));
        true
    }

    fn report_site(&mut self, cx: &mut Context) {
        if cx.quorum && !self.has_proposed_site && cx.state.member_site(cx.node) != cx.rules.site {
            self.has_proposed_site = true;
            cx.propose(Owner::Site, Command::SetMemberSite(cx.node, cx.rules.site));
        }
    }
}

/// Call this when a rise has failed or was refused.
pub(crate) fn pause_rise(cx: &mut Context, now: Instant) {
    cx.timers.set(Timer::Rise, now + RETRY_AFTER);
}

fn propose_bootstrap(cx: &mut Context, config: BootstrapConfig) {
    let command = Command::Bootstrap {
        cluster_id: config.cluster_id.unwrap_or_else(|| cx.random_id()),
        cluster_name: config.cluster_name,
        node: cx.node,
        admin: config.admin,
        tenant: config.tenant,
        initial_members: config.founders,
        feature_level: Some(config.feature_level),
    };
    cx.propose(Owner::Start(StartCommand::Bootstrap), command);
}

fn propose_boot(cx: &mut Context) {
    let command = Command::Boot {
        node: cx.node,
        boot: cx.boot,
        feature_level: FEATURE_LEVEL,
        identity: Some(cx.identity.clone()),
    };
    cx.propose(Owner::Start(StartCommand::Boot), command);
}
