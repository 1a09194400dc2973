//! Parses this process's vDSO, and locates and patches the vDSO of another process.
//!
//! The kernel maps the same image into every process with the same ABI, so our own vDSO serves as
//! the unpatched original. It is used to restore patched bytes, and to reject images that another
//! tool has modified.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::thread;
use std::time::{Duration, Instant};

use object::read::elf::{ElfFile64, FileHeader, SectionHeader};
use object::{Endianness, Object, ObjectSegment, ObjectSymbol, elf};
use procfs::ProcError;
use procfs::process::{MMapPath, Process};
use rustix::fs::OFlags;

use super::{ClockError, ClockSkews, clock_code, io_error, is_exiting, proc_error};

/// An error from parsing or accessing a vDSO. [`VdsoError::with_pid`] converts it to a
/// [`ClockError`].
#[derive(Debug)]
pub(super) enum VdsoError {
    Proc(ProcError),
    Io(io::Error),
    Invalid(String),
    UnsupportedMachine(u16),
}

impl VdsoError {
    pub(super) fn with_pid(self, pid: u32) -> ClockError {
        match self {
            VdsoError::Proc(error) => proc_error(pid, error),
            VdsoError::Io(error) => io_error(pid, error),
            VdsoError::Invalid(why) => ClockError::Vdso { pid, why },
            VdsoError::UnsupportedMachine(machine) => ClockError::Processor { machine },
        }
    }
}

impl From<object::Error> for VdsoError {
    fn from(error: object::Error) -> Self {
        VdsoError::Invalid(format!("this system's vDSO cannot be read: {error}"))
    }
}

/// The unpatched vDSO, with the offsets at which it is patched.
#[derive(Debug)]
pub(super) struct VdsoImage {
    bytes: Vec<u8>,
    /// Offset of the first instruction of each of [`clock_code::FUNCTIONS`].
    entries: [usize; 3],
    /// Offset at which the skewed-clock code is written, in the zero padding after the ELF
    /// contents.
    stub_offset: usize,
}

impl VdsoImage {
    /// Reads the vDSO of the current process, which is never patched.
    pub(super) fn of_current_process() -> Result<Self, VdsoError> {
        let process = Process::myself().map_err(VdsoError::Proc)?;
        let range = find_vdso_range(&process)?;
        let memory = process.mem().map_err(VdsoError::Proc)?;
        Self::parse(read_memory(&memory, &range).map_err(VdsoError::Io)?)
    }

    fn parse(bytes: Vec<u8>) -> Result<Self, VdsoError> {
        let file = ElfFile64::<Endianness>::parse(&bytes[..])?;
        let machine = file.elf_header().e_machine(file.endian());
        if machine != elf::EM_X86_64 {
            return Err(VdsoError::UnsupportedMachine(machine.0));
        }
        let mut entries = [0; 3];
        for (entry, (name, _)) in entries.iter_mut().zip(clock_code::FUNCTIONS) {
            let symbol = file.dynamic_symbols().find(|symbol| symbol.name() == Ok(name));
            let symbol = symbol.filter(|symbol| symbol.size() >= MIN_FUNCTION_SIZE);
            let missing = || {
                VdsoError::Invalid(format!("this system's vDSO has no patchable function {name}"))
            };
            let at = symbol.and_then(|symbol| usize::try_from(symbol.address()).ok());
            *entry = skip_endbr64(&bytes, at.ok_or_else(missing)?);
        }
        let stub_offset = elf_contents_end(&file)?.next_multiple_of(8);
        let is_free =
            |tail: &[u8]| tail.len() >= clock_code::SIZE && tail.iter().all(|byte| *byte == 0);
        if !bytes.get(stub_offset..).is_some_and(is_free) {
            return Err(VdsoError::Invalid(
                "this system's vDSO has no room in its last page for the clock-skew code".into(),
            ));
        }
        Ok(VdsoImage { bytes, entries, stub_offset })
    }

    /// Returns a copy of the image, patched to apply `skew`.
    fn patched(&self, skew: ClockSkews) -> Vec<u8> {
        let mut bytes = self.bytes.clone();
        bytes[self.injected_code_range()]
            .copy_from_slice(&clock_code::machine_code_for_skews(skew));
        for (entry, (_, function)) in self.entries.into_iter().zip(clock_code::FUNCTIONS) {
            let jump = clock_code::encode_jump(entry, self.stub_offset + function)
                .expect("a vDSO is smaller than 2 GB");
            bytes[entry..entry + clock_code::JUMP_SIZE].copy_from_slice(&jump);
        }
        bytes
    }

