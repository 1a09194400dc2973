//! Volumes: loop-mounted file systems that hold one node's data and can be made to fail.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use procfs::process::Process;
use rustix::fs::FallocateFlags;
use rustix::io::Errno;
use rustix::ioctl::{Setter, ioctl, opcode};
use tokio::process::Command;

use super::DiskError;
use crate::os::journal::{CleanupJournal, JournalEntry, Resource};
use crate::os::tool::{self, FSFREEZE, LOSETUP, MKFS_EXT4, MOUNT, Tool, UMOUNT};

/// Timeout for a file system to stop being busy after the processes using it have exited.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Name of the file that is used to fill the disk.
pub(crate) const FILLER_FILE: &str = ".rashomon-ballast";

/// An ext4 file system in an image file, mounted through a loop device. Dropping it heals all
/// faults and unmounts it, but keeps the image file.
///
/// Creating a volume needs root and the tools `mkfs.ext4`, `mount` and `losetup`. Freezing it needs
/// `fsfreeze`.
#[derive(Debug)]
pub struct Volume {
    at: PathBuf,
    image: PathBuf,
    entry: Option<JournalEntry>,
    journal: CleanupJournal,
}

impl Volume {
    /// Creates a file system of `bytes` bytes (at least 16 MiB) in the file `image` and mounts it
    /// at `at`, which must be an empty directory or not exist.
    ///
    /// # Errors
    /// Fails if this process is not root, if a tool is missing or fails, or if `image` or the
    /// journal cannot be written. Nothing stays mounted after an error.
    pub fn create(
        at: &Path,
        image: &Path,
        bytes: u64,
        journal: &CleanupJournal,
    ) -> Result<Self, DiskError> {
        if !rustix::process::geteuid().is_root() {
            return Err(DiskError::Root { what: "mounting a file system" });
        }
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |source| DiskError::Io { path, source }
        };
        fs::create_dir_all(at).map_err(failed(at))?;
        let at = fs::canonicalize(at).map_err(failed(at))?;
        let file = File::create_new(image).map_err(failed(image))?;
        file.set_len(bytes).map_err(failed(image))?;
        let image = fs::canonicalize(image).map_err(failed(image))?;
        // Reserve no blocks for root, and disable lazy initialisation in the background.
        let options = ["-q", "-F", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0"];
        run_tool(command_with_run_marker(MKFS_EXT4, journal)?.args(options).arg(&image))?;
        let holding = Resource::Mount { at: at.clone(), image: image.clone() };
        let entry = Some(journal.record(holding)?);
        let volume = Volume { at, image, entry, journal: journal.clone() };
        volume.mount()?;
        // Remove `lost+found`, because some databases require an empty data directory.
        let lost_and_found = volume.at.join("lost+found");
        fs::remove_dir(&lost_and_found).map_err(failed(&lost_and_found))?;
        Ok(volume)
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.at
    }

    fn mount(&self) -> Result<(), DiskError> {
        // The loop device is removed when the file system is unmounted.
        let mut mount = command_with_run_marker(MOUNT, &self.journal)?;
        run_tool(mount.args(["-t", "ext4", "-o", "loop"]).arg(&self.image).arg(&self.at))
            .map(|_| ())
    }

    /// Syncs the whole file system.
    ///
    /// # Errors
    /// Fails if the mount point cannot be opened or `syncfs` fails.
    pub(crate) fn sync(&self) -> Result<(), DiskError> {
        let failed = |source| DiskError::Io { path: self.at.clone(), source };
        let directory = File::open(&self.at).map_err(failed)?;
        rustix::fs::syncfs(&directory).map_err(|error| failed(error.into()))
    }

    /// Simulates a power loss: all further accesses fail, and unsynced data is lost. Processes that
    /// use the volume must exit before [`Volume::restore_power`] is called.
    ///
    /// # Errors
    /// Fails if the kernel rejects the shutdown request.
    pub fn cut_power(&mut self) -> Result<(), DiskError> {
        let failed = |source| DiskError::Io { path: self.at.clone(), source };
        let directory = File::open(&self.at).map_err(failed)?;
        shut_down_file_system(&directory).map_err(failed)
    }

    /// Remounts the volume as after a reboot, with only the data that was durable.
    ///
    /// # Errors
    /// Fails if a process still uses the volume, or if it cannot be mounted.
    pub fn restore_power(&mut self) -> Result<(), DiskError> {
        unmount(&self.at)?;
        self.wait_until_unused()?;
        self.mount()
    }

