//! The record that is being read, as a row of cells.
//!
//! Each field path in a file, such as `Input.Key`, is a column. A column is matched with the
//! [`Mapping`] once, when it first appears, and its cells refer to the text of the file. Reading a
//! record therefore needs no search by name, and builds values only for lists and unusual text.

use std::borrow::Cow;
use std::cell::RefCell;
use std::ops::Range;
use std::slice;

use rustc_hash::FxHashMap;

use super::suggestions::suggest_mapping;
use crate::history::fields::datum::Datum;
use crate::history::fields::mapping::{Mapping, RecordField};
use crate::history::fields::outcome_words::Signal;
use crate::history::fields::vocabulary::is_named;
use crate::history::parsing::json::JsonParser;
use crate::history::parsing::syntax::{ParseError, ParserBuffers};
use crate::history::value::Value;

/// The column of the record itself, which is the parent of its top-level fields.
pub(crate) const ROOT: usize = 0;

/// The fields that a mapping may take from an outcome field.
pub(crate) const SIGNAL_FIELDS: [(RecordField, Signal); 5] = [
    (RecordField::Outcome, Signal::Status),
    (RecordField::IsUnknown, Signal::Unknown),
    (RecordField::IsOk, Signal::Ok),
    (RecordField::IsFound, Signal::Found),
    (RecordField::Error, Signal::Error),
];

/// The content of a column in one record. Ranges refer to the record's text.
#[derive(Debug)]
pub(crate) enum Cell {
    /// The field is missing.
    Empty,
    Nil,
    Int(i64),
    Text(Range<usize>),
    /// A JSON object whose members have columns of their own.
    Object(Range<usize>),
    Value(Value),
}

/// A field path that occurs in the file.
#[derive(Debug, Default)]
pub(crate) struct Column {
    /// The path, with dots between its steps.
    pub(crate) name: String,
    /// Offset in `name` of the member's name within its parent.
    own_name_at: usize,
    pub(crate) parent: usize,
    members: FxHashMap<Box<str>, usize>,
    /// The column that came next in the previous record. It is tried first.
    next: usize,
    /// The next steps of the mapping's paths that go through this column. If there are any, its
    /// members get columns of their own.
    wanted_members: Vec<String>,
    /// The [bits](RecordField::bit) of the fields that are taken from this column.
    pub(crate) used_by: u32,
    pub(crate) signal: Option<Signal>,
    /// Whether the column needs no reader: it is read in parts or as a part, or mapped to `none`.
    pub(crate) is_accounted_for: bool,
    /// Whether a field always takes this column, or one that contains it, as a whole.
    is_taken_whole: bool,
}

impl Column {
    /// Returns whether a field is taken from this column only if it lacks the wanted members.
    pub(crate) fn is_fallback(&self) -> bool {
        self.used_by != 0 && !self.is_taken_whole
    }
}

/// Where a field may be found.
#[derive(Debug)]
enum Location {
    Column(usize),
    /// A column that differs from the column `exact` only in case, and applies if that is missing.
    Variant {
        column: usize,
        exact: usize,
    },
    /// A list with one item from each group of columns, whose names differ only in case.
    List(Vec<Vec<usize>>),
}

/// The columns of a file, and their cells in the current record.
#[derive(Debug)]
pub(crate) struct FlatRecord<'m> {
    mapping: &'m Mapping,
    /// For each field, its alternative sources, each of which is one or more paths.
    sources: [Vec<Vec<String>>; RecordField::COUNT],
    /// For each field, the sources that exist in the file, in order of preference.
    locations: [Vec<Location>; RecordField::COUNT],
    columns: Vec<Column>,
    cells: Vec<Cell>,
    /// The columns whose cells are not empty.
    filled: Vec<usize>,
    last_column: usize,
    scratch: RefCell<ParserBuffers>,
}

impl<'m> FlatRecord<'m> {
    pub(crate) fn new(mapping: &'m Mapping) -> Self {
        FlatRecord {
            mapping,
            sources: RecordField::all().map(|field| mapping.paths(field)),
            locations: Default::default(),
            columns: vec![Column::default()],
            cells: vec![Cell::Empty],
            filled: Vec::new(),
            last_column: ROOT,
            scratch: RefCell::new(ParserBuffers::new()),
        }
    }

    /// Empties the cells for the next record.
    pub(crate) fn clear(&mut self) {
        for column in self.filled.drain(..) {
            self.cells[column] = Cell::Empty;
        }
        self.last_column = ROOT;
    }

