//! Finds the EUIs that are written backwards, as in C sources.
//!
//! Such an EUI ends with the prefix of a known maker. But so does one in 700,000 by chance, which
//! its neighbours in the list then show.

use std::collections::BTreeMap;

use api::wire::GivenDevice;
use lorawan::DevEui;

use super::file::Row;

/// The three-byte EUI prefixes (OUIs) of well-known LoRaWAN device manufacturers.
///
/// Source: the MA-L registry of IEEE. Many small device manufacturers share the EUI prefix
/// `70b3d5`. This list deliberately omits Multi-Tech's prefix, `00 08 00`. The bytes `00 08 00` are
/// a palindrome, so they do not reveal the byte order of an EUI.
const MAKERS: [[u8; 3]; 23] = [
    [0x70, 0xB3, 0xD5], // IEEE Registration Authority
    [0x00, 0x04, 0xA3], // Microchip
    [0x00, 0x13, 0x7A], // Netvox
    [0x00, 0x16, 0xC0], // Semtech
    [0x00, 0x18, 0xB2], // Adeunis
    [0x00, 0x25, 0xCA], // LS Research, Laird
    [0x00, 0x80, 0xE1], // STMicroelectronics
    [0x0C, 0x11, 0x05], // Akuvox
    [0x1C, 0xD6, 0xBD], // Leedarson
    [0x24, 0xE1, 0x24], // Milesight
    [0x2C, 0xF7, 0xF1], // Seeed
    [0x58, 0xA0, 0xCB], // TrackNet
    [0x60, 0x81, 0xF9], // Helium
    [0x60, 0xC5, 0xA8], // LT Honway
    [0x64, 0x7F, 0xDA], // Tektelic
    [0x78, 0xAF, 0x58], // Gimasi
    [0x8C, 0xF9, 0x57], // RuiXingHengFang
    [0xA8, 0x17, 0x58], // Elektronik System i Umeå
    [0xA8, 0x40, 0x41], // Dragino
    [0xAC, 0x1F, 0x09], // RAKwireless
    [0xE8, 0xE1, 0xE1], // Gemtek
    [0xF0, 0x3D, 0x29], // Actility
    [0xFC, 0xC2, 0x3D], // Atmel
];
/// An EUI is right if so many of the list begin like it, and do not look reversed.
const NEIGHBOURS_MIN: usize = 8;
/// The end of the message for an EUI that is written backwards.
pub(super) const REVERSE_ADVICE: &str = " --reverse-euis reverses such EUIs";

/// Reverses such EUIs if `reverse` is set, and else refuses their rows.
pub(super) fn settle(rows: &mut [Row], reverse: bool) {
    let mut neighbours = BTreeMap::<_, usize>::new();
    for one in rows.iter().filter_map(|row| row.device.as_ref().ok()) {
        if let Some(eui) = one.device.dev_eui.parse().ok().filter(|eui| !looks_reversed(*eui)) {
            *neighbours.entry(prefix(eui)).or_default() += 1;
        }
    }
    let is_alone = |eui| neighbours.get(&prefix(eui)).is_none_or(|count| *count < NEIGHBOURS_MIN);
    let correct = |name: &str, text: &mut String| {
        let suspect = text.parse().ok().filter(|eui| looks_reversed(*eui) && is_alone(*eui));
        let Some(eui) = suspect else { return Ok(()) };
        *text = eui.reversed().to_string();
        let why = "seems to be written backwards, as in C sources";
        if reverse {
            Ok(())
        } else {
            Err(format!("{name} {eui} {why}. Is it {text}?{REVERSE_ADVICE}"))
        }
    };
    for row in rows {
        let Ok(one) = &mut row.device else { continue };
        let GivenDevice { dev_eui, join_eui, .. } = &mut one.device;
        let corrected = correct("DevEUI", dev_eui)
            .and_then(|()| join_eui.iter_mut().try_for_each(|eui| correct("JoinEUI", eui)));
        if let Err(why) = corrected {
            row.device = Err(why);
        }
    }
}

const fn prefix(eui: DevEui) -> [u8; 3] {
    let [a, b, c, ..] = eui.to_be_bytes();
    [a, b, c]
}

fn looks_reversed(eui: DevEui) -> bool {
    !MAKERS.contains(&prefix(eui)) && MAKERS.contains(&prefix(eui.reversed()))
}

#[cfg(test)]
mod tests {
    use crate::file::{ParsedFile, ReadOptions};

    fn first_of(list: &str, reverse_euis: bool) -> Result<String, String> {
        let options = ReadOptions { reverse_euis, ..ReadOptions::default() };
        let mut file = ParsedFile::of(format!("dev_eui\n{list}").as_bytes(), options).unwrap();
        file.rows.remove(0).device.map(|one| one.device.dev_eui)
    }

    #[test]
    fn an_eui_written_backwards_is_not_taken_unasked() {
        assert!(first_of("341200D07ED5B370", false).unwrap_err().contains("70b3d57ed0001234?"));
        assert_eq!(first_of("341200D07ED5B370", true).unwrap(), "70b3d57ed0001234");
        for text in ["70b3d50000d5b370", "0102030405060708"] {
            assert_eq!(first_of(text, true).unwrap(), text);
        }
    }

    #[test]
    fn one_that_only_looks_reversed_among_many_with_its_prefix_is_right() {
        let list = (0x70..0x80).map(|last| format!("8c1f640000d5b3{last:x}\n")).collect::<String>();
        for reverse in [false, true] {
            assert_eq!(first_of(&list, reverse).unwrap(), "8c1f640000d5b370");
        }
    }
}
