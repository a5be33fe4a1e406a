//! A change to an object that is made only if nobody else has changed the object since the caller
//! read it. The object's `updated_at` is its version.

use clock::WallTime;
use lorawan::DevEui;
use mac::Sealed;
use minicbor::{Decode, Encode};

use crate::fuota::{FuotaCommand, Settings};
use crate::model::{Application, Device, DeviceProfile, Gateway, MqttAccount, Tenant, User};
use crate::multicast::{MulticastCommand, MulticastGroup};
use crate::{Command, Id, Put, Refusal, State};

/// The new value of an object that people edit.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum Update {
    /// As in [`Command::PutTenant`].
    #[n(0)]
    Tenant(#[n(0)] Put<Tenant>),
    /// As in [`Command::PutUser`].
    #[n(1)]
    User(#[n(0)] Put<User>),
    /// As in [`Command::PutApplication`].
    #[n(2)]
    Application(#[n(0)] Put<Application>),
    /// As in [`Command::PutDeviceProfile`].
    #[n(3)]
    DeviceProfile(#[n(0)] Box<Put<DeviceProfile>>),
    /// As in [`Command::PutDevice`].
    #[n(4)]
    Device(#[n(0)] Box<Put<Device>>),
    /// As in [`Command::PutGateway`].
    #[n(5)]
    Gateway(#[n(0)] Box<Put<Gateway>>),
    /// As in [`Command::PutMqttAccount`].
    #[n(6)]
    MqttAccount(#[n(0)] Put<MqttAccount>),
    /// As in [`Command::PutChannelPlan`].
    #[n(7)]
    ChannelPlan(#[n(0)] Box<Put<mac::ChannelPlan>>),
    /// As in [`Command::PutIntegration`].
    #[n(8)]
    Integration(#[n(0)] Box<Put<crate::integrations::Integration>>),
    /// As in [`Command::SetDeviceKeys`], for a device that has keys.
    #[n(9)]
    DeviceKeys(#[n(0)] DevEui, #[n(1)] RootKeys),
    /// As in [`MulticastCommand::Put`].
    #[n(10)]
    MulticastGroup(#[n(0)] Box<Put<MulticastGroup>>),
    /// As in [`FuotaCommand::Update`].
    #[n(11)]
    Deployment(#[n(0)] Id, #[n(1)] Box<Settings>),
    /// As in [`Command::PutJoinServer`].
    #[n(12)]
    JoinServer(#[n(0)] Box<Put<crate::join_servers::JoinServer>>),
    /// As in [`crate::roaming::RoamingCommand::Put`].
    #[n(13)]
    Partner(#[n(0)] Box<Put<crate::roaming::Partner>>),
}

/// The root keys of a device.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RootKeys {
    /// The AppKey of LoRaWAN 1.0.x, or the NwkKey of LoRaWAN 1.1.
    #[n(0)]
    pub nwk_key: Sealed,
    /// The AppKey of LoRaWAN 1.1.
    #[n(1)]
    pub app_key: Option<Sealed>,
    /// The root of the multicast keys in LoRaWAN 1.0.x.
    #[n(2)]
    pub gen_app_key: Option<Sealed>,
}

impl RootKeys {
    /// Returns the command that stores them.
    #[must_use]
    pub fn into_command(self, dev_eui: DevEui, must_exist: Option<bool>) -> Command {
        let Self { nwk_key, app_key, gen_app_key } = self;
        Command::SetDeviceKeys { dev_eui, must_exist, nwk_key, app_key, gen_app_key }
    }
}

impl Update {
    /// Returns the command that makes this change: only to the version `if_updated_at`, or to any
    /// version if that is `None`.
    pub fn into_command(self, if_updated_at: Option<WallTime>) -> Command {
        if let Some(updated_at) = if_updated_at {
            return Command::UpdateIfUnchanged { updated_at, update: Box::new(self) };
        }
        match self {
            Self::Tenant(put) => Command::PutTenant(put),
            Self::User(put) => Command::PutUser(put),
            Self::Application(put) => Command::PutApplication(put),
            Self::DeviceProfile(put) => Command::PutDeviceProfile(*put),
            Self::Device(put) => Command::PutDevice(put),
            Self::Gateway(put) => Command::PutGateway(put),
            Self::MqttAccount(put) => Command::PutMqttAccount(put),
            Self::ChannelPlan(put) => Command::PutChannelPlan(put),
            Self::Integration(put) => Command::PutIntegration(put),
            Self::JoinServer(put) => Command::PutJoinServer(put),
            Self::Partner(put) => crate::roaming::RoamingCommand::Put(*put).into(),
            Self::DeviceKeys(dev_eui, keys) => keys.into_command(dev_eui, Some(true)),
            Self::MulticastGroup(put) => Command::Multicast(Box::new(MulticastCommand::Put(put))),
            Self::Deployment(id, settings) => {
                Command::Fuota(Box::new(FuotaCommand::Update { id, settings: *settings }))
            }
        }
    }
}

impl Command {
    /// Returns the same command, but without the check that a name is free.
    #[must_use]
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others have no such check")]
    pub fn allowing_equal_name(self) -> Self {
        Self::PutWithEqualName(Box::new(match self {
            Self::PutTenant(put) => Update::Tenant(put),
            Self::PutApplication(put) => Update::Application(put),
            Self::PutDeviceProfile(put) => Update::DeviceProfile(Box::new(put)),
            other => return other,
        }))
    }
}

impl Device {
    /// The version of the root keys. It is that of the device until they are replaced.
    #[must_use]
    pub fn keys_updated_at(&self) -> Option<WallTime> {
        Some(self.keys.as_ref()?.updated_at.unwrap_or(self.updated_at))
    }
}

impl State {
    /// Checks that the object that `update` changes still has the version `read`.
    ///
    /// * Errors: the object has been changed or deleted.
    pub fn check_unchanged(&self, update: &Update, read: WallTime) -> Result<(), Refusal> {
        let (kind, stored) = match update {
            Update::Tenant(put) => ("tenant", self.tenant(put.value.id).map(|one| one.updated_at)),
            Update::User(put) => ("user", self.user(put.value.id).map(|one| one.updated_at)),
            Update::Application(put) => {
                ("application", self.application(put.value.id).map(|one| one.updated_at))
            }
            Update::DeviceProfile(put) => {
                ("device profile", self.device_profile(put.value.id).map(|one| one.updated_at))
            }
            Update::Device(put) => {
                ("device", self.device(put.value.dev_eui).map(|one| one.updated_at))
            }
            Update::Gateway(put) => {
                ("gateway", self.gateway(put.value.gateway_id).map(|one| one.updated_at))
            }
            Update::Integration(put) => {
                ("integration", self.integration(put.value.id).map(|one| one.updated_at))
            }
            Update::ChannelPlan(put) => {
                let plan = self.channel_plans().find(|one| one.name == put.value.name);
                ("channel plan", plan.and_then(|one| one.updated_at))
            }
            Update::Partner(put) => {
                ("roaming partner", self.partner(put.value.net_id).map(|one| one.updated_at))
            }
            Update::JoinServer(put) => {
                ("join server", self.join_server(&put.value.name).map(|one| one.updated_at))
            }
            Update::DeviceKeys(dev_eui, _) => {
                ("set of root keys", self.device(*dev_eui).and_then(Device::keys_updated_at))
            }
            Update::MulticastGroup(put) => {
                ("multicast group", self.multicast_group(put.value.id).map(|one| one.updated_at))
            }
            Update::Deployment(id, _) => {
                ("firmware update", self.fuota_deployment(*id).map(|one| one.updated_at))
            }
            Update::MqttAccount(put) => {
                ("MQTT account", self.mqtt_account(&put.value.name).map(MqttAccount::changed_at))
            }
        };
        match stored {
            Some(stored) if stored == read => Ok(()),
            Some(_) => Err(Refusal::InUse(format!(
                "this {kind} has been changed since you read it, and nothing was written: read it \
                 again"
            ))),
            None => Err(Refusal::NotFound(format!("this {kind}"))),
        }
    }
}
