//! The x86-64 machine code that implements skewed clocks. For the wall clock and the monotonic
//! clock, the code embeds three 64-bit values: `base`, `target` and `rate`.
//!
//! This stub reads the real time with a system call. That is about 100 ns slower than the vDSO's
//! own code, but avoids having to decode or relocate that code. It then returns `target + ((now -
//! base) * rate >> 32)` in nanoseconds, using a 128-bit product.

use std::ops::Range;

use super::{ClockSkew, ClockSkews};

/// Offsets of the functions in [`CODE`].
const CLOCK_GETTIME_OFFSET: usize = 0x30;
const GETTIMEOFDAY_OFFSET: usize = 0x57;
const TIME_OFFSET: usize = 0x73;

/// The instructions at which a thread has read only a part of a skew.
pub(super) const READING_SKEW: Range<usize> = 0xb1..0xbe;

/// The vDSO functions to redirect, each with the offset of its replacement in [`CODE`].
pub(super) const FUNCTIONS: [(&str, usize); 3] = [
    ("__vdso_clock_gettime", CLOCK_GETTIME_OFFSET),
    ("__vdso_gettimeofday", GETTIMEOFDAY_OFFSET),
    ("__vdso_time", TIME_OFFSET),
];

/// Machine code of the skewed clock functions. It is position-independent and works at any
/// 8-byte-aligned address.
#[rustfmt::skip]
const CODE: [u8; 0xda] = [
    // wall, monotonic: each has a base, a target and a rate
    0, 0, 0, 0, 0, 0, 0, 0,   0, 0, 0, 0, 0, 0, 0, 0,   0, 0, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0,   0, 0, 0, 0, 0, 0, 0, 0,   0, 0, 0, 0, 0, 0, 0, 0,
    // clock_gettime(edi = clock, rsi = timespec):
    0xb8, 0xe4, 0x00, 0x00, 0x00,                   // 30  mov  eax, 228        clock_gettime
    0x0f, 0x05,                                     // 35  syscall
    0x85, 0xc0,                                     // 37  test eax, eax
    0x75, 0x1b,                                     // 39  jnz  56              on error
    0x41, 0xb8, 0x01, 0x00, 0x00, 0x00,             // 3b  mov  r8d, 1          nanoseconds
    0x85, 0xff,                                     // 41  test edi, edi        CLOCK_REALTIME
    0x74, 0x50,                                     // 43  je   95
    0x83, 0xff, 0x05,                               // 45  cmp  edi, 5          CLOCK_REALTIME_COARSE
    0x74, 0x4b,                                     // 48  je   95
    0x4c, 0x8d, 0x15, 0xc7, 0xff, 0xff, 0xff,       // 4a  lea  r10, [monotonic]
    0x83, 0xff, 0x01,                               // 51  cmp  edi, 1          CLOCK_MONOTONIC
    0x74, 0x46,                                     // 54  je   9c
    0xc3,                                           // 56  ret
    // gettimeofday(rdi = timeval or null, rsi = timezone or null):
    0xb8, 0x60, 0x00, 0x00, 0x00,                   // 57  mov  eax, 96         gettimeofday
    0x0f, 0x05,                                     // 5c  syscall
    0x85, 0xc0,                                     // 5e  test eax, eax
    0x75, 0x10,                                     // 60  jne  72
    0x48, 0x85, 0xff,                               // 62  test rdi, rdi
    0x74, 0x0b,                                     // 65  je   72
    0x48, 0x89, 0xfe,                               // 67  mov  rsi, rdi
    0x41, 0xb8, 0xe8, 0x03, 0x00, 0x00,             // 6a  mov  r8d, 1000       microseconds
    0xeb, 0x23,                                     // 70  jmp  95
    0xc3,                                           // 72  ret
    // time(rdi = result or null): reads nanoseconds, as whole seconds are too coarse to scale
    0x49, 0x89, 0xf9,                               // 73  mov  r9, rdi
    0x48, 0x83, 0xec, 0x18,                         // 76  sub  rsp, 24
    0x31, 0xff,                                     // 7a  xor  edi, edi        CLOCK_REALTIME
    0x48, 0x89, 0xe6,                               // 7c  mov  rsi, rsp
    0xe8, 0xac, 0xff, 0xff, 0xff,                   // 7f  call 30
    0x48, 0x8b, 0x04, 0x24,                         // 84  mov  rax, [rsp]
    0x48, 0x83, 0xc4, 0x18,                         // 88  add  rsp, 24
    0x4d, 0x85, 0xc9,                               // 8c  test r9, r9
    0x74, 0x03,                                     // 8f  je   94
    0x49, 0x89, 0x01,                               // 91  mov  [r9], rax
    0xc3,                                           // 94  ret
    // skew the wall clock:
    0x4c, 0x8d, 0x15, 0x64, 0xff, 0xff, 0xff,       // 95  lea  r10, [wall]
    // skew(rsi = seconds and fraction, r8 = nanoseconds per unit of the fraction, r10 = skew):
    0x48, 0x69, 0x06, 0x00, 0xca, 0x9a, 0x3b,       // 9c  imul rax, [rsi], 1000000000
    0x48, 0x8b, 0x4e, 0x08,                         // a3  mov  rcx, [rsi+8]
    0x49, 0x0f, 0xaf, 0xc8,                         // a7  imul rcx, r8
    0x48, 0x01, 0xc8,                               // ab  add  rax, rcx
    0x49, 0x2b, 0x02,                               // ae  sub  rax, [r10]      base
    0x49, 0xf7, 0x6a, 0x10,                         // b1  imul qword [r10+16]  rate, into rdx:rax
    0x48, 0x0f, 0xac, 0xd0, 0x20,                   // b5  shrd rax, rdx, 32
    0x49, 0x03, 0x42, 0x08,                         // ba  add  rax, [r10+8]    target
    0x31, 0xd2,                                     // be  xor  edx, edx
    0xb9, 0x00, 0xca, 0x9a, 0x3b,                   // c0  mov  ecx, 1000000000
    0x48, 0xf7, 0xf1,                               // c5  div  rcx
    0x48, 0x89, 0x06,                               // c8  mov  [rsi], rax
    0x48, 0x89, 0xd0,                               // cb  mov  rax, rdx
    0x31, 0xd2,                                     // ce  xor  edx, edx
    0x49, 0xf7, 0xf0,                               // d0  div  r8
    0x48, 0x89, 0x46, 0x08,                         // d3  mov  [rsi+8], rax
    0x31, 0xc0,                                     // d7  xor  eax, eax
    0xc3,                                           // d9  ret
];

