//! A volume: a file system in a file, for the data of one node, which can have faults as a whole.

use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use procfs::process::Process;
use rustix::fs::FallocateFlags;
use rustix::io::Errno;
use rustix::ioctl::{Setter, ioctl, opcode};

use super::DiskError;
use super::tool::run;
use crate::journal::{CleanupJournal, Holding, JournalEntry};

/// How long a file system may stay busy after its users have ended.
const LIMIT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(20);
/// The file that fills the disk.
const BALLAST: &str = ".rashomon-ballast";

/// An ext4 file system in a file, mounted through a loop device. Dropping it ends all faults and
/// unmounts it. The file stays.
#[derive(Debug)]
pub struct Volume {
    at: PathBuf,
    image: PathBuf,
    entry: Option<JournalEntry>,
    journal: CleanupJournal,
}

impl Volume {
    /// Creates a file system of this size (16 MiB or more) in the file `image` and mounts it at
    /// `at`. That directory must be empty or not exist.
    ///
    /// # Errors
    /// When this process is not root, when a program is missing or fails, or when `image` or the
    /// journal cannot be written. Then nothing stays mounted.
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
        // No blocks are reserved for root, and none are initialised later in the background.
        let options = ["-q", "-F", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0"];
        run(marked("mkfs.ext4", journal).args(options).arg(&image))?;
        let holding = Holding::Mount { at: at.clone(), image: image.clone() };
        let entry = Some(journal.take(holding)?);
        let volume = Volume { at, image, entry, journal: journal.clone() };
        volume.mount()?;
        // Some databases want their folder to be empty.
        let found = volume.at.join("lost+found");
        fs::remove_dir(&found).map_err(failed(&found))?;
        Ok(volume)
    }

    /// The mount point.
    pub fn path(&self) -> &Path {
        &self.at
    }

    fn mount(&self) -> Result<(), DiskError> {
        // The loop device is removed when the file system is unmounted.
        let mut mount = marked("mount", &self.journal);
        run(mount.args(["-t", "ext4", "-o", "loop"]).arg(&self.image).arg(&self.at)).map(|_| ())
    }

