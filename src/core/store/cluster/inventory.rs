//! Lists what a cluster holds beyond what its bootstrap created. A cluster that holds nothing may
//! be set aside without asking anybody.

use core::fmt;

use crate::State;
use crate::state::Core;
use crate::table::Contents;

/// What would be lost if a cluster's data were set aside. Displays as a list for operators, such as
/// `2 gateways, 1 MQTT account`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// Kinds of objects with their numbers, none of them 0.
    counted: Vec<(usize, &'static str)>,
    uncounted: Vec<&'static str>,
}

impl Inventory {
    /// Returns whether the cluster is as it was bootstrapped.
    pub fn is_empty(&self) -> bool {
        self.counted.is_empty() && self.uncounted.is_empty()
    }
}

impl fmt::Display for Inventory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counted = self.counted.iter().map(|(count, noun)| match count {
            1 => format!("1 {noun}"),
            _ => format!("{count} {noun}s"),
        });
        let uncounted = self.uncounted.iter().map(|text| (*text).to_owned());
        f.write_str(&counted.chain(uncounted).collect::<Vec<_>>().join(", "))
    }
}

impl State {
    /// Returns what this cluster holds. The time does not depend on the size of the state.
    pub fn inventory(&self) -> Inventory {
        let mut inventory = Inventory::default();
        if self.events.first < self.events.next {
            inventory.uncounted.push("events");
        }
        for table in self.tables().filter(|table| table.len > 0) {
            match table.holds {
                Contents::Nothing => {}
                Contents::CountedUnless(_, is_initial) if is_initial(self) => {}
                Contents::Counted(noun) | Contents::CountedUnless(noun, _) => {
                    inventory.counted.push((table.len, noun));
                }
                Contents::Uncounted(text) => inventory.uncounted.push(text),
            }
        }
        let of_core = self.core.inventory().into_iter();
        inventory.uncounted.extend(of_core.filter_map(|(is_held, text)| is_held.then_some(text)));
        inventory
    }

    pub(crate) fn has_only_first_user(&self) -> bool {
        self.is_as_bootstrapped().0
    }

    pub(crate) fn has_only_first_tenant(&self) -> bool {
        self.is_as_bootstrapped().1
    }

    /// Returns whether the only user, and whether the only tenant, is the one from the bootstrap.
    /// Both were created by one log entry, so a replacement of either is the younger of the two.
    fn is_as_bootstrapped(&self) -> (bool, bool) {
        let user = self.users.values().next().filter(|_| self.users.len() == 1);
        let tenant = self.tenants.values().next().filter(|_| self.tenants.len() == 1);
        let created = [user.map(|one| one.created_at), tenant.map(|one| one.created_at)];
        let bootstrapped_at = created.into_iter().flatten().min();
        (
            user.is_some_and(|one| one.generation == 0 && Some(one.updated_at) == bootstrapped_at),
            tenant.is_some_and(|one| Some(one.updated_at) == bootstrapped_at),
        )
    }
}

impl Core {
    fn inventory(&self) -> [(bool, &'static str); 5] {
        // No `..` in this pattern: whoever adds a field must decide whether it counts.
        let Self {
            cluster,
            settings,
            applied: _,
            now: _,
            ticks: _,
            clock_step: _,
            feature_level: _,
            last_fence: _,
            last_message: _,
            last_reply: _,
            // A device that has used an epoch or a JoinNonce has also left events.
            epoch_floor: _,
            join_nonce_floor: _,
            copied_at: _,
            dissolved_into: _,
            event_merges: _,
            // A layout of no rows is no loss, and a device that has rows has also left events.
            history: _,
            last_serial: _,
            join_lanes: _,
            backup_schedule,
            login_settings,
            last_audit_record: _,
            spared_limits: _,
            ancestors: _,
            session_positions: _,
            audit_target,
        } = self;
        let is_restored = cluster.as_ref().is_some_and(|cluster| cluster.parent.is_some());
        [
            (settings.is_some(), "cluster settings"),
            (backup_schedule.is_some(), "a schedule of backups"),
            (login_settings.is_some(), "settings of logins"),
            (audit_target.is_some(), "a target of the audit log"),
            (is_restored, "restored or recovered data"),
        ]
    }
}
