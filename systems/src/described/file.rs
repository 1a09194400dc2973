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
use serde::{Deserialize, Deserializer, de::Error as _};

use super::answer::{Condition, Pointer};
use super::faults::Commands;
use super::settings;
use super::template::{Lists, OfMember, OfNode, OfOperation, Scope, Template};
use crate::monitor::{ExpectedExit, Pattern, Rules};

/// What a file says of a store.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    /// Words that were replaced in the text before it was read.
    #[serde(default, rename = "settings")]
    _settings: BTreeMap<String, toml::Value>,
    /// The command that starts a node.
    pub(super) start: Option<Template<OfNode>>,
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
    member: Template<OfMember>,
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
    log_patterns: Vec<Pattern>,
    /// Exits that are not findings.
    #[serde(default)]
    expected_exits: Vec<ExpectedExit>,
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
        is_in(&self.request.target) || self.body.as_ref().is_some_and(is_in)
    }
}

/// How a node is asked whether it leads.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Leader {
    pub(super) request: RequestLine<OfMember>,
    pub(super) body: Option<Template<OfMember>>,
    /// What the node that leads answers.
    pub(super) is: Condition,
    /// Where the term stands.
    pub(super) term: Option<Pointer>,
    /// Where it stands how far the node has come.
    pub(super) index: Option<Pointer>,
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
    fn steps(&self) -> impl Iterator<Item = &Step> {
        [&self.add, &self.remove, &self.lead].into_iter().flatten()
    }
}

/// A step after the start, of a change of members or of an administrative action: a request or a command.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Step {
    pub(super) request: Option<RequestLine<OfNode>>,
    pub(super) body: Option<Template<OfNode>>,
    pub(super) run: Option<Template<OfNode>>,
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

fn can_be_private(path: &Path) -> bool {
    path.file_name().is_some() && !path.starts_with("~") && !path.to_string_lossy().contains('{')
}

fn port() -> u16 {
    8080
}

fn election_time_ms() -> u32 {
    3_000
}

