//! The replacements for the functions of the GNU C library.
#![allow(unsafe_code)]

use std::ffi::{CStr, c_int, c_long, c_uint, c_void};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::time::Duration;

use rand::Rng;

use super::{clocks, random};

/// Returns the address of the C library's function `name`, and keeps it in `cache`.
fn real(name: &CStr, cache: &AtomicPtr<c_void>) -> *mut c_void {
    if cache.load(Relaxed).is_null() {
        // SAFETY: `name` is a C string.
        let address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
        assert!(!address.is_null(), "`virtual_std!` needs a C library that is linked dynamically");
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
        std::mem::transmute::<*mut c_void, Function>(real(c"clock_gettime", &REAL))(clock, result)
    }
}

#[inline]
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
#[inline]
pub unsafe fn clock_gettime(clock: c_int, result: *mut c_void) -> c_int {
    let result = result.cast::<libc::timespec>();
    let reading = match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => clocks::wall_time(),
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_BOOTTIME => clocks::monotonic_time(),
        _ => None,
    };
    match reading {
        // SAFETY: the caller vouches for `result`.
        Some(reading) => unsafe { result.write(to_timespec(reading)) },
        // SAFETY: the same.
        None => return unsafe { real_clock_gettime(clock, result) },
    }
    0
}

fn wall_time() -> libc::timespec {
    let mut now = to_timespec(Duration::ZERO);
    // SAFETY: `now` is a `timespec`.
    unsafe { clock_gettime(libc::CLOCK_REALTIME, (&raw mut now).cast()) };
    now
}

/// Replaces the C function.
///
/// # Safety
/// `result` must be null, or valid for a write.
pub unsafe fn time(result: *mut libc::time_t) -> libc::time_t {
    let seconds = wall_time().tv_sec;
    if !result.is_null() {
        // SAFETY: the caller vouches for `result`.
        unsafe { result.write(seconds) };
    }
    seconds
}

/// Replaces the C function. Like that, it gives UTC as the obsolete `zone`.
///
/// # Safety
/// Each pointer must be null, or valid for the write of a `timeval` or a `timezone`.
pub unsafe fn gettimeofday(result: *mut c_void, zone: *mut c_void) -> c_int {
    let now = wall_time();
    let now = libc::timeval { tv_sec: now.tv_sec, tv_usec: now.tv_nsec / 1_000 };
    if !result.is_null() {
        // SAFETY: the caller vouches for `result`.
        unsafe { result.cast::<libc::timeval>().write(now) };
    }
    if !zone.is_null() {
        // SAFETY: the same for `zone`, which consists of two integers.
        unsafe { zone.cast::<[c_int; 2]>().write([0; 2]) };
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
    let [buffer, length, ..] = arguments;
    if number == libc::SYS_getrandom
        && let Some(mut rng) = random::generator(length as usize)
    {
        for offset in 0..length as usize {
            // SAFETY: the caller vouches for the buffer, which may be uninitialised.
            unsafe { (buffer as *mut u8).add(offset).write(rng.next_u32() as u8) };
        }
        return length;
    }
    // The kernel compares the deadline of this wait with the real monotonic clock.
    let mut deadline = to_timespec(Duration::ZERO);
    if number == libc::SYS_futex
        && arguments[1] as c_int & !libc::FUTEX_PRIVATE_FLAG == libc::FUTEX_WAIT_BITSET
        && arguments[3] != 0
        && let Some(time) = clocks::monotonic_time()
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
