//! Applies Raft log entries to the replicated state, and returns the replies, the new event log
//! records and a list of changes.
//!
//! Applying a log entry requires no clock, random numbers or encryption keys. If a command needs
//! the current time or random values, they are part of the log entry. The leader adds the
//! timestamp, and the proposing node generates the random values. A rejected proposal leaves the
//! state unchanged.
//!
//! All nodes must compute the same, so whatever is read outside the state and the entry is fixed
//! for a feature level: limits, region tables, the rules of `mac::transition` and the topic rules
//! of `mqtt`. Tests pin them for each released level. So are the words of an audit record. Of a
//! [`Refusal`] or a [`crate::Notice`], the state keeps only the code.

mod broker;
mod cluster;
mod event_writer;
mod frames;
pub(crate) mod registry;

use std::sync::Arc;

use broker::clients::SessionRequest;
use clock::WallTime;
use cluster::bootstrap::BootstrapParams;
pub use cluster::renew::{Renewal, Renewed, SAVED_AGE_MAX, SKIPPED_MIN, Usage};
pub(crate) use event_writer::EventWriter;
pub use frames::device_log::DeviceLog;
use lorawan::DevEui;
use mac::{NodeId, RequestId};
use planted_bugs::Bug;
pub use registry::import::{ImportGuard, ImportedDevice, ImportedKeys};

use crate::legacy::{self, OldRule};
use crate::limits::{ELAPSED_MICROS_MAX, FEATURE_LEVEL};
use crate::multicast::MulticastCommand;
use crate::raft_log::properties::Class;
use crate::{Command, Entry, EventRecord, MqttMessage, Proposal, Refusal, Reply, State};

/// The results of applying a Raft log entry.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Applied {
    /// One reply for each proposal in the log entry, in the same order as the proposals.
    pub replies: Vec<(RequestId, Reply)>,
    /// New records for the event log. The node must store the new event records and the index of
    /// the applied log entry atomically.
    pub events: Vec<EventRecord>,
    /// Each of `events` as the event log stores it.
    pub encoded_events: Vec<Vec<u8>>,
    /// Event log records with a sequence number below this value can be deleted.
    pub drop_below: Option<u64>,
    /// Further records that can be deleted.
    pub thinned: Vec<crate::Thinning>,
    /// A chronological list of the state changes that the node might need to react to.
    pub changes: Vec<Change>,
    /// The retained MQTT messages that this log entry stored. They are listed in the order in which
    /// they were stored. Each message is paired with the request ID of its proposal. A message with
    /// an empty payload means that the topic's retained message was cleared. This list also
    /// contains every will and every QoS 2 message of a persistent session, retained or not. Every
    /// node delivers the messages in this list to its own MQTT clients.
    pub retained: Vec<(RequestId, Arc<MqttMessage>)>,
    /// The number of entries that this log entry added to the queues of persistent sessions.
    pub queued: u64,
    /// The data that this log entry dropped.
    pub dropped: Vec<Dropped>,
    /// The devices and gateways that this log entry deleted. Their history must be deleted, too.
    pub deleted: Vec<::history::Owner>,
    /// The multicast groups that this log entry has changed, deleted or queued an item for.
    pub multicast_groups: Vec<crate::Id>,
}

/// Data that the replicated state has dropped without being asked to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Dropped {
    /// The frame counter of a deleted multicast group, because too many are remembered.
    MulticastFCnt,
    /// An item has missed some or all members of its multicast group.
    MulticastItem {
        /// Name of the group.
        group: String,
    },
    /// Messages or events were pushed out of a session's queue.
    QueueFull {
        /// Name of the session.
        client_id: String,
        /// How many.
        messages: u64,
    },
    /// A session expired with messages in its queue.
    SessionExpired {
        /// Name of the session.
        client_id: String,
        /// Length of its queue.
        messages: u64,
    },
    /// The event log dropped events before an integration had read them.
    Unread {
        /// Name of the integration.
        integration: String,
        /// Their number.
        events: u64,
    },
    /// There was no room to retain a message.
    NotRetained {
        /// Topic of the message.
        topic: String,
    },
    /// The oldest record of the audit log made room before it was stored or delivered.
    AuditRecord,
    /// There was no room to store a will.
    Will {
        /// Name of the will's session.
        client_id: String,
    },
}

