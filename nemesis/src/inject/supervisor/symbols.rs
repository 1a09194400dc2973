//! Lists the functions of an executable, from Go's function table or from ELF symbols. This also
//! works for stripped binaries, which keep Go's table and their exported symbols.

use std::collections::{BTreeMap, HashMap};

use object::{Object, ObjectSection, ObjectSymbol, SymbolKind};

use super::demangle::{demangle, leading_identifiers};

/// Go packages and functions that are not useful as crash points: logging and encoding libraries,
/// and generated code.
const IGNORED_GO_SYMBOLS: [&str; 16] = [
    "golang.org/",
    "github.com/golang/",
    "github.com/gogo/",
    "github.com/grpc-ecosystem/",
    "github.com/json-iterator/",
    "github.com/klauspost/",
    "github.com/prometheus/",
    "github.com/spf13/",
    "go.opentelemetry.io/",
    "go.uber.org/",
    "gopkg.in/",
    "pb.",
    ".init",
    ".String",
    "type..",
    "type:",
];

#[derive(Debug)]
pub(super) struct Function {
    pub(super) start: u64,
    end: u64,
    /// A short name, such as `backend.backend.defrag`.
    pub(super) name: String,
    /// Another spelling of the name, which stored plans may use.
    alias: Option<String>,
    /// Whether the function is the program's own code rather than its runtime or a common library.
    pub(super) is_application_code: bool,
    /// The function's first byte, which a breakpoint overwrites.
    pub(super) first_byte: u8,
}

impl Function {
    /// Returns `true` if `name` is one of the function's full names, or its trailing components.
    pub(super) fn is_named(&self, name: &str) -> bool {
        let mut prefixes = self.names().filter_map(|it| it.strip_suffix(name));
        prefixes.any(|rest| rest.is_empty() || rest.ends_with('.'))
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.name.as_str()).chain(self.alias.as_deref())
    }
}

/// The functions of an executable, sorted by their addresses in the file.
#[derive(Debug, Default)]
pub(super) struct SymbolTable {
    pub(super) functions: Vec<Function>,
    pub(super) entry: u64,
    /// Indices into `functions`, by the last component of each name.
    by_name: HashMap<String, Vec<usize>>,
}

impl SymbolTable {
    /// Reads the functions of the executable in `bytes`. Returns `None` if it is not an ELF file.
    pub(super) fn parse(bytes: &[u8]) -> Option<Self> {
        let file = object::File::parse(bytes).ok()?;
        let text = file.section_by_name(".text")?;
        let code = text.data().ok()?;
        let table = [".gopclntab", ".data.rel.ro.gopclntab"].iter().find_map(|name| {
            parse_go_function_table(file.section_by_name(name)?.data().ok()?, text.address())
        });
        let is_go = table.is_some();
        let table = table.map(|functions| relocate_go_functions(functions, code, text.address()));
        let found = table.unwrap_or_else(|| {
            let symbols = file.symbols().chain(file.dynamic_symbols());
            let functions = symbols.filter(|it| it.kind() == SymbolKind::Text && it.size() > 0);
            functions
                .filter_map(|it| {
                    Some((it.address(), it.address().checked_add(it.size())?, it.name().ok()?))
                })
                .collect()
        });
        let mut functions = BTreeMap::new();
        for (start, end, name) in found {
            let offset = start.checked_sub(text.address());
            let Some(first_byte) = offset.and_then(|it| code.get(it as usize)).copied() else {
                continue;
            };
            let (name, alias, is_application_code) = if is_go {
                (shorten_go_name(name), None, is_application_go_function(name))
            } else {
                let (name, alias) = native_name_and_alias(name);
                let is_application_code = is_application_native_function(&name);
                (name, alias, is_application_code)
            };
            let function = Function { start, end, name, alias, is_application_code, first_byte };
            functions.insert(start, function);
        }
        let functions: Vec<Function> = functions.into_values().collect();
        let mut by_name: HashMap<String, Vec<usize>> = HashMap::new();
        for (index, function) in functions.iter().enumerate() {
            for name in function.names() {
                let indices = by_name.entry(last_component(name).to_owned()).or_default();
                if indices.last() != Some(&index) {
                    indices.push(index);
                }
            }
        }
        Some(SymbolTable { functions, entry: file.entry(), by_name })
    }

