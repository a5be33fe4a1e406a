//! Determines whether a certificate is currently valid, and whether it is overdue for renewal.

use clock::WallTime;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};

use crate::client::{date, validity};

/// The maximum advance warning for an expiring certificate is 14 days. The value is in seconds.
const NEAR_S_MAX: u64 = 14 * 86_400;

/// A certificate's validity status. Each variant contains the certificate's expiry time, except
/// `Early`, which contains the time at which the certificate becomes valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// The certificate is not valid yet; it becomes valid at the given time.
    Early(UnixTime),
    /// The certificate is valid, and needs no renewal yet.
    Valid(UnixTime),
    /// The certificate is valid, but overdue for renewal.
    Near(UnixTime),
    /// The certificate is no longer valid.
    Expired(UnixTime),
}

impl Expiry {
    /// Returns a certificate's validity status according to this machine's clock, or `None` if the
    /// certificate cannot be parsed.
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        validity(certificate).map(|(begin, end)| Self::at(UnixTime::now(), begin, end))
    }

    /// Returns when the certificate ends, if it is overdue for renewal.
    pub(crate) fn overdue_end(self) -> Option<WallTime> {
        match self {
            Self::Near(end) | Self::Expired(end) => {
                i64::try_from(end.as_secs()).ok().map(WallTime::from_unix_secs)
            }
            Self::Early(_) | Self::Valid(_) => None,
        }
    }

    fn at(now: UnixTime, begin: UnixTime, end: UnixTime) -> Self {
        // ACME clients renew a certificate when a third of its lifetime remains. To avoid false
        // alarms, report a short-lived certificate as expiring soon only when less than a sixth of
        // its lifetime remains.
        let near = NEAR_S_MAX.min(end.as_secs().saturating_sub(begin.as_secs()) / 6);
        match end.as_secs().checked_sub(now.as_secs()) {
            None => Self::Expired(end),
            Some(_) if now < begin => Self::Early(begin),
            Some(left) if left < near => Self::Near(end),
            Some(_) => Self::Valid(end),
        }
    }
}

impl std::fmt::Display for Expiry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {
            Self::Early(begin) => write!(f, "is not valid before {}", date(begin)),
            Self::Valid(end) => write!(f, "is valid until {}", date(end)),
            Self::Near(end) => write!(f, "expires soon, on {}", date(end)),
            Self::Expired(end) => write!(f, "has expired on {}", date(end)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_is_near_in_the_last_two_weeks_or_the_last_sixth() {
        let hour = |n: u64| UnixTime::since_unix_epoch(std::time::Duration::from_secs(n * 3_600));
        let (begin, long, short) = (hour(24), hour(24 + 2_400), hour(24 + 144));
        assert_eq!(Expiry::at(hour(23), begin, long), Expiry::Early(begin));
        assert_eq!(Expiry::at(hour(2_424 - 336), begin, long), Expiry::Valid(long));
        assert_eq!(Expiry::at(hour(2_424 - 335), begin, long), Expiry::Near(long));
        assert_eq!(Expiry::at(hour(168 - 24), begin, short), Expiry::Valid(short));
        assert_eq!(Expiry::at(hour(168 - 23), begin, short), Expiry::Near(short));
        assert_eq!(Expiry::at(hour(169), begin, short), Expiry::Expired(short));
        assert_eq!(Expiry::Expired(begin).to_string(), "has expired on 1970-01-02T00:00:00Z");
    }
}
