//! Derives session keys from root keys and nonces. Each session key is computed by encrypting one
//! 16-byte block with a root key, using AES. The plaintext block starts with a byte that identifies
//! the key type. The rest of the block contains the nonces and identifiers from the join procedure,
//! padded with zeros.
//!
//! Source: LoRaWAN 1.0.4 §6.2.6.1, 1.1 §6.1.1.3, §6.1.1.4, §6.2.5.

use zeroize::Zeroize as _;

use crate::crypto::Aes;
use crate::session::SessionKeys;
use crate::{DevEui, DevNonce, JoinEui, JoinNonce, Key, NetId};

/// Derives one key by encrypting an AES block that consists of `tag`, `parts` and zero padding.
///
/// * `parts`: the nonces and identifiers to concatenate, at most 15 bytes in total.
pub(crate) fn derive(root: &Aes, tag: u8, parts: &[&[u8]]) -> Key {
    let mut block = [0; 16];
    block[0] = tag;
    let mut rest = &mut block[1..];
    for part in parts {
        let (here, after) = rest.split_at_mut(part.len());
        here.copy_from_slice(part);
        rest = after;
    }
    let mut derived = root.encrypt_block(block);
    let key = Key::from_bytes(derived);
    derived.zeroize();
    key
}

fn nonce_bytes(join_nonce: JoinNonce) -> [u8; 3] {
    let [low, mid, high, _] = join_nonce.0.to_le_bytes();
    [low, mid, high]
}

/// Derives the keys of a 1.0.x session. A 1.1 device falls back to a 1.0.x session if its network
/// supports only 1.0.x (OptNeg 0).
///
/// * `app_key`: the AppKey of a 1.0.x device, or the NwkKey of a 1.1 device.
/// * `join_nonce`: the JoinNonce, of which only the low 24 bits are used.
pub fn derive_session_1_0(
    app_key: &Key,
    join_nonce: JoinNonce,
    net_id: NetId,
    dev_nonce: DevNonce,
) -> SessionKeys {
    let root = Aes::new(app_key);
    let nonce = nonce_bytes(join_nonce);
    let net_id = net_id.to_le_bytes();
    let dev_nonce = dev_nonce.0.to_le_bytes();
    let parts: [&[u8]; 3] = [&nonce, &net_id, &dev_nonce];
    SessionKeys::V1_0 {
        nwk_s_key: derive(&root, 0x01, &parts),
        app_s_key: derive(&root, 0x02, &parts),
    }
}

/// Derives the keys of a 1.1 session.
///
/// * `dev_nonce`: the DevNonce of the join-request, or the RJcount0 or RJcount1 of the
///   rejoin-request.
/// * `join_nonce`: the JoinNonce, of which only the low 24 bits are used.
pub fn derive_session_1_1(
    nwk_key: &Key,
    app_key: &Key,
    join_nonce: JoinNonce,
    join_eui: JoinEui,
    dev_nonce: DevNonce,
) -> SessionKeys {
    let nwk_root = Aes::new(nwk_key);
    let app_root = Aes::new(app_key);
    let nonce = nonce_bytes(join_nonce);
    let join_eui = join_eui.to_le_bytes();
    let dev_nonce = dev_nonce.0.to_le_bytes();
    let parts: [&[u8]; 3] = [&nonce, &join_eui, &dev_nonce];
    SessionKeys::V1_1 {
        f_nwk_s_int_key: derive(&nwk_root, 0x01, &parts),
        s_nwk_s_int_key: derive(&nwk_root, 0x03, &parts),
        nwk_s_enc_key: derive(&nwk_root, 0x04, &parts),
        app_s_key: derive(&app_root, 0x02, &parts),
    }
}

/// Derives JSIntKey, the key that signs type 1 rejoin-requests and all 1.1 join-accepts.
pub fn derive_js_int_key(nwk_key: &Key, dev_eui: DevEui) -> Key {
    derive(&Aes::new(nwk_key), 0x06, &[&dev_eui.to_le_bytes()])
}

/// Derives JSEncKey, which encrypts a join-accept that answers a rejoin-request.
pub fn derive_js_enc_key(nwk_key: &Key, dev_eui: DevEui) -> Key {
    derive(&Aes::new(nwk_key), 0x05, &[&dev_eui.to_le_bytes()])
}
