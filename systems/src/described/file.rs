//! The file that describes a store, as `docs/your-store.md` explains it.
//!
//! Every error names the file, the line where there is one, and what to write instead.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use rashomon_harness::guarantees::Guarantees;
use rashomon_harness::operation::Operation;
use rashomon_harness::workload;
use reqwest::Method;
use reqwest::header::{HeaderMap, HeaderName};
use serde::{Deserialize, Deserializer, de::Error as _};
use toml::Spanned;

use super::answer::{Condition, Pointer};
use super::custom_faults::CustomFault;
use super::faults::Commands;
use super::leader::Leader;
use super::own::{Declared, Workload};
use super::roles::Role;
use super::settings;
use super::template::{Lists, OfMember, OfNode, OfOperation, Scope, Template};
use crate::monitor::{ExpectedExit, Pattern, Rules};

/// The functions that have tables of their own.
const TABLES: [&str; 8] = ["read", "write", "delete", "cas", "append", "add", "increment", "txn"];
/// The functions of SQL clients.
const SQL_FUNCTIONS: [&str; 9] =
    ["read", "get", "write", "cas", "append", "add", "increment", "txn", "transfer"];

/// What a file says of a store.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    /// Words that were replaced in the text before it was read.
    #[serde(default, rename = "settings")]
    _settings: BTreeMap<String, toml::Value>,
    /// What reports call the store.
    pub(super) name: Option<String>,
    /// The command that starts a node.
    pub(super) start: Option<Template<OfNode>>,
    /// The command that prepares a node's data before its first start.
    pub(super) init: Option<Template<OfNode>>,
    /// Groups of nodes with commands of their own, in the order of their starts.
    #[serde(default)]
    pub(super) roles: Vec<Spanned<Role>>,
    /// The container image that nodes run.
    pub(super) image: Option<String>,
    /// Whether nodes are root inside the sandbox.
    pub(super) run_as_root: Option<bool>,
    /// Whether nodes have host names that resolve.
    #[serde(default)]
    pub(super) host_names: bool,
    /// What is done after each restart of a node.
    #[serde(default)]
    pub(super) after_restart: Vec<Step>,
    /// The URL of a node, if clients speak SQL.
    pub(super) sql: Option<Template<OfMember>>,
    pub(super) isolation: Option<Isolation>,
    /// How long a client waits for one operation.
    pub(super) operation_timeout_ms: Option<u64>,
    #[serde(default)]
    pub(super) operations: BTreeMap<String, Spanned<Declared>>,
    #[serde(default)]
    pub(super) workloads: BTreeMap<String, Spanned<Workload>>,
    #[serde(default)]
    pub(super) custom_faults: BTreeMap<String, CustomFault>,
    /// Whether started nodes are unable to write outside the run.
    #[serde(default)]
    pub(super) confine: bool,
    /// Directories of which each confined node has its own, empty at first.
    #[serde(default)]
    pub(super) private_directories: Vec<PathBuf>,
    /// Nodes that run already.
    #[serde(default)]
    pub(super) nodes: Vec<Address>,
    /// What can be done to them.
    #[serde(default)]
    pub(super) faults: Commands,
    /// The port at which a node serves clients, if it is started.
    #[serde(default = "port")]
    pub(super) port: u16,
    /// How one node is written in `{nodes}` and `{peers}`.
    #[serde(default = "member")]
    pub(super) member: Template<OfMember>,
    /// What stands between two of them.
    #[serde(default = "separator")]
    separator: String,
    /// The client program, if clients do not use the requests below.
    pub(super) client: Option<Template<OfNode>>,
    /// By what the store is judged.
    #[serde(default = "Guarantees::linearizable")]
    pub(super) guarantees: Guarantees,
    /// A request that a node answers once it is ready.
    pub(super) ready: Option<RequestLine<OfMember>>,
    /// What is done once all nodes are ready.
    #[serde(default)]
    pub(super) setup: Vec<Step>,
    /// How the members and the leader change.
    #[serde(default)]
    pub(super) members: Changes,
    /// Administrative actions, by name.
    #[serde(default)]
    pub(super) admin: BTreeMap<String, Vec<Step>>,
    /// How long a leader must be gone until it is certainly replaced.
    #[serde(default = "election_time_ms")]
    pub(super) election_time_ms: u32,
    /// Headers of every request.
    #[serde(default)]
    pub(super) headers: BTreeMap<String, String>,
    /// Whether a write that is sent again with the same `{id}` takes effect once.
    #[serde(default)]
    pub(super) retries_safe: bool,
    /// Answers to any operation by which it certainly did not happen, and never will.
    #[serde(default)]
    pub(super) fail: Vec<Condition>,
    /// Answers by which it did not happen at this node, and another one is to be asked.
    #[serde(default)]
    pub(super) elsewhere: Vec<Condition>,
    /// Log lines that are findings.
    #[serde(default)]
    pub(super) log_patterns: Vec<Pattern>,
    /// Exits that are not findings.
    #[serde(default)]
    pub(super) expected_exits: Vec<ExpectedExit>,
    /// How a node is asked whether it leads.
    pub(super) leader: Option<Leader>,
    read: Option<Request>,
    write: Option<Request>,
    delete: Option<Request>,
    cas: Option<Request>,
    append: Option<Request>,
    add: Option<Request>,
    increment: Option<Request>,
    txn: Option<Request>,
}

