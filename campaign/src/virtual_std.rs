//! The macro with which a test gives its nodes virtual standard clocks and random numbers.

/// Makes `std::time`, `rand` and the order of a `HashMap` follow the virtual time and the seed of a
/// [simulated](crate::Test::simulated) test.
///
/// Write `rashomon::virtual_std!();` once in a test binary, outside any function. It replaces the C
/// functions `clock_gettime`, `gettimeofday`, `time`, `getrandom` and `syscall` in that binary. Only the
/// nodes of a simulated run see a difference: other tests, and threads that a store starts itself, keep
/// the real ones.
///
/// This needs Linux with glibc, on x86-64 or ARM64. Elsewhere the line does nothing. A simulated test
/// fails without its effect, unless it has the option `--without-virtual-std`.
#[macro_export]
macro_rules! virtual_std {
    () => {
        // On these processors, `syscall` gets its variable arguments like fixed ones.
        #[cfg(all(
            target_os = "linux",
            target_env = "gnu",
            any(target_arch = "x86_64", target_arch = "aarch64")
        ))]
        const _: () = {
            use ::std::ffi::{c_int, c_long, c_uint, c_void};

            #[unsafe(no_mangle)]
            unsafe extern "C" fn clock_gettime(clock: c_int, result: *mut c_void) -> c_int {
                // SAFETY: the C function has the same contract, here and below.
                unsafe { $crate::internal::replacements::clock_gettime(clock, result) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn gettimeofday(result: *mut c_void, zone: *mut c_void) -> c_int {
                unsafe { $crate::internal::replacements::gettimeofday(result, zone) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn time(result: *mut c_long) -> c_long {
                unsafe { $crate::internal::replacements::time(result) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn getrandom(
                buffer: *mut c_void,
                length: usize,
                flags: c_uint,
            ) -> isize {
                unsafe { $crate::internal::replacements::getrandom(buffer, length, flags) }
            }

            #[unsafe(no_mangle)]
            unsafe extern "C" fn syscall(
                number: c_long,
                a: c_long,
                b: c_long,
                c: c_long,
                d: c_long,
                e: c_long,
                f: c_long,
            ) -> c_long {
                unsafe { $crate::internal::replacements::syscall(number, [a, b, c, d, e, f]) }
            }
        };
    };
}
