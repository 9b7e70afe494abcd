//! A disk that can lose power: a small file system on a loop device, which keeps only synced data after a power cut.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use seed::Dice;

use crate::wait;

/// Size of the disk image. The file is sparse, so only written blocks take space.
const SIZE: u64 = 1 << 30;
/// Time limit for the kernel to release a file system after the processes that used it were killed.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(20);

/// A Perl script that calls `FS_IOC_SHUTDOWN` without flushing the journal, like xfstests' `godown`. The ioctl number
/// is the same for ext4 and xfs.
const SHUTDOWN: &str = "use Fcntl; sysopen(my $dir, $ARGV[0], O_RDONLY) or die \"open: $!\\n\"; \
                        my $flag = pack('L', 2); ioctl($dir, 0x8004587d, $flag) or die \"ioctl: $!\\n\";";

/// Sets of mount options for ext4. Each mount picks one at random.
///
/// - `commit=600` commits the journal only every ten minutes, so that few unsynced writes reach the disk.
/// - `noauto_da_alloc` stops ext4 from flushing a file that is renamed over another. That flush would hide a missing
///   sync in the broker.
/// - `nodelalloc` writes the data of all files with each journal commit.
///
/// No set combines `data=writeback` with `nodelalloc`. With both, a segment could contain blocks of deleted files after
/// a power cut, and the broker cannot tell such blocks from the segment's own data.
const EXT4: [&str; 4] = [
    "commit=600,data=ordered,noauto_da_alloc",
    "commit=600,data=writeback,noauto_da_alloc",
    "commit=600,data=ordered",
    "commit=600,data=ordered,nodelalloc,noauto_da_alloc",
];
const XFS: [&str; 1] = ["noatime"];

/// A file system type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    Ext4,
    Xfs,
}

impl FileSystem {
    /// Returns the file systems for which mkfs is installed.
    pub fn all() -> Vec<Self> {
        let has_mkfs =
            |it: &Self| Command::new(it.mkfs().0).arg("-V").output().is_ok_and(|output| output.status.success());
        [Self::Ext4, Self::Xfs].into_iter().filter(has_mkfs).collect()
    }

    pub fn text(self) -> &'static str {
        match self {
            Self::Ext4 => "ext4",
            Self::Xfs => "xfs",
        }
    }

    fn mkfs(self) -> (&'static str, &'static [&'static str]) {
        match self {
            Self::Ext4 => ("mkfs.ext4", &["-q", "-F", "-E", "lazy_itable_init=1,lazy_journal_init=1"]),
            Self::Xfs => ("mkfs.xfs", &["-q", "-f"]),
        }
    }

    fn options(self) -> &'static [&'static str] {
        match self {
            Self::Ext4 => &EXT4,
            Self::Xfs => &XFS,
        }
    }
}

/// A file system that is mounted over a directory. It is unmounted on drop; the image file stays beside the
/// directory.
#[derive(Debug)]
pub struct Disk {
    kind: FileSystem,
    at: PathBuf,
    options: &'static str,
}

impl Disk {
    /// Creates a file system and mounts it on a directory, which is created if necessary.
    ///
    /// # Errors
    /// Mounting is not permitted; it requires root.
    pub fn new(kind: FileSystem, at: &Path, rng: &mut Dice) -> Result<Self> {
        Self::sized(kind, at, SIZE, rng)
    }

