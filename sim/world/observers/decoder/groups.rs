//! Decrypts multicast frames. The keys of a firmware update's group are read from the downlinks
//! that give them to the devices.

use bytes::Bytes;
use lorawan::{DevAddr, DevEui, Frame, SessionKeys};

use super::Decoder;
use super::session::{Session, each_of};
use crate::oracle::MulticastFrame;

const MULTICAST_SETUP_PORT: u8 = 200;
const MC_GROUP_SETUP_REQ: u8 = 2;
/// The length of each request of TS005 after its CID.
const REQUEST_LENS: [usize; 6] = [0, 1, 29, 1, 10, 10];

#[derive(Debug)]
pub(super) struct Group {
    session: Session,
    class_b: bool,
    is_fuota: bool,
}

impl Decoder {
    /// Registers a group of the operator.
    pub fn introduce_group(&mut self, mc_addr: DevAddr, keys: SessionKeys, class_b: bool) {
        self.groups.entry(mc_addr).or_insert_with(|| {
            self.new_keys.extend(each_of(&keys));
            Group { session: Session::new(DevEui::default(), keys), class_b, is_fuota: false }
        });
    }

    /// Learns a group from the payload of a device's downlink, if it has a McGroupSetupReq.
    pub(super) fn learn_group(
        &mut self,
        device: DevEui,
        (port, payload): &(u8, Bytes),
    ) -> Option<()> {
        let root = self.roots.get(&device).filter(|_| *port == MULTICAST_SETUP_PORT)?;
        let mut rest = &payload[..];
        while *rest.first()? != MC_GROUP_SETUP_REQ {
            rest = rest.get(1 + REQUEST_LENS.get(usize::from(rest[0]))?..)?;
        }
        let (mc_addr, rest) = rest.get(2..)?.split_first_chunk()?;
        let mc_addr = DevAddr::from_le_bytes(*mc_addr);
        let keys = root.multicast_keys(mc_addr, *rest.first_chunk()?)?;
        self.introduce_group(mc_addr, keys, root.capabilities.class_b);
        self.groups.get_mut(&mc_addr).map(|group| group.is_fuota = true)
    }

    /// Returns the content of a frame, if it is a valid frame of a group.
    pub fn multicast(&mut self, bytes: &Bytes) -> Option<MulticastFrame> {
        let Ok(Frame::Data(data)) = Frame::parse(bytes) else { return None };
        let is_valid = !data.confirmed && !data.fctrl.ack && data.f_opts.is_empty();
        let group = self.groups.get_mut(&data.dev_addr).filter(|_| is_valid)?;
        let (_, f_cnt) = group.session.verify(&data, 0)?;
        let (_, payload) = group.session.payload(&data, f_cnt)?;
        Some(MulticastFrame {
            mc_addr: data.dev_addr,
            class_b: group.class_b,
            is_fuota: group.is_fuota,
            f_cnt,
            payload,
            bytes: bytes.clone(),
        })
    }
}
