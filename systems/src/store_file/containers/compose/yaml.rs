//! Parses YAML into a tree whose nodes know their file, line and key. Aliases and merge keys are
//! expanded. The parser is a port of libyaml, like Compose's own: stricter parsers reject the
//! indentation of many real files.

use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use libyaml_safer::{EventData as Event, Parser, ScalarStyle};

use super::reading::{MAX_NESTING, Reading, display_name, normalize};

/// The file that a node comes from.
#[derive(Debug)]
pub(super) struct Origin {
    pub(super) file: PathBuf,
    /// The base of relative paths.
    pub(super) directory: PathBuf,
    /// The meaning of `~` in paths.
    pub(super) home: Option<PathBuf>,
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) origin: Rc<Origin>,
    /// The line of the node's key, or of the node itself if it is in a list.
    line: u64,
    /// The node's key, or the key of the list that contains it.
    pub(super) key: Rc<str>,
    pub(super) value: Value,
    /// Whether `!override` or `!reset` makes the node replace an inherited one.
    pub(super) replaces: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Value {
    Null,
    /// A value tagged `!reset`, which removes its key.
    Reset,
    /// An unquoted scalar, which may be a number or a Boolean.
    Plain(String),
    Text(String),
    List(Vec<Node>),
    Map(Vec<Node>),
}

impl Node {
    pub(super) fn place(&self) -> String {
        format!("{}, line {}", display_name(&self.origin.file), self.line)
    }

    /// Returns `message` prefixed with the node's file, line and key.
    pub(super) fn error(&self, message: impl Display) -> String {
        match &*self.key {
            "" => format!("{}: {message}", self.place()),
            key => format!("{}: `{key}`: {message}", self.place()),
        }
    }

    /// Returns a new node at the same place.
    pub(super) fn derive(&self, key: &str, value: Value) -> Self {
        Self { origin: self.origin.clone(), key: key.into(), value, ..*self }
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.value, Value::Null | Value::Reset)
    }

    pub(super) fn is_map(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }

    /// Returns the entry `key` of a mapping, unless it is null.
    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        self.entries().ok()?.iter().find(|entry| &*entry.key == key && !entry.is_null())
    }

    pub(super) fn require(&self, key: &str) -> Result<&Self, String> {
        self.get(key).ok_or_else(|| self.error(format!("`{key}` is missing; add it")))
    }

    pub(super) fn entries(&self) -> Result<&[Self], String> {
        match &self.value {
            Value::Map(entries) => Ok(entries),
            Value::Null | Value::Reset => Ok(&[]),
            _ => Err(self.error("expected a mapping; write indented `key: value` lines")),
        }
    }

    /// Returns the entries of the mapping `key`, which may be absent.
    pub(super) fn entries_of(&self, key: &str) -> Result<&[Self], String> {
        self.get(key).map_or(Ok(&[]), Self::entries)
    }

    /// Returns the items of a list. Any other value counts as a list of one item.
    pub(super) fn items(&self) -> &[Self] {
        match &self.value {
            Value::List(items) => items,
            Value::Null | Value::Reset => &[],
            _ => std::slice::from_ref(self),
        }
    }

    /// Returns the items of the list `key`, which may be absent.
    pub(super) fn items_of(&self, key: &str) -> &[Self] {
        self.get(key).map_or(&[], Self::items)
    }

    pub(super) fn text(&self) -> Result<&str, String> {
        match &self.value {
            Value::Plain(text) | Value::Text(text) => Ok(text),
            _ => Err(self.error("expected a string; put the value in quotes")),
        }
    }

    /// Returns the string `key`, unless it is absent or empty.
    pub(super) fn text_of(&self, key: &str) -> Result<Option<&str>, String> {
        Ok(self.get(key).map(Self::text).transpose()?.filter(|text| !text.is_empty()))
    }

    /// Returns the Boolean `key`, unless it is absent.
    pub(super) fn flag_of(&self, key: &str) -> Result<Option<bool>, String> {
        let Some(node) = self.get(key) else { return Ok(None) };
        match node.text().unwrap_or_default().to_ascii_lowercase().as_str() {
            "true" | "yes" | "y" | "on" => Ok(Some(true)),
            "false" | "no" | "n" | "off" => Ok(Some(false)),
            _ => Err(node.error("expected `true` or `false`")),
        }
    }

    /// Resolves `path`, a path on this machine that was written in this node.
    pub(super) fn resolve(&self, path: &str) -> Result<PathBuf, String> {
        let Ok(rest) = Path::new(path).strip_prefix("~") else {
            return Ok(normalize(&self.origin.directory.join(path)));
        };
        let home = self.origin.home.as_ref();
        let home = home.ok_or_else(|| self.error("cannot expand `~`; set HOME"))?;
        Ok(normalize(&self.origin.directory.join(home).join(rest)))
    }

    pub(super) fn path(&self) -> Result<PathBuf, String> {
        self.resolve(self.text()?)
    }

    /// Returns the approximate memory use in bytes, and the depth of nesting.
    pub(super) fn measure(&self) -> (usize, usize) {
        let own = size_of::<Self>() + self.key.len();
        match &self.value {
            Value::Null | Value::Reset => (own, 0),
            Value::Plain(text) | Value::Text(text) => (own + text.len(), 0),
            Value::List(nodes) | Value::Map(nodes) => (nodes.iter().map(Self::measure))
                .fold((own, 1), |sum, (bytes, depth)| (sum.0 + bytes, sum.1.max(depth + 1))),
        }
    }
}

