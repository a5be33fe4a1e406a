//! Measures the machine's memory and the disk under the data folder. Both calls block.
//!
//! Source: proc_meminfo(5), proc_pid_status(5) and statvfs(3).

use std::path::Path;

use reports::{DiskUsage, MemoryUsage};

/// Returns the memory of the machine and of this process, or `None` without `/proc`.
pub(crate) fn memory() -> Option<MemoryUsage> {
    let machine = std::fs::read_to_string("/proc/meminfo").ok()?;
    parse_memory(&machine, &std::fs::read_to_string("/proc/self/status").unwrap_or_default())
}

/// Returns the value of a line like `MemTotal:  1000 kB`, in bytes.
fn bytes_of(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1_024)
}

fn parse_memory(machine: &str, process: &str) -> Option<MemoryUsage> {
    let field = |name: &str| bytes_of(machine, name).unwrap_or(0);
    Some(MemoryUsage {
        total_bytes: bytes_of(machine, "MemTotal")?,
        available_bytes: field("MemAvailable"),
        free_bytes: field("MemFree"),
        buffered_bytes: field("Buffers"),
        cached_bytes: field("Cached"),
        swap_total_bytes: field("SwapTotal"),
        swap_free_bytes: field("SwapFree"),
        process_bytes: bytes_of(process, "VmRSS").unwrap_or(0),
    })
}

/// Returns the usage of the file system that holds `folder`.
pub(crate) fn disk(folder: &Path) -> Option<DiskUsage> {
    let stat = rustix::fs::statvfs(folder).ok()?;
    let total_bytes = stat.f_blocks.saturating_mul(stat.f_frsize);
    let used_bytes = total_bytes.saturating_sub(stat.f_bfree.saturating_mul(stat.f_frsize));
    let available_bytes = stat.f_bavail.saturating_mul(stat.f_frsize);
    Some(DiskUsage { path: folder.display().to_string(), total_bytes, used_bytes, available_bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_is_read_as_the_kernel_writes_it() {
        let machine = "MemTotal:  1000 kB\nMemFree: 10 kB\nSwapCached: 7 kB\nCached: 2 kB\n";
        let memory = parse_memory(machine, "Name:\ttern\nVmRSS:\t    3 kB\n").unwrap();
        assert_eq!((memory.total_bytes, memory.free_bytes), (1_024_000, 10_240));
        assert_eq!((memory.cached_bytes, memory.process_bytes), (2_048, 3_072));
        assert_eq!(parse_memory("", ""), None);
    }
}