/// A state change that the node might need to react to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The device's registration, keys or sessions changed, or the device was deleted. The node
    /// does not need to react to this change, because it decrypts a device's keys for each frame
    /// and never caches them.
    Device(DevEui),
    /// The device's downlink queue has changed.
    DeviceQueue(DevEui),
    /// An MQTT account was changed or deleted. The node must recheck whether the account's
    /// connections are still authorized.
    MqttAccount(String),
    /// A new connection has taken over the client's persistent session. The node that holds the old
    /// connection must close it.
    ClientTaken {
        /// Client identifier.
        client_id: String,
        /// The node that holds the old connection.
        node: NodeId,
        /// The old connection's fencing token.
        fence: u64,
    },
    /// A client has connected and now owns the persistent session.
    ClientOpened {
        /// Client identifier.
        client_id: String,
        /// The node to which the client is connected.
        node: NodeId,
        /// Whether the session existed before the client connected.
        present: bool,
    },
    /// A persistent session has ended.
    ClientEnded {
        /// Client identifier.
        client_id: String,
        /// The node that the client was connected to, or `None` if the client was offline.
        node: Option<NodeId>,
        /// The fencing token of the session's newest connection.
        fence: u64,
    },
    /// An event or an MQTT message was added to the queue of a persistent session. This change is
    /// reported only if the session's client is connected.
    ClientQueued {
        /// Client identifier.
        client_id: String,
        /// The node that the session's client is connected to.
        node: NodeId,
    },
    /// A client's MQTT will message was stored or removed. The string is the name of the client's
    /// session.
    Will(String),
    /// A member was added or removed, or its name, address, status or supported feature level
    /// changed.
    Member(NodeId),
}

/// The reason why a Raft log entry cannot be applied. After this error, the state is unchanged and
/// the node must shut down.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// The entry's index is not greater than the index of the last applied entry. This is a bug in
    /// the caller.
    #[error("entry {index} is not above {applied}, the last one applied")]
    NotAbove {
        /// The entry's index.
        index: u64,
        /// Index of the last applied entry.
        applied: u64,
    },
    /// The log entry switches the cluster to a feature level that this version of Tern does not
    /// support. This node must be upgraded.
    #[error(
        "the log needs feature level {wanted}, this binary knows {FEATURE_LEVEL}: upgrade this node"
    )]
    FeatureLevel {
        /// The feature level that the cluster is switching to.
        wanted: u32,
    },
}

/// The result of a proposal. A rejected proposal leaves the state unchanged.
pub(crate) type ApplyResult = Result<Reply, Refusal>;

impl State {
    /// Applies the Raft log entry with the given `index`.
    ///
    /// * Errors: [`ApplyError`]. If this method fails, no part of the log entry has been applied,
    ///   and the node must shut down.
    pub fn apply(&mut self, index: u64, entry: &Entry) -> Result<Applied, ApplyError> {
        if index <= self.core.applied {
            return Err(ApplyError::NotAbove { index, applied: self.core.applied });
        }
        for proposal in &entry.proposals {
            if let Command::RaiseFeatureLevel(wanted) | Command::RaiseWithoutOldMembers(wanted) =
                proposal.command
                && wanted > FEATURE_LEVEL
            {
                return Err(ApplyError::FeatureLevel { wanted });
            }
        }
        let (mut applied, level) = (Applied::default(), self.core.feature_level);
        self.core.applied = index;
        self.core.now = self.core.now.max(entry.wall);
        let is_short = self.is_under(OldRule::ShortTicks);
        let elapsed_max = if is_short { legacy::ELAPSED_MICROS_MAX } else { ELAPSED_MICROS_MAX };
        let elapsed = entry.elapsed_micros.min(elapsed_max);
        self.core.ticks = self.core.ticks.saturating_add(elapsed);
        self.end_expired_sessions(&mut applied);
        for proposal in &entry.proposals {
            let reply = self.apply_proposal(proposal, &mut applied);
            applied.replies.push((proposal.request, reply));
        }
        self.follow_members_in_history(&applied, self.core.feature_level != level);
        self.trim_events(elapsed, &mut applied);
        if planted_bugs::planted(Bug::HashOrder) {
            planted_bugs::as_hashed(&mut applied.changes);
        }
        debug_assert_eq!(applied.events.len(), applied.encoded_events.len(), "each is stored");
        Ok(applied)
    }