/// Returns the documents in `text` that are not empty.
pub(super) fn parse(
    text: &str,
    origin: Origin,
    reading: &mut Reading,
) -> Result<Vec<Node>, String> {
    let origin = Rc::new(origin);
    let last = Node { origin, line: 1, key: "".into(), value: Value::Null, replaces: false };
    let mut parser = Parser::new();
    // The parser panics if a block scalar ends the input without a line break.
    let is_unterminated = !text.ends_with('\n');
    let input = if is_unterminated { format!("{text}\n") } else { text.to_owned() };
    let has_last_line = text.rsplit('\n').next().is_some_and(|line| !line.trim().is_empty());
    let added_break = has_last_line.then_some(text.len() as u64);
    parser.set_input(input.as_bytes());
    let mut builder = Builder { parser, text, added_break, last, anchors: HashMap::new(), reading };
    let mut documents = Vec::new();
    loop {
        match builder.next()? {
            Event::StreamEnd => return Ok(documents),
            Event::DocumentStart { .. } => {
                documents.extend(builder.node(&"".into(), 0)?.filter(|node| !node.is_null()));
            }
            _ => {}
        }
    }
}

struct Builder<'a> {
    parser: Parser<&'a [u8]>,
    text: &'a str,
    /// The offset of a line break that was appended to the last line.
    added_break: Option<u64>,
    /// An empty node at the place of the last event.
    last: Node,
    anchors: HashMap<String, Node>,
    reading: &'a mut Reading,
}