    /// Returns `true` if `bytes` equals the unpatched vDSO. If `has_stub` is true, the byte ranges
    /// that patching overwrites are not compared.
    fn matches(&self, mut bytes: Vec<u8>, has_stub: bool) -> bool {
        if has_stub {
            for range in self.function_entry_ranges().chain([self.injected_code_range()]) {
                bytes[range.clone()].copy_from_slice(&self.bytes[range]);
            }
        }
        bytes == self.bytes
    }

    fn injected_code_range(&self) -> Range<usize> {
        self.stub_offset..self.stub_offset + clock_code::SIZE
    }

    fn function_entry_ranges(&self) -> impl Iterator<Item = Range<usize>> {
        self.entries.into_iter().map(|entry| entry..entry + clock_code::JUMP_SIZE)
    }
}

/// Minimum size of a function that can be patched: an `endbr64` and a jump.
const MIN_FUNCTION_SIZE: u64 = (clock_code::JUMP_SIZE + ENDBR64.len()) as u64;

/// The `endbr64` instruction, which must stay at the start of a function on CPUs that check
/// indirect branches.
const ENDBR64: [u8; 4] = [0xf3, 0x0f, 0x1e, 0xfa];

fn skip_endbr64(bytes: &[u8], at: usize) -> usize {
    if bytes.get(at..).is_some_and(|code| code.starts_with(&ENDBR64)) { at + 4 } else { at }
}

/// Returns the offset just past the last byte that the ELF headers refer to.
fn elf_contents_end(file: &ElfFile64<'_, Endianness>) -> Result<usize, VdsoError> {
    let (header, endian) = (file.elf_header(), file.endian());
    let table = |offset: u64, size: u16, count: usize| offset + u64::from(size) * count as u64;
    let sections = header.section_headers(endian, file.data())?;
    let mut end =
        table(header.e_phoff(endian), header.e_phentsize(endian), file.segments().count());
    end = end.max(table(header.e_shoff(endian), header.e_shentsize(endian), sections.len()));
    for section in sections {
        let (offset, size) = section.file_range(endian).unwrap_or_default();
        end = end.max(offset + size);
    }
    for segment in file.segments() {
        let (offset, size) = segment.file_range();
        end = end.max(offset + size).max(segment.address() + segment.size());
    }
    usize::try_from(end).map_err(|_| {
        VdsoError::Invalid(
            "the ELF headers of this system's vDSO give an impossibly large size".into(),
        )
    })
}

/// Timeout for the vDSO to appear in a process's memory map. It is briefly absent during `exec`.
const EXEC_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the address range of the vDSO of `process`.
fn find_vdso_range(process: &Process) -> Result<Range<u64>, VdsoError> {
    let began = Instant::now();
    loop {
        let maps = process.maps().map_err(VdsoError::Proc)?;
        if let Some(map) = maps.into_iter().find(|map| map.pathname == MMapPath::Vdso) {
            return Ok(map.address.0..map.address.1);
        }
        if is_exiting(process.pid().unsigned_abs()) {
            return Err(VdsoError::Proc(ProcError::NotFound(None)));
        }
        if began.elapsed() > EXEC_TIMEOUT {
            return Err(VdsoError::Invalid("the process has no vDSO".into()));
        }
        thread::sleep(Duration::from_millis(1));
    }
}

fn read_memory(memory: &File, range: &Range<u64>) -> io::Result<Vec<u8>> {
    let length = usize::try_from(range.end - range.start).unwrap_or(0);
    let mut bytes = vec![0; length];
    memory.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes)
}

/// The vDSO as currently mapped in an external process.
#[derive(Debug)]
pub(super) struct MappedVdso {
    memory: File,
    start: u64,
    /// The skew currently installed, which the process may have inherited from its parent.
    pub(super) skew: Option<ClockSkews>,
}

