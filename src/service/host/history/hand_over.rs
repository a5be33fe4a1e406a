//! Keeps a member that leaves in the cluster until the new holders have its rows.
//!
//! The leader asks the member how many of its partitions no holder has confirmed. It removes the
//! member when there are none, when the member does not answer, or when their number has not fallen
//! for [`STALLED_AFTER`]. Rows whose holders are all down keep the member for as long as it runs.

use clock::{Duration, Instant};
use eventual_store::Status;

use crate::history::handle::HistoryHandle;
use crate::peer::Peers;
use crate::peer::message::{Rejection, Request, Response};

/// How long the leader waits for a member whose transfers do not get further.
const STALLED_AFTER: Duration = Duration::from_secs(120);
/// How long the leader waits for a member that has not applied its own leaving.
const UNAWARE_MAX: Duration = Duration::from_secs(5);
/// Timeout of the question. The member's task may be in an fsync.
const ASK_MAX: Duration = Duration::from_secs(3);
/// Time between two lines of progress in the log.
const LOG_EVERY: Duration = Duration::from_secs(5);

/// Answers [`Request::HistoryLeft`].
pub(crate) async fn answer(history: &HistoryHandle, epoch: u64) -> Response {
    match history.inspect(|store, _| store.status()).await {
        Ok(status) if status.epoch < epoch => Response::No(Rejection::NotReady),
        Ok(status) if status.undeliverable > 0 => {
            let count = status.undeliverable;
            Response::No(Rejection::Refused(format!("all holders of {count} partitions are down")))
        }
        Ok(status) => Response::Index(outstanding(&status) as u64),
        Err(error) => Response::No(Rejection::Because(error.to_string())),
    }
}

/// A holder that is down is not waited for: it fetches the rows from one that runs.
fn outstanding(status: &Status) -> usize {
    let awaited = status.transfers.iter().filter(|one| !status.failed.contains(&one.to));
    awaited.map(|one| one.unconfirmed).sum()
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    member: u64,
    /// The lowest number of outstanding transfers so far, and since when.
    least: (Option<u64>, Instant),
    logged_at: Instant,
    is_over: bool,
}

/// The leader's wait for the member that is next to be removed.
#[derive(Debug, Default)]
pub(crate) struct HandOver(Option<Wait>);

impl HandOver {
    /// Returns whether `member` must stay for now.
    ///
    /// * `epoch`: that of the current layout, in which the member holds nothing.
    pub(crate) async fn holds_back(&mut self, peers: &Peers, (member, epoch): (u64, u64)) -> bool {
        if self.0.is_some_and(|wait| wait.member == member && wait.is_over) {
            return false;
        }
        let response = match peers.link(member).filter(|link| link.is_responsive()) {
            Some(link) => link.request(&Request::HistoryLeft { epoch }, ASK_MAX).await.ok(),
            None => None,
        };
        self.judge(peers.now(), member, response)
    }

    fn judge(&mut self, now: Instant, member: u64, response: Option<Response>) -> bool {
        let new = Wait { member, least: (None, now), logged_at: now, is_over: false };
        let wait = self.0.insert(self.0.filter(|wait| wait.member == member).unwrap_or(new));
        let (least, since) = wait.least;
        wait.is_over = match response {
            Some(Response::Index(0)) => true,
            Some(Response::Index(left)) if least.is_none_or(|least| left < least) => {
                wait.least = (Some(left), now);
                false
            }
            Some(Response::Index(left)) if now.since(since) >= STALLED_AFTER => {
                tracing::warn!(
                    member,
                    left,
                    "the history's transfers stall: the member is removed"
                );
                true
            }
            Some(Response::Index(_)) => false,
            Some(Response::No(Rejection::Refused(why))) => {
                wait.least = (Some(u64::MAX), now);
                if now.since(wait.logged_at) >= LOG_EVERY {
                    wait.logged_at = now;
                    tracing::warn!(
                        member,
                        why,
                        "a member cannot leave with its rows of the history"
                    );
                }
                return true;
            }
            Some(Response::No(Rejection::NotReady)) => {
                now.since(since) >= least.map_or(UNAWARE_MAX, |_| STALLED_AFTER)
            }
            // One question without an answer must not end a transfer that was getting on.
            Some(_) | None if least.is_some() && now.since(wait.logged_at) < 2 * LOG_EVERY => {
                return true;
            }
            Some(_) | None => {
                tracing::info!(
                    member,
                    "a member leaves without passing on its rows of the history"
                );
                true
            }
        };
        if !wait.is_over && now.since(wait.logged_at) >= LOG_EVERY {
            wait.logged_at = now;
            let left = wait.least.0;
            tracing::info!(member, left, "waiting for outstanding transfers of the history");
        }
        !wait.is_over
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn walk(answers: &[(u64, Option<Response>)]) -> Vec<bool> {
        let mut hand_over = HandOver::default();
        let judge = |(secs, answer): &(u64, Option<Response>)| {
            hand_over.judge(Instant::from_secs(*secs), 7, answer.clone())
        };
        answers.iter().map(judge).collect()
    }

    #[test]
    fn a_member_stays_while_its_transfers_get_further_and_no_longer() {
        let left = |count| Some(Response::Index(count));
        let slow = [(0, left(9)), (100, left(8)), (200, left(7)), (201, None), (300, left(0))];
        assert_eq!(walk(&slow), [true, true, true, true, false]);
        assert_eq!(walk(&[(0, left(9)), (119, left(9)), (120, left(9))]), [true, true, false]);
        assert_eq!(walk(&[(0, left(9)), (9, None), (10, None)]), [true, true, false]);
        assert_eq!(walk(&[(0, None)]), [false]);
        let unaware = || Some(Response::No(Rejection::NotReady));
        assert_eq!(walk(&[(0, unaware()), (5, unaware())]), [true, false]);
        let down = || Some(Response::No(Rejection::Refused(String::new())));
        let waits = [(0, down()), (900, down()), (901, None), (902, left(9)), (903, left(0))];
        assert_eq!(walk(&waits), [true, true, true, true, false]);
    }
}
