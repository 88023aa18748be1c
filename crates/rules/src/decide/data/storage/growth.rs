//! Storage that the operator has enlarged. No hook announces that, and nothing else grows its file system.

use super::usable;
use crate::decide::Next;
use crate::decide::data::ownership;
use crate::reason::Warning;
use crate::step::{Step, StepKind};
use crate::world::{Host, World};

/// One block group of ext4, which may leave a smaller rest of its device unused.
const GAIN_BYTES_MIN: u64 = 128 << 20;

/// Whether the file system that the charm mounts is smaller than it could be.
pub(crate) fn is_due(host: &Host) -> bool {
    let volume = &host.disk.volume;
    volume.unit.is_some() && volume.unused_bytes.is_some_and(|bytes| bytes >= GAIN_BYTES_MIN)
}

/// The server need not run: a full disk may be what has stopped it.
pub(super) fn grow(w: &World) -> Option<Next> {
    if !is_due(&w.host) {
        return None;
    }
    let (attached, inside) = usable(w)?;
    if inside.owner.as_ref().is_some_and(|owner| !ownership::is_mine_on_storage(w, owner)) {
        return None;
    }
    Next::unless_failed(w, Step::GrowStorage(attached.device.known()?.path.clone()))
}

pub(crate) fn note(w: &World) -> Option<Warning> {
    let why = w.attempts.failed(StepKind::GrowStorage)?.to_owned();
    Some(Warning::NotGrown { id: w.storage.as_ref()?.id.clone(), why })
}

#[cfg(test)]
mod tests {
    use super::super::tests::{gets_data_of_another, settled_there};
    use super::*;
    use crate::decide::{self, steady};
    use crate::rig::worlds::done;
    use crate::world::{OwnServer, Service};

    fn grows(w: &World) -> bool {
        decide::next(w) == Next::Do(Step::GrowStorage("/dev/sdb".into()))
    }

    #[test]
    fn a_regular_check_grows_enlarged_storage_whether_or_not_the_server_runs() {
        let mut w = settled_there();
        w.host.disk.volume.unused_bytes = Some(2 << 20);
        assert!(!grows(&w) && steady::voters(&w.host, &w.etcd, w.now_s).is_some());
        w.host.disk.volume.unused_bytes = Some(7 << 30);
        assert!(grows(&w) && steady::voters(&w.host, &w.etcd, w.now_s).is_none());
        w.etcd.own_server = OwnServer::Down;
        w.host.server.service = Service::Failing("no space left on device".into());
        assert!(grows(&w));
    }

    #[test]
    fn storage_with_the_data_of_another_unit_is_not_grown() {
        let mut w = gets_data_of_another(3);
        w.host.disk.volume.unused_bytes = Some(7 << 30);
        assert!(!grows(&w));
    }

    #[test]
    fn a_failure_to_grow_is_only_a_warning() {
        let mut w = settled_there();
        w.host.disk.volume.unused_bytes = Some(7 << 30);
        w.attempts.failed.insert(StepKind::GrowStorage, "denied".into());
        let expected = "active Healthy with 3 known peers (the added space of data/0 is unused: denied)";
        assert_eq!(done(decide::next(&w)).to_string(), expected);
    }
}
