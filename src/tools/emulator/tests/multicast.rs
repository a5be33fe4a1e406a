//! Tests which frames of a provisioned class C group the device takes.

use lorawan::{DataMessage, DevAddr, EU868, SessionKeys};

use crate::tests::script::{Script, key, message, seal};
use crate::{AppDownlink, DeviceEffect, MulticastChannel, MulticastClass, MulticastGroup, Verdict};

#[test]
fn each_counter_in_the_range_is_taken_once_and_only_with_plain_data() {
    let (mc_addr, fcnt) = (DevAddr::from_u32(0x0102_0304), 70_000);
    let mut script = Script::new(&EU868, |config| {
        config.class_c = true;
        config.multicast.push(MulticastGroup {
            mc_addr,
            mc_nwk_s_key: key(8),
            mc_app_s_key: key(9),
            fcnt: fcnt..=fcnt + 9,
            channel: MulticastChannel {
                frequency_hz: 868_100_000,
                data_rate: 5,
                class: MulticastClass::C,
            },
        });
    });
    let keys = SessionKeys::V1_0 { nwk_s_key: key(8), app_s_key: key(9) };
    for (message, verdict) in [
        (message(mc_addr, fcnt - 1), Verdict::MulticastRefused),
        (message(mc_addr, fcnt + 10), Verdict::MulticastRefused),
        (DataMessage { confirmed: true, ..message(mc_addr, fcnt) }, Verdict::MulticastRefused),
        (DataMessage { f_opts: &[0x06], ..message(mc_addr, fcnt) }, Verdict::MulticastRefused),
        (DataMessage { f_port: Some(0), ..message(mc_addr, fcnt) }, Verdict::MulticastRefused),
        (message(mc_addr, fcnt), Verdict::Accepted { fcnt }),
        (message(mc_addr, fcnt), Verdict::MulticastRepeated { fcnt }),
        (message(mc_addr, fcnt - 1), Verdict::Replayed { fcnt: fcnt - 1, last: fcnt }),
    ] {
        let phy = seal(&keys, &message, 0);
        assert_eq!(script.transmit(script.now, (868_100_000, 5), phy), Ok(verdict));
        script.device.reboot(false);
    }
    let forged = seal(&script.keys, &message(mc_addr, fcnt + 1), 0);
    assert_eq!(script.transmit(script.now, (868_100_000, 5), forged), Ok(Verdict::Mic));
    script.effects.retain(|effect| !matches!(effect, DeviceEffect::Judged(_)));
    let payload = "on".into();
    let downlink = AppDownlink { fcnt, f_port: 1, payload, confirmed: false, f_pending: false };
    assert_eq!(script.effects, [DeviceEffect::Multicast { mc_addr, downlink }]);
    assert_eq!(script.device.last_fcnt_down(), None);
}
