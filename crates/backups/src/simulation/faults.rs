//! Everything that happens to a deployment. A fault lasts until it is healed.

use super::stage::{HOUR, Link, Supervision};

#[derive(Debug, Clone, Copy)]
pub enum Fault {
    /// Time passes, and clients write in `busy` of ten ticks. Then the oracle tries some restores.
    Pass {
        ticks: u32,
        busy: u32,
    },
    Kill(usize),
    Supervise(usize, Supervision),
    PowerOff(usize),
    Reboot(usize),
    /// The machine is replaced, so its service has no files.
    Replace(usize),
    MoveLeader(usize),
    Cut(usize),
    /// This unit's member serves no linearizable reads, and its watches get the revisions later and later.
    Lag(usize),
    Link(usize, Link),
    /// The same for all units.
    Store(Link),
    LoseObject(usize),
    LoseLastSegment(usize),
    Empty(usize),
    /// From now on the stores overwrite nothing, and delete nothing for so many hours. This is never healed.
    WriteOnce(u32),
    /// One object of this unit's store cannot be deleted, until another is held.
    Hold(usize),
    LoseAnswers,
    /// Full backups fail. Other programs fill the disks of built-in stores.
    FillStores,
    /// A full backup no longer fits into a built-in store.
    GrowDatabase,
    /// An action reads each built-in store.
    ReadStores,
    /// The operator makes the window thirty times as long.
    LengthenWindow,
    /// The operator sets an option by mistake, and corrects it at the next calm.
    Slip(Slip),
    Compact,
    /// A revision that is too large to be recorded.
    HugeWrite,
    /// By so many revisions; then so many are written before any service looks.
    SetBack(i64, usize),
    /// This unit's member crashes, and restarts without so many writes that the other two have applied.
    MissWrites(usize, usize),
    /// All disks are copied, with the files of the services.
    CopyDisks,
    /// All machines boot from that copy, and so many revisions are written at once.
    RevertDisks(usize),
    /// Copies of all machines run beside them until the next calm.
    CopyMachines,
    Restore,
    /// The quorum is recovered on this unit, and the other machines are off.
    Recover(usize),
    /// Those boot again, and have a quorum among themselves.
    OldMajorityReturns,
    /// The only wrong clock, and by how many milliseconds.
    Clock(usize, i64),
    CreateBackup(usize),
    Heal,
    /// Everything is healed, and some minutes pass.
    Calm,
    /// So many hours pass at once.
    Hours(u32),
    /// So many long stretches of time pass.
    Days(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumIter)]
pub enum Slip {
    KeepOne,
    NoTiers,
    OneMinuteWindow,
    NoLog,
    NoRecipients,
}

/// So many ticks pass, each with a write.
pub const fn busy(ticks: u32) -> Fault {
    Fault::Pass { ticks, busy: 10 }
}

/// So many ticks pass without a write.
pub const fn idle(ticks: u32) -> Fault {
    Fault::Pass { ticks, busy: 0 }
}

pub fn draw(random: &mut fastrand::Rng, units: usize) -> Fault {
    let unit = random.usize(..units);
    let link = random.choice([Link::Refuses, Link::Hangs]).unwrap();
    match random.u32(..43) {
        0 => Fault::Kill(unit),
        1 | 2 => Fault::Supervise(unit, random.choice([Supervision::Stopped, Supervision::Dies]).unwrap()),
        3 => Fault::PowerOff(unit),
        4 => Fault::Reboot(unit),
        5 => Fault::Replace(unit),
        6 => Fault::MoveLeader(unit),
        7 => Fault::Cut(unit),
        8 => Fault::Link(unit, link),
        9 | 10 => Fault::Store(link),
        11 if random.u8(..4) == 0 => Fault::LoseLastSegment(unit),
        11 => Fault::LoseObject(unit),
        12 => Fault::Empty(unit),
        13 | 14 => Fault::Compact,
        15 | 16 => Fault::SetBack(random.i64(1..12), random.usize(..16)),
        17 => Fault::CopyDisks,
        18 => Fault::RevertDisks(random.usize(..16)),
        19 => Fault::Restore,
        20 => Fault::Recover(unit),
        21 | 22 => Fault::OldMajorityReturns,
        23 | 24 => {
            let most = random.choice([HOUR / 30, 2 * HOUR, 400 * HOUR]).unwrap().as_millis() as i64;
            Fault::Clock(unit, random.i64(most / 4..most) * random.choice([-1, 1]).unwrap())
        }
        25 => Fault::CreateBackup(unit),
        26..=29 => Fault::Heal,
        30 | 31 => Fault::Calm,
        32 => Fault::HugeWrite,
        33 => Fault::WriteOnce(random.choice([0, 1, 30, 200]).unwrap()),
        34 => Fault::Hold(unit),
        35 | 36 => Fault::LoseAnswers,
        37 => Fault::FillStores,
        38 => Fault::LengthenWindow,
        39 | 40 => Fault::MissWrites(unit, random.usize(1..5)),
        _ => Fault::Days(random.usize(1..10)),
    }
}
