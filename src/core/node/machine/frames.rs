//! Passes messages between the gateway sockets, the LoRaWAN MAC layer (the `mac` crate) and the
//! other nodes. Uplinks flow from the gateway sockets to the MAC layer. Each downlink from the MAC
//! layer is routed to the node that received the gateway's most recent PULL_DATA.

use std::net::SocketAddr;

use broker::{BrokerView, StreamId};
use clock::Now;
use gateway::{Failure, GatewaySettings, Output, Refusal, SendError, semtech};
use lorawan::{Downlink, GatewayEui, TxAck, TxStatus, Uplink};
use mac::{Arrival, FrameTrace, NodeId, UplinkError};
use store::{Command, Proposal};

use super::Node;
use crate::context::Phase;
use crate::effect::Effect;
use crate::frames::inbox::{Content, Entry};
use crate::frames::receipts::Place;
use crate::frames::{airtime, codecs, connections, local_records, notices, provisional};
use crate::input::{Load, Token};
use crate::live_view;
use crate::metrics::drops;
use crate::peers::{DownlinkRequest, ForwardedUplink, PeerMessage};

/// What has become of a reception so far.
pub(super) struct Received {
    /// Why the MAC layer has refused it. That is counted and shown already.
    pub(super) result: Result<(), UplinkError>,
    pub(super) place: Place,
}

impl Node {
    /// Takes a reception of a gateway, a partner or a relay that has just arrived.
    pub(super) fn handle_uplink(&mut self, now: Now, uplink: &Uplink) -> Received {
        self.receptions += 1;
        if self.cx.takes_frames() && self.load != Load::Deferring {
            return self.receive(now, uplink, Arrival::Live);
        }
        // A node that leaves may not return, and no other gets what a connection brings.
        let is_leaving = matches!(self.cx.phase, Phase::Draining(_))
            && !self.cx.halted
            && !self.cx.takes_frames();
        let is_owed =
            gateway::is_from_connection(uplink) || self.cx.state.is_partner_gateway(uplink.gateway);
        let entry = Entry { arrived: now.wall, content: Content::Unread(uplink.clone()) };
        if !(is_leaving && is_owed)
            && let Some(page) = self.keep_for_turn(now, &entry)
        {
            return Received { result: Ok(()), place: Place::Inbox(page) };
        }
        self.receive(now, uplink, Arrival::Waited(now.wall))
    }

    /// Hands a reception to the MAC layer. If that cannot take it yet, it goes to the inbox.
    pub(super) fn receive(&mut self, now: Now, uplink: &Uplink, arrival: Arrival) -> Received {
        let (mac, devices) = self.cx.mac_with_view(now);
        let result = mac.handle_uplink(now, &devices, uplink, arrival);
        let (then, via) = (arrival.time(now), arrival.via());
        let Err(error) = &result else {
            self.cx.metrics.uplinks.count(if via.is_some() { "taken_over" } else { "taken_up" });
            return Received { result, place: Place::Mac };
        };
        // A node that has forwarded the frame takes it back.
        if via.is_none() && *error == UplinkError::Overloaded {
            return Received { result, place: self.keep_for_room(now, then.wall, uplink) };
        }
        let place = match error.awaits_session() {
            true => self.keep_for_session(now, then.wall, uplink),
            false => Place::Mac,
        };
        if via.is_none() && self.roaming.take_visitor(&mut self.cx, now, (uplink, arrival), error) {
            self.cx.metrics.uplinks.count("for_partner");
            return Received { result, place: self.keep_visitor(now, then.wall, uplink) };
        }
        if via.is_none() {
            drops::count_refused_uplink(&mut self.cx, then, uplink, error);
        }
        self.report_refused_uplink(now, uplink, via, error.clone());
        Received { result, place }
    }

    fn handle_unwrapped(&mut self, now: Now, uplink: &Uplink, arrival: Arrival) {
        self.cx.metrics.uplinks.count("relayed");
        match arrival {
            Arrival::Live => self.handle_uplink(now, uplink),
            Arrival::Waited(_) | Arrival::Forwarded(_) => self.receive(now, uplink, arrival),
        };
    }