    /// Syncs everything that was written.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn sync(&self) -> Result<(), DiskError> {
        let failed = |source| DiskError::Io { path: self.at.clone(), source };
        let directory = File::open(&self.at).map_err(failed)?;
        rustix::fs::syncfs(&directory).map_err(|error| failed(error.into()))
    }

    /// Cuts the power: every access fails from now on, and data that was not synced is lost.
    /// Processes that use the volume must end before [`Volume::restore_power`].
    ///
    /// # Errors
    /// When the system refuses.
    pub fn cut_power(&mut self) -> Result<(), DiskError> {
        let failed = |source| DiskError::Io { path: self.at.clone(), source };
        let directory = File::open(&self.at).map_err(failed)?;
        shut_down(&directory).map_err(failed)
    }

    /// Mounts the volume again, as after a restart of the machine. It has the data that was
    /// durable.
    ///
    /// # Errors
    /// When a process still uses the volume, or it cannot be mounted.
    pub fn restore_power(&mut self) -> Result<(), DiskError> {
        unmount(&self.at)?;
        self.wait_until_unused()?;
        self.mount()
    }

    /// Waits until nobody has the file system any more. Processes with mounts of their own may, and it would
    /// be mounted again as it is, without power.
    fn wait_until_unused(&self) -> Result<(), DiskError> {
        let began = Instant::now();
        while !devices(&self.image)?.is_empty() {
            if began.elapsed() > LIMIT {
                let source = io::Error::new(
                    io::ErrorKind::ResourceBusy,
                    "a process in another mount namespace still uses this disk",
                );
                return Err(DiskError::Io { path: self.at.clone(), source });
            }
            thread::sleep(POLL);
        }
        Ok(())
    }

    /// Freezes the volume: writes wait.
    ///
    /// # Errors
    /// When the system refuses, such as when it is frozen already.
    pub fn freeze(&mut self) -> Result<(), DiskError> {
        run(marked("fsfreeze", &self.journal).arg("-f").arg(&self.at)).map(|_| ())
    }

    /// Ends the freeze.
    ///
    /// # Errors
    /// When the system refuses, such as when it is not frozen.
    pub fn thaw(&mut self) -> Result<(), DiskError> {
        run(Command::new("fsfreeze").arg("-u").arg(&self.at)).map(|_| ())
    }

    /// Fills the disk to the last block.
    ///
    /// # Errors
    /// When writing fails for another reason than a full disk.
    pub fn fill(&mut self) -> Result<(), DiskError> {
        let path = self.at.join(BALLAST);
        let failed = |source| DiskError::Io { path: path.clone(), source };
        let mut ballast = File::create(&path).map_err(failed)?;
        let taken = take_room(&ballast).map_err(|error| failed(error.into()))?;
        ballast.seek(SeekFrom::Start(taken)).map_err(failed)?;
        let mut block = &[0xba; 1 << 16][..];
        // In smaller and smaller pieces, so that no block is left.
        while !block.is_empty() {
            match ballast.write_all(block).and_then(|()| ballast.sync_data()) {
                Ok(()) => {}
                Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                    block = &block[..block.len() / 2];
                }
                Err(error) => return Err(failed(error)),
            }
        }
        Ok(())
    }

    /// Removes the file that fills the disk.
    ///
    /// # Errors
    /// When it cannot be removed.
    pub fn clear(&mut self) -> Result<(), DiskError> {
        let path = self.at.join(BALLAST);
        // Removing it frees nothing while another process has it open, as a child has until its exec, nor before
        // the journal is committed. If this fails, removing says why.
        let ballast = File::options().write(true).truncate(true).open(&path);
        let _ = ballast.and_then(|emptied| emptied.sync_all());
        match fs::remove_file(&path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => {
                Err(DiskError::Io { path, source })
            }
            _ => Ok(()),
        }
    }

    /// Makes the volume read-only, as the kernel does with a broken file system.
    ///
    /// # Errors
    /// When the system refuses, such as while files are open for writing.
    pub fn make_read_only(&mut self) -> Result<(), DiskError> {
        self.remount("remount,ro")
    }

    /// Makes the volume writable again.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn make_writable(&mut self) -> Result<(), DiskError> {
        self.remount("remount,rw")
    }

    fn remount(&self, options: &str) -> Result<(), DiskError> {
        run(Command::new("mount").args(["-o", options]).arg(&self.at)).map(|_| ())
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

/// A program that `heal` can find by its environment and kill before it removes what the program
/// makes.
fn marked(program: &str, journal: &CleanupJournal) -> Command {
    let mut command = Command::new(program);
    command.envs(journal.mark());
    command
}

/// Shuts a file system down at once. Nothing more is written to its device.
#[allow(unsafe_code)]
fn shut_down(directory: &File) -> io::Result<()> {
    /// `FS_IOC_SHUTDOWN` of linux/fs.h. It is declared as `_IOR('X', 125, __u32)`, although the
    /// kernel reads it.
    const SHUT_DOWN: u32 = opcode::read::<u32>(b'X', 125) as u32;
    /// Without writing the journal (`FS_SHUTDOWN_FLAGS_NOLOGFLUSH`).
    const AT_ONCE: u32 = 2;
    // SAFETY: The opcode takes a pointer to 32 bits, which the kernel reads while the call lasts and
    // never writes (`ext4_ioctl_shutdown`, `xfs_fs_goingdown`); `Setter` passes one that lives as long.
    // File systems that do not know the opcode answer ENOTTY. Nothing of this process's memory is
    // touched.
    unsafe { ioctl(directory, Setter::<{ SHUT_DOWN as _ }, u32>::new(AT_ONCE)) }?;
    Ok(())
}

/// Sets nearly all room aside for a file, without writing it. Returns the size of the file.
fn take_room(file: &File) -> rustix::io::Result<u64> {
    let free = rustix::fs::fstatvfs(file)?;
    let (mut piece, mut taken) = (free.f_bavail * free.f_frsize, 0);
    // Some is needed to remember what is set aside.
    while piece >= 1 << 20 {
        match rustix::fs::fallocate(file, FallocateFlags::empty(), taken, piece) {
            Ok(()) => taken += piece,
            Err(Errno::NOSPC) => piece /= 2,
            Err(error) => return Err(error),
        }
    }
    Ok(taken)
}

/// Ends the freeze of a file system, if it is frozen.
pub(crate) fn thaw(at: &Path) {
    if is_mounted(at) {
        let _ = run(Command::new("fsfreeze").arg("-u").arg(at));
    }
}

/// Unmounts a file system and detaches the loop devices of its file. Returns what was done.
pub(crate) fn release(at: &Path, image: &Path) -> Result<Vec<String>, String> {
    let was_mounted = is_mounted(at);
    let mut done = Vec::new();
    unmount(at).map_err(|error| error.to_string())?;
    if was_mounted {
        done.push(format!("unmounted {}", at.display()));
    }
    for device in devices(image).unwrap_or_default() {
        run(Command::new("losetup").args(["-d", &device])).map_err(|error| error.to_string())?;
        done.push(format!("detached {device}"));
    }
    Ok(done)
}

/// The loop devices of a file.
fn devices(image: &Path) -> Result<Vec<String>, DiskError> {
    let listed = run(Command::new("losetup").args(["-n", "-O", "NAME", "-j"]).arg(image))?;
    Ok(listed.lines().map(|device| device.trim().to_owned()).collect())
}

/// Unmounts a file system as soon as it is not busy.
fn unmount(at: &Path) -> Result<(), DiskError> {
    let began = Instant::now();
    while is_mounted(at) {
        if let Err(error) = run(Command::new("umount").arg(at)) {
            if began.elapsed() > LIMIT {
                return Err(error);
            }
            thread::sleep(POLL);
        }
    }
    Ok(())
}

fn is_mounted(at: &Path) -> bool {
    let mounts = Process::myself().and_then(|process| process.mountinfo());
    mounts.is_ok_and(|mounts| mounts.into_iter().any(|mount| mount.mount_point == at))
}
