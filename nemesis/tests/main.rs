//! Tests of the fault language, and of faults on real processes, sockets, clocks and disks.

#[cfg(target_os = "linux")]
mod cleanup;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod clock;
#[cfg(target_os = "linux")]
mod disks;
#[cfg(unix)]
mod injector;
mod language;
mod links;
