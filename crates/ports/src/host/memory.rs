//! The machine's memory.

use anyhow::{Context as _, Result};

const INFO: &str = "/proc/meminfo";

/// How much memory a new program can get without swapping.
pub fn available_bytes() -> Result<u64> {
    let text = std::fs::read_to_string(INFO).with_context(|| format!("cannot read {INFO}"))?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:")?.strip_suffix("kB"));
    let kib: Option<u64> = line.and_then(|number| number.trim().parse().ok());
    Ok(kib.with_context(|| format!("{INFO} has no MemAvailable"))? << 10)
}
