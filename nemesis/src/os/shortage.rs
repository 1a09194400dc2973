//! Recognises that this process has run out of a resource of the machine.
//!
//! A client or proxy that lacks a descriptor cannot reach the store, so its failure is no evidence
//! about the store. All runs of a process share these resources, and therefore also the record of
//! the latest shortage.

use std::error::Error;
use std::net::Ipv4Addr;
use std::time::Instant;
use std::{fmt, io, iter, thread};

use parking_lot::Mutex;
use rustix::io::Errno;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpSocket;

/// The soft limit of open files that Rashomon asks for. It is the most that every macOS allows. The
/// hard limit would be wasteful, because nodes inherit it, and some allocate tables of that size.
pub const WANTED_OPEN_FILES: u64 = 10_240;

static LATEST: Mutex<Option<(Instant, Shortage)>> = Mutex::new(None);

/// A resource that has run out. Its text names the limit and the remedy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Shortage {
    /// The file descriptors of this process.
    Descriptors,
    /// The open files of the whole machine.
    SystemFiles,
    /// Local TCP ports.
    Ports,
    /// Memory, including the kernel's network buffers.
    Memory,
    /// Processes and threads.
    Processes,
}

impl Shortage {
    /// Returns the shortage behind `error`, which comes from opening a file or connection, or from
    /// starting a process. A store's own report of such an error has no error number, and is none.
    pub fn behind(error: &(dyn Error + 'static)) -> Option<Self> {
        // An `io::Error` that wraps another error skips that one in `source`.
        let causes =
            iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
                Some(error) => error.get_ref().map(|inner| inner as &dyn Error),
                None => error.source(),
            });
        match Errno::from_io_error(causes.last()?.downcast_ref()?)? {
            Errno::MFILE => Some(Shortage::Descriptors),
            Errno::NFILE => Some(Shortage::SystemFiles),
            Errno::NOMEM | Errno::NOBUFS => Some(Shortage::Memory),
            Errno::AGAIN => Some(Shortage::Processes),
            // These also mean that one particular address is taken, or that IPv6 is turned off.
            Errno::ADDRNOTAVAIL | Errno::ADDRINUSE => Shortage::of_ports(),
            _ => None,
        }
    }

    /// Records the shortage [behind](Self::behind) `error`, if there is one.
    pub fn note(error: &(impl Error + 'static)) {
        if let Some(shortage) = Shortage::behind(error) {
            *LATEST.lock() = Some((Instant::now(), shortage));
        }
    }

    /// Returns the latest shortage that was [noted](Self::note) since `start`.
    pub fn since(start: Instant) -> Option<Self> {
        let latest = *LATEST.lock();
        latest.filter(|(time, _)| *time >= start).map(|(_, shortage)| shortage)
    }

    /// Tries to get a descriptor and a thread, because some libraries hide the cause of an error.
    pub fn probe() -> Option<Self> {
        let thread = TcpSocket::new_v4().and_then(|_| thread::Builder::new().spawn(|| {}));
        Shortage::behind(&thread.err()?)
    }

    /// Checks whether every local port is in use. A connection can share a port, so this is a
    /// shortage only if one has failed.
    pub fn of_ports() -> Option<Self> {
        let bound = TcpSocket::new_v4().ok()?.bind((Ipv4Addr::UNSPECIFIED, 0).into());
        bound.is_err().then_some(Shortage::Ports)
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = |resource| match getrlimit(resource).current {
            Some(limit) => limit.to_string(),
            None => "unlimited".to_owned(),
        };
        let (resource, remedy) = match self {
            Shortage::Descriptors => (
                format!("file descriptors (`ulimit -n` is {})", limit(Resource::Nofile)),
                "raise the hard limit",
            ),
            Shortage::SystemFiles => {
                ("open files".into(), "raise the sysctl fs.file-max (kern.maxfiles on macOS)")
            }
            Shortage::Ports => (
                "local TCP ports".into(),
                "widen the sysctl net.ipv4.ip_local_port_range (net.inet.ip.portrange on macOS)",
            ),
            Shortage::Memory => ("memory".into(), "free some, raise `ulimit -v`"),
            Shortage::Processes => (
                format!("processes or threads (`ulimit -u` is {})", limit(Resource::Nproc)),
                "raise that limit, `ulimit -v` or the container's limit",
            ),
        };
        write!(
            f,
            "this machine ran out of {resource}; {remedy}, or use fewer jobs, nodes or clients"
        )
    }
}

