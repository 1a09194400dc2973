//! Replacements for the C functions through which Rust reads clocks and random numbers.
//!
//! Nothing here takes effect unless a test binary exports these functions under their C names. Even then,
//! a thread gets the real ones until it sets a time or a seed. An allocator may call them, so they
//! do not allocate, apart from what `dlsym` does at the first call.
#![allow(unsafe_code)]

use std::cell::Cell;
use std::time::Duration;

thread_local! {
    static TIME: Cell<Option<Duration>> = const { Cell::new(None) };
    static RANDOM_STATE: Cell<Option<u64>> = const { Cell::new(None) };
    static WALL_CLOCK: Cell<WallClock> = const { Cell::new(WallClock(None)) };
}

/// The latest reading of a thread's wall clock, and the virtual time at which it was taken.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), expect(dead_code))]
pub struct WallClock(Option<(Duration, Duration)>);

/// Returns the state of this thread's wall clock.
pub fn wall_clock() -> WallClock {
    WALL_CLOCK.get()
}

/// Continues the wall clock of another thread on this one.
pub fn set_wall_clock(clock: WallClock) {
    WALL_CLOCK.set(clock);
}

/// Sets the time that the clocks of this thread have run, or makes them real. Returns the earlier value.
pub fn set_time(time: Option<Duration>) -> Option<Duration> {
    TIME.replace(time)
}

/// Makes the random bytes of this thread depend only on `seed`.
pub fn set_seed(seed: u64) {
    RANDOM_STATE.set(Some(seed));
}

#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub use glibc::{clock_gettime, getrandom, syscall};

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod glibc {
    use std::ffi::{CStr, c_int, c_long, c_uint, c_void};
    use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
    use std::time::Duration;

    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::{RANDOM_STATE, TIME, WALL_CLOCK, WallClock};

    /// The wall clock at the start of every run: 2027-01-01 in UTC.
    const WALL_CLOCK_START: Duration = Duration::from_secs(1_798_761_600);

    /// Returns the address of the C library's function `name`, and keeps it in `cache`.
    fn real(name: &CStr, cache: &AtomicPtr<c_void>) -> *mut c_void {
        if cache.load(Relaxed).is_null() {
            // SAFETY: `name` is a C string.
            let address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
            assert!(
                !address.is_null(),
                "`virtual_std!` needs a C library that is linked dynamically"
            );
            cache.store(address, Relaxed);
        }
        cache.load(Relaxed)
    }

    /// # Safety
    /// `result` must be valid for a write.
    unsafe fn real_clock_gettime(clock: c_int, result: *mut libc::timespec) -> c_int {
        static REAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        type Function = unsafe extern "C" fn(c_int, *mut libc::timespec) -> c_int;
        // SAFETY: that is the function's type, and the caller vouches for `result`.
        unsafe {
            std::mem::transmute::<*mut c_void, Function>(real(c"clock_gettime", &REAL))(
                clock, result,
            )
        }
    }

    /// Reads the wall clock at the virtual `time`. As on a real one, no two readings are equal.
    fn read_wall_clock(time: Duration) -> Duration {
        let reading = match WALL_CLOCK.get().0 {
            Some((latest, latest_time)) if latest_time == time => latest + Duration::from_nanos(1),
            _ => WALL_CLOCK_START + time,
        };
        WALL_CLOCK.set(WallClock(Some((reading, time))));
        reading
    }

    fn to_timespec(time: Duration) -> libc::timespec {
        // SAFETY: zero is valid for every field, including any padding.
        let mut timespec: libc::timespec = unsafe { std::mem::zeroed() };
        timespec.tv_sec = time.as_secs().try_into().unwrap_or(libc::time_t::MAX);
        timespec.tv_nsec = time.subsec_nanos() as _;
        timespec
    }

    fn to_duration(time: libc::timespec) -> Duration {
        Duration::new(time.tv_sec.try_into().unwrap_or(0), time.tv_nsec as u32)
    }

    /// Replaces the C function.
    ///
    /// # Safety
    /// `result` must be valid for the write of a `timespec`.
    pub unsafe fn clock_gettime(clock: c_int, result: *mut c_void) -> c_int {
        let result = result.cast::<libc::timespec>();
        let reading = TIME.get().and_then(|time| match clock {
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => Some(read_wall_clock(time)),
            libc::CLOCK_MONOTONIC
            | libc::CLOCK_MONOTONIC_COARSE
            | libc::CLOCK_MONOTONIC_RAW
            | libc::CLOCK_BOOTTIME => Some(time),
            _ => None,
        });
        match reading {
            // SAFETY: the caller vouches for `result`.
            Some(reading) => unsafe { result.write(to_timespec(reading)) },
            // SAFETY: the same.
            None => return unsafe { real_clock_gettime(clock, result) },
        }
        0
    }

    /// Replaces the C function.
    ///
    /// # Safety
    /// `buffer` must be valid for a write of `length` bytes.
    pub unsafe fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
        let arguments = [buffer as c_long, length as c_long, flags as c_long, 0, 0, 0];
        // SAFETY: these are the arguments of that call.
        unsafe { syscall(libc::SYS_getrandom, arguments) as isize }
    }

    /// Replaces the C function, through which the crate `getrandom` 0.2 and the waits of `std` pass.
    ///
    /// # Safety
    /// `arguments` must be valid for the system call `number`. Those that it does not take are ignored.
    pub unsafe fn syscall(number: c_long, mut arguments: [c_long; 6]) -> c_long {
        static REAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        if let (libc::SYS_getrandom, Some(state)) = (number, RANDOM_STATE.get()) {
            let [buffer, length, ..] = arguments;
            // The crate `getrandom` probes with an empty buffer, but only in the first run of a process.
            if length == 0 {
                return 0;
            }
            let mut rng = ChaCha8Rng::seed_from_u64(state);
            RANDOM_STATE.set(Some(rng.next_u64()));
            for offset in 0..length as usize {
                // SAFETY: the caller vouches for the buffer, which may be uninitialised.
                unsafe { (buffer as *mut u8).add(offset).write(rng.next_u32() as u8) };
            }
            return length;
        }
        // The kernel compares the deadline of this wait with the real monotonic clock.
        let mut deadline = to_timespec(Duration::ZERO);
        if let (libc::SYS_futex, Some(time)) = (number, TIME.get())
            && arguments[1] as c_int & !libc::FUTEX_PRIVATE_FLAG == libc::FUTEX_WAIT_BITSET
            && arguments[3] != 0
        {
            // SAFETY: that argument points to a `timespec`, and `deadline` is one.
            let wanted = unsafe {
                real_clock_gettime(libc::CLOCK_MONOTONIC, &raw mut deadline);
                (arguments[3] as *const libc::timespec).read()
            };
            let remaining = to_duration(wanted).saturating_sub(time);
            deadline = to_timespec(to_duration(deadline).saturating_add(remaining));
            arguments[3] = &raw const deadline as c_long;
        }
        type Function = unsafe extern "C" fn(c_long, ...) -> c_long;
        let [a, b, c, d, e, f] = arguments;
        // SAFETY: that is the function's type, and the caller vouches for the arguments.
        unsafe {
            std::mem::transmute::<*mut c_void, Function>(real(c"syscall", &REAL))(
                number, a, b, c, d, e, f,
            )
        }
    }
}
