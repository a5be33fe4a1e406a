//! Parses the settings that control the node's behaviour as a cluster member.

use std::time::Duration;

use cluster::autoclean::{self, read_autoclean};
use node::{HealMode, MemberSettings};
use user_text::duration;

use super::parse::number;
use super::{ConfigError, Values};

impl Values<'_> {
    pub(super) fn rules(&self) -> Result<MemberSettings, ConfigError> {
        Ok(MemberSettings {
            witness: self.node_witness.read(|text| {
                user_text::yes_or_no(text)
                    .ok_or_else(|| format!("`{text}` is neither true nor false"))
            })?,
            site: self
                .node_site
                .read(|text| store::SiteName::optional(text).map_err(|why| why.to_string()))?,
            autoclean: autoclean::Rules {
                after: self.cluster_autoclean.read(read_autoclean)?,
                min_members: self.cluster_min_members.read(|text| match number(text)? {
                    least @ 1..=store::limits::MEMBERS_MAX => Ok(least),
                    _ => Err(format!("1 to {} is needed", store::limits::MEMBERS_MAX)),
                })?,
            },
            autoheal: self.cluster_autoheal.read(|text| match text {
                "on" | "true" => Ok(Some(Duration::ZERO)),
                "off" | "false" => Ok(None),
                text => duration(text).map(Some).map_err(|why| format!("{why}, nor on or off")),
            })?,
            heal_mode: self.cluster_autoheal_mode.read(|text| match text {
                "merge" => Ok(HealMode::Merge),
                "reboot" => Ok(HealMode::Reboot),
                _ => Err(format!("`{text}` is neither merge nor reboot")),
            })?,
            local_joins: self.minority_joins.read(super::parse::on_or_off)?,
            provisional: self.minority_events.read(|text| match text {
                "hold" => Ok(false),
                "provisional" => Ok(true),
                _ => Err(format!("`{text}` is neither hold nor provisional")),
            })?,
        })
    }
}