    /// Processes one proposal and returns the reply. A retried proposal is not applied again; it
    /// receives the reply that was recorded for the first attempt. For uplink, join, downlink and
    /// TX_ACK commands, the state machine records the reply in the affected device's state. Replies
    /// to the remaining commands go into a single cluster-wide list of limited length.
    fn apply_proposal(&mut self, proposal: &Proposal, applied: &mut Applied) -> Reply {
        let (request, command) = (proposal.request, &proposal.command);
        let about_frame = command.properties().class == Class::Frame;
        if !about_frame && let Some(reply) = self.recorded_reply(request) {
            planted_bugs::sometimes("request-answered-again");
            return reply.clone();
        }
        let reply = self.decide(proposal, applied).unwrap_or_else(Reply::Refused);
        if !about_frame {
            self.record_reply(request, &reply);
        }
        reply
    }

    /// Makes a change together with its audit record, or refuses it.
    fn decide(&mut self, proposal: &Proposal, applied: &mut Applied) -> ApplyResult {
        let Proposal { request, command, .. } = proposal;
        self.check_not_dissolved(command.properties().class)?;
        self.check_old_level(command)?;
        // A change is described before it is made, while its object is as it was.
        let record = self.audit_record(proposal);
        let reply = self.apply_command(*request, command, applied)?;
        if let Some(record) = record {
            self.append_audit_record(record, applied);
        }
        Ok(reply)
    }