/// The request for an operation, and what its answers mean.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Request {
    pub(super) request: RequestLine<OfOperation>,
    pub(super) body: Option<Template<OfOperation>>,
    #[serde(default)]
    pub(super) headers: Headers,
    /// Where the value stands in the answer.
    #[serde(default)]
    pub(super) value: Pointer,
    /// Where the version stands.
    pub(super) version: Option<Pointer>,
    /// Answers by which there is no value.
    #[serde(default)]
    pub(super) nil: Vec<Condition>,
    /// Answers by which it happened; if there are none, every status 2xx.
    #[serde(default)]
    pub(super) ok: Vec<Condition>,
    #[serde(default)]
    pub(super) fail: Vec<Condition>,
    #[serde(default)]
    pub(super) elsewhere: Vec<Condition>,
}

impl Request {
    /// Whether a name is in it.
    pub(super) fn has(&self, name: &str) -> bool {
        let is_in = |text: &Template<OfOperation>| text.has(name);
        is_in(&self.request.target)
            || self.body.as_ref().is_some_and(is_in)
            || self.headers.0.iter().any(|(_, it)| is_in(it))
    }
}

/// The headers of one operation's request.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "BTreeMap<String, Template<OfOperation>>")]
pub(super) struct Headers(Vec<(HeaderName, Template<OfOperation>)>);

impl TryFrom<BTreeMap<String, Template<OfOperation>>> for Headers {
    type Error = String;

    fn try_from(headers: BTreeMap<String, Template<OfOperation>>) -> Result<Self, String> {
        let header = |(name, value): (String, _)| {
            Ok((name.parse().map_err(|_| format!("{name:?} is no name of a header"))?, value))
        };
        headers.into_iter().map(header).collect::<Result<_, _>>().map(Headers)
    }
}

impl Headers {
    pub(super) fn fill(&self, value: impl Fn(&str) -> String) -> Result<HeaderMap, String> {
        let header = |(name, template): &(HeaderName, Template<OfOperation>)| {
            let text = template.fill(&value);
            Ok((
                name.clone(),
                text.parse().map_err(|_| format!("{text:?} cannot be sent in a header"))?,
            ))
        };
        self.0.iter().map(header).collect()
    }
}

/// The isolation level that SQL clients ask for.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Isolation {
    ReadUncommitted,
    ReadCommitted,
    RepeatableRead,
    #[default]
    Serializable,
}

