//! Classifies single log lines: the markers of fatal errors and runtime errors.

use std::sync::LazyLock;

use regex::bytes::Regex;

use crate::logs::any_of;
use crate::logs::severity::has_lower_level;

/// The kind of report that a log line marks. A notice can only be explained by an earlier shape in
/// this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Shape {
    /// A Rust panic, whose message is on the next line.
    RustPanic,
    /// An uncaught C++ exception, whose message is on the next line.
    Terminate,
    /// A Python traceback, whose message follows its frames.
    Traceback,
    /// An exception followed by its stack. The program may have survived it.
    Exception,
    /// An error that is fatal only if the process exits soon afterwards.
    Suspect,
    /// A fatal error together with its reason.
    Message,
    /// A program's own notice that it is dying, which gives no reason.
    Notice,
    /// A parent process's notice that its child has died.
    ParentNotice,
    /// A parent process's notice that it stops because its child has failed.
    ParentShutdown,
}

/// The patterns of each shape. The first shape that matches a line applies.
const SHAPES: [(Shape, &[&str]); 9] = [
    (Shape::RustPanic, &[r"\bthread '.*' (\(\d+\) )?panicked at "]),
    (Shape::Terminate, &["^terminate called ", r"^libc\+\+abi: terminating"]),
    (Shape::Traceback, &[r"^Traceback \(most recent call last\):"]),
    (
        Shape::ParentNotice,
        &[
            // Shells.
            r"(^|: +\d+ )(Segmentation fault|Bus error|Illegal instruction|Floating point exception|Aborted)($|  | \(core)",
            // PostgreSQL. Signals 9 and 15 come from outside the process.
            r"\(PID \d+\) was terminated by signal ([4-8]|11)\b",
        ],
    ),
    // PostgreSQL.
    (Shape::ParentShutdown, &["(aborting startup|shutting down) due to startup process failure"]),
    (
        Shape::Notice,
        &[
            // MariaDB, MySQL and Galera.
            r"\b(mysqld|mariadbd) got signal \d+|\[ERROR\] \S+ got signal \d+",
            r"\[ERROR\].* Aborting$|WSREP: \S+: Terminated\.$",
            // Redis and Valkey.
            r"crashed by signal: \d+",
            // glog, Abseil and MongoDB.
            r"^\*\*\* SIG(SEGV|ABRT|BUS|ILL|FPE)\b|\bGot signal: \d+",
            // Go, when C code fails.
            r"^SIG(SEGV|ABRT|BUS|ILL|FPE): ",
            r"Exiting JVM with code [1-9]",
            "^Fatal Python error: Aborted",
        ],
    ),
    (
        Shape::Message,
        &[
            // Go and Rust.
            r"^(\S.*\s)?(panic|fatal error|fatal runtime error): ",
            r"^thread '.*' (\(\d+\) )?has overflowed its stack|^memory allocation of \d+ bytes failed",
            // Log levels: zap, logrus, MongoDB, NATS, glog, log4j and others.
            r#""(level|severity|lvl|L)": ?"(?i:fatal|panic|dpanic)"|"s":"F"|\blevel=(fatal|panic)\b"#,
            r"\[(FTL|(?i:fatal))\]|^F\d{4} \d\d:\d\d:|^FATA\[|^PANI\[|\t(?i:fatal|panic)\t| FTL | [CF] \| ",
            r"(^|[\s\[|])FATAL($|[\s\]|]|: \S)|^(?i:fatal)( error)?: \S",
            // C and C++.
            ASSERTION,
            r"(ERROR|WARNING): \w+Sanitizer|:\d+:\d+: runtime error: ",
            HEAP_CORRUPTION,
            "^Fatal glibc error: ",
            r"^\*\*\* (stack smashing|buffer overflow) detected",
            // PostgreSQL.
            r"\bPANIC:  |^TRAP: ",
            // Redis and Valkey.
            REDIS_ASSERTION,
            r"# (Fatal |Bad file format|.*(Exiting\.|[Aa]borting))",
            // The JVM, Python and Erlang.
            r"^#  (SIG[A-Z]+ \(0x|Internal Error \()|^# There is insufficient memory",
            "^Fatal Python error: ",
            r#"^Kernel pid terminated|^\{"?(Kernel pid terminated|init terminating)|\bBOOT FAILED"#,
            r"^(init terminating in do_boot|Runtime terminating during boot|\w+_alloc: Cannot )",
            r"^escript: exception ",
        ],
    ),
    (
        Shape::Exception,
        &[
            r#"^(Exception in thread ".*" |Caused by: |Uncaught )?([\w$]+\.)*[\w$]*(Exception|Error)( \[\w+\])?(: |:?$)"#,
            r#"^(Exception in thread ".*"|Caused by:) ([\w$]+\.)+[\w$]+(: |$)"#,
        ],
    ),
    (
        Shape::Suspect,
        &[
            // PostgreSQL also logs FATAL for every connection that it rejects or closes.
            r"\bFATAL:  (could not (write|open|create|read|locate|fsync|access|map)|lock file|database files|configuration file)",
            r"\bFATAL:  (incorrect |corrupted |calculated CRC |invalid (magic|size|page|data))",
            r"\bhttp: panic serving ",
            r"\bexception (error|exit): ",
        ],
    ),
];