    /// Waits until the image has no loop device. While another mount namespace keeps the file
    /// system mounted, mounting it again would reuse the instance that was shut down.
    fn wait_until_unused(&self) -> Result<(), DiskError> {
        let began = Instant::now();
        while !loop_devices(&self.image)?.is_empty() {
            if began.elapsed() > BUSY_TIMEOUT {
                let source = io::Error::new(
                    io::ErrorKind::ResourceBusy,
                    "a process in another mount namespace still uses this disk",
                );
                return Err(DiskError::Io { path: self.at.clone(), source });
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Freezes the volume, so that writes block.
    ///
    /// # Errors
    /// Fails if `fsfreeze` fails, for example because the volume is already frozen.
    pub fn freeze(&mut self) -> Result<(), DiskError> {
        run_tool(command_with_run_marker(FSFREEZE, &self.journal)?.arg("-f").arg(&self.at))
            .map(|_| ())
    }

    /// Unfreezes the volume.
    ///
    /// # Errors
    /// Fails if `fsfreeze` fails, for example because the volume is not frozen.
    pub fn thaw(&mut self) -> Result<(), DiskError> {
        run_tool(FSFREEZE.command()?.arg("-u").arg(&self.at)).map(|_| ())
    }

    /// Fills the disk completely.
    ///
    /// # Errors
    /// Fails if a write fails for any reason other than a full disk.
    pub fn fill(&mut self) -> Result<(), DiskError> {
        create_filler(&self.at)
    }

    /// Frees the space taken by [`Volume::fill`].
    ///
    /// # Errors
    /// Fails if the file that fills the disk cannot be removed.
    pub fn clear(&mut self) -> Result<(), DiskError> {
        remove_filler(&self.at)
    }

    /// Makes the volume read-only, as the kernel does after a file system error.
    ///
    /// # Errors
    /// Fails if remounting fails, for example because files are open for writing.
    pub fn make_read_only(&mut self) -> Result<(), DiskError> {
        self.remount("remount,ro")
    }

    /// Makes the volume writable again.
    ///
    /// # Errors
    /// Fails if remounting fails.
    pub fn make_writable(&mut self) -> Result<(), DiskError> {
        self.remount("remount,rw")
    }

    fn remount(&self, options: &str) -> Result<(), DiskError> {
        run_tool(MOUNT.command()?.args(["-o", options]).arg(&self.at)).map(|_| ())
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        thaw(&self.at);
        let released = release(&self.at, &self.image);
        if let (Err(_), Some(entry)) = (released, self.entry.take()) {
            entry.keep();
        }
    }
}

fn create_filler(at: &Path) -> Result<(), DiskError> {
    let path = at.join(FILLER_FILE);
    let failed = |source| DiskError::Io { path: path.clone(), source };
    let mut filler = File::create(&path).map_err(failed)?;
    let allocated = allocate_free_space(&filler).map_err(|error| failed(error.into()))?;
    filler.seek(SeekFrom::Start(allocated)).map_err(failed)?;
    let mut block = &[0xba; 1 << 16][..];
    // Write ever smaller chunks, so that no free block remains.
    while !block.is_empty() {
        match filler.write_all(block).and_then(|()| filler.sync_data()) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                block = &block[..block.len() / 2];
            }
            Err(error) => return Err(failed(error)),
        }
    }
    Ok(())
}

fn remove_filler(at: &Path) -> Result<(), DiskError> {
    let path = at.join(FILLER_FILE);
    // Truncate and sync first. Unlinking frees no space until the journal commits, or while
    // another process has the file open (as a forked child does until `exec`). If this fails,
    // `remove_file` reports the cause.
    let filler = File::options().write(true).truncate(true).open(&path);
    let _ = filler.and_then(|emptied| emptied.sync_all());
    match fs::remove_file(&path) {
        Err(source) if source.kind() != io::ErrorKind::NotFound => {
            Err(DiskError::Io { path, source })
        }
        _ => Ok(()),
    }
}

/// Calls `action` while the disk at `at` has free space, and then fills it again if it was full.
/// The disk's node must be down.
pub(crate) fn with_free_space(at: &Path, action: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
    if !at.join(FILLER_FILE).exists() {
        return action();
    }
    remove_filler(at).map_err(io::Error::other)?;
    let result = action();
    create_filler(at).map_err(io::Error::other).and(result)
}

/// Returns a command whose environment has a variable that identifies this run, so that `rashomon
/// heal` can find and kill the process before removing anything that it creates.
fn command_with_run_marker(tool: Tool, journal: &CleanupJournal) -> Result<Command, DiskError> {
    let mut command = tool.command()?;
    command.envs(journal.mark());
    Ok(command)
}

fn run_tool(command: &mut Command) -> Result<String, DiskError> {
    Ok(tool::run(command, "")?)
}

/// Shuts down a file system immediately, without writing anything more to its device.
#[allow(unsafe_code)]
fn shut_down_file_system(directory: &File) -> io::Result<()> {
    /// `FS_IOC_SHUTDOWN` from linux/fs.h. It is declared as `_IOR('X', 125, __u32)`, although the
    /// kernel reads the argument.
    const FS_IOC_SHUTDOWN: u32 = opcode::read::<u32>(b'X', 125) as u32;
    /// `FS_SHUTDOWN_FLAGS_NOLOGFLUSH`: do not flush the journal.
    const NO_LOG_FLUSH: u32 = 2;
    // SAFETY: The opcode takes a pointer to a `u32`, which the kernel reads during the call and
    // never writes (`ext4_ioctl_shutdown`, `xfs_fs_goingdown`). `Setter` passes a pointer that is
    // valid for the call. File systems that do not support the opcode return ENOTTY. No memory of
    // this process is modified.
    unsafe { ioctl(directory, Setter::<{ FS_IOC_SHUTDOWN as _ }, u32>::new(NO_LOG_FLUSH)) }?;
    Ok(())
}

/// Allocates almost all free space to `file` without writing it. Returns the file's size.
fn allocate_free_space(file: &File) -> rustix::io::Result<u64> {
    let free = rustix::fs::fstatvfs(file)?;
    let (mut chunk, mut allocated) = (free.f_bavail * free.f_frsize, 0);
    // The full amount may not fit, because the allocation needs space for its own metadata.
    while chunk >= 1 << 20 {
        match rustix::fs::fallocate(file, FallocateFlags::empty(), allocated, chunk) {
            Ok(()) => allocated += chunk,
            Err(Errno::NOSPC) => chunk /= 2,
            Err(error) => return Err(error),
        }
    }
    Ok(allocated)
}

/// Unfreezes the file system mounted at `at`, if it is frozen.
pub(crate) fn thaw(at: &Path) {
    if is_mounted(at)
        && let Ok(mut command) = FSFREEZE.command()
    {
        let _ = run_tool(command.arg("-u").arg(at));
    }
}

/// Unmounts a file system and detaches the loop devices of its image. Returns a description of each
/// step taken.
pub(crate) fn release(at: &Path, image: &Path) -> Result<Vec<String>, String> {
    let was_mounted = is_mounted(at);
    let mut steps = Vec::new();
    unmount(at).map_err(|error| error.to_string())?;
    if was_mounted {
        steps.push(format!("unmounted {}", at.display()));
    }
    for device in loop_devices(image).unwrap_or_default() {
        let detach = || run_tool(LOSETUP.command()?.args(["-d", &device]));
        detach().map_err(|error| error.to_string())?;
        steps.push(format!("detached {device}"));
    }
    Ok(steps)
}

/// Returns the loop devices attached to `image`.
fn loop_devices(image: &Path) -> Result<Vec<String>, DiskError> {
    let listed = run_tool(LOSETUP.command()?.args(["-n", "-O", "NAME", "-j"]).arg(image))?;
    Ok(listed.lines().map(|device| device.trim().to_owned()).collect())
}

/// Unmounts a file system, retrying while it is busy.
fn unmount(at: &Path) -> Result<(), DiskError> {
    let began = Instant::now();
    while is_mounted(at) {
        if let Err(error) = run_tool(UMOUNT.command()?.arg(at)) {
            if began.elapsed() > BUSY_TIMEOUT {
                return Err(error);
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
    Ok(())
}

fn is_mounted(at: &Path) -> bool {
    let mounts = Process::myself().and_then(|process| process.mountinfo());
    mounts.is_ok_and(|mounts| mounts.into_iter().any(|mount| mount.mount_point == at))
}