    /// Returns the column of the member `name` of `parent`, and adds it if it is new.
    #[inline]
    pub(crate) fn member(&mut self, parent: usize, name: &str) -> usize {
        let mut column = self.columns[self.last_column].next;
        let guess = &self.columns[column];
        let own_name = &guess.name.as_bytes()[guess.own_name_at..];
        if column == ROOT || guess.parent != parent || own_name != name.as_bytes() {
            let known = self.columns[parent].members.get(name).copied();
            column = known.unwrap_or_else(|| self.add_column(parent, name));
            self.columns[self.last_column].next = column;
        }
        self.last_column = column;
        column
    }

    fn paths(&self, field: RecordField) -> impl Iterator<Item = &String> {
        self.sources[field as usize].iter().flatten()
    }

    #[cold]
    fn add_column(&mut self, parent: usize, own_name: &str) -> usize {
        let outer = &self.columns[parent];
        let name =
            if parent == ROOT { own_name.to_owned() } else { format!("{}.{own_name}", outer.name) };
        let is_inside_whole = outer.is_taken_whole;
        let mut column = Column {
            own_name_at: name.len() - own_name.len(),
            parent,
            is_taken_whole: is_inside_whole,
            is_accounted_for: is_inside_whole,
            ..Column::default()
        };
        for field in RecordField::all() {
            let members =
                Vec::from_iter(self.paths(field).filter_map(|path| step_after(path, &name)));
            if self.paths(field).any(|path| path.eq_ignore_ascii_case(&name)) {
                column.used_by |= field.bit();
                column.is_taken_whole |= members.is_empty();
            }
            column.is_accounted_for |= !members.is_empty()
                || self.mapping.is_disabled(field) && field.name().eq_ignore_ascii_case(&name);
            column.wanted_members.extend(members.into_iter().map(str::to_owned));
        }
        column.signal = self.signal_of(&name, column.used_by, is_inside_whole);
        column.name = name;
        let (id, used_by) = (self.columns.len(), column.used_by);
        self.columns[parent].members.insert(own_name.into(), id);
        self.columns.push(column);
        self.cells.push(Cell::Empty);
        for field in RecordField::all().into_iter().filter(|field| used_by & field.bit() != 0) {
            self.locations[field as usize] = self.locate(field);
        }
        id
    }

    /// Returns what the column `name` says about the outcome, by the mapping or else by its name.
    fn signal_of(&self, name: &str, used_by: u32, is_inside_whole: bool) -> Option<Signal> {
        let mapped = SIGNAL_FIELDS.into_iter().find(|(field, _)| used_by & field.bit() != 0);
        if let Some((_, signal)) = mapped {
            return Some(signal);
        }
        let outermost = name.split('.').next().unwrap_or(name);
        if is_inside_whole
            || is_named(outermost, "input request")
            || self.mapping.is_disabled(RecordField::Outcome)
        {
            return None;
        }
        if used_by != 0 {
            let is_result = used_by & (RecordField::Output.bit() | RecordField::Value.bit()) != 0;
            return (is_result && is_named(name, "result output")).then_some(Signal::Output);
        }
        let signal = Signal::of_field(name)?;
        let is_mapped_elsewhere = |(field, its): &(RecordField, Signal)| {
            *its == signal && self.mapping.has_entry_for(*field)
        };
        (!SIGNAL_FIELDS.iter().any(is_mapped_elsewhere)).then_some(signal)
    }

    /// Returns the columns with the path `path`. One that also has its case comes first.
    fn columns_named(&self, path: &str) -> Vec<usize> {
        let name = |column: &usize| &self.columns[*column].name;
        let all = || 1..self.columns.len();
        let variants =
            all().filter(|column| name(column) != path && name(column).eq_ignore_ascii_case(path));
        all().filter(|column| name(column) == path).chain(variants).collect()
    }

    fn locate(&self, field: RecordField) -> Vec<Location> {
        let mut locations = Vec::new();
        for source in &self.sources[field as usize] {
            match &source[..] {
                [path] => {
                    let columns = self.columns_named(path);
                    let Some((&exact, variants)) = columns.split_first() else { continue };
                    locations.push(Location::Column(exact));
                    locations
                        .extend(variants.iter().map(|&column| Location::Variant { column, exact }));
                }
                paths => {
                    let items = paths.iter().map(|path| self.columns_named(path));
                    locations.push(Location::List(items.collect()));
                }
            }
        }
        locations
    }