/// Errors that no program raises on purpose. A failed assertion is not among them, because many
/// programs assert that a system call succeeded.
const RUNTIME_ERRORS: &[&str] = &[
    r"\bSIG(SEGV|BUS|ILL|FPE)\b|Segmentation fault|Bus error|Illegal instruction|Floating.point exception",
    r"\b(got|Got|by) signal:? (4|7|8|11)\b",
    // Go.
    r"(^|[\s\x22])runtime error: |(close of|send on) (closed|nil) channel|assignment to entry in nil map",
    r"interface conversion: |sync: (negative WaitGroup|WaitGroup (is reused|misuse)|\w+ of unlocked)",
    r"fatal error: (concurrent map|all goroutines are asleep|stack overflow|fault|unexpected signal)",
    // Rust.
    r"index out of bounds|out of range for slice|slice index starts at|is not a char boundary",
    r"attempt to .* with overflow|attempt to divide by zero|with a divisor of zero",
    r"Option::unwrap\(\)` on a `None`|already (mutably )?borrowed|entered unreachable code",
    "has overflowed its stack|fatal runtime error: stack overflow",
    // Rust's collections. Those that do not give their caller's location give their own.
    r"index \(is \d+\) should be <|byte index \d+ is out of bounds|\) when slicing `",
    r"source slice length \(\d+\) does not match|^destination and source slices have different",
    r"^(mid > len|Out of bounds access|(dest is|`at`) out of bounds|no entry found for key)$",
    r"^((chunk|window) size must be non-zero|capacity overflow|cannot remove a char from the end.*)$",
    r"^assertion failed: (self\.is_char_boundary\(|\w+ <=? self\.len\(\)$)",
    r"panicked at \S*library/(core/src/(slice|str|time)|alloc/src/(vec|raw_vec|collections|string))\b",
    // Java, Python and JavaScript.
    r"(NullPointer|IndexOutOfBounds|ClassCast|\bArithmetic|ConcurrentModification|NegativeArraySize)Exception\b",
    r"\bStackOverflowError\b",
    r"^(Uncaught )?(Type|Attribute|Index|Key|Name|UnboundLocal|ZeroDivision|Recursion|Reference)Error\b",
    "Maximum call stack size exceeded",
    r"^(Uncaught )?RangeError( \[ERR_(BUFFER_OUT_OF_BOUNDS|OUT_OF_RANGE)\]|: Offset is outside|: Invalid (typed )?array length)",
    // C and C++.
    r"\w+Sanitizer: ([^ao]|attempting|alloc-dealloc-mismatch|odr-violation)",
    r"std::(out_of_range|bad_function_call|bad_optional_access)",
    HEAP_CORRUPTION,
    r"(stack smashing|buffer overflow) detected",
    // Erlang. A failed match is the usual way to stop after an error.
    r"\{(badarith|badarg|badfun|badarity|undef),|evaluating an arithmetic expression|error: bad argument",
    r"\{function_clause,|\{bad(key|map),|error: (no function clause matching|bad key: |bad map: )",
];

/// The network failures of JavaScript's `fetch`, which have the class of a runtime error.
const FAILED_FETCH: &str = "^(Uncaught )?TypeError: (fetch failed|terminated)$";