    /// Passes on what MQTT clients have said of gateways, and sees to the PUBACKs of their frames.
    pub(super) fn take_gateway_inputs(&mut self, now: Now) {
        // An acknowledgement can let the broker go on with a client's next message.
        while let Some(input) = self.cx.broker.poll_gateway_input() {
            self.take_gateway_outputs(now);
            let mut receipt = input.receipt;
            connections::handle_gateway_input(&mut self.cx, now, input);
            while let Some(output) = self.next_gateway_output(now) {
                let Output::Uplink(uplink) = output else {
                    self.handle_output(now, output);
                    continue;
                };
                let place = self.handle_uplink(now, &uplink).place;
                if let Some(receipt) = receipt.take() {
                    self.receipts.hold(&mut self.cx, now, receipt, (uplink, place));
                }
            }
            if let Some(receipt) = receipt {
                let view = BrokerView { now, state: &self.cx.state };
                self.cx.broker.send_receipt(view, receipt, true);
            }
        }
    }

    pub(super) fn take_gateway_outputs(&mut self, now: Now) {
        while let Some(output) = self.next_gateway_output(now) {
            self.handle_output(now, output);
        }
    }

    fn next_gateway_output(&mut self, now: Now) -> Option<Output> {
        let output = self.cx.gateways.poll_output()?;
        self.history.count_output(now.instant, &self.cx.state, &output);
        Some(output)
    }

    /// Counts, shows and records a reception that was refused at once.
    pub(super) fn report_refused_uplink(
        &mut self,
        now: Now,
        uplink: &Uplink,
        via: Option<NodeId>,
        error: UplinkError,
    ) {
        self.cx.metrics.uplinks_refused.count(error.reason());
        self.show(now, live_view::refused_uplink(now, uplink.gateway, &error));
        self.records.add_refused(now, &self.cx.state, FrameTrace::refused(now, uplink, via, error));
    }

    pub(super) fn handle_output(&mut self, now: Now, output: Output) {
        match output {
            Output::Send { listener, to, bytes } => {
                self.cx.effects.push_back(Effect::SendDatagram { listener, to, bytes });
            }
            Output::Write { stream, bytes } => {
                self.cx.effects.push_back(Effect::Write { stream: StreamId(stream), bytes })
            }
            Output::Shutdown { stream } => {
                self.cx.effects.push_back(Effect::Shutdown { stream: StreamId(stream) })
            }
            Output::Close { stream } => {
                self.cx.effects.push_back(Effect::Close { stream: StreamId(stream) })
            }
            Output::Publish { stream, gateway, topic, payload } => {
                connections::publish_command(&mut self.cx, now, stream, gateway, &topic, payload)
            }
            Output::LinkChanged { gateway } => {
                self.cx.peers.paths.note_own(now.instant, gateway, true)
            }
            Output::NextCredentialUsed { gateway } => {
                connections::confirm_credential(&mut self.cx, gateway)
            }
            Output::Failed { from, gateway, failure, is_repeat } => {
                self.report_failure(now, from, gateway, &failure, is_repeat)
            }
            Output::SecondWindowUnused { gateway, downlink_id } => {
                self.release_window(now, (gateway, downlink_id))
            }
            Output::Uplink(uplink) => drop(self.handle_uplink(now, &uplink)),
            Output::Stat { gateway, stat } => {
                self.cx.metrics.uplinks.count("gateway_stat");
                self.records.add_report(now, gateway, &stat);
                self.proposed_reports.propose(&mut self.cx, now, gateway, &stat);
            }
            Output::Heartbeat { gateway, heartbeat } => {
                self.proposed_heartbeats.propose(&mut self.cx, now.instant, gateway, heartbeat)
            }
            Output::TxAck(ack) => self.handle_tx_ack(now, ack),
            // The gateway has not sent a TX_ACK in time. Do not retry the downlink here. The MAC
            // layer has its own timeout, and has already moved on to the next gateway or receive
            // window.
            Output::TxAckTimeout { gateway, downlink_id } => {
                self.peer_downlinks.remove(&(gateway, downlink_id));
                self.cx.mac.settle_airtime(now.instant, (gateway, downlink_id), None);
                self.cx.metrics.downlinks.count("no_tx_ack");
            }
            Output::PathConfirmed { gateway, before } => self.note_path(now, gateway, before),
            Output::StrayTxAck { gateway, datagram } => {
                let state = &self.cx.state;
                if state.gateway(gateway).is_some() || !state.foreign_sources().is_empty() {
                    self.cx.peers.broadcast(&PeerMessage::StrayTxAck { gateway, datagram });
                }
            }
            Output::PathChanged { gateway, address } => {
                self.cx.mac.forget_gateway_counter(gateway);
                // The forwarder behind an MQTT client keeps its queue and its counter.
                let link = self.cx.gateways.known(gateway).and_then(|known| known.link);
                if link.is_some_and(|link| link.protocol == gateway::Protocol::Station) {
                    self.cx.mac.forget_gateway_schedule(gateway);
                }
                if self.cx.state.gateway(gateway).is_some() {
                    self.show(now, live_view::path_changed(now, gateway, address));
                }
            }
            Output::DuplicateEui { gateway, addresses } => {
                self.show(now, live_view::duplicate_gateway(now, gateway, addresses));
            }
            Output::UnregisteredGateway { gateway, from } => {
                self.show(now, live_view::unknown_gateway(now, gateway, from));
            }
            Output::Refused { from, gateway, refusal } => {
                self.report_refusal(now, from, gateway, refusal)
            }
        }
    }