    fn apply_command(
        &mut self,
        request: RequestId,
        command: &Command,
        applied: &mut Applied,
    ) -> ApplyResult {
        use Command as C;
        match command {
            C::Bootstrap {
                cluster_id,
                cluster_name,
                node,
                admin,
                tenant,
                initial_members,
                feature_level,
            } => {
                let (cluster_id, node, feature_level) = (*cluster_id, *node, *feature_level);
                let bootstrap = BootstrapParams { cluster_id, cluster_name, node, feature_level };
                self.bootstrap(&bootstrap, admin, tenant, initial_members, applied)
            }
            C::Boot { node, boot, feature_level, identity } => {
                self.boot(*node, *boot, *feature_level, identity.as_ref(), applied)
            }
            C::AdmitMember { identity, feature_level, replaces } => {
                self.admit_member(identity, *feature_level, *replaces, None, applied)
            }
            C::AdmitRamMember { identity, feature_level, replaces } => {
                self.admit_ram_member(identity, *feature_level, *replaces, applied)
            }
            C::SetSchemaCopy { node, on_disk } => self.set_schema_copy(*node, *on_disk, applied),
            C::SetMemberSite(node, site) => self.set_member_site(*node, *site, applied),
            C::SetMemberStatus { node, status } => self.set_member_status(*node, *status, applied),
            C::RemoveMember { node, by } => self.remove_member(*node, *by, applied),
            C::LimitSparedBytes(node, bytes) => self.limit_spared_bytes(*node, *bytes),
            C::RaiseFeatureLevel(level) => self.raise_feature_level(*level),
            C::RaiseWithoutOldMembers(level) => {
                self.rise_to(*level);
                Ok(Reply::Done)
            }
            C::AcceptUplink(uplink) => Ok(self.accept_uplink(request, uplink, applied)),
            C::FinishDecodes(answers) => self.finish_decodes(answers, applied),
            C::CorrectValues(all) => self.correct_values(all),
            C::ReportGateway(id, report) => self.report_gateway(*id, report),
            C::AcceptJoin(join) => Ok(self.accept_join(request, join, applied)),
            C::AcceptLocalJoin(local) => self.accept_local_join(local, applied),
            C::AcceptLocalQueue(local) => self.accept_local_queue(local, applied),
            C::ReserveRanges(node, devices) => Ok(self.reserve_ranges(*node, devices)),
            C::PlanDownlink(proposal) => Ok(self.plan_downlink(request, proposal, applied)),
            C::RecordTxAck(record) => Ok(self.record_tx_ack(request, record, applied)),
            C::PutTenant(put) => self.put_tenant(put, Names::Unique),
            C::DeleteTenant(id) => self.delete_tenant(*id, applied),
            C::SetTenantUser { tenant_id, user_id, rights } => {
                self.set_tenant_user(*tenant_id, *user_id, rights.clone())
            }
            C::PutUser(put) => self.put_user(put),
            C::SetPassword { user_id, password } => self.set_password(*user_id, password),
            C::LogOut { user_id, login, ends } => self.log_out(*user_id, *login, *ends),
            C::Access(command) => self.apply_access(command),
            C::Audit(command) => self.apply_audit(command, applied),
            C::DeleteUser(id) => self.delete_user(*id),
            C::CreateApiKey(key) => self.create_api_key(key),
            C::DeleteApiKey(id) => self.delete_api_key(*id),
            C::PutMqttAccount(put) => self.put_mqtt_account(put, applied),
            C::DeleteMqttAccount(name) => self.delete_mqtt_account(name, applied),
            C::PutApplication(put) => self.put_application(put, Names::Unique),
            C::DeleteApplication(id) => self.delete_application(*id, applied),
            C::PutDeviceProfile(put) => self.put_device_profile(put, Names::Unique),
            C::PutWithEqualName(update) => self.put_with_equal_name(update),
            C::DeleteDeviceProfile(id) => self.delete_device_profile(*id),
            C::PutChannelPlan(put) => self.put_channel_plan(put),
            C::DeleteChannelPlan(name) => self.delete_channel_plan(name),
            C::PutIntegration(put) => self.put_integration(put),
            C::DeleteIntegration(id) => self.delete_integration(*id),
            C::StepDelivery(id, step) => self.step_delivery(*id, step, applied),
            C::Multicast(command) => {
                if let MulticastCommand::Enqueue(id, _) = **command {
                    let application = self.multicast_group(id).map(|one| one.application_id);
                    let enqueue = |state: &mut Self| state.apply_multicast(command, applied);
                    return self.within_downlink_quota(application, enqueue);
                }
                self.apply_multicast(command, applied)
            }
            C::Fuota(command) => self.apply_fuota(command, applied),
            C::ForceRejoin(dev_eui, request) => self.force_rejoin(*dev_eui, *request),
            C::PutGateway(put) => self.put_gateway(put),
            C::SetGatewayCredentials(id, change) => self.set_gateway_credentials(*id, change),
            C::DeleteGateway(id) => self.delete_gateway(*id, applied),
            C::PutDevice(put) => self.put_device(put, applied),
            C::DeleteDevice(dev_eui) => self.delete_device(*dev_eui, applied),
            C::DeleteDevices { application_id, dev_euis } => {
                self.delete_devices(*application_id, dev_euis, applied)
            }
            C::UpdateIfUnchanged { updated_at, update } => {
                self.update_if_unchanged(*updated_at, update, applied)
            }
            C::MoveDevices { devices, application_id, device_profile_id } => {
                self.move_devices(devices, *application_id, *device_profile_id, applied)
            }
            C::DeleteDeviceBatch(devices) => self.delete_device_batch(devices, applied),
            C::SetDeviceKeys { dev_eui, must_exist, nwk_key, app_key, gen_app_key } => {
                let keys = (nwk_key, app_key.as_ref(), gen_app_key.as_ref());
                self.set_device_keys(*dev_eui, *must_exist, keys, applied)
            }
            C::DeleteDeviceKeys(dev_eui) => self.delete_device_keys(*dev_eui, applied),
            C::FlushDevNonces(dev_eui) => self.flush_dev_nonces(*dev_eui),
            C::Activate { dev_eui, session } => self.activate(*dev_eui, session, applied),
            C::Deactivate(dev_eui) => self.deactivate(*dev_eui, applied),
            C::Enqueue { dev_eui, item } => self.enqueue_for_application(*dev_eui, item, applied),
            C::WriteLog(log) => self.write_log(DeviceLog::clone(log), applied),
            C::FlushQueue(dev_eui) => self.flush_queue(*dev_eui, applied),
            C::CancelItem { dev_eui, item_id } => self.cancel_item(*dev_eui, *item_id, applied),
            C::OpenClientSession { client_id, account, clean_start, expiry_s, node } => {
                let (clean_start, expiry_s, node) = (*clean_start, *expiry_s, *node);
                let opening = SessionRequest { client_id, account, clean_start, expiry_s, node };
                self.open_client_session(&opening, applied)
            }
            C::CloseClientSession { client_id, fence, end, expiry_s } => {
                self.close_client_session(client_id, *fence, (*end, *expiry_s), applied)
            }
            C::EndClientSessions(names) => self.end_client_sessions(names, applied),
            C::Subscribe { client_id, fence, add, remove } => {
                self.subscribe(client_id, *fence, add, remove, applied)
            }
            C::AckMessages { client_id, fence, taken } => {
                self.ack_messages(client_id, *fence, taken, applied)
            }
            C::PublishMessage(message) => self.publish_message(request, message, applied),
            C::PublishQos2(publish) => self.publish_qos2(request, publish, applied),
            C::AckQos2 { client_id, fence, acks } => {
                self.ack_qos2(client_id, *fence, acks, applied)
            }
            C::SetWill { will, resumes } => self.set_will(request, will, *resumes, applied),
            C::EndWill { client_id, stamp, publish } => {
                self.end_will(request, (client_id, *stamp), *publish, applied)
            }
            C::ImportDevices(devices) => self.import_devices(devices, applied),
            C::RecordAlerts(steps) => self.record_alerts(steps),
            C::RecordAlertDelivery(channel, to) => self.record_alert_delivery(*channel, to),
            C::SetTimeBack(to) => self.set_time_back(*to),
            C::SetTimeForward(step) => self.set_time_forward(*step),
            C::SkipFCnts(copied_at) => self.skip_f_cnts(*copied_at),
            C::Settled { node, index } => self.settle(*node, *index),
            C::PutJoinServer(put) => self.put_join_server(put),
            C::DeleteJoinServer(name) => self.delete_join_server(name),
            C::AddRelayDevice(relay, device) => self.add_relay_device(*relay, *device),
            C::RemoveRelayDevice(relay, device) => self.remove_relay_device(*relay, *device),
            C::Roaming(command) => self.apply_roaming(command),
            C::RelayGateway(command) => self.apply_relay_gateway(command),
            C::SetAlertRecipients(tenant, to) => self.set_alert_recipients(*tenant, to),
            C::RecordTenantDelivery(tenant, to) => self.record_tenant_delivery(*tenant, to),
            C::SetBackupSchedule(schedule) => self.set_backup_schedule(schedule.as_deref()),
            C::SetClusterSettings(settings) => self.set_cluster_settings(settings),
            C::Dissolve { into, members } => self.dissolve(into, *members),
            C::SetReplicationFactor(factor) => self.set_replication_factor(*factor),
            C::SetCopy { node, tables, kind } => self.set_copy(*node, tables, *kind),
            C::UpdateLayout(update) => self.update_layout(*update),
            C::MergeDevices(devices) => self.merge_devices(devices, applied),
            C::MergeEvents { merges, events } => self.merge_events(*merges, events, applied),
        }
    }

    /// Returns the cluster's replicated wall-clock time, which is the latest timestamp that a
    /// leader has written into a log entry. This time never goes backwards, except through a
    /// [`crate::Command::SetTimeBack`] command.
    pub const fn time(&self) -> WallTime {
        self.core.now
    }
}

/// Whether an object may take a name that another one has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Names {
    Unique,
    MayBeEqual,
}

impl Names {
    /// An object that keeps its name is never refused for it.
    fn refuse(self, old: Option<&String>, new: &str, is_taken: bool) -> bool {
        self == Self::Unique && is_taken && old.is_none_or(|old| old != new)
    }
}

/// Returns an error if `must_exist` is `Some(true)` but the object is missing, or `Some(false)` but
/// the object already exists.
pub(crate) fn check_put(
    must_exist: Option<bool>,
    exists: bool,
    what: impl FnOnce() -> String,
) -> Result<(), Refusal> {
    match (must_exist, exists) {
        (Some(true), false) => Err(Refusal::NotFound(what())),
        (Some(false), true) => Err(Refusal::AlreadyExists(what())),
        (Some(true), true) | (Some(false), false) | (None, _) => Ok(()),
    }
}