impl Isolation {
    pub(super) fn sql(self) -> &'static str {
        ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"][self as usize]
    }
}

/// How members come and go, and leadership is handed over: requests to the leader, or to a member, and commands.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Changes {
    #[serde(default)]
    pub(super) add: Vec<Step>,
    #[serde(default)]
    pub(super) remove: Vec<Step>,
    #[serde(default)]
    pub(super) lead: Vec<Step>,
}

impl Changes {
    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        [&self.add, &self.remove, &self.lead].into_iter().flatten()
    }
}

/// A step after the start, of a change of members or of an administrative action: a request, a command or an SQL
/// statement.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Step {
    pub(super) request: Option<RequestLine<OfNode>>,
    pub(super) body: Option<Template<OfNode>>,
    pub(super) run: Option<Template<OfNode>>,
    pub(super) sql: Option<Template<OfNode>>,
    /// Answers by which it is done; if there are none, every status 2xx.
    #[serde(default)]
    pub(super) ok: Vec<Condition>,
    /// For which nodes it is done, each with its names.
    #[serde(default, rename = "for")]
    pub(super) whom: Whom,
    /// Whether the request is sent to `n1`, and not to the node that it is for.
    #[serde(default)]
    pub(super) at_first: bool,
}

/// Some of the nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Whom {
    /// `n1`.
    #[default]
    First,
    /// All but `n1`.
    Others,
    /// All.
    All,
}

/// The beginning of a request: `GET /kv/{key}`.
#[derive(Clone, Debug)]
pub(super) struct RequestLine<S> {
    pub(super) method: Method,
    pub(super) target: Template<S>,
}

impl<'de, S: Scope> Deserialize<'de> for RequestLine<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let wrong =
            || D::Error::custom(format!("{text:?} is no request: write it as in `GET /kv`"));
        let (method, target) = text.split_once(' ').ok_or_else(wrong)?;
        let is_target = target.starts_with('/') || target.starts_with("http://");
        if !is_target || !method.chars().all(|c| c.is_ascii_uppercase()) {
            return Err(wrong());
        }
        let method = method.parse().map_err(|_| wrong())?;
        Ok(RequestLine { method, target: Template::parse(target).map_err(D::Error::custom)? })
    }
}

/// Where a node is that runs already.
#[derive(Clone, Copy, Debug)]
pub(super) struct Address(pub(super) SocketAddr);

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let found = text.to_socket_addrs().map_err(|error| {
            D::Error::custom(format!("{text:?} is no address: {error}; write 127.0.0.1:7001"))
        })?;
        // What listens at `localhost` often does so for IPv4 alone.
        let found = found.min_by_key(SocketAddr::is_ipv6);
        found.map(Address).ok_or_else(|| D::Error::custom(format!("{text:?} has no address")))
    }
}

fn port() -> u16 {
    8080
}

fn election_time_ms() -> u32 {
    3_000
}

