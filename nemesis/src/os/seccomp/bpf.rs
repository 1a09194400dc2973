//! Assembles seccomp filters, which are classic BPF programs that read a `seccomp_data`.

use std::mem::offset_of;

use libc::{c_long, seccomp_data, sock_filter};

use crate::os::architecture::AUDIT_NUMBER;

/// Lets the kernel make the call.
pub(crate) const ALLOW: sock_filter = statement(libc::BPF_RET, libc::SECCOMP_RET_ALLOW);
/// Reports the call to the filter's listener.
pub(crate) const REPORT: sock_filter = statement(libc::BPF_RET, libc::SECCOMP_RET_USER_NOTIF);
/// Stops the thread for its tracer.
pub(crate) const TRACE: sock_filter = statement(libc::BPF_RET, libc::SECCOMP_RET_TRACE);
/// Makes the call return 0 without effect.
pub(crate) const SKIP: sock_filter = fail(0);

/// Makes the call fail with `errno`, without effect.
pub(crate) const fn fail(errno: i32) -> sock_filter {
    statement(libc::BPF_RET, libc::SECCOMP_RET_ERRNO | errno.cast_unsigned())
}

/// Returns the start of a filter, which ends with `foreign` if the call is not of this architecture.
/// For example, the calls of a 32-bit program have other numbers.
pub(crate) fn start(foreign: sock_filter) -> Vec<sock_filter> {
    let skip_if_native = sock_filter { jt: 1, ..jump(libc::BPF_JEQ, AUDIT_NUMBER, 0) };
    let [architecture, number] = [offset_of!(seccomp_data, arch), offset_of!(seccomp_data, nr)];
    vec![load(architecture), skip_if_native, foreign, load(number)]
}

/// Returns instructions that run `body` if the call has this `number`, and allow the call if `body`
/// does not decide.
pub(crate) fn if_call(number: c_long, body: &[sock_filter]) -> Vec<sock_filter> {
    guard(libc::BPF_JEQ, number as u32, &[body, &[ALLOW]].concat())
}

/// Returns instructions that run `body` if the low half of the argument at `index` is `value`.
pub(crate) fn if_argument_is(index: usize, value: u32, body: &[sock_filter]) -> Vec<sock_filter> {
    [vec![load_argument(index)], guard(libc::BPF_JEQ, value, body)].concat()
}

/// Returns instructions that run `body` if the argument at `index` has one of `bits` set.
pub(crate) fn if_argument_has(index: usize, bits: i32, body: &[sock_filter]) -> Vec<sock_filter> {
    [vec![load_argument(index)], guard(libc::BPF_JSET, bits.cast_unsigned(), body)].concat()
}

fn guard(test: u32, operand: u32, body: &[sock_filter]) -> Vec<sock_filter> {
    let length = body.len().try_into().expect("a jump skips at most 255 instructions");
    [&[jump(test, operand, length)], body].concat()
}

fn jump(test: u32, operand: u32, skipped_if_false: u8) -> sock_filter {
    sock_filter { jf: skipped_if_false, ..statement(libc::BPF_JMP | test, operand) }
}

fn load_argument(index: usize) -> sock_filter {
    load(offset_of!(seccomp_data, args) + index * size_of::<u64>())
}

fn load(offset: usize) -> sock_filter {
    statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32)
}

const fn statement(code: u32, operand: u32) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: 0, k: operand }
}
