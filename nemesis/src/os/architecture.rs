//! Everything about system calls and registers that differs between x86-64 and ARM64.

use libc::c_long;

/// Whether this is one of the two architectures.
pub(crate) const IS_SUPPORTED: bool = cfg!(any(target_arch = "x86_64", target_arch = "aarch64"));

/// Whether breakpoints can be set at functions. They are one-byte instructions of x86-64.
pub(crate) const HAS_BREAKPOINTS: bool = cfg!(target_arch = "x86_64");

/// The bits of a return address that are the address. ARM64 may keep a signature in the others.
pub(crate) const ADDRESS_BITS: u64 = (1 << 48) - 1;

/// The number by which seccomp identifies native system calls (`AUDIT_ARCH_*`).
pub(crate) const AUDIT_NUMBER: u32 =
    if cfg!(target_arch = "aarch64") { 0xc000_00b7 } else { 0xc000_003e };

/// The positions of the registers in the kernel's `user_regs_struct`.
pub(crate) struct RegisterLayout {
    pub(crate) count: usize,
    pub(crate) syscall_number: usize,
    /// The register set through which a tracer changes the call's number, if it is not the general
    /// one.
    pub(crate) syscall_number_set: Option<usize>,
    pub(crate) arguments: [usize; 6],
    pub(crate) result: usize,
    pub(crate) instruction_pointer: usize,
    pub(crate) stack_pointer: usize,
    pub(crate) frame_pointer: usize,
    /// The register with a function's return address, if that is not on top of the stack.
    pub(crate) link_register: Option<usize>,
}

#[cfg(not(target_arch = "aarch64"))]
pub(crate) const REGISTERS: RegisterLayout = RegisterLayout {
    count: 27,
    syscall_number: 15,
    syscall_number_set: None,
    arguments: [14, 13, 12, 7, 9, 8],
    result: 10,
    instruction_pointer: 16,
    stack_pointer: 19,
    frame_pointer: 4,
    link_register: None,
};

#[cfg(target_arch = "aarch64")]
pub(crate) const REGISTERS: RegisterLayout = RegisterLayout {
    count: 34,
    syscall_number: 8,
    // `NT_ARM_SYSTEM_CALL`
    syscall_number_set: Some(0x404),
    arguments: [0, 1, 2, 3, 4, 5],
    result: 0,
    instruction_pointer: 32,
    stack_pointer: 31,
    frame_pointer: 29,
    link_register: Some(30),
};

/// Returns the number that a system call has on this architecture.
const fn syscall(x86_64: c_long, arm64: c_long) -> c_long {
    if cfg!(target_arch = "aarch64") { arm64 } else { x86_64 }
}

/// The number of a call that ARM64 lacks, because it has only the variant that ends in `at`.
const ABSENT: c_long = i32::MAX as c_long;

// The calls that libc does not define for both architectures.
pub(crate) const SYS_OPEN: c_long = syscall(2, ABSENT);
pub(crate) const SYS_SENDFILE: c_long = syscall(40, 71);
pub(crate) const SYS_RENAME: c_long = syscall(82, ABSENT);
pub(crate) const SYS_MKDIR: c_long = syscall(83, ABSENT);
pub(crate) const SYS_RMDIR: c_long = syscall(84, ABSENT);
pub(crate) const SYS_CREAT: c_long = syscall(85, ABSENT);
pub(crate) const SYS_LINK: c_long = syscall(86, ABSENT);
pub(crate) const SYS_UNLINK: c_long = syscall(87, ABSENT);
pub(crate) const SYS_CHOWN: c_long = syscall(92, ABSENT);
pub(crate) const SYS_LCHOWN: c_long = syscall(94, ABSENT);
pub(crate) const SYS_RENAMEAT: c_long = syscall(264, 38);
