//! The state that all nodes of one process share. A process starts its node anew when that joins or
//! leaves a cluster.

use connectors::Connectors;
use host::membership::discovery::DiscoveryHandle;
use settings::ServeSettings;

use crate::backup::folder::BackupFolder;
use crate::discovery;

/// Clones refer to the same state.
#[derive(Clone)]
pub(crate) struct Shared {
    pub(crate) board: DiscoveryHandle,
    pub(crate) backups: BackupFolder,
    pub(crate) connectors: Connectors,
}

impl Shared {
    pub(crate) fn new(settings: &ServeSettings) -> Self {
        Self {
            board: discovery::board(&settings.cluster.discovery),
            backups: BackupFolder::new(settings.backups.clone()),
            connectors: Connectors {
                allows_private: settings.private_targets,
                proxies: settings.proxies.clone(),
                ..Connectors::default()
            },
        }
    }
}