    fn report_refusal(
        &mut self,
        now: Now,
        from: SocketAddr,
        gateway: Option<GatewayEui>,
        refusal: Refusal,
    ) {
        self.cx.metrics.gateway_refused.count(refusal.reason());
        if let Refusal::Semtech(semtech::Refusal::Unregistered { frames }) = refusal {
            for gateway in core::iter::repeat_n(gateway, frames).flatten() {
                self.records.add(now, &self.cx.state, FrameTrace::unregistered(now, gateway));
            }
        }
        self.show(now, live_view::refused_datagram(now, from, gateway, &refusal));
    }

    pub(super) fn handle_mac_effect(&mut self, now: Now, effect: mac::Effect) {
        let (request, command) = match effect {
            mac::Effect::Accept { request, mut accept } => {
                // The log would move the device's range to the node that hears it.
                accept.received_by.take_if(|node| self.cx.state.is_in_memory(*node));
                (request, Command::AcceptUplink(accept))
            }
            mac::Effect::Join { request, join } => (request, Command::AcceptJoin(join)),
            mac::Effect::Plan { request, plan } => (request, Command::PlanDownlink(plan)),
            mac::Effect::Record { request, record } => (request, Command::RecordTxAck(record)),
            mac::Effect::AskJoinServer { request, question } => {
                return self.join_servers.ask(&mut self.cx, now, request, *question);
            }
            mac::Effect::PersistFCnt(write) => {
                return local_records::persist_f_cnt(&mut self.cx, &write);
            }
            mac::Effect::Buffer(write) => {
                return self.local_records.buffer_uplink(&mut self.cx, &write);
            }
            mac::Effect::BufferJoin(join) => {
                return self.local_joins.buffer(&mut self.cx, &self.local_records, *join);
            }
            mac::Effect::PersistQueue { key, token } => {
                let token = token.map_or(Token::Unawaited, Token::Mac);
                return self.local_records.persist_queue(&mut self.cx, key, token);
            }
            mac::Effect::Unbuffer { id: name, outcome } => {
                self.local_records.forget(&mut self.cx, &name);
                return provisional::publish_outcome(&mut self.cx, now, &name, outcome);
            }
            mac::Effect::AnnounceBuffered(accept) => {
                return provisional::publish(&mut self.cx, now, &accept);
            }
            mac::Effect::Unwrapped { uplink, arrival } => {
                return self.handle_unwrapped(now, &uplink, arrival);
            }
            mac::Effect::Send(downlink) => return self.send(now, &downlink),
            mac::Effect::SendThroughPartner { downlink, is_rx2 } => {
                return self.roaming.route_downlink(&mut self.cx, now, &downlink, is_rx2);
            }
            mac::Effect::SentForPartner { request, outcome } => {
                return self.roaming.handle_sent(&mut self.cx, now, request, outcome);
            }
            mac::Effect::ShareAirtime(report) => {
                let connected = self.cx.peers.connected();
                return airtime::share(&mut self.cx, &connected, &[report]);
            }
            mac::Effect::PersistAirtime(report) => {
                return airtime::persist(&mut self.cx, now, &report);
            }
            mac::Effect::DeleteAirtime { gateway, sub_band } => {
                return airtime::delete(&mut self.cx, gateway, sub_band);
            }
            mac::Effect::Decode { id, f_port, data, received_at } => {
                return codecs::decode(
                    &mut self.cx,
                    now,
                    id,
                    codec::Task::Decode { bytes: data.into(), f_port },
                    received_at,
                );
            }
            mac::Effect::ForwardUplink { to, uplink } => {
                let message =
                    PeerMessage::Uplink(Box::new(ForwardedUplink::of(&uplink, now.instant)));
                self.cx.metrics.uplinks.count("handed_over");
                return self.cx.peers.send(to, message);
            }
            mac::Effect::Report(verdict) => return self.report_outcome(now, &verdict),
            mac::Effect::Trace(trace) => return self.records.add(now, &self.cx.state, *trace),
            mac::Effect::Transmitted { dev_eui, airtime } => {
                return self.history.count_transmitted(&self.cx.state, dev_eui, airtime);
            }
            mac::Effect::Reached { step, after } => return self.cx.metrics.reached(step, after),
            mac::Effect::Log(event) => {
                return notices::write_log(&mut self.cx, &mut self.log_rates, now, event);
            }
        };
        self.cx.effects.push_back(Effect::Propose(Proposal::new(request, command)));
    }