impl MappedVdso {
    pub(super) fn find(process: &Process, image: &VdsoImage) -> Result<Self, VdsoError> {
        let range = find_vdso_range(process)?;
        let memory = process.open_relative_flags("mem", OFlags::RDWR | OFlags::CLOEXEC);
        let memory = memory.map_err(VdsoError::Proc)?;
        let bytes = read_memory(&memory, &range).map_err(VdsoError::Io)?;
        let skew = bytes.get(image.injected_code_range()).and_then(clock_code::read_skews);
        if !image.matches(bytes, skew.is_some()) {
            let why = "unexpected vDSO: the process is 32-bit, or another tool has patched it";
            return Err(VdsoError::Invalid(why.into()));
        }
        Ok(MappedVdso { memory, start: range.start, skew })
    }

    /// Returns the address ranges in which no thread may be stopped during patching: the injected
    /// code, and all but the first byte of each overwritten function entry.
    pub(super) fn patched_ranges(&self, image: &VdsoImage) -> Vec<Range<u64>> {
        let ranges = image
            .function_entry_ranges()
            .map(|entry| entry.start + 1..entry.end)
            .chain([image.injected_code_range()]);
        ranges.map(|range| self.address(range.start)..self.address(range.end)).collect()
    }

    /// Writes the skewed-clock code for `skew`, and redirects the vDSO's clock functions to it.
    pub(super) fn install_skew(&self, image: &VdsoImage, skew: ClockSkews) -> io::Result<()> {
        let bytes = image.patched(skew);
        self.write_range(&bytes, image.injected_code_range())?;
        image.function_entry_ranges().try_for_each(|entry| self.write_range(&bytes, entry))
    }

    /// Restores the first bytes of the redirected functions.
    pub(super) fn restore_function_entries(&self, image: &VdsoImage) -> io::Result<()> {
        image.function_entry_ranges().try_for_each(|entry| self.write_range(&image.bytes, entry))
    }

    /// Erases the injected clock code by restoring the original bytes.
    pub(super) fn erase_injected_code(&self, image: &VdsoImage) -> io::Result<()> {
        self.write_range(&image.bytes, image.injected_code_range())
    }

    /// Returns the address ranges in which no thread may be stopped while a skew is installed. If
    /// the code is already there, only its data changes.
    pub(super) fn ranges_changed_by_install(&self, image: &VdsoImage) -> Vec<Range<u64>> {
        let Range { start, end } = clock_code::READING_SKEW;
        let reading =
            self.address(image.stub_offset + start)..self.address(image.stub_offset + end);
        if self.skew.is_some() { vec![reading] } else { self.patched_ranges(image) }
    }

    fn write_range(&self, bytes: &[u8], range: Range<usize>) -> io::Result<()> {
        self.memory.write_all_at(&bytes[range.clone()], self.address(range.start))
    }

    fn address(&self, offset: usize) -> u64 {
        self.start + offset as u64
    }
}

#[cfg(all(test, target_arch = "x86_64"))]
mod tests {
    use super::*;

    #[test]
    fn this_systems_vdso_can_be_patched() {
        let image = VdsoImage::of_current_process().expect("the vDSO can be patched on x86-64");
        let skew = ClockSkews::identity(17);
        let rewritten = image.patched(skew);
        assert_eq!(
            rewritten.get(image.injected_code_range()).and_then(clock_code::read_skews),
            Some(skew)
        );
        let changed = rewritten.iter().zip(&image.bytes).filter(|(a, b)| a != b).count();
        assert!((clock_code::SIZE / 2..=clock_code::SIZE + 15).contains(&changed), "{changed}");
        assert!(image.matches(rewritten.clone(), true) && !image.matches(rewritten, false));
    }

    #[test]
    fn vdso_of_another_architecture_or_without_free_space_is_rejected() {
        let VdsoImage { bytes, .. } =
            VdsoImage::of_current_process().expect("the vDSO can be patched on x86-64");
        let mut full = bytes.clone();
        full.iter_mut().rev().take(16).for_each(|byte| *byte = 1);
        assert!(
            matches!(VdsoImage::parse(full), Err(VdsoError::Invalid(why)) if why.contains("has no room"))
        );
        let mut other = bytes;
        other[18..20].copy_from_slice(&elf::EM_AARCH64.0.to_le_bytes());
        assert!(matches!(VdsoImage::parse(other), Err(VdsoError::UnsupportedMachine(183))));
        assert!(matches!(VdsoImage::parse(vec![0; 4096]), Err(VdsoError::Invalid(_))));
    }
}