/// Whether `name` can be that of an action, a role, a workload or a fault.
pub(super) fn is_name(name: &str) -> bool {
    name.starts_with(|it: char| it.is_ascii_lowercase())
        && name.chars().all(|it| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-')
}

fn member() -> Template<OfMember> {
    Template::parse("{address}").expect("the name is known")
}

fn separator() -> String {
    ",".into()
}

impl File {
    /// Reads a file, with these settings in place of its own.
    ///
    /// # Errors
    /// When it cannot be read, or makes no sense.
    pub(super) fn read(path: &Path, settings: &[(String, String)]) -> Result<Self, String> {
        let name = path.display();
        let text = rashomon_harness::text_file::read(path).map_err(|error| {
            format!("cannot read {name}: {error}; `rashomon init store.toml` writes one")
        })?;
        let file = Self::parse(&text, settings);
        file.map_err(|Fault { line, why }| match line {
            Some(line) => format!("{name}, line {line}: {why}"),
            None => format!("{name}: {why}"),
        })
    }

    pub(super) fn parse(text: &str, settings: &[(String, String)]) -> Result<Self, Fault> {
        let (text, client) = settings::apply(text, settings)?;
        let mut file: File = toml::from_str(&text).map_err(|error| Fault::of(&error, &text))?;
        if let Some(client) = client {
            let client = Template::parse(client).map_err(|why| format!("client: {why}"))?;
            file.client = Some(client);
        }
        file.faults.complete();
        file.check(&text)?;
        file.check_tables(&text)?;
        Ok(file)
    }

    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        let of_roles = self
            .numbered_roles()
            .flat_map(|(role, _)| role.setup.iter().chain(role.after_restart.iter().flatten()));
        let own = self.setup.iter().chain(&self.after_restart).chain(self.members.steps());
        own.chain(self.admin.values().flatten()).chain(of_roles)
    }

    /// Whether the run starts the nodes.
    pub(super) fn starts_nodes(&self) -> bool {
        self.start.is_some() || !self.roles.is_empty()
    }

    /// Returns the functions that it describes, in `[operations]` or in a table of their own.
    pub(super) fn declared(&self) -> impl Iterator<Item = &str> {
        let tables = TABLES.into_iter().filter(|f| self.table_for(f).is_some());
        self.operations.keys().map(String::as_str).chain(tables.map(|f| f as &str))
    }

    /// Whether the function `f` leaves the store unchanged.
    pub(super) fn is_read(&self, f: &str) -> bool {
        self.operations
            .get(f)
            .and_then(|it| it.get_ref().read)
            .unwrap_or(matches!(f, "read" | "get"))
    }

    /// Whether writes have a request, and deletions have none.
    pub(super) fn deletes_by_writing(&self) -> bool {
        self.write.is_some() && self.delete.is_none()
    }

    /// The requests that change something.
    pub(super) fn writes(&self) -> impl Iterator<Item = &Request> {
        let Self { write, delete, cas, append, add, increment, txn, .. } = self;
        let own = self
            .operations
            .iter()
            .filter(|(f, _)| !self.is_read(f))
            .flat_map(|(_, it)| &it.get_ref().request);
        [write, delete, cas, append, add, increment, txn].into_iter().flatten().chain(own)
    }

    /// Returns the commands that start nodes and clients, and those of steps.
    pub(super) fn commands(&self) -> impl Iterator<Item = &Template<OfNode>> {
        let of_roles =
            self.numbered_roles().flat_map(|(role, _)| role.init.iter().chain([&role.start]));
        let faults = self.custom_faults.values().flat_map(|it| [&it.inject, &it.heal]);
        let own = self.init.iter().chain(&self.start).chain(of_roles).chain(&self.client);
        own.chain(self.steps().flat_map(|step| &step.run)).chain(faults)
    }

    /// Returns the text of every command, with those of workloads, models and `[leader]`.
    pub(super) fn command_texts(&self) -> Vec<String> {
        let leader = self.leader.iter().flat_map(|it| &it.run).map(Template::text);
        let programs = self.workloads.values().flat_map(|it| it.get_ref().commands()).cloned();
        self.commands().map(Template::text).chain(leader).chain(programs).collect()
    }

    /// Returns the rules by which the nodes are monitored.
    pub(super) fn rules(&self) -> Rules {
        Rules {
            log_patterns: self.log_patterns.clone(),
            expected_exits: self.expected_exits.clone(),
            may_detach: true,
        }
    }

    pub(super) fn lists(&self) -> Lists {
        let role = |(role, nodes): (&Role, _)| {
            (role.name.clone(), nodes, role.member.as_ref().unwrap_or(&self.member).clone())
        };
        let roles = self.numbered_roles().map(role).collect();
        Lists { member: self.member.clone(), separator: self.separator.clone(), roles }
    }

    /// The request that reads.
    pub(super) fn reads(&self) -> Option<&Request> {
        self.read.as_ref()
    }

    /// The request for an operation, if the file has one.
    pub(super) fn request(&self, operation: &Operation) -> Option<&Request> {
        match &*operation.f {
            "write" if operation.value.is_nil() && self.delete.is_some() => self.delete.as_ref(),
            f => self.request_for(f),
        }
    }

    fn request_for(&self, f: &str) -> Option<&Request> {
        match self.operations.get(f) {
            Some(declared) => declared.get_ref().request.as_ref(),
            None => self.table_for(if f == "get" { "read" } else { f }),
        }
    }

    /// Returns the request in the table that is named after the function `f`.
    pub(super) fn table_for(&self, f: &str) -> Option<&Request> {
        let request = match f {
            "read" => &self.read,
            "delete" => &self.delete,
            "write" => &self.write,
            "cas" => &self.cas,
            "append" => &self.append,
            "add" => &self.add,
            "increment" => &self.increment,
            "txn" => &self.txn,
            _ => &None,
        };
        request.as_ref()
    }

    /// Returns the functions that clients can perform. A client program is given all, unless `[operations]` lists
    /// them, and rejects those that it does not know. So does a store without compare-and-set.
    pub(super) fn functions(&self) -> Vec<&str> {
        let known = workload::ALL.iter().flat_map(|workload| workload.functions).copied();
        let is_open = self.client.is_some() && self.operations.is_empty();
        let can = |f: &&str| {
            // An operation does not tell a client program that it is to take a lock, or to keep a watch open.
            is_open && ![workload::LOCKS, workload::LONG_WATCHES].contains(f)
                || self.sql.is_some() && self.client.is_none() && SQL_FUNCTIONS.contains(f)
                || self.request_for(f).is_some()
                || *f == "cas" && self.declared().any(|it| it == "write")
        };
        let mut functions: Vec<&str> = self.declared().collect();
        functions.extend(known.filter(can));
        functions.sort_unstable();
        functions.dedup();
        functions
    }
}