    /// Fills a cell, unless an earlier field of the same name has filled it.
    #[inline]
    pub(crate) fn set(&mut self, column: usize, cell: Cell) {
        if let empty @ Cell::Empty = &mut self.cells[column] {
            *empty = cell;
            self.filled.push(column);
        }
    }

    /// Fills a cell with `value`, and the cells of its members if the mapping wants any of them.
    pub(crate) fn set_value(&mut self, column: usize, value: Value) {
        let is_flattened = column == ROOT || !self.columns[column].wanted_members.is_empty();
        match &value {
            Value::Nil => return self.set(column, Cell::Nil),
            Value::Map(pairs) if is_flattened => {
                for (name, member_value) in pairs.iter() {
                    if let Some(name) = name.as_text() {
                        let member = self.member(column, name);
                        self.set_value(member, member_value.clone());
                    }
                }
            }
            Value::List(items) if is_flattened => {
                for name in self.columns[column].wanted_members.clone() {
                    if let Some(item) = name.parse().ok().and_then(|index: usize| items.get(index))
                    {
                        let member = self.member(column, &name);
                        self.set_value(member, item.clone());
                    }
                }
            }
            _ => {}
        }
        if column != ROOT {
            self.set(column, Cell::Value(value));
        }
    }

    /// Fills the members of `parent` from the JSON object at the parser's position, which is nested
    /// `depth` deep.
    pub(crate) fn set_json_members(
        &mut self,
        json: &mut JsonParser<'_, '_>,
        parent: usize,
        depth: usize,
    ) -> Result<(), ParseError> {
        json.cursor.check_depth(depth)?;
        json.parse_object(|json, name| {
            let (column, start) = (self.member(parent, name), json.cursor.at);
            let is_flattened = || {
                // Objects such as `{"$map": …}` stand for other values.
                let is_tagged = json.cursor.text[start + 1..].trim_ascii_start().starts_with("\"$");
                !self.columns[column].wanted_members.is_empty() && !is_tagged
            };
            let cell = match json.cursor.peek() {
                Some(b'"') => match json.parse_string()? {
                    Cow::Borrowed(_) => Cell::Text(start + 1..json.cursor.at - 1),
                    Cow::Owned(text) => Cell::Value(Value::text(text)),
                },
                Some(b'{') if is_flattened() => {
                    self.set_json_members(json, column, depth + 1)?;
                    Cell::Object(start..json.cursor.at)
                }
                _ => match json.parse_value(depth + 1)? {
                    Value::Int(int) => Cell::Int(int),
                    value => {
                        self.set_value(column, value);
                        return Ok(());
                    }
                },
            };
            self.set(column, cell);
            Ok(())
        })
    }

    pub(crate) fn column(&self, column: usize) -> &Column {
        &self.columns[column]
    }

    pub(crate) fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Returns the columns that are not empty in this record.
    pub(crate) fn filled(&self) -> &[usize] {
        &self.filled
    }

    /// Returns whether the cell of `column` holds a map.
    pub(crate) fn is_map(&self, column: usize) -> bool {
        matches!(self.cells[column], Cell::Object(_) | Cell::Value(Value::Map(_)))
    }

    /// Returns the content of a cell. `text` is the text of the record.
    #[inline]
    pub(crate) fn datum<'r>(&'r self, column: usize, text: &'r str) -> Option<Datum<'r>> {
        Some(match &self.cells[column] {
            Cell::Empty | Cell::Nil => return None,
            Cell::Int(int) | Cell::Value(Value::Int(int)) => Datum::Int(*int),
            Cell::Text(range) => Datum::Text(&text[range.clone()]),
            Cell::Value(Value::Text(text)) => Datum::Text(text),
            Cell::Value(value) => Datum::Other(value.clone()),
            Cell::Object(range) => Datum::Other(self.parse_object(&text[range.clone()])?),
        })
    }

    fn parse_object(&self, object: &str) -> Option<Value> {
        JsonParser::new(object, &mut self.scratch.borrow_mut()).parse_value(0).ok()
    }

    /// Returns the value of `field`, or `None` if it is missing or nil.
    #[inline]
    pub(crate) fn get<'r>(&'r self, field: RecordField, text: &'r str) -> Option<Datum<'r>> {
        match &self.locations[field as usize][..] {
            [] => None,
            [Location::Column(column)] => self.datum(*column, text),
            locations => self.first_of(locations, text),
        }
    }

