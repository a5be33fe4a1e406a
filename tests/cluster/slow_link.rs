//! A member catches up over a slow link, such as the cellular line of a site.

use std::time::Duration;

use tests::eventually;
use tests::proxy::Conditions;

use super::wire::behind;
use super::{members_are, prepared, reproduce};

/// 2 Mbit/s. The entries of the import take about five seconds.
const BYTES_PER_S: u64 = 250_000;

#[test]
fn a_new_member_catches_up_over_a_slow_link_before_it_gets_a_vote() {
    reproduce("slow_link::a_new_member_catches_up_over_a_slow_link_before_it_gets_a_vote");
    let (mut first, mut second) = (prepared(1), prepared(2));
    first.start_again();
    let fleet = first.data().join("fleet.json");
    first.ok(&["bench", "setup", "--devices", "5000", "--fleet", fleet.to_str().unwrap()]);
    let proxy = behind(&mut second);
    proxy.conditions(Conditions { bytes_per_s: Some(BYTES_PER_S), ..Conditions::default() });
    second.set("cluster.join", &first.peers().to_string());
    second.spawn();

    let promoted = || first.log().contains("gets a vote").then_some(());
    eventually("the promotion", Duration::from_secs(90), promoted);
    let sent: usize = proxy.recordings().iter().flat_map(|one| &one.up).map(Vec::len).sum();
    // The log has about 1.1 MB, and a learner may lack 128 KiB of it.
    assert!(sent > 800_000, "the vote came after {sent} bytes");
    second.wait_ready();
    members_are(&second, &[1, 2]);
    first.ok(&["tenant", "add", "later"]);
}