impl Builder<'_> {
    fn next(&mut self) -> Result<Event, String> {
        // The parser also panics on a tag that is followed by a comma, as in `[!a, b]`.
        let result = catch_unwind(AssertUnwindSafe(|| self.parser.parse())).map_err(|_| {
            self.last.error("invalid YAML; put values that start with `!` in quotes")
        })?;
        let error = match result {
            Ok(mut event) => {
                if let Event::Scalar { value, .. } = &mut event.data
                    && self.added_break.is_some_and(|offset| event.end_mark.index > offset)
                    && value.ends_with('\n')
                {
                    value.pop();
                }
                self.last.line = event.start_mark.line + 1;
                return Ok(event.data);
            }
            Err(error) => error,
        };
        self.last.line = error.problem_mark().map_or(self.last.line, |mark| mark.line + 1);
        let context = (error.context().zip(error.context_mark()))
            .map(|(context, mark)| format!(" {context} from line {}", mark.line + 1));
        // The parser notices a no-break space only on the next line.
        let skipped = (self.last.line as usize).saturating_sub(2);
        let remedy = self.text.lines().skip(skipped).take(2).find_map(|line| match line {
            _ if line.contains('\u{a0}') => Some("replace the no-break spaces with spaces"),
            _ if line.trim_start_matches(' ').starts_with('\t') => {
                Some("indent with spaces, not tabs")
            }
            _ if line.starts_with("```") => Some("remove the Markdown fence"),
            _ => None,
        });
        let remedy = remedy.unwrap_or("check the indentation and the quotes");
        Err(self.last.error(format!(
            "invalid YAML: {}{}; {remedy}",
            error.problem(),
            context.unwrap_or_default()
        )))
    }

    /// Reads one node. Returns `None` at the end of the enclosing collection.
    fn node(&mut self, key: &Rc<str>, depth: usize) -> Result<Option<Node>, String> {
        let event = self.next()?;
        let mut node = Node { key: key.clone(), ..self.last.clone() };
        let check_depth = |node: &Node, depth| match depth > MAX_NESTING {
            true => Err(node.error(format!("nested more than {MAX_NESTING} deep; flatten it"))),
            false => Ok(()),
        };
        check_depth(&node, depth)?;
        let (anchor, tag) = match event {
            Event::Alias { anchor } => {
                let Some(target) = self.anchors.get(&anchor) else {
                    return Err(
                        node.error(format!("`*{anchor}` is unknown; define `&{anchor}` above"))
                    );
                };
                let (bytes, nesting) = target.measure();
                check_depth(&node, depth + nesting)?;
                self.reading.charge(bytes).map_err(|error| node.error(error))?;
                (node.value, node.replaces) = (target.value.clone(), target.replaces);
                (None, None)
            }
            Event::Scalar { value: text, style, anchor, tag, .. } => {
                let is_string = tag.as_ref().is_some_and(|tag| tag.ends_with(":str"));
                node.value = match &*text {
                    _ if text.contains('\0') => return Err(node.error("remove the NUL character")),
                    _ if style != ScalarStyle::Plain || is_string => Value::Text(text),
                    "" | "~" | "null" | "Null" | "NULL" => Value::Null,
                    _ => Value::Plain(text),
                };
                (anchor, tag)
            }
            Event::SequenceStart { anchor, tag, .. } => {
                let items = std::iter::from_fn(|| self.node(key, depth + 1).transpose());
                node.value = Value::List(items.collect::<Result<_, _>>()?);
                (anchor, tag)
            }
            Event::MappingStart { anchor, tag, .. } => {
                node.value = Value::Map(self.entries(depth + 1)?);
                (anchor, tag)
            }
            _ => return Ok(None),
        };
        if let Some(tag) = tag {
            apply_tag(&tag, &mut node)?;
        }
        let bytes = if anchor.is_none() { size_of::<Node>() } else { node.measure().0 };
        self.reading.charge(bytes).map_err(|error| node.error(error))?;
        if let Some(anchor) = anchor {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(Some(node))
    }

    /// Reads a mapping. Its own keys take precedence over merged ones, and earlier merged ones
    /// over later ones.
    fn entries(&mut self, depth: usize) -> Result<Vec<Node>, String> {
        let (mut entries, mut merged, mut keys) = (Vec::new(), Vec::new(), HashSet::new());
        while let Some(name) = self.node(&"".into(), depth)? {
            let key: Rc<str> = name.text()?.into();
            let Some(mut entry) = self.node(&key, depth)? else { break };
            entry.line = name.line;
            if &*key == "<<" {
                for source in entry.items() {
                    merged.extend_from_slice(source.entries()?);
                }
            } else if keys.insert(key) {
                entries.push(entry);
            } else {
                return Err(entry.error("the key appears twice; remove one"));
            }
        }
        entries.extend(merged.into_iter().filter(|entry| keys.insert(entry.key.clone())));
        Ok(entries)
    }
}

fn apply_tag(tag: &str, node: &mut Node) -> Result<(), String> {
    match tag.trim_start_matches("tag:yaml.org,2002:").trim_start_matches('!') {
        "reset" => (node.value, node.replaces) = (Value::Reset, true),
        "override" => node.replaces = true,
        "str" | "int" | "float" | "bool" | "null" | "seq" | "map" | "merge" => {}
        other => return Err(node.error(format!("unknown tag `!{other}`; put the value in quotes"))),
    }
    Ok(())
}
