//! Reads stacks and sets breakpoints in a running process, using the symbols of its executable.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::Arc;

use parking_lot::Mutex;

use super::ptrace::{Registers, Tid};
use super::symbols::{Function, SymbolTable};
use crate::language::fault::crash_point::CrashPoint;
use crate::os::architecture::{ADDRESS_BITS, HAS_BREAKPOINTS};

/// The instruction `int3`.
const BREAKPOINT: u8 = 0xcc;
const MAX_STACK_FRAMES: usize = 48;
const PAGE_SIZE: u64 = 4_096;

/// Interpreters, whose native functions reveal nothing about the program that they run.
const INTERPRETERS: [&str; 9] =
    ["bash", "beam.smp", "dash", "java", "node", "perl", "python", "ruby", "sh"];

/// Symbol tables by device, inode and ctime of the executable, shared by all nodes and runs.
type SymbolCache = BTreeMap<(u64, u64, i64), Arc<SymbolTable>>;
static SYMBOL_CACHE: Mutex<SymbolCache> = Mutex::new(BTreeMap::new());

#[derive(Debug)]
pub(super) struct ProcessImage {
    memory: File,
    pub(super) symbols: Arc<SymbolTable>,
    /// The load bias: the offset from addresses in the file to addresses in memory.
    bias: u64,
}

impl ProcessImage {
    /// Opens the memory and symbols of `process`. Returns `None` if the process is gone, is an
    /// interpreter, or has no known functions.
    pub(super) fn open(process: Tid) -> Option<Self> {
        let executable = format!("/proc/{process}/exe");
        let path = fs::read_link(&executable).ok()?;
        let name = path.file_name()?.to_string_lossy();
        if INTERPRETERS
            .contains(&name.trim_end_matches(|it: char| it.is_ascii_digit() || it == '.'))
        {
            return None;
        }
        let status = fs::metadata(&executable).ok()?;
        let load = || fs::read(&executable).ok().and_then(|bytes| SymbolTable::parse(&bytes));
        let symbols = (SYMBOL_CACHE.lock())
            .entry((status.dev(), status.ino(), status.ctime()))
            .or_insert_with(|| load().unwrap_or_default().into())
            .clone();
        if symbols.functions.is_empty() {
            return None;
        }
        let vector = fs::read(format!("/proc/{process}/auxv")).ok()?;
        let words: Vec<u64> =
            vector.as_chunks().0.iter().map(|it| u64::from_le_bytes(*it)).collect();
        let entry = words.chunks_exact(2).find(|pair| pair[0] == libc::AT_ENTRY)?[1];
        let memory = File::options().read(true).write(true).open(format!("/proc/{process}/mem"));
        Some(ProcessImage {
            memory: memory.ok()?,
            bias: entry.wrapping_sub(symbols.entry),
            symbols,
        })
    }

    /// Sets the breakpoints that `point` needs, if it is the start of a function.
    pub(super) fn break_at(&self, point: &CrashPoint) {
        if let CrashPoint::Function(name) = point {
            self.set_breakpoints(self.symbols.named(name));
        }
    }

    /// Sets a breakpoint at every function of the application's own code.
    pub(super) fn break_everywhere(&self) {
        self.set_breakpoints(self.symbols.functions.iter().filter(|it| it.is_application_code));
    }

    /// Sets a breakpoint at the start of each of `functions`. The process need not be stopped.
    fn set_breakpoints<'a>(&self, functions: impl Iterator<Item = &'a Function>) {
        if !HAS_BREAKPOINTS {
            return;
        }
        let mut addresses =
            Vec::from_iter(functions.map(|function| function.start.wrapping_add(self.bias)));
        addresses.sort_unstable();
        // A system call for each of 30,000 functions would delay every start.
        for near in addresses.chunk_by(|one, other| one / PAGE_SIZE == other / PAGE_SIZE) {
            let (first, last) = (near[0], near[near.len() - 1]);
            let mut code = vec![0; (last - first) as usize + 1];
            // An error means that the process is gone.
            if self.memory.read_exact_at(&mut code, first).is_ok() {
                near.iter().for_each(|address| code[(address - first) as usize] = BREAKPOINT);
                let _ = self.memory.write_at(&code, first);
            }
        }
    }

    /// Removes the breakpoint at the start of `function`, if there is one.
    pub(super) fn remove_breakpoint(&self, function: &Function) {
        let _ =
            self.memory.write_at(&[function.first_byte], function.start.wrapping_add(self.bias));
    }

    /// If `thread` has stopped at a breakpoint, removes the breakpoint, rewinds the instruction
    /// pointer to it, and returns the function that was entered.
    pub(super) fn consume_hit_breakpoint(
        &self,
        thread: Tid,
        registers: &mut Registers,
    ) -> Option<&Function> {
        HAS_BREAKPOINTS.then_some(())?;
        let address = registers.instruction_pointer().wrapping_sub(1);
        let start = address.wrapping_sub(self.bias);
        let function = self.symbols.containing(start)?;
        (function.start == start && function.first_byte != BREAKPOINT).then_some(())?;
        self.remove_breakpoint(function);
        registers.set_instruction_pointer(thread, address);
        Some(function)
    }

    /// Returns the known functions on a stack, innermost first. This follows frame pointers, so it
    /// finds few functions in code compiled without them.
    pub(super) fn stack(&self, registers: &Registers) -> Vec<&Function> {
        // One read usually covers many frames.
        let (mut window, mut start, mut length) = ([0; PAGE_SIZE as usize], 0, 0);
        let mut read = |address: u64| {
            if address < start || (address - start).saturating_add(16) > length as u64 {
                (start, length) = (address, self.memory.read_at(&mut window, address).ok()?);
            }
            let bytes = window[..length].get((address - start) as usize..)?.first_chunk()?;
            let words = u128::from_le_bytes(*bytes);
            Some((words as u64, (words >> 64) as u64))
        };
        // A function without a frame has its return address in a register or on top of the stack.
        let caller = registers.link_register().or_else(|| Some(read(registers.stack_pointer())?.0));
        let caller = caller.map(|address| address.wrapping_sub(1));
        let mut addresses: Vec<u64> =
            [registers.instruction_pointer()].into_iter().chain(caller).collect();
        let (mut frame, mut floor) = (registers.frame_pointer(), registers.stack_pointer());
        while addresses.len() < MAX_STACK_FRAMES
            && frame >= floor
            && let Some((next, address)) = read(frame)
        {
            addresses.push(address.wrapping_sub(1));
            (frame, floor) = (next, frame + 1);
        }
        let function = |address: &u64| {
            self.symbols.containing((address & ADDRESS_BITS).wrapping_sub(self.bias))
        };
        addresses.iter().filter_map(function).collect()
    }
}
