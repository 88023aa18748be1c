//! The TCP addresses on which a service's processes listen, according to the kernel.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Result};
use std::net::{IpAddr, SocketAddr};

use super::files::absent_is_none;
use super::open_files::socket_inodes;

/// The state of a listening socket in the kernel's tables.
const LISTENING: &str = "0A";

/// Where the process and its children listen. An unspecified address stands for every address.
pub fn listeners(pid: u32) -> Result<BTreeSet<SocketAddr>> {
    let inodes = socket_inodes(pid)?;
    let mut found = BTreeSet::new();
    for table in ["tcp", "tcp6"] {
        // A kernel without IPv6 has no second table.
        let Some(file) = absent_is_none(File::open(format!("/proc/{pid}/net/{table}")))? else { continue };
        for line in BufReader::new(file).lines().skip(1) {
            let line = line?;
            let columns = Vec::from_iter(line.split_whitespace());
            // The kernel lists the listeners first, and then every connection.
            let [_, local, _, LISTENING, _, _, _, _, _, inode, ..] = columns[..] else { break };
            if inode.parse().is_ok_and(|inode| inodes.contains(&inode)) {
                found.extend(socket_address(local));
            }
        }
    }
    Ok(found)
}

/// Parses `ADDRESS:PORT` in hexadecimal. The address consists of 32-bit words in this machine's byte order.
fn socket_address(text: &str) -> Option<SocketAddr> {
    let (words, port) = text.split_once(':')?;
    let mut bytes = Vec::new();
    for start in (0..words.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(words.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }
    let address = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(v4) => IpAddr::from(v4),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some(SocketAddr::new(address, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_listener_is_found_and_a_connection_is_not() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let connection = TcpStream::connect(address).unwrap();
        let found = listeners(std::process::id()).unwrap();
        assert!(found.contains(&address), "{found:?}");
        assert!(!found.contains(&connection.local_addr().unwrap()), "{found:?}");
    }

    #[test]
    fn an_ipv6_address_is_read_in_this_machines_byte_order() {
        let words = [[0xfd, 0, 0, 0], [0; 4], [0; 4], [0, 0, 0, 2]];
        let text = words.map(|word| format!("{:08X}", u32::from_ne_bytes(word))).concat();
        assert_eq!(socket_address(&format!("{text}:094B")), "[fd00::2]:2379".parse().ok());
    }
}
