//! Makes the step that is due: draws the group's keys, opens root keys, encodes fragments.

use lorawan::app_layer::{PackageVersion, RootKey, fragmentation, multicast_setup};
use lorawan::{DevAddr, Key};
use mac::Sealed;
use mac::multicast::MulticastKeys;
use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::Rng as _;
use secrets::{Vault, aad_fuota, aad_multicast, aad_root};
use store::fuota::{Due, GroupKeys, SetupKeys, Step};
use store::{Id, State};
use zeroize::Zeroizing;

/// The addresses of NetID 0 and 1, which no operator is assigned.
const EXPERIMENTAL_ADDRESSES: u32 = 0x03FF_FFFF;
const ADDRESS_DRAWS_MAX: usize = 16;

pub(super) struct StepMaker<'a> {
    pub(super) state: &'a State,
    pub(super) vault: &'a Vault,
    pub(super) id: Id,
    pub(super) session: fragmentation::Session<'a>,
}

fn draw<const N: usize>(rng: &mut ChaCha20Rng) -> [u8; N] {
    let mut bytes = [0; N];
    rng.fill_bytes(&mut bytes);
    bytes
}

impl StepMaker<'_> {
    pub(super) fn make(&self, due: Due<'_>, rng: &mut ChaCha20Rng) -> Step {
        match due {
            Due::Group => Step::CreateGroup(self.group_keys(rng)),
            Due::Keys { mc_key, is_1_1, devices } => {
                let mc_key = self.open(&aad_fuota(self.id.0), mc_key);
                let kind = if is_1_1 { RootKey::AppKey } else { RootKey::GenAppKey };
                let each = devices.into_iter().map(|(dev_eui, sealed, session_cnt)| {
                    let root = sealed.and_then(|sealed| self.open(&aad_root(dev_eui), sealed));
                    let keys = root.map(kind).zip(mc_key.as_ref());
                    (
                        dev_eui,
                        keys.map(|(root, mc_key)| self.setup_keys(&root, mc_key, session_cnt)),
                    )
                });
                Step::SetKeys(each.collect())
            }
            Due::Request(dev_eui) => Step::Request(dev_eui),
            Due::Fragment(number) => Step::Fragment(self.session.data_fragment(number).into()),
            Due::EndPhase => Step::EndPhase,
        }
    }

    fn open(&self, aad: &[u8], sealed: &Sealed) -> Option<Key> {
        Some(Key::from_bytes(self.vault.open(aad, sealed)?.as_slice().try_into().ok()?))
    }

    fn group_keys(&self, rng: &mut ChaCha20Rng) -> GroupKeys {
        // A device would take its own downlinks for those of a group with the same address.
        let is_free = |one: &DevAddr| self.state.sessions_by_addr(*one).next().is_none();
        let drawn =
            core::iter::repeat_with(|| DevAddr::from_u32(rng.next_u32() & EXPERIMENTAL_ADDRESSES));
        let mc_addr = drawn.take(ADDRESS_DRAWS_MAX).find(is_free).unwrap_or_default();
        let mc_key = Key::from_bytes(draw(rng));
        let keys = MulticastKeys {
            nwk_s_key: multicast_setup::derive_mc_nwk_s_key(&mc_key, mc_addr),
            app_s_key: multicast_setup::derive_mc_app_s_key(&mc_key, mc_addr),
        };
        GroupKeys {
            mc_addr,
            mc_key: self.vault.seal(&aad_fuota(self.id.0), draw(rng), mc_key.expose()),
            keys: self.vault.seal(
                &aad_multicast(self.id.0),
                draw(rng),
                &Zeroizing::new(keys.to_bytes()),
            ),
            fingerprint: keys.fingerprint(mc_addr),
        }
    }

    fn setup_keys(&self, root: &RootKey, mc_key: &Key, session_cnt: u16) -> SetupKeys {
        let mic = match self.session.version {
            PackageVersion::V1 => [0; 4],
            PackageVersion::V2 => self.session.mic(root, session_cnt),
        };
        SetupKeys {
            mc_key_encrypted: multicast_setup::encrypt_mc_key(root, mc_key),
            session_cnt,
            mic,
        }
    }
}
