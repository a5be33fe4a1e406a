//! Decides from a peer's `Hello` whether this node accepts the connection.

use cluster::identity::NodeKey;

use super::processes::ProcessRejection;
use super::{Peers, SAME_NODE};
use crate::env::net::{NO_CERTIFICATE, PeerClaim};
use crate::peer::message::{Hello, HelloResponse};

/// Ends the error message that rejects a member whose data folder was rolled back. The full error
/// message begins with a description of the missing data.
const OLDER_FOLDER: &str = "its data folder is older than what this cluster knows of it (a \
                            restored backup or disk snapshot?), so it may only return as a new \
                            member";
/// Maximum number of member addresses that a node remembers while it is not taking part in Raft.
const CALLERS_MAX: usize = 64;

impl Peers {
    /// Returns whether the connecting peer has been removed from this node's cluster. An old copy
    /// of a data folder might hold a former raft id of the node, which the cluster has since
    /// revoked. If the cluster has since readmitted that node under a new raft id, the node is not
    /// reported as removed.
    pub(crate) fn is_revoked(&self, key: NodeKey, hello: &Hello) -> bool {
        let table = self.table();
        let is_member = || table.members.values().any(|known| known.contact.key == key);
        hello.cluster.is_some()
            && hello.cluster == table.hello.cluster
            && hello.raft_id.is_some_and(|raft_id| table.revoked.contains(&raft_id))
            && !(hello.maybe_stale && is_member())
    }

    /// Checks the certificate of the node with `key`, or whether it may do without one.
    ///
    /// * `name`: the name in its `Hello`, if it has sent one.
    pub(crate) fn check_certificate(
        &self,
        key: NodeKey,
        name: Option<&str>,
        certificate: Option<&[u8]>,
    ) -> Result<(), String> {
        let member = self.member(key);
        let known = member.and_then(|raft_id| self.name_of(raft_id));
        let (name, is_member) = (name.or(known.as_deref()), member.is_some());
        self.world().check_peer(&PeerClaim { key, is_member, name, certificate })?;
        if let (None, Some(node), Some(_)) = (certificate, name, self.world().certified_as()) {
            let reason = "that node has no usable certificate yet";
            self.note(format!("{node} without TLS"), |_| {
                tracing::warn!(node, reason, "a peer link has no TLS");
            });
        }
        Ok(())
    }

    /// Adds the cause to a peer's refusal for lack of a certificate. The peer cannot know it,
    /// because this node does not show a certificate that it cannot use.
    pub(crate) fn explain_refusal(&self, why: String) -> String {
        match self.world().certificate_flaw().filter(|_| why.contains(NO_CERTIFICATE)) {
            Some(flaw) => format!("this node cannot use its certificate: {flaw}. {why}"),
            None => why,
        }
    }

    /// Decides whether to accept a connecting node, and returns the response to that node's
    /// `Hello`.
    pub(crate) fn check_hello(&self, key: NodeKey, hello: &Hello) -> HelloResponse {
        let ours = self.hello();
        if let Some(raft_id) = hello.raft_id.filter(|_| self.is_revoked(key, hello)) {
            return HelloResponse::Removed { raft_id };
        }
        if key == self.key() {
            return HelloResponse::Refused(SAME_NODE.into());
        }
        if hello.parent.is_some() && hello.parent == ours.cluster {
            self.note_child(&hello.name, &hello.address);
        }
        if let Err(refusal) = self.check_process(key, hello) {
            return refusal;
        }
        self.record_address(key, hello, None);
        self.note_visitor(hello);
        self.note_seeker(key, hello);
        if ours.maybe_stale && hello.cluster == ours.cluster {
            let mut table = self.table();
            if table.callers.len() < CALLERS_MAX {
                table.callers.insert(key, hello.address.clone());
            }
        }
        HelloResponse::Welcome(Box::new(ours))
    }

    /// Decides whether this node accepts the peer process that sent `hello`. The
    /// [`super::processes`] module explains why a peer can be rejected.
    ///
    /// * Errors: the peer is rejected. The `Err` value contains the rejection message, which the
    ///   caller must send to the peer. This node also writes the rejection to its own log output,
    ///   because operators look there first.
    pub(crate) fn check_process(&self, key: NodeKey, hello: &Hello) -> Result<(), HelloResponse> {
        let judged = self.table().processes.check_hello(self.now(), key, hello);
        let (why, is_rolled_back) = match judged {
            Ok(()) => return Ok(()),
            // Do not log the rejection yet. The peer might simply have restarted, and this node
            // might not have noticed yet that the old process has exited.
            Err(ProcessRejection::Duplicate { why, is_sure: false }) => {
                return Err(HelloResponse::Refused(why));
            }
            Err(ProcessRejection::Duplicate { why, .. }) => (why, false),
            Err(ProcessRejection::RolledBack(why)) => (format!("{why}: {OLDER_FOLDER}"), true),
        };
        let name = &hello.name;
        self.note(format!("{name} refused"), |count| {
            tracing::warn!(node = %name, reason = why, count, "peer turned away");
        });
        Err(if is_rolled_back {
            HelloResponse::RolledBack(why)
        } else {
            HelloResponse::Refused(why)
        })
    }

    /// Logs an error when another cluster turns out to be serving the same devices as this cluster.
    /// This happens when a restore or a recovery has created a new cluster from this cluster's
    /// data.
    fn note_child(&self, name: &str, address: &str) {
        self.note(format!("child {name}"), |_| {
            tracing::error!(
                node = name,
                address,
                "another cluster was made from the data of this one, by a restore or a recovery, \
                 and serves the same devices: stop one of the two"
            );
        });
    }
}