fn is_action_name(name: &str) -> bool {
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

    fn parse(text: &str, settings: &[(String, String)]) -> Result<Self, Fault> {
        let (text, client) = settings::apply(text, settings)?;
        let mut file: File = toml::from_str(&text).map_err(|error| Fault::of(&error, &text))?;
        if let Some(client) = client {
            let client = Template::parse(client).map_err(|why| format!("client: {why}"))?;
            file.client = Some(client);
        }
        file.faults.complete();
        file.check()?;
        Ok(file)
    }

    fn check(&self) -> Result<(), Fault> {
        let why = match (&self.start, self.nodes.is_empty()) {
            (None, true) => {
                "say how a node is started, as in `start = \"./store {address} {peers}\"`, or name nodes \
                 that run already, as in `nodes = [\"127.0.0.1:7001\"]`"
            }
            (Some(_), false) => "`start` and `nodes` exclude each other: leave one out",
            (Some(_), true) if self.faults != Commands::default() => {
                "`[faults]` is for nodes that run already: those that are started need no commands"
            }
            _ if !self.confine && !self.private_directories.is_empty() => {
                "`private_directories` needs `confine = true`"
            }
            _ if self.private_directories.iter().any(|path| !can_be_private(path)) => {
                "`private_directories` takes plain paths such as \"/var/lib/store\" or \"logs\", without `~` or \
                 names in braces. It cannot hide `/` or the store file's directory, where nodes can already \
                 create files"
            }
            (None, _) if self.confine => {
                "`confine` is for nodes that are started by `start`: remove it for nodes that run already"
            }
            _ if let Some(why) = self.faults.missing() => why,
            _ if self.steps().any(|step| step.request.is_some() == step.run.is_some()) => {
                "a step of `setup`, `[admin]` or `[members]` has either a `request` or a command to `run`"
            }
            _ if self
                .admin
                .iter()
                .any(|(name, steps)| !is_action_name(name) || steps.is_empty()) =>
            {
                "each action of `[admin]` needs a name of lower-case letters, digits and hyphens, and a step, as \
                 in `compact = [{ request = \"POST /compact\" }]`"
            }
            _ if self.admin.values().flatten().any(|step| step.whom != Whom::First) => {
                "a step of `[admin]` is for the node that the schedule names: remove `for`"
            }
            (None, _) if self.members.steps().next().is_some() => {
                "`[members]` is for nodes that are started by `start`"
            }
            _ if self.members.add.is_empty() != self.members.remove.is_empty() => {
                "`[members]` needs both `add` and `remove`, or neither"
            }
            _ if !self.expected_exits.iter().all(ExpectedExit::is_meaningful) => {
                "each of `expected_exits` needs `status`, `signal`, `during` or `log`, and cannot have \
                 both `status` and `signal`"
            }
            (None, _) if !self.log_patterns.is_empty() => {
                "`log_patterns` is for nodes that are started by `start`"
            }
            (None, _) if self.expected_exits.iter().any(ExpectedExit::needs_process) => {
                "for nodes that run already, `expected_exits` can only have `during`"
            }
            _ if self.lacks_version() => {
                "`{version}` is what a read returns: say in `[read]` where it stands, as in \
                 `version = \"/version\"`"
            }
            _ if self.repeats_blindly() => {
                "with `retries_safe` a store must know a write again that is sent twice: put `{id}` into \
                 every request that writes"
            }
            _ => return Ok(()),
        };
        Err(why.to_owned().into())
    }

    fn steps(&self) -> impl Iterator<Item = &Step> {
        self.setup.iter().chain(self.members.steps()).chain(self.admin.values().flatten())
    }

    fn lacks_version(&self) -> bool {
        let reads_it = self.read.as_ref().is_some_and(|read| read.version.is_some());
        !reads_it && self.writes().any(|request| request.has("version"))
    }

    fn repeats_blindly(&self) -> bool {
        self.retries_safe
            && self.client.is_none()
            && !self.writes().all(|request| request.has("id"))
    }

    /// Whether writes have a request, and deletions have none.
    pub(super) fn deletes_by_writing(&self) -> bool {
        self.write.is_some() && self.delete.is_none()
    }

    /// The requests that change something.
    fn writes(&self) -> impl Iterator<Item = &Request> {
        let Self { write, delete, cas, append, add, increment, txn, .. } = self;
        [write, delete, cas, append, add, increment, txn].into_iter().flatten()
    }

    /// Returns the commands that start nodes and clients, and those of steps.
    pub(super) fn commands(&self) -> impl Iterator<Item = &Template<OfNode>> {
        self.start.iter().chain(&self.client).chain(self.steps().flat_map(|step| &step.run))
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
        Lists { member: self.member.clone(), separator: self.separator.clone() }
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
        let request = match f {
            "read" | "get" => &self.read,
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

    /// The functions that clients can perform. A client program is given all; what it does not know, it
    /// refuses. So does a store without compare-and-set.
    pub(super) fn functions(&self) -> Vec<&'static str> {
        let known = workload::ALL.iter().flat_map(|workload| workload.functions).copied();
        let can = |f: &&str| {
            // An operation does not tell a client program that it is to take a lock, or to keep a watch open.
            self.client.is_some() && ![workload::LOCKS, workload::LONG_WATCHES].contains(f)
                || self.request_for(f).is_some()
                || *f == "cas" && self.write.is_some()
        };
        let mut functions: Vec<&str> = known.filter(can).collect();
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
    pub(super) fn of(error: &toml::de::Error, text: &str) -> Self {
        let line = |at: usize| text.as_bytes()[..at].iter().filter(|byte| **byte == b'\n').count();
        let line = error.span().map(|span| line(span.start.min(text.len())) + 1);
        let mut why = error.message().replace('\n', ", ");
        let key = why.strip_prefix("unknown field `").and_then(|rest| rest.split('`').next());
        let is_top_level = |key: &str| {
            let error = toml::from_str::<File>(&format!("{key} = 0")).err();
            error.is_none_or(|error| !error.message().starts_with("unknown field"))
        };
        if key.is_some_and(is_top_level) {
            why += "; move it above the first `[table]`";
        }
        Fault { line, why }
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
