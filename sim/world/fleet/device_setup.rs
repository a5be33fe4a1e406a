//! Creates the keys and settings of each simulated device from the run's seed. A device gets the
//! same random keys and data rate whether it uses OTAA or ABP.

use emulator::{
    Activation, AppLayerConfig, ClassBConfig, DeviceConfig, DeviceVersion, MulticastChannel,
    MulticastClass, MulticastGroup, PackageVersion, RelayRole,
};
use lorawan::{DevAddr, DevEui, JoinEui, Key, Region, SessionKeys};
use scenario::{Scenario, selects};

use crate::rng::{Rng, Seed};
use crate::world::observers::decoder::{AbpSession, RegisteredKeys};

/// The JoinEUI of all simulated devices.
const JOIN_EUI: JoinEui = JoinEui::from_be_bytes([0x70, 0xB3, 0xD5, 0x7E, 0xD0, 0xFF, 0, 1]);
/// The DevEUI of the first simulated device.
const DEV_EUI_FIRST: u64 = 0x70B3_D57E_D000_0000;
/// Bit mask for the 25 freely assignable bits of a DevAddr. The remaining bits are fixed by the
/// NetID, which is 0.
const ADDRESS_MASK: u32 = 0x01FF_FFFF;

/// NewChannelReq, TxParamSetupReq and DlChannelReq.
const UNKNOWN_CIDS: [u8; 3] = [0x07, 0x09, 0x0A];

/// The keys and settings of one simulated device.
#[derive(Clone, Debug)]
pub(crate) struct DeviceSetup {
    /// The keys that the simulated operator enters when registering the device on the server.
    pub(crate) root: RegisteredKeys,
    /// The configuration of the simulated device itself.
    pub(crate) config: DeviceConfig,
}

/// Returns the DevEUI of the device with this index in its scenario.
pub(crate) fn dev_eui(place: u32) -> DevEui {
    DevEui::from_be_bytes((DEV_EUI_FIRST + u64::from(place)).to_be_bytes())
}

impl DeviceSetup {
    /// Creates random keys and settings for one device.
    ///
    /// * `place`: the index of the device in the scenario.
    /// * `is_probe`: set for the extra device that tests the network at the end of a run. The extra
    ///   device always joins by OTAA.
    pub(crate) fn draw(
        scenario: &Scenario,
        seed: Seed,
        (place, name): (u32, &str),
        is_probe: bool,
    ) -> Self {
        let mut rng = seed.stream(&format!("kit {name}"));
        let app_key = key(&mut rng);
        let keys = [key(&mut rng), key(&mut rng)];
        let drawn = rng.below(u64::from(ADDRESS_MASK) + 1);
        let dev_addr = DevAddr::from_u32(u32::try_from(drawn).unwrap_or(ADDRESS_MASK));
        let region = region(scenario);
        let rates = region.uplink_channels().next().map_or(0..=0, |one| one.min_dr..=one.max_dr);
        let capabilities = scenario.capabilities(place);
        let for_fuota = if capabilities.fuota { scenario.fuota.min_uplink_rate } else { 0 };
        let slowest = scenario.devices.min_data_rate.max(for_fuota).min(*rates.end());
        let rates: Vec<u8> = rates.filter(|rate| *rate >= slowest).collect();
        let data_rate = rates[rng.index(rates.len())];

        let dev_eui = dev_eui(place);
        let radio_seed = seed.bytes(&format!("radio {name}"));
        let mut config = DeviceConfig::otaa(region, dev_eui, JOIN_EUI, app_key.clone(), radio_seed);
        config.confirmed_tries = scenario.workload.tries;
        config.adr = !scenario.devices.fixed_rate;
        config.class_c = capabilities.class_c;
        config.slows_retransmissions = selects(&scenario.devices.old_firmware, place)
            && scenario.devices.version == scenario::DeviceVersion::V1_0_3
            && !capabilities.lorawan_1_1;
        if selects(&scenario.devices.incomplete_firmware, place) {
            config.unknown_cids = UNKNOWN_CIDS.to_vec();
        }
        config.data_rate =
            if scenario.devices.snr_db.is_some() && !is_probe { 0 } else { data_rate };
        // Regions with a fixed channel plan have many sub-bands, and the simulated gateways listen
        // only on sub-band 2. The device therefore uses only the channels of sub-band 2.
        config.channels = region.is_fixed_plan().then(|| (8..16).chain([65]).collect());
        config.version = match scenario.devices.version {
            scenario::DeviceVersion::V1_0_3 => DeviceVersion::V1_0_3,
            scenario::DeviceVersion::V1_0_4 => DeviceVersion::V1_0_4,
        };
        let devices = &scenario.devices;
        let personal = (place < devices.abp && !is_probe).then(|| {
            let [nwk_s_key, app_s_key] = keys;
            let keys = if capabilities.lorawan_1_1 {
                SessionKeys::V1_1 {
                    f_nwk_s_int_key: nwk_s_key,
                    s_nwk_s_int_key: key(&mut rng),
                    nwk_s_enc_key: key(&mut rng),
                    app_s_key,
                }
            } else {
                SessionKeys::V1_0 { nwk_s_key, app_s_key }
            };
            let (first_fcnt, may_reset) = (devices.first_fcnt, devices.skip_fcnt_check);
            AbpSession { dev_addr, keys, first_fcnt, may_reset }
        });
        if let Some(AbpSession { dev_addr, keys, first_fcnt, .. }) = &personal {
            config.activation = Activation::Abp { dev_addr: *dev_addr, keys: keys.clone() };
            config.first_fcnt = *first_fcnt;
        }
        let nwk_key = capabilities.lorawan_1_1.then(|| key(&mut rng));
        let gen_app_key = (capabilities.fuota && nwk_key.is_none()).then(|| key(&mut rng));
        let root = RegisteredKeys {
            join_eui: JOIN_EUI,
            app_key,
            nwk_key,
            gen_app_key,
            is_outside: scenario.joins_outside(place) && !is_probe,
            capabilities,
            personal,
        };
        Self { root, config }.with_capabilities(scenario, seed, place)
    }

