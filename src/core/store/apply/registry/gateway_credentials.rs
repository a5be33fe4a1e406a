//! Applies the changes of a gateway's credentials.

use std::sync::Arc;

use lorawan::GatewayEui;

use crate::apply::ApplyResult;
use crate::model::{CredentialChange, GatewayCredentials};
use crate::{Refusal, Reply, State};

impl State {
    pub(crate) fn set_gateway_credentials(
        &mut self,
        id: GatewayEui,
        change: &CredentialChange,
    ) -> ApplyResult {
        let gateway = self.gateway(id).ok_or_else(|| Refusal::NotFound(format!("gateway {id}")))?;
        let GatewayCredentials { current, next } =
            gateway.credentials.as_deref().cloned().unwrap_or_default();
        let offered = next.map(|(next, _)| next);
        let new = match change {
            CredentialChange::Create(_) if current.is_some() => {
                return Err(Refusal::InUse(
                    "this gateway has credentials: ask to replace them".into(),
                ));
            }
            CredentialChange::Confirm(used) if offered != Some(*used) => {
                return Err(Refusal::NotFound("the credential that was offered".into()));
            }
            CredentialChange::Offer(..) if current.is_none() => {
                return Err(Refusal::Invalid(
                    "CUPS gives credentials only to a gateway that has some".into(),
                ));
            }
            // The station may have fetched that one, and have no other.
            CredentialChange::Offer(..) if offered.is_some() => {
                return Err(Refusal::InUse("new credentials wait for this gateway already".into()));
            }
            CredentialChange::Create(new)
            | CredentialChange::Replace(new)
            | CredentialChange::Confirm(new) => {
                Some(GatewayCredentials { current: Some(*new), next: None })
            }
            CredentialChange::Offer(new, sealed) => {
                Some(GatewayCredentials { current, next: Some((*new, sealed.clone())) })
            }
            CredentialChange::Revoke => Some(GatewayCredentials::default()),
            CredentialChange::Remove => None,
        };
        let mut gateway = gateway.clone();
        gateway.credentials = new.map(Box::new);
        self.gateways.insert(id, Arc::new(gateway));
        Ok(Reply::Done)
    }
}
