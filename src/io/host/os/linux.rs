//! Linux's versions of the calls in [`super`].

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::ops::Range;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use model::Timestamp;
use rustix::io::{Errno, ReadWriteFlags, retry_on_intr};
use rustix::net::{SendAncillaryBuffer, SendFlags, sendmsg};
use rustix::param::{clock_ticks_per_second, page_size};
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::{Durable, portable};
use crate::fs::UNCACHED_ALIGNMENT;
use crate::process::Usage;

pub(super) fn sync(file: &File, durable: Durable) -> io::Result<()> {
    match durable {
        Durable::Data => file.sync_data(),
        Durable::All => file.sync_all(),
    }
}

#[expect(unsafe_code, reason = "rustix lacks this call, which takes no pointer")]
unsafe extern "C" {
    safe fn sync_file_range(file: BorrowedFd<'_>, offset: i64, len: i64, flags: u32) -> i32;
}

pub(super) fn start_write_back(file: &File, bytes: Range<u64>) -> io::Result<()> {
    /// Do not add a `SYNC_FILE_RANGE_WAIT_*` flag. Linux reports a failed write-back only once, so if a waiting call
    /// got the error, the next `fsync` would not report it.
    const SYNC_FILE_RANGE_WRITE: u32 = 2;
    let (offset, len) = (bytes.start.cast_signed(), (bytes.end - bytes.start).cast_signed());
    if sync_file_range(file.as_fd(), offset, len, SYNC_FILE_RANGE_WRITE) == 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    match Errno::from_io_error(&error) {
        Some(Errno::IO | Errno::NOSPC | Errno::DQUOT | Errno::ROFS) => Err(error),
        // The file system or a sandbox refuses the call. That is harmless: the kernel writes the data when it chooses.
        _ => Ok(()),
    }
}

/// Uses `statx` directly, because with musl the standard library does not report a file's creation time.
pub(super) fn inode_and_birth(path: &std::path::Path) -> Option<(u64, std::time::Duration)> {
    use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
    let wanted = StatxFlags::INO | StatxFlags::BTIME;
    let found = statx(CWD, path, AtFlags::empty(), wanted).ok()?;
    if !StatxFlags::from_bits_truncate(found.stx_mask).contains(wanted) {
        return None;
    }
    Some((found.stx_ino, std::time::Duration::new(found.stx_btime.tv_sec.try_into().ok()?, found.stx_btime.tv_nsec)))
}

/// Returns an identifier that changes with every boot, and when the file system is unmounted and mounted again. It
/// consists of the boot id and the inode number of the file system's directory in sysfs. ext4 and xfs create that
/// directory at each mount, and sysfs gives each new directory a new inode number. The kernel's mount id would not
/// work: mount ids are reused, and they change when a container restarts.
pub(super) fn cache_identity(path: &std::path::Path) -> Option<String> {
    use rustix::fs::{major, minor};
    use std::os::unix::fs::MetadataExt;
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let number = std::fs::metadata(path).ok()?.dev();
    let device = std::fs::read_link(format!("/sys/dev/block/{}:{}", major(number), minor(number))).ok()?;
    let name = device.file_name()?.to_str()?;
    let mounted = ["ext4", "xfs"].iter().find_map(|kind| std::fs::metadata(format!("/sys/fs/{kind}/{name}")).ok())?;
    Some(format!("{}-{}", boot.trim(), mounted.ino()))
}

pub(super) fn occupy(file: &File, bytes: Range<u64>) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};
    use std::os::unix::fs::MetadataExt;
    const BLOCK: u64 = 512;
    match retry_on_intr(|| fallocate(file, FallocateFlags::empty(), bytes.start, bytes.end - bytes.start)) {
        // Check the allocated blocks, because ZFS accepts the call but allocates nothing.
        Ok(()) if file.metadata()?.blocks() * BLOCK >= bytes.end => Ok(()),
        Err(error) if !is_unsupported(error) => Err(error.into()),
        _ => portable::occupy(file, bytes),
    }
}

pub(super) fn read_cached_at(file: &File, buffer: &mut [u8], position: u64) -> io::Result<Option<usize>> {
    let read = || rustix::io::preadv2(file, &mut [IoSliceMut::new(buffer)], position, ReadWriteFlags::NOWAIT);
    match retry_on_intr(read) {
        Ok(read) => Ok(Some(read)),
        Err(Errno::AGAIN) => Ok(None),
        Err(error) if is_unsupported(error) => portable::read_cached_at(file, buffer, position),
        Err(error) => Err(error.into()),
    }
}