    /// Counts what became of a frame, and shows it.
    fn report_outcome(&mut self, now: Now, verdict: &mac::FrameReport) {
        let counts = match verdict.outcome {
            mac::FrameOutcome::Accepted { .. }
            | mac::FrameOutcome::Buffered { .. }
            | mac::FrameOutcome::Late { .. }
            | mac::FrameOutcome::Joined { .. }
            | mac::FrameOutcome::WrongPlan(_)
            | mac::FrameOutcome::Repeated { .. } => &mut self.cx.metrics.uplinks,
            mac::FrameOutcome::Refused(_) => &mut self.cx.metrics.uplinks_refused,
            mac::FrameOutcome::Sent { .. }
            | mac::FrameOutcome::GatewayRefused { .. }
            | mac::FrameOutcome::NotSent(_)
            | mac::FrameOutcome::Deferred(_)
            | mac::FrameOutcome::ItemUnsent
            | mac::FrameOutcome::GivenUp => &mut self.cx.metrics.downlinks,
        };
        counts.count(verdict.outcome.reason());
        drops::count_dropped_uplink(&mut self.cx, now, verdict);
        tracing::debug!(dev_eui = %verdict.dev_eui, "{}", verdict.outcome);
        let (kind, level, _) = live_view::assess(&verdict.outcome);
        // The alerts need each line about a problem, also one that is not shown.
        if level != reports::WatchLevel::Good || !self.line_feed.leaves_out(now, kind) {
            self.show(now, live_view::verdict(now, verdict));
        }
    }

    fn release_window(&mut self, now: Now, id: (GatewayEui, u32)) {
        self.peer_downlinks.remove(&id);
        self.cx.mac.handle_peer_downlink_refused(id.0, id.1);
        self.cx.mac.settle_airtime(now.instant, id, Some(TxStatus::InternalError));
    }

    fn report_failure(
        &mut self,
        now: Now,
        from: SocketAddr,
        gateway: Option<GatewayEui>,
        failure: &Failure,
        is_repeat: bool,
    ) {
        self.cx.metrics.gateway_refused.count(failure.reason());
        if !is_repeat {
            let line = live_view::failed_connection(now, from, gateway, failure);
            tracing::warn!(remedy = failure.remedy(), "{}", line.verdict);
            self.show(now, line);
        }
    }