/// What is wrong with a file, and where.
#[derive(Debug)]
pub(super) struct Fault {
    line: Option<usize>,
    why: String,
}

impl From<String> for Fault {
    fn from(why: String) -> Self {
        Fault { line: None, why }
    }
}

impl Fault {
    /// Returns the fault `why` at the byte `offset` of `text`.
    pub(super) fn at(offset: usize, text: &str, why: String) -> Self {
        let line = text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1;
        Fault { line: Some(line), why }
    }

    pub(super) fn of(error: &toml::de::Error, text: &str) -> Self {
        let mut why = error.message().replace('\n', ", ");
        let key = why.strip_prefix("unknown field `").and_then(|rest| rest.split('`').next());
        let is_top_level = |key: &str| {
            let error = toml::from_str::<File>(&format!("{key} = 0")).err();
            error.is_none_or(|error| !error.message().starts_with("unknown field"))
        };
        let is_table =
            |key: &str| text.lines().any(|line| line.trim_start().starts_with(&format!("[{key}]")));
        let advice = match key {
            Some(key) if is_top_level(key) => "; move it above the first `[table]`".to_owned(),
            Some(key) if is_table(key) => {
                format!("; an operation of your own is declared as `[operations.{key}]`")
            }
            _ => String::new(),
        };
        why += &advice;
        match error.span() {
            Some(span) => Fault::at(span.start, text, why),
            None => why.into(),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A file with this text, as if it had been read.
    pub(in super::super) fn file(text: &str) -> File {
        File::parse(text, &[]).unwrap_or_else(|fault| panic!("{text}: {fault:?}"))
    }

    const STORE: &str = r#"
start = "./store {address}"
[settings]
stale = false
[read]
request = "GET /{key}?stale={stale}"
[write]
request = "PUT /{key}"
"#;

    #[test]
    fn a_store_can_what_its_file_says() {
        let store = file(STORE);
        assert_eq!(store.functions(), ["cas", "get", "read", "write"]);
        assert_eq!(store.port, 8080);
        assert!(store.guarantees.linearizable);
        let program = file("nodes = [\"localhost:7001\"]\nclient = \"./client {address}\"");
        assert!(program.functions().len() > 5, "{:?}", program.functions());
        assert!(program.nodes[0].0.ip().is_loopback());
    }

    #[test]
    fn settings_replace_words() {
        let parse = |name: &str, value: &str| File::parse(STORE, &[(name.into(), value.into())]);
        let target =
            |file: &File| file.reads().expect("it reads").request.target.fill(|_| "x".into());
        assert_eq!(target(&file(STORE)), "/x?stale=false");
        assert_eq!(target(&parse("stale", "true").expect("a setting")), "/x?stale=true");
        assert!(parse("client", "./client.py {address}").expect("always").client.is_some());
        let fault = parse("stael", "true").unwrap_err();
        assert_eq!(fault.why, "there is no setting \"stael\"; known: stale, client");
    }

    #[test]
    fn errors_name_the_line_and_what_to_write() {
        let read = "[read]\nrequest = \"GET /{key}\"\n";
        for (text, line, words) in [
            ("start = 5", Some(1), "string"),
            ("\nstrat = \"./store\"", Some(2), "unknown field `strat`, expected one of"),
            ("port = 80\nstart = \"./store {adress}\"", Some(2), "{address}"),
            ("nodes = [\"127.0.0.1\"]", Some(1), "write 127.0.0.1:7001"),
            ("start = \"./store\"\n[read]\nrequest = \"/{key}\"", Some(3), "`GET /kv`"),
            ("start = \"./store\"\nfail = [\"never\"]", Some(2), "write a status as in `409`"),
            ("guarantees = \"speed\"", Some(1), "there are linearizable"),
            ("port = ", Some(1), ""),
            ("log_patterns = ['(']", Some(1), "is not a regular expression: unclosed group"),
            ("log_patterns = ['panic|']", Some(1), "matches an empty line"),
            ("expected_exits = [{ signal = 'ABORT' }]", Some(1), "SIGABRT"),
            ("expected_exits = [{ during = 'rain' }]", Some(1), "`full-disk`"),
            (&format!("start = 'x'\nexpected_exits = [{{}}]\n{read}"), None, "needs `status`"),
            (&format!("nodes = ['[::1]:1']\nlog_patterns = ['x']\n{read}"), None, "started by"),
            (
                &format!("nodes = [\"[::1]:1\"]\n{read}[faults]\nkill = \"x\""),
                None,
                "needs `start`",
            ),
            (&format!("start = \"x\"\n{read}[faults]\nlogs = \"x\""), None, "run already"),
            (
                &format!("nodes = [\"[::1]:1\"]\n{read}[faults]\ncut = \"{{to}}\""),
                Some(5),
                "{from}",
            ),
            ("start = 'x'\n[admin]\n'a b' = [{ run = 'x' }]", None, "lower-case letters"),
            ("start = 'x'\n[admin]\na = [{ run = 'x', for = 'all' }]", None, "remove `for`"),
            ("start = 'x'\n[admin]\na = [{}]", None, "`request` or a"),
            (read, None, "say how a node is started"),
            (&format!("start = \"./store\"\nnodes = [\"[::1]:1\"]\n{read}"), None, "exclude"),
            (&format!("start = \"./store\"\nsetup = [{{}}]\n{read}"), None, "`request` or a"),
            (
                &format!("start = \"x\"\nretries_safe = true\n{read}[add]\nrequest = \"PUT /\""),
                None,
                "{id}",
            ),
            (
                &format!("start = \"x\"\n{read}[cas]\nrequest = \"PUT /{{key}}?cas={{version}}\""),
                None,
                "version = \"/version\"",
            ),
        ] {
            let fault = File::parse(text, &[]).expect_err(text);
            assert_eq!(fault.line, line, "{text}\n{fault:?}");
            assert!(fault.why.contains(words), "{text}\n{fault:?}");
        }
    }
}
