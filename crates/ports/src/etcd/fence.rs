//! The fence that keeps a cluster from accepting writes while a restore replaces it: a CORRUPT alarm in the
//! name of a member that does not exist. It is an entry of the log, so it holds on every member without a
//! hook, and after restarts. Reads go on. NOSPACE would not do, since it still accepts deletions.

use super::member::{Alarm, AlarmKind, MemberId, MemberStatus};

/// The upper half of that member's id. The lower half is a number that says who set the fence.
const MARK: u64 = 0xfe9c_e000;

impl Alarm {
    /// The fence with this number.
    pub fn fence(number: u32) -> Alarm {
        Alarm { member: Some(MemberId(MARK << 32 | u64::from(number))), kind: AlarmKind::Corrupt }
    }

    /// Its number, if it is a fence.
    pub fn fenced_by(&self) -> Option<u32> {
        self.lower_half_after(MARK)
    }

    /// The lower half of the member's ID, if it is a CORRUPT alarm and the upper half is `mark`.
    pub(super) fn lower_half_after(&self, mark: u64) -> Option<u32> {
        let id = self.member.filter(|id| self.kind == AlarmKind::Corrupt && id.0 >> 32 == mark)?;
        u32::try_from(id.0 & u64::from(u32::MAX)).ok()
    }
}

impl MemberStatus {
    /// The CORRUPT alarms that this server knows, including fences. Unlike the list of alarms, this needs no quorum.
    fn corrupt_alarms(&self) -> impl Iterator<Item = Alarm> {
        let member = |text: &str| text.split_once("memberID:")?.1.split_whitespace().next()?.parse().ok();
        let corrupt = self.errors.iter().filter(|text| text.contains("CORRUPT"));
        corrupt.map(move |text| Alarm { member: member(text).map(MemberId), kind: AlarmKind::Corrupt })
    }

    /// Whether this server knows a CORRUPT alarm that no restore has set.
    pub fn reports_corruption(&self) -> bool {
        self.corrupt_alarms().any(|alarm| !alarm.is_set_by_restore())
    }

    /// Whether this server knows a restore's fence or hold.
    pub fn is_blocked_by_restore(&self) -> bool {
        self.corrupt_alarms().any(|alarm| alarm.is_set_by_restore())
    }

    /// The numbers of the fences that this server knows.
    pub fn fences(&self) -> impl Iterator<Item = u32> {
        self.corrupt_alarms().filter_map(|alarm| alarm.fenced_by())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_members_own_alarm_is_no_fence() {
        for number in [0, 7, u32::MAX] {
            assert_eq!(Alarm::fence(number).fenced_by(), Some(number));
        }
        assert_eq!(Alarm { kind: AlarmKind::NoSpace, ..Alarm::fence(7) }.fenced_by(), None);
        for member in [None, Some(MemberId(0x8e9e_05c5_2164_694d))] {
            assert_eq!(Alarm { member, kind: AlarmKind::Corrupt }.fenced_by(), None);
        }
    }

    #[cfg(feature = "against-etcd")]
    mod against_etcd {
        use super::*;
        use crate::etcd::Error;
        use crate::etcd::test_server::{Pki, Server, binaries};

        #[tokio::test]
        async fn a_fence_stops_every_write_until_it_is_lifted() {
            let pki = Pki::new();
            for binaries in binaries() {
                let (mut server, version) = (Server::alone(&binaries, &pki).await, &binaries.version);
                server.client.put(b"key", b"before").await.unwrap();
                server.client.raise(&Alarm::fence(7)).await.unwrap();
                for is_restarted in [false, true] {
                    if is_restarted {
                        server.restart(&binaries).await;
                        server = server.serving().await;
                    }
                    let client = &server.client;
                    assert!(matches!(client.put(b"key", b"after").await, Err(Error::Corrupt)), "{version}");
                    assert!(matches!(client.delete(b"key").await, Err(Error::Corrupt)), "{version}");
                    client.confirm_quorum().await.unwrap();
                    assert_eq!(client.alarms().await.unwrap(), [Alarm::fence(7)], "{version}");
                    assert_eq!(Vec::from_iter(client.status().await.unwrap().fences()), [7], "{version}");
                }
                server.client.disarm(&Alarm::fence(7)).await.unwrap();
                server.client.put(b"key", b"after").await.unwrap();
            }
        }

        #[tokio::test]
        async fn a_write_that_a_lifted_fence_has_rejected_stays_rejected_after_a_crash() {
            let pki = Pki::new();
            for binaries in binaries() {
                let version = &binaries.version;
                let mut server = Server::alone(&binaries, &pki).await;
                server.client.raise(&Alarm::fence(7)).await.unwrap();
                // A raft snapshot moves the point from which etcd replays its log past the start of the fence.
                server.restart_with(&binaries, |settings| settings.snapshot_count = 1).await;
                server = server.serving().await;
                server.restart_with(&binaries, |settings| settings.snapshot_count = 10_000).await;
                server = server.serving().await;
                assert!(matches!(server.client.put(b"key", b"").await, Err(Error::Corrupt)), "{version}");
                server.client.disarm_all(&[Alarm::fence(7)]).await.unwrap();
                server.commit().await;
                server.restart(&binaries).await;
                server = server.serving().await;
                assert_eq!(server.client.get(b"key").await.unwrap(), None, "{version}");
            }
        }
    }
}