    /// Passes a gateway's TX_ACK to the node that has asked for the downlink.
    fn handle_tx_ack(&mut self, now: Now, ack: TxAck) {
        self.cx.mac.settle_airtime(now.instant, (ack.gateway, ack.downlink_id), Some(ack.status));
        match self.peer_downlinks.remove(&(ack.gateway, ack.downlink_id)) {
            Some(node) => {
                if ack.status != TxStatus::Ok {
                    self.cx.mac.handle_peer_downlink_refused(ack.gateway, ack.downlink_id);
                }
                self.cx.peers.send(node, PeerMessage::tx_ack(ack));
            }
            None => self.cx.mac.handle_tx_ack(now, ack),
        }
    }

    /// Sends a downlink to its gateway. If another node received the gateway's most recent
    /// PULL_DATA, this node asks that node to send the downlink.
    fn send(&mut self, now: Now, downlink: &Downlink) {
        let gateway = downlink.gateway;
        let own_age = self.cx.gateways.known(gateway).and_then(|known| known.path_age(now.instant));
        if let Some((node, age)) = self.cx.peers.path(now.instant, gateway)
            && own_age.is_none_or(|own| age < own)
        {
            let request = PeerMessage::Send(Box::new(DownlinkRequest::of(downlink, now.instant)));
            self.cx.metrics.downlinks.count("over_another_node");
            return self.cx.peers.send(node, request);
        }
        self.send_locally(now, downlink.clone());
    }

    /// Sends a downlink through one of this node's own sockets. A refusal goes the way of a TX_ACK.
    pub(super) fn send_locally(&mut self, now: Now, mut downlink: Downlink) {
        let second =
            downlink.second().filter(|second| self.cx.mac.book_airtime(now.instant, second));
        if second.is_none() {
            self.refuse_second(now, &mut downlink, TxStatus::DutyCycleOverflow);
        }
        if let Err(status) = self.try_send(now, &downlink) {
            self.refuse_downlink_request(now, downlink, status);
        }
    }

    /// The second window is refused first, so that the owner does not wait for its outcome.
    pub(super) fn refuse_downlink_request(
        &mut self,
        now: Now,
        mut downlink: Downlink,
        status: TxStatus,
    ) {
        let Downlink { gateway, downlink_id, .. } = downlink;
        self.refuse_second(now, &mut downlink, status);
        self.handle_tx_ack(now, TxAck { gateway, downlink_id, status });
    }

    pub(super) fn refuse_second(&mut self, now: Now, downlink: &mut Downlink, status: TxStatus) {
        if let Some(second) = downlink.second_window.take() {
            let (gateway, downlink_id) = (downlink.gateway, second.downlink_id);
            self.handle_tx_ack(now, TxAck { gateway, downlink_id, status });
        }
    }

    fn try_send(&mut self, now: Now, downlink: &Downlink) -> Result<(), TxStatus> {
        if !self.cx.mac.book_airtime(now.instant, downlink) {
            return Err(TxStatus::DutyCycleOverflow);
        }
        let settings = self.cx.state.gateway(downlink.gateway).map(settings_of).unwrap_or_default();
        match self.cx.gateways.send(now.instant, downlink, settings) {
            Ok(output) => {
                if !matches!(output, Output::TxAck(_)) {
                    self.history.note_sent(now.instant, downlink.gateway, downlink.downlink_id);
                }
                self.handle_output(now, output);
                Ok(())
            }
            Err(SendError::Dropped(status)) => Err(status),
            Err(_) => {
                self.cx.metrics.downlinks.count("no_path");
                Err(TxStatus::InternalError)
            }
        }
    }
}

fn settings_of(gateway: &store::model::Gateway) -> GatewaySettings {
    let gain = (i32::from(gateway.antenna_gain_ddbi) + 5).div_euclid(10);
    let antenna_gain_db = i8::try_from(gain).unwrap_or(0);
    GatewaySettings {
        antenna_gain_db,
        power_max_dbm: gateway.max_eirp_dbm.map(|eirp| eirp.saturating_sub(antenna_gain_db)),
        rf_chain: gateway.downlink_rf_chain,
    }
}
