//! Tests whether disk faults for external stores work on this machine. They use a loopback file
//! system or intercepted system calls.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::{anyhow, bail};
use rashomon_nemesis::internal::inject::disk::DiskError;
use rashomon_nemesis::internal::inject::disk::fsync_faults::{FsyncFault, FsyncInjector};
use rashomon_nemesis::internal::inject::disk::volume::Volume;
use rashomon_nemesis::internal::os::journal::CleanupJournal;

use super::process_probes::start_idle_process;
use super::scratch_dir::ScratchDir;
use super::{Area, ProbeReport, ProbeResult};

pub(super) async fn run_probes(scratch: &ScratchDir) -> Vec<ProbeReport> {
    let (path, journal) = (scratch.path().to_owned(), scratch.journal().clone());
    let volume = tokio::task::spawn_blocking(move || probe_volume_faults(&path, &journal)).await;
    let volume = volume.unwrap_or_else(|error| Err(error.into()));
    vec![
        ProbeReport::of(
            Area::Disks,
            "power cut, hang, full, read-only",
            append_requirements_to_error(
                volume,
                "root, permission to mount, loop devices and ext4 (BLK_DEV_LOOP, EXT4_FS)",
            ),
        ),
        ProbeReport::of(
            Area::Disks,
            "fsync late, failing or lying",
            append_requirements_to_error(
                probe_fsync_faults(scratch.journal()).await,
                "permission to trace processes (ptrace), and strace 4.26 or later",
            ),
        ),
    ]
}

/// Appends the requirements `needs` to a failed probe's error, unless the error already names them.
fn append_requirements_to_error(probe: ProbeResult, needs: &str) -> ProbeResult {
    probe.map_err(|error| match error.downcast_ref() {
        Some(DiskError::Missing { .. } | DiskError::Root { .. }) => error,
        _ => anyhow!("{error}; needs {needs}"),
    })
}

/// Creates a small file system and tries every volume fault on it.
fn probe_volume_faults(scratch: &Path, journal: &CleanupJournal) -> ProbeResult {
    let mut volume =
        Volume::create(&scratch.join("at"), &scratch.join("image"), 16 << 20, journal)?;
    let path = volume.path().to_owned();
    let mut kept = File::create(path.join("kept"))?;
    kept.write_all(b"kept")?;
    kept.sync_all()?;
    File::open(&path)?.sync_all()?;
    fs::write(path.join("lost"), b"lost")?;
    drop(kept);
    volume.cut_power()?;
    volume.restore_power()?;
    if fs::read(path.join("kept"))? != b"kept" || path.join("lost").exists() {
        bail!("a simulated power loss kept unsynced data or lost synced data");
    }
    volume.freeze()?;
    volume.thaw()?;
    volume.fill()?;
    expect_write_error(&volume, ErrorKind::StorageFull)?;
    volume.clear()?;
    volume.make_read_only()?;
    expect_write_error(&volume, ErrorKind::ReadOnlyFilesystem)?;
    volume.make_writable()?;
    fs::write(path.join("more"), [0; 1 << 16])?;
    Ok("power loss, hang, full disk and read-only mode all worked on a loopback ext4 volume"
        .to_owned())
}

/// Checks that a write to `volume` fails with `kind`.
fn expect_write_error(volume: &Volume, kind: ErrorKind) -> anyhow::Result<()> {
    match fs::write(volume.path().join("more"), [0; 1 << 16]) {
        Err(error) if error.kind() == kind => Ok(()),
        Err(error) => Err(error.into()),
        Ok(()) => Err(anyhow!("a write succeeded, but should have failed with: {kind}")),
    }
}

/// Checks that a process can be traced, which fsync faults require.
async fn probe_fsync_faults(journal: &CleanupJournal) -> ProbeResult {
    let mut process = start_idle_process(journal)?;
    let Some(pid) = process.pid() else { bail!("the test process exited immediately") };
    let journal = journal.clone();
    let held = tokio::task::spawn_blocking(move || {
        FsyncInjector::attach(pid, FsyncFault::Failing, &journal)?.release()
    });
    held.await??;
    process.kill().await?;
    Ok("attached to a running process with ptrace, and detached".to_owned())
}