/// The messages of glibc's checks of the heap.
const HEAP_CORRUPTION: &str = concat!(
    r"^(free|malloc|realloc|malloc_consolidate|m(unmap|remap)_chunk|tcache_thread_shutdown",
    r"|int_mallinfo|__malloc_info|_int_memalign)\(\): |^double free or corruption",
    r"|^corrupted (size|double)|^invalid fastbin entry|^break adjusted to free malloc space",
    r"|^Fatal glibc error: (malloc|array index)|\bmalloc\.c:\d+: \w+: Assertion ",
);

/// Failed assertions, after which some programs force a core dump with an invalid access.
const ASSERTION: &str =
    r"\bAssertion .*failed|\bAssertion failure|\bassertion failed|\bCheck failed: ";
const REDIS_ASSERTION: &str = "# (==> .* is not true|Guru Meditation)";

/// Panics that an earlier panic causes.
const SECONDARY: &[&str] = &[
    r"PoisonError|JoinError::Panic|`Err` value: Any \{|a scoped thread panicked",
    "panic in a (function that cannot unwind|destructor during cleanup)",
];

impl Shape {
    /// Returns the shape of the report that `line` marks, if it marks one.
    pub(super) fn of(line: &str) -> Option<Shape> {
        static ANY: LazyLock<Regex> = LazyLock::new(|| any_of(&SHAPES.map(|it| it.1).concat()));
        static EACH: LazyLock<[(Shape, Regex); SHAPES.len()]> =
            LazyLock::new(|| SHAPES.map(|(shape, patterns)| (shape, any_of(patterns))));
        if !ANY.is_match(line.as_bytes()) {
            return None;
        }
        let (shape, found) =
            EACH.iter().find_map(|it| Some((it.0, it.1.find(line.as_bytes())?)))?;
        // Galera announces its abort in a note.
        (shape == Shape::Notice || !has_lower_level(line, found.end())).then_some(shape)
    }

    /// Whether a process never continues after a line of this shape, or logs it only for a bug.
    pub(super) fn is_always_fatal(self) -> bool {
        !matches!(self, Shape::Traceback | Shape::Exception | Shape::Suspect)
    }

    pub(super) fn is_notice(self) -> bool {
        matches!(self, Shape::Notice | Shape::ParentNotice | Shape::ParentShutdown)
    }
}

/// Returns whether the Java exception at the end of `lines` belongs to a warning, which means that
/// the program has handled it.
pub(super) fn is_handled_exception(lines: &[&str]) -> bool {
    let is_part = |line: &str| super::is_indented(line) || line.starts_with("Caused by: ");
    let Some(start) = lines.iter().rposition(|line| !is_part(line)) else { return false };
    let is_java = lines[start].split([' ', ':']).next().is_some_and(|class| class.contains('.'));
    is_java && lines[..start].last().is_some_and(|entry| entry.contains("WARN"))
}

pub(super) fn is_runtime_error(line: &str) -> bool {
    static RUNTIME: LazyLock<Regex> = LazyLock::new(|| any_of(RUNTIME_ERRORS));
    static FETCH: LazyLock<Regex> = LazyLock::new(|| any_of(&[FAILED_FETCH]));
    RUNTIME.is_match(line.as_bytes()) && !FETCH.is_match(line.as_bytes())
}

/// Returns whether `line` starts a panic, an exception or a failed assertion, rather than being a
/// log entry or a notice.
pub(super) fn is_panic(line: &str) -> bool {
    match Shape::of(line) {
        Some(Shape::RustPanic | Shape::Terminate | Shape::Traceback | Shape::Exception) => true,
        _ => line.starts_with("panic: ") || is_assertion(line),
    }
}

pub(crate) fn is_assertion(line: &str) -> bool {
    static FAILED: LazyLock<Regex> = LazyLock::new(|| any_of(&[ASSERTION, REDIS_ASSERTION]));
    FAILED.is_match(line.as_bytes())
}

/// Returns whether `line` is a log entry with a level below error.
pub(super) fn is_routine(line: &str) -> bool {
    !super::is_indented(line) && has_lower_level(line, line.len())
}

pub(super) fn is_secondary(line: &str) -> bool {
    static CAUSED: LazyLock<Regex> = LazyLock::new(|| any_of(SECONDARY));
    CAUSED.is_match(line.as_bytes())
}
