//! bbolt writes its numbers as its machine has them in memory, so a file from s390x is big-endian. etcd's own keys and
//! values are the same on every machine.

/// The first number in the description of a file.
pub(super) const MAGIC: u32 = 0xED0C_DAED;

/// The byte order of a database file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ByteOrder {
    /// On amd64, arm64 and ppc64el.
    Little,
    /// On s390x.
    Big,
}

impl ByteOrder {
    /// The order in which these bytes begin with bbolt's magic number.
    pub(super) fn of_magic(bytes: &[u8]) -> Option<ByteOrder> {
        let orders = [ByteOrder::Little, ByteOrder::Big];
        orders.into_iter().find(|order| bytes.starts_with(&order.u32(MAGIC)))
    }

    /// Turns the bytes of a little-endian number into this order, or back.
    pub(super) fn turn<const N: usize>(self, mut bytes: [u8; N]) -> [u8; N] {
        if self == ByteOrder::Big {
            bytes.reverse();
        }
        bytes
    }

    pub(super) fn u16(self, number: u16) -> [u8; 2] {
        self.turn(number.to_le_bytes())
    }

    pub(super) fn u32(self, number: u32) -> [u8; 4] {
        self.turn(number.to_le_bytes())
    }

    pub(super) fn u64(self, number: u64) -> [u8; 8] {
        self.turn(number.to_le_bytes())
    }
}