    fn first_of<'r>(&'r self, locations: &[Location], text: &'r str) -> Option<Datum<'r>> {
        let item = |columns: &Vec<usize>| {
            Some(columns.iter().find_map(|column| self.datum(*column, text))?.to_value())
        };
        locations.iter().find_map(|location| match location {
            Location::List(items) => {
                let items: Vec<Value> = items.iter().map(item).collect::<Option<_>>()?;
                Some(Datum::Other(Value::list(items)))
            }
            single => self.datum(self.column_at(single)?, text),
        })
    }

    /// Returns the first list of columns for `field` whose items are all recorded, even if as null.
    pub(crate) fn list_with_nulls(&self, field: RecordField, text: &str) -> Option<Datum<'_>> {
        let item = |columns: &Vec<usize>| {
            let column = columns.iter().find(|column| self.filled.contains(column))?;
            Some(self.datum(*column, text).map_or(Value::Nil, |datum| datum.to_value()))
        };
        self.locations[field as usize].iter().find_map(|location| {
            let Location::List(items) = location else { return None };
            let items: Vec<Value> = items.iter().map(item).collect::<Option<_>>()?;
            (!items.iter().all(Value::is_nil)).then(|| Datum::Other(Value::list(items)))
        })
    }

    /// Returns whether the value of `field` in this record combines several columns.
    #[inline]
    pub(crate) fn is_combined(&self, field: RecordField, text: &str) -> bool {
        let locations = &self.locations[field as usize];
        let is_list = |location: &Location| matches!(location, Location::List(_));
        let has_value =
            |location: &&Location| self.first_of(slice::from_ref(location), text).is_some();
        locations.iter().any(is_list) && locations.iter().find(has_value).is_some_and(is_list)
    }

    /// Returns the single column at `location`, if it has a value.
    fn column_at(&self, location: &Location) -> Option<usize> {
        let column = match *location {
            Location::Column(column) => column,
            Location::Variant { column, exact } if matches!(self.cells[exact], Cell::Empty) => {
                column
            }
            Location::Variant { .. } | Location::List(_) => return None,
        };
        self.has_value(column).then_some(column)
    }

    /// Returns the first single column of `field` that has a value.
    pub(crate) fn column_of(&self, field: RecordField) -> Option<usize> {
        self.locations[field as usize].iter().find_map(|location| self.column_at(location))
    }

    /// Returns whether the cell of `column` is neither missing nor nil.
    pub(crate) fn has_value(&self, column: usize) -> bool {
        !matches!(self.cells[column], Cell::Empty | Cell::Nil)
    }

    /// Returns whether any record so far has the field at `path`.
    pub(crate) fn has_column(&self, path: &str) -> bool {
        !self.columns_named(path).is_empty()
    }

    /// Returns an error for each field that the user has mapped to a path which no record has.
    pub(crate) fn path_errors(&self) -> Vec<String> {
        let exists = |path: &String| path == "none" || self.has_column(path);
        let is_missing = |field: &RecordField| {
            self.mapping.is_given(*field)
                && !self.sources[*field as usize].iter().any(|source| source.iter().all(exists))
        };
        let error = |field| {
            let missing = self.paths(field).filter(|path| !exists(path));
            let missing = Vec::from_iter(missing.map(String::as_str)).join("` or `");
            format!(
                "--map takes the {} from `{missing}`, but no record has `{missing}`; correct the \
                 path, or leave it out",
                field.name()
            )
        };
        RecordField::all().into_iter().filter(is_missing).map(error).collect()
    }

    /// Like [`suggest_mapping`], for the columns so far.
    pub(crate) fn suggest_mapping(&self, needed: &[RecordField]) -> Option<String> {
        let fields =
            self.columns.iter().zip(&self.cells).skip(1).map(|(column, cell)| match cell {
                Cell::Value(map @ Value::Map(_)) => (Value::text(&column.name), map.clone()),
                _ => (Value::text(&column.name), Value::Nil),
            });
        suggest_mapping(self.mapping, &[Value::Map(fields.collect())], needed)
    }
}

/// Returns the step that follows `prefix` in `path`, if the path goes through `prefix`.
fn step_after<'p>(path: &'p str, prefix: &str) -> Option<&'p str> {
    let (start, rest) = path.split_at_checked(prefix.len())?;
    let rest = rest.strip_prefix('.').filter(|_| start.eq_ignore_ascii_case(prefix))?;
    rest.split('.').next()
}