    fn with_capabilities(mut self, scenario: &Scenario, seed: Seed, place: u32) -> Self {
        let Self { root, config } = &mut self;
        if let Some(nwk_key) = root.nwk_key.clone() {
            config.version = DeviceVersion::V1_1;
            config.omits_rekey_ind = selects(&scenario.lorawan_1_1.without_rekey, place);
            if root.personal.is_none() {
                config.activation = Activation::Otaa1_1 { nwk_key, app_key: root.app_key.clone() };
            }
        }
        if root.capabilities.relay || root.capabilities.behind_relay {
            // A wrapped frame needs room, which the slowest data rates lack.
            let fastest = config.region.uplink_channels().next().map_or(0, |one| one.max_dr);
            (config.data_rate, config.adr) = (fastest, false);
            let is_relay = root.capabilities.relay;
            config.relay = Some(if is_relay { RelayRole::Relay } else { RelayRole::EndDevice });
            config.confirmed_tries = config.confirmed_tries.min(2);
        }
        config.class_b = root.capabilities.class_b.then_some(ClassBConfig {
            periodicity: scenario.class_b.periodicity,
            beaconless: scenario.class_b.beaconless.0,
        });
        if selects(&scenario.multicast.devices, place) {
            config.multicast.push(multicast_group(scenario, seed, root.capabilities.class_b));
        }
        if root.capabilities.fuota {
            let version = if scenario.fuota.version == Some(2) {
                PackageVersion::V2
            } else {
                PackageVersion::V1
            };
            let key = root.gen_app_key.as_ref().unwrap_or(&root.app_key);
            config.app_layer = Some(AppLayerConfig::new(version, key.clone()));
        }
        self
    }
}

/// Returns the group of class B or that of class C, on the region's channel for that class.
pub(crate) fn multicast_group(scenario: &Scenario, seed: Seed, class_b: bool) -> MulticastGroup {
    let region = region(scenario);
    let (frequency_hz, data_rate, class) = if class_b {
        (
            0,
            region.class_b.data_rate,
            MulticastClass::B { periodicity: scenario.class_b.periodicity },
        )
    } else {
        (region.rx2_frequency_hz, region.rx2_dr, MulticastClass::C)
    };
    let mc_addr = DevAddr::from_u32(if class_b { 0xFE00_000B } else { 0xFE00_000C });
    let mut rng = seed.stream(&format!("group {mc_addr}"));
    MulticastGroup {
        mc_addr,
        mc_nwk_s_key: key(&mut rng),
        mc_app_s_key: key(&mut rng),
        fcnt: 0..=u32::MAX,
        channel: MulticastChannel { frequency_hz, data_rate, class },
    }
}

fn key(rng: &mut Rng) -> Key {
    let mut bytes = [0; 16];
    rng.fill(&mut bytes);
    Key::from_bytes(bytes)
}

/// Returns the LoRaWAN region of a scenario. The scenario parser has already checked the region's
/// name.
pub(crate) fn region(scenario: &Scenario) -> &'static Region {
    Region::from_name(&scenario.nodes.region).unwrap_or(&lorawan::EU868)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn setup(text: &str, name: &str) -> DeviceSetup {
        let text = format!("title = \"t\"\nduration = \"1s\"\n{text}");
        let scenario = Scenario::parse("t.toml", &text).unwrap();
        DeviceSetup::draw(&scenario, Seed(1), (0, name), name == "probe")
    }

    #[test]
    fn personalisation_changes_nothing_else_about_a_device() {
        let joins = setup("", "dev1");
        let text = "[devices]\nabp = 1\nfirst_fcnt = 65530\nskip_fcnt_check = true";
        let personal = setup(text, "dev1");
        assert_eq!(joins.root.app_key, personal.root.app_key);
        assert_eq!(joins.config.data_rate, personal.config.data_rate);
        assert_eq!(joins.config.first_fcnt, 0);
        assert_eq!(personal.config.first_fcnt, 65_530);
        let session = personal.root.personal.unwrap();
        assert!(session.may_reset && session.dev_addr.to_u32() <= ADDRESS_MASK);
        assert!(setup(text, "probe").root.personal.is_none(), "the probe always joins");
    }
}