pub(super) fn limit_unsent(socket: &TcpStream, bytes: u32) {
    let _ = socket2::SockRef::from(socket).set_tcp_notsent_lowat(bytes);
}

pub(super) fn bypass_cache(file: &File) {
    use rustix::fs::{OFlags, fcntl_setfl};
    // Some file systems take the flag, and then refuse reads of this alignment.
    let mut buffer = [0; 2 * UNCACHED_ALIGNMENT];
    let start = buffer.as_ptr().addr().wrapping_neg() % UNCACHED_ALIGNMENT;
    let read = || rustix::io::pread(file, &mut buffer[start..start + UNCACHED_ALIGNMENT], 0);
    if fcntl_setfl(file, OFlags::DIRECT).is_ok() && crate::task::may_block(read) == Err(Errno::INVAL) {
        let _ = fcntl_setfl(file, OFlags::empty());
    }
}

pub(super) fn send(socket: &TcpStream, slices: &[IoSlice<'_>], more: bool) -> io::Result<usize> {
    let flags = if more { SendFlags::NOSIGNAL | SendFlags::MORE } else { SendFlags::NOSIGNAL };
    Ok(retry_on_intr(|| sendmsg(socket, slices, &mut SendAncillaryBuffer::default(), flags))?)
}

pub(super) fn send_file(socket: &TcpStream, file: &File, offset: u64, len: usize) -> io::Result<Option<usize>> {
    match retry_on_intr(|| rustix::fs::sendfile(socket, file, Some(&mut { offset }), len)) {
        Err(error) if is_unsupported(error) => Ok(None),
        sent => Ok(Some(sent?)),
    }
}

/// Returns true if the error means that the kernel or the file system lacks the call.
fn is_unsupported(error: Errno) -> bool {
    [Errno::INVAL, Errno::NOSYS, Errno::OPNOTSUPP].contains(&error)
}

pub(super) async fn closed_by_peer(socket: &TcpStream) {
    // Wait with PRIORITY interest: tokio then wakes the task at the end of the stream, but not when data arrives.
    let _ = socket.ready(Interest::PRIORITY).await;
}

pub(super) fn lower_thread_priority(nice: i32) {
    // Ignore a failure: the thread keeps the normal priority.
    let _ = rustix::process::nice(nice);
}

pub(super) fn usage() -> Usage {
    let read = |name: &str| std::fs::read_to_string(format!("/proc/self/{name}")).unwrap_or_default();
    let stat = read("stat");
    // Split after the parenthesized program name, which may contain spaces.
    let fields: Vec<&str> = stat.rsplit_once(") ").map_or("", |(_, rest)| rest).split(' ').collect();
    // Subtract 3: `proc(5)` numbers the fields from 1, and the first two (pid and name) were stripped above.
    let field = |number: usize| fields.get(number - 3).and_then(|text| text.parse::<u64>().ok());
    let from_ticks = |ticks: u64| Duration::from_millis(ticks * 1_000 / clock_ticks_per_second().max(1));
    let io = read("io");
    let bytes = |name: &str| io.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))?.parse().ok();
    let started = || {
        let system_stat = std::fs::read_to_string("/proc/stat").ok()?;
        let boot = system_stat.lines().find_map(|line| line.strip_prefix("btime ")?.parse::<i64>().ok())?;
        Some(Timestamp(boot * 1_000).plus_ms(i64::try_from(from_ticks(field(22)?).as_millis()).ok()?))
    };
    let portable = portable::usage_with_descriptors_in("/proc/self/fd");
    Usage {
        resident_bytes: field(24).map(|pages| pages * page_size() as u64),
        virtual_bytes: field(23),
        started: started().unwrap_or(portable.started),
        disk_read_bytes: bytes("read_bytes"),
        disk_write_bytes: bytes("write_bytes"),
        ..portable
    }
}

pub(super) fn data_end(file: &File) -> Option<u64> {
    use rustix::fs::{SeekFrom, seek};
    let mut end = 0;
    loop {
        match seek(file, SeekFrom::Data(end)) {
            Ok(data) => end = seek(file, SeekFrom::Hole(data)).ok().filter(|hole| *hole > end)?,
            Err(Errno::NXIO) => return Some(end),
            Err(_) => return None,
        }
    }
}