    /// Returns the functions that are [named](Function::is_named) `name`.
    pub(super) fn named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Function> {
        let indices = self.by_name.get(last_component(name)).into_iter().flatten();
        indices.map(|index| &self.functions[*index]).filter(move |it| it.is_named(name))
    }

    /// Returns the function that contains `address`.
    pub(super) fn containing(&self, address: u64) -> Option<&Function> {
        let after = self.functions.partition_point(|function| function.start <= address);
        self.functions[..after].last().filter(|function| address < function.end)
    }
}

fn last_component(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

/// Reads the start, end and name of each function from the table of Go 1.2 or later
/// (`debug/gosym/pclntab.go`).
fn parse_go_function_table(table: &[u8], text: u64) -> Option<Vec<(u64, u64, &str)>> {
    let number = |at: usize, size: usize| {
        let bytes = table.get(at..at.checked_add(size)?)?;
        Some(bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    let header = |index: usize| Some(number(8 + 8 * index, 8)? as usize);
    // The layout depends on the Go version: the offsets of the name table, the function list and
    // the function records, and the size of an address.
    let (names, list, records, size) = match number(0, 4)? {
        0xffff_fffb => (0, 16, 0, 8),
        0xffff_fffa => (header(2)?, header(6)?, header(6)?, 8),
        0xffff_fff0 | 0xffff_fff1 => (header(3)?, header(7)?, header(7)?, 4),
        _ => return None,
    };
    // Since Go 1.18, function addresses are relative to a base in the header. If that base is zero,
    // it is filled in at load time, so use the start of the text section.
    let base =
        if size == 4 { Some(header(2)? as u64).filter(|it| *it != 0).unwrap_or(text) } else { 0 };
    let function = |index: usize| {
        let at = list.checked_add(index.checked_mul(2 * size)?)?;
        // If this read succeeds, `at` is within the table, so the additions below cannot overflow.
        let start = number(at, size)?;
        let record = records.checked_add(number(at + size, size)? as usize)?;
        let name =
            table.get(names.checked_add(number(record.checked_add(size)?, 4)? as usize)?..)?;
        let name = std::ffi::CStr::from_bytes_until_nul(name).ok()?.to_str().ok()?;
        Some((base.checked_add(start)?, base.checked_add(number(at + 2 * size, size)?)?, name))
    };
    (0..header(0)?).map(function).collect()
}

/// Shifts the addresses of Go functions to their actual location in `code`, which starts at address
/// `text`. Returns an empty list if the shift cannot be determined, because a misplaced breakpoint
/// would crash the program.
///
/// Since Go 1.26 the table does not record where the Go code starts, and an external linker puts C
/// code before it. The shift is found by relying on most functions being preceded by `int3`
/// padding.
fn relocate_go_functions<'a>(
    functions: Vec<(u64, u64, &'a str)>,
    code: &[u8],
    text: u64,
) -> Vec<(u64, u64, &'a str)> {
    const MAX_SHIFT: u64 = 1 << 20;
    let starts = functions.iter().skip(1).step_by(functions.len() / 100 + 1);
    let offsets: Vec<u64> = starts.map(|(start, ..)| start.wrapping_sub(text)).collect();
    let fits = |shift: &u64| {
        let before = |offset: &u64| code.get(offset.wrapping_add(*shift).wrapping_sub(1) as usize);
        let padded = offsets.iter().filter(|offset| before(offset) == Some(&0xcc));
        10 * padded.count() >= 7 * offsets.len()
    };
    let Some(shift) = (0..MAX_SHIFT).step_by(16).find(fits) else { return Vec::new() };
    let moved = |(start, end, name): (u64, u64, _)| {
        (start.wrapping_add(shift), end.wrapping_add(shift), name)
    };
    functions.into_iter().map(moved).collect()
}

/// Returns `true` for the program's own Go functions. Standard library packages are recognised by
/// having no dot in their first path component.
fn is_application_go_function(name: &str) -> bool {
    let has_domain = name.split_once('/').is_some_and(|(first, _)| first.contains('.'));
    (has_domain || name.starts_with("main."))
        && !IGNORED_GO_SYMBOLS.iter().any(|it| name.contains(it))
}

fn native_name_and_alias(symbol: &str) -> (String, Option<String>) {
    let [name, alias] = [demangle(symbol), leading_identifiers(symbol)]
        .map(|it| sanitize_function_name(it.as_deref().unwrap_or(symbol)));
    let alias = (alias != name).then_some(alias);
    (name, alias)
}

fn is_application_native_function(name: &str) -> bool {
    let runtimes = ["std.", "core.", "alloc.", "__", "_start"];
    !runtimes.iter().any(|prefix| name.starts_with(prefix))
}

/// Turns `example.org/a/backend.(*tx).commit[...]` into `backend.tx.commit`.
fn shorten_go_name(name: &str) -> String {
    let name = name.split('[').next().unwrap_or_default();
    sanitize_function_name(name.rsplit('/').next().unwrap_or_default())
}

/// Removes the characters that are not allowed in a function name in a schedule.
fn sanitize_function_name(name: &str) -> String {
    name.chars().filter(|it| it.is_ascii_alphanumeric() || "_.".contains(*it)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn symbol_names_are_shortened() {
        assert_eq!(
            shorten_go_name("go.etcd.io/etcd/v3/backend.(*tx).commit[a/b.T]"),
            "backend.tx.commit"
        );
        assert!(
            is_application_go_function("go.etcd.io/bbolt.(*Tx).write")
                && is_application_go_function("main.save")
        );
        assert!(
            !is_application_go_function("net/http.Get")
                && !is_application_go_function("go.uber.org/zap.New")
        );
    }

    #[test]
    fn the_names_in_stored_plans_are_aliases() {
        for (symbol, alias) in [
            ("_ZN12_GLOBAL__N_14syncEv", "_GLOBAL__N_1.sync"),
            ("_ZN3LogC2Ev", "Log"),
            ("_ZNK2db5TableIiE4sizeEv", "db.Table"),
            ("_RNvCs1234_5store4save", "_RNvCs1234_5store4save"),
            (
                "_ZN45_$LT$store..Log$u20$as$u20$std..io..Write$GT$5flush17h0123456789abcdefE",
                "_LTstore..Logu20asu20std..io..WriteGT.flush",
            ),
        ] {
            assert_eq!(native_name_and_alias(symbol).1.as_deref(), Some(alias));
        }
    }

    #[test]
    fn go_functions_are_found_after_c_code() {
        let functions = vec![(1_000, 1_064, "a"), (1_064, 1_160, "b"), (1_160, 1_192, "c")];
        for shift in [0, 256] {
            let mut code = vec![0x90; 512];
            (code[shift + 63], code[shift + 159]) = (0xcc, 0xcc);
            assert_eq!(
                relocate_go_functions(functions.clone(), &code, 1_000)[1].0,
                1_064 + shift as u64
            );
        }
        assert_eq!(relocate_go_functions(functions, &[0x90; 512], 1_000), []);
    }

    #[test]
    fn a_damaged_go_table_is_ignored() {
        let mut table = vec![0xff; 128];
        for magic in [0xfb, 0xfa, 0xf1, 0] {
            table[0] = magic;
            assert!(
                parse_go_function_table(&table, 0).is_none()
                    && parse_go_function_table(&table[..9], 0).is_none()
            );
        }
    }
}