impl Error for Shortage {}

/// Raises the soft limit of open files to `wanted`, as far as the hard limit allows. Returns the
/// resulting limit.
pub fn raise_open_file_limit(wanted: u64) -> u64 {
    // Serializes callers, so that none lowers the limit after reading a stale value.
    static RAISING: Mutex<()> = Mutex::new(());
    let _raising = RAISING.lock();
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let current = current.unwrap_or(u64::MAX);
    let raised = wanted.min(maximum.unwrap_or(u64::MAX));
    let limit = Rlimit { current: Some(raised), maximum };
    if raised > current && setrlimit(Resource::Nofile, limit).is_ok() { raised } else { current }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("a library's error")]
    struct Wrapper(#[source] io::Error);

    #[test]
    fn only_an_error_number_of_this_process_is_a_shortage() {
        for (number, expected) in [
            (Errno::MFILE, Some(Shortage::Descriptors)),
            (Errno::NFILE, Some(Shortage::SystemFiles)),
            (Errno::NOMEM, Some(Shortage::Memory)),
            (Errno::NOBUFS, Some(Shortage::Memory)),
            (Errno::AGAIN, Some(Shortage::Processes)),
            // This machine has free ports.
            (Errno::ADDRNOTAVAIL, None),
            (Errno::ADDRINUSE, None),
            (Errno::CONNREFUSED, None),
            (Errno::CONNRESET, None),
            (Errno::TIMEDOUT, None),
        ] {
            let plain = || io::Error::from(number);
            assert_eq!(Shortage::behind(&plain()), expected, "{number}");
            assert_eq!(Shortage::behind(&Wrapper(plain())), expected, "{number}");
            assert_eq!(Shortage::behind(&Wrapper(io::Error::other(plain()))), expected, "{number}");
            assert_eq!(Shortage::behind(&io::Error::other(Wrapper(plain()))), expected, "{number}");
            assert_eq!(Shortage::behind(&io::Error::other(plain().to_string())), None, "{number}");
        }
    }

    #[test]
    fn a_shortage_does_not_count_for_a_run_that_starts_later() {
        let start = Instant::now();
        Shortage::note(&io::Error::from(Errno::MFILE));
        assert!(Shortage::since(start).is_some());
        assert_eq!(Shortage::since(start + std::time::Duration::from_secs(3_600)), None);
    }

    #[test]
    fn threads_that_raise_the_open_file_limit_never_lower_it() {
        // The limit is per process, so the test reruns itself in a child process.
        const IS_ALONE: &str = "RASHOMON_TEST_IS_ALONE";
        if std::env::var_os(IS_ALONE).is_none() {
            let name = "os::shortage::tests::threads_that_raise_the_open_file_limit_never_lower_it";
            let mut child = std::process::Command::new(std::env::current_exe().unwrap());
            let output = child.args(["--exact", name]).env(IS_ALONE, "1").output().unwrap();
            let stdout = String::from_utf8_lossy(&output.stdout);
            assert!(stdout.contains("ok. 1 passed"), "{stdout}");
            return;
        }
        let highest = getrlimit(Resource::Nofile).maximum.map_or(256, |hard| hard.min(256));
        let raise_in_steps = || {
            for wanted in 65..=highest {
                raise_open_file_limit(wanted);
                assert!(getrlimit(Resource::Nofile).current >= Some(wanted));
            }
        };
        for _ in 0..300 {
            let low = Rlimit { current: Some(64), ..getrlimit(Resource::Nofile) };
            setrlimit(Resource::Nofile, low).unwrap();
            std::thread::scope(|scope| {
                for _ in 0..4 {
                    scope.spawn(raise_in_steps);
                }
            });
        }
    }
}
