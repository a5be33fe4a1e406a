//! Finds the multicast groups and firmware deployments that a request names, and their members.
//! Both have the rights of their application.

use std::collections::BTreeMap;

use lorawan::{DevEui, GatewayEui};
use store::Id;
use store::fuota::Deployment;
use store::model::Application;
use store::multicast::MulticastGroup;

use crate::ApiError;
use crate::context::{RequestContext, denied, only};
use crate::wire::ListQuery;

/// Maximum number of devices or gateways that one request adds or removes.
const BATCH_MAX: usize = 1_000;

impl RequestContext {
    fn need_device_admin(&self, application: Id) -> Result<(), ApiError> {
        self.rights_in(application)
            .devices
            .then_some(())
            .ok_or_else(|| denied("a device administrator"))
    }

    /// Finds a group by its id or name, if the caller can see it.
    pub(super) fn multicast_group(&self, text: &str) -> Result<&MulticastGroup, ApiError> {
        let state = &self.state;
        let visible = |one: &&MulticastGroup| self.rights_in(one.application_id).read;
        let by_id = text.parse().ok().and_then(|id| state.multicast_group(id));
        let named = state.multicast_groups().filter(|one| one.name == text).filter(visible);
        by_id.filter(visible).map_or_else(|| only("multicast group", text, named), Ok)
    }

    pub(super) fn group_to_change(&self, text: &str) -> Result<&MulticastGroup, ApiError> {
        let group = self.multicast_group(text)?;
        self.need_device_admin(group.application_id).map(|()| group)
    }

    /// Returns the group to which a list of devices or gateways is restricted.
    pub(super) fn wanted_group(
        &self,
        query: &ListQuery,
    ) -> Result<Option<&MulticastGroup>, ApiError> {
        match query.multicast_group_id.trim() {
            "" => Ok(None),
            text => self.multicast_group(text).map(Some),
        }
    }

    /// Finds a deployment by its id or name, if the caller can see it.
    pub(super) fn deployment(&self, text: &str) -> Result<&Deployment, ApiError> {
        let state = &self.state;
        let visible = |one: &&Deployment| self.rights_in(one.settings.application_id).read;
        let by_id = text.parse().ok().and_then(|id| state.fuota_deployment(id)).map(AsRef::as_ref);
        let named = state.fuota_deployments().filter(|one| one.settings.name == text);
        let named = named.map(AsRef::as_ref).filter(visible);
        by_id.filter(visible).map_or_else(|| only("deployment", text, named), Ok)
    }

    pub(super) fn deployment_to_change(&self, text: &str) -> Result<&Deployment, ApiError> {
        let one = self.deployment(text)?;
        self.need_device_admin(one.settings.application_id).map(|()| one)
    }

    /// Refuses an update that names another application than the stored one.
    pub(super) fn check_same_application(&self, text: &str, stored: Id) -> Result<(), ApiError> {
        if text.is_empty() || self.application(text)?.id == stored {
            return Ok(());
        }
        Err(ApiError::invalid("applicationId", "this cannot be changed"))
    }

    /// Returns the applications that the caller can see and that the filters of a list allow.
    pub(super) fn wanted_applications(
        &self,
        query: &ListQuery,
    ) -> Result<BTreeMap<Id, &Application>, ApiError> {
        let state = &self.state;
        let application = match query.application_id.as_str() {
            "" => None,
            text => Some(self.application(text)?.id),
        };
        let tenant = match query.tenant_id.as_str() {
            "" => None,
            text => Some(self.tenant(text)?.id),
        };
        let tenants = state.tenants().filter(|one| tenant.is_none_or(|id| id == one.id));
        let all = tenants.flat_map(|one| self.applications_of(one.id)).map(|one| (one.id, one));
        Ok(all.filter(|(id, _)| application.is_none_or(|of| of == *id)).collect())
    }

    pub(super) fn dev_euis(&self, texts: &[String]) -> Result<Vec<DevEui>, ApiError> {
        check_batch("devEuis", texts)?;
        texts.iter().map(|text| Ok(self.device(text)?.0.dev_eui)).collect()
    }

    pub(super) fn gateway_ids(&self, texts: &[String]) -> Result<Vec<GatewayEui>, ApiError> {
        check_batch("gatewayIds", texts)?;
        texts.iter().map(|text| Ok(self.gateway(text)?.gateway_id)).collect()
    }
}

fn check_batch(field: &str, texts: &[String]) -> Result<(), ApiError> {
    if texts.len() <= BATCH_MAX {
        return Ok(());
    }
    Err(ApiError::invalid(
        field,
        format!("at most {BATCH_MAX} in one request, not {}", texts.len()),
    ))
}