/// Size of the injected machine code in bytes.
pub(super) const SIZE: usize = CODE.len();

/// Size of a `jmp rel32` instruction in bytes.
pub(super) const JUMP_SIZE: usize = 5;

/// Returns the machine code to inject, with `skews` stored in its data words.
pub(super) fn machine_code_for_skews(skews: ClockSkews) -> [u8; SIZE] {
    let mut code = CODE;
    let words = [skews.wall, skews.monotonic].map(|it| [it.base, it.target, it.rate]);
    for (bytes, word) in code.as_chunks_mut().0.iter_mut().zip(words.as_flattened()) {
        *bytes = word.to_le_bytes();
    }
    code
}

/// Reads the skews stored in `code`, or returns `None` if `code` is not this module's machine code.
pub(super) fn read_skews(code: &[u8]) -> Option<ClockSkews> {
    let is_stub = code.get(CLOCK_GETTIME_OFFSET..SIZE)? == &CODE[CLOCK_GETTIME_OFFSET..];
    let word = |index: usize| i64::from_le_bytes(code.as_chunks().0[index]);
    let skew = |at| ClockSkew { base: word(at), target: word(at + 1), rate: word(at + 2) };
    is_stub.then(|| ClockSkews { wall: skew(0), monotonic: skew(3) })
}

/// Encodes `jmp to` for the address `from`. Returns `None` if the distance exceeds 32 bits.
pub(super) fn encode_jump(from: usize, to: usize) -> Option<[u8; JUMP_SIZE]> {
    let after = i64::try_from(from + JUMP_SIZE).ok()?;
    let distance = i32::try_from(i64::try_from(to).ok()? - after).ok()?;
    let [a, b, c, d] = distance.to_le_bytes();
    Some([0xe9, a, b, c, d])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skew_round_trips_and_other_code_is_rejected() {
        let wall = ClockSkew { base: 1, target: -2, rate: 3 << 32 };
        let known = ClockSkews { wall, monotonic: ClockSkew { base: 4, target: 5, rate: 6 } };
        let mut code = machine_code_for_skews(known);
        assert_eq!(read_skews(&code), Some(known));
        code[SIZE - 1] ^= 1;
        assert_eq!(read_skews(&code), None);
        assert_eq!(read_skews(&code[..SIZE - 1]), None);
    }

    #[test]
    fn jump_is_relative_to_the_next_instruction() {
        assert_eq!(encode_jump(0x100, 0x200), Some([0xe9, 0xfb, 0, 0, 0]));
        assert_eq!(encode_jump(0x200, 0x100), Some([0xe9, 0xfb, 0xfe, 0xff, 0xff]));
        assert_eq!(encode_jump(0, 1 << 40), None);
    }
}