    /// As [`Disk::new`], with a size in bytes.
    pub fn sized(kind: FileSystem, at: &Path, size: u64, rng: &mut Dice) -> Result<Self> {
        std::fs::create_dir_all(at)?;
        let mut disk = Self { kind, at: at.to_owned(), options: "" };
        std::fs::File::create(disk.image())?.set_len(size)?;
        let (program, args) = kind.mkfs();
        run(Command::new(program).args(args).arg(disk.image()))?;
        disk.mount(rng)?;
        // Remove `lost+found`, because Kafka treats every subdirectory of a log directory as a partition.
        match std::fs::remove_dir(at.join("lost+found")) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(error.into()),
            _ => disk.sync()?,
        }
        Ok(disk)
    }

    pub fn path(&self) -> &Path {
        &self.at
    }

    /// Returns the file system type and the mount options.
    pub fn text(&self) -> String {
        format!("{} {}", self.kind.text(), self.options)
    }

    /// Writes all data to the disk (`syncfs`).
    ///
    /// # Errors
    /// The write fails.
    pub fn sync(&self) -> Result<()> {
        run(Command::new("sync").arg("--file-system").arg(&self.at))
    }

    /// Cuts the power: unsynced data is lost, unless the kernel happens to have written it back.
    ///
    /// # Errors
    /// The kernel rejects the shutdown of the file system.
    pub fn cut(&self) -> Result<()> {
        run(Command::new("perl").args(["-e", SHUTDOWN]).arg(&self.at)).context("FS_IOC_SHUTDOWN")
    }

    /// Makes every write wait, until the result is dropped (`fsfreeze`).
    ///
    /// # Errors
    /// The file system cannot be frozen.
    pub fn freeze(&self) -> Result<Frozen<'_>> {
        run(Command::new("fsfreeze").arg("--freeze").arg(&self.at))?;
        Ok(Frozen(self))
    }

    /// Remounts the file system after a power cut. Mounting replays the journal. No process may still be using the
    /// disk.
    ///
    /// # Errors
    /// The file system cannot be mounted.
    pub fn restore(&mut self, rng: &mut Dice) -> Result<()> {
        wait::retry(TIMEOUT, || run(Command::new("umount").arg(&self.at))).context("cannot unmount the disk")?;
        self.mount(rng)
    }

    fn mount(&mut self, rng: &mut Dice) -> Result<()> {
        let all = self.kind.options();
        self.options = all.get(rng.index(all.len())).copied().unwrap_or_default();
        let options = format!("loop,{}", self.options);
        run(Command::new("mount").args(["-t", self.kind.text(), "-o", &options]).arg(self.image()).arg(&self.at))
    }

    fn image(&self) -> PathBuf {
        self.at.with_extension("disk")
    }
}

/// A disk on which every write waits.
#[derive(Debug)]
pub struct Frozen<'a>(&'a Disk);

impl Drop for Frozen<'_> {
    fn drop(&mut self) {
        let _ = Command::new("fsfreeze").arg("--unfreeze").arg(&self.0.at).output();
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Unmount lazily, because a process may still be using the disk. Unmounting also releases the loop device.
        let _ = Command::new("umount").arg("-l").arg(&self.at).output();
    }
}

fn run(command: &mut Command) -> Result<()> {
    let program = command.get_program().to_owned();
    let output = command.output().with_context(|| program.display().to_string())?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}: {}", program.display(), errors.trim());
    Ok(())
}

/// Checks that a simulated power cut loses unsynced data and keeps synced data. The check uses its own disk.
///
/// # Errors
/// Such a disk cannot be mounted here, or it keeps unsynced data.
pub fn test_power_loss(kind: FileSystem, dir: &Path, rng: &mut Dice) -> Result<()> {
    use std::io::Write;
    let mut disk = Disk::new(kind, &dir.join(format!("proof-{}", kind.text())), rng)?;
    for _ in 0..2 {
        let (synced, lost) = (disk.path().join("synced"), disk.path().join("lost"));
        let mut file = std::fs::File::create(&synced)?;
        file.write_all(&[1; 10_000])?;
        file.sync_all()?;
        std::fs::File::open(disk.path())?.sync_all()?;
        file.write_all(&[2; 100_000])?;
        std::fs::write(&lost, [3; 100_000])?;
        drop(file);
        disk.cut()?;
        disk.restore(rng)?;
        let survived = std::fs::read(&synced).context("cannot read a synced file after the power cut")?;
        ensure!(
            survived == [1; 10_000],
            "{}: expected only the 10000 synced bytes to survive the power cut, found {} bytes",
            disk.text(),
            survived.len()
        );
        ensure!(!lost.exists(), "{}: a file that was never synced survived the power cut", disk.text());
        std::fs::remove_file(&synced)?;
    }
    Ok(())
}
