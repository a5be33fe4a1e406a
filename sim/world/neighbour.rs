//! Simulates a second tenant, which takes all that it can of small limits of the broker.
//!
//! It does so before the other clients come, so these have only the share of their own tenant.

use std::net::SocketAddr;

use api::wire::{Application, ClusterSettings, MqttUser, Tenant};
use api::{Outcome, ops};
use madsim::runtime::Handle;
use mqtt::{ClientConfig, MessageProperties, Publish, Qos, TopicName, Version, Will};

use super::World;
use super::machine::PORT_MQTT;
use super::mqtt_rounds::client::ScriptedClient;

/// The name of the tenant, of its application and of its account.
const NAME: &str = "neighbour";
/// Each limit has three shares: those of the two tenants, and that of the operator's accounts.
const SHARES: u64 = 3;
/// Its sessions and wills outlast the run.
const KEPT_S: u32 = 86_400;

impl World {
    /// Sets the limits of the scenario, and lets the neighbour reach them.
    pub(super) async fn bring_in_neighbour(&mut self) -> Result<(), String> {
        let share = self.scenario.clients.neighbour_leaves;
        let limit = share.map(|share| u64::from(share) * SHARES);
        let settings = ClusterSettings {
            max_sessions: limit,
            max_subscriptions: limit,
            max_retained_messages: limit,
            max_wills: limit,
            max_session_queued_messages: self.scenario.clients.queue_max.map(u64::from),
            ..ClusterSettings::default()
        };
        if settings != ClusterSettings::default() {
            self.operator.make(&ops::SetClusterSettings(Box::new(settings)).into()).await?;
        }
        let Some(limit) = limit else { return Ok(()) };
        let (password, prefix) = self.register_neighbour().await?;
        let (id, _) = self.host(NAME, 14, 0);
        let host = Handle::current().get_node(id).ok_or("a host that was built is there")?;
        let node = self.machines[0].socket(PORT_MQTT);
        host.spawn(take_all(node, password, prefix, limit)).await.map_err(|it| it.to_string())?
    }

    /// Returns the password of its account, and how the topics of its application begin.
    async fn register_neighbour(&self) -> Result<(String, String), String> {
        let name = || NAME.to_owned();
        let tenant = Tenant { name: name(), ..Tenant::default() };
        self.operator.make(&ops::CreateTenant(tenant).into()).await?;
        let application = Application { name: name(), tenant_id: name(), ..Default::default() };
        self.operator.make(&ops::CreateApplication(application).into()).await?;
        let user = MqttUser {
            name: name(),
            application_id: name(),
            can_publish: true,
            ..MqttUser::default()
        };
        let made = self.operator.make(&ops::CreateMqttUser(user).into()).await?;
        let Some(Outcome::MqttUserCreated(made)) = made else {
            return Err("the neighbour has got no password".to_owned());
        };
        Ok((made.password, made.topic.split_inclusive('/').take(2).collect()))
    }
}

/// Leaves sessions behind, each with a subscription, a will and a retained message.
///
/// Errors: the broker refuses one below the limit, or takes one above it.
async fn take_all(
    node: SocketAddr,
    password: String,
    prefix: String,
    limit: u64,
) -> Result<(), String> {
    for number in 0..=limit {
        let topic = TopicName::parse(&format!("{prefix}{number}")).map_err(|it| it.to_string())?;
        let config = ClientConfig::new(Version::V5, &format!("client{number}"));
        let mut config = config.account(NAME, &password).persistent(KEPT_S);
        config.connect.will = Some(Will {
            topic: topic.clone(),
            payload: "gone".into(),
            qos: Qos::AtLeastOnce,
            retain: false,
            delay_secs: KEPT_S,
            properties: MessageProperties::default(),
        });
        let taken = async {
            let mut client = ScriptedClient::connect(node, config).await?;
            client.subscribe(&format!("{prefix}#")).await?;
            client
                .send(Publish { retain: true, ..Publish::new(topic, "mine") }, Qos::AtLeastOnce)
                .await
        };
        if taken.await.is_some() != (number < limit) {
            return Err(format!("the neighbour's session {number} does not keep to the limit"));
        }
    }
    Ok(())
}
