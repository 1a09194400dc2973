//! Checks each claim of an explanation against the history, without the code that wrote it.
//!
//! A sentence of an unknown form is an error, so a new sentence needs a rule here.

use rashomon_checker::history::Value;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_checker::internal::verdict::counterexample::OperationLine;
use rashomon_harness::internal::events::fault_log::{FaultSpan, LeaderChange};
use rashomon_harness::internal::judge::cause::Case;
use rashomon_harness::internal::results::cause::Cause;
use rashomon_nemesis::{Action, NodeFault};

/// The words with which a clause about a node can begin.
const VERBS: [&str; 7] = ["was ", "had ", "went ", "restarted ", "could ", "received ", "lost "];

/// Returns the parts of `text` that match each `{}` in `form`.
fn captures<'t>(form: &str, text: &'t str) -> Option<Vec<&'t str>> {
    let Some((literal, form)) = form.split_once("{}") else { return (form == text).then(Vec::new) };
    let text = text.strip_prefix(literal)?;
    let mut ends = (0..=text.len()).filter(|end| text.is_char_boundary(*end));
    ends.find_map(|end| Some([vec![&text[..end]], captures(form, &text[end..])?].concat()))
}

/// Splits `a, b and c` into its clauses, but not a list of nodes inside one.
fn clauses(text: &str) -> Vec<String> {
    let mut text = text.to_owned();
    for (separator, verb) in [", ", " and "].into_iter().flat_map(|it| VERBS.map(|verb| (it, verb)))
    {
        text = text.replace(&format!("{separator}{verb}"), &format!("\n{verb}"));
    }
    text.lines().map(str::to_owned).collect()
}

fn node_names(text: &str) -> Vec<&str> {
    let is_node = |word: &&str| word.strip_prefix('n').is_some_and(|it| it.parse::<u16>().is_ok());
    text.split(|c: char| !c.is_alphanumeric()).filter(is_node).collect()
}

fn is_at(ns: impl Into<Option<u64>>, seconds: &str) -> bool {
    ns.into().is_some_and(|ns| format!("{:.2}", ns as f64 / 1e9) == seconds)
}

fn start(operation: &Operation<'_>) -> u64 {
    operation.call_time().expect("simulated operations have times")
}

fn end(operation: &Operation<'_>) -> u64 {
    operation.return_time().unwrap_or(start(operation))
}

fn overlaps(fault: &FaultSpan, operation: &Operation<'_>) -> bool {
    fault.from_ns <= end(operation) && fault.to_ns.is_none_or(|to| start(operation) <= to)
}

fn is_shutdown(fault: &FaultSpan) -> bool {
    matches!(fault.action(), Some(Action::Shutdown(..)))
}

/// Returns whether `text`, such as ` (term 2)`, gives the term of `leader`, or none if it has none.
fn has_term(leader: &LeaderChange, text: &str) -> bool {
    let term = text.trim_matches(|c: char| !c.is_ascii_digit());
    if leader.term == 0 { text.is_empty() } else { term == leader.term.to_string() }
}

fn contains(whole: &Value, part: &Value) -> bool {
    whole == part
        || whole.as_list().is_some_and(|list| list.iter().any(|it| contains(it, part)))
        || whole.as_text().zip(part.as_text()).is_some_and(|(whole, part)| whole.contains(part))
}

/// Returns the keys and values that `operation` read or, if `is_read` is false, wrote.
fn accesses(operation: &Operation<'_>, is_read: bool) -> Vec<(Option<Value>, Value)> {
    let (input, output) = (operation.input(), operation.output());
    let value = match operation.f() {
        _ if operation.outcome() != Outcome::Ok => return Vec::new(),
        "txn" => {
            let steps = output.as_list().into_iter().flatten().filter_map(Value::as_list);
            let steps = steps.filter(|step| (step[0].as_text() == Some("r")) == is_read);
            return steps.map(|step| (Some(step[1].clone()), step[2].clone())).collect();
        }
        "read" | "get" if is_read => output,
        "send" if !is_read => output,
        "cas" if !is_read => input.as_list().expect("a pair")[1].clone(),
        "write" | "put" | "add" | "append" if !is_read => input,
        _ => return Vec::new(),
    };
    vec![(operation.key(), value)]
}

/// Decides whether a sentence is true, given the parts that match each `{}` in its form.
type Rule = fn(&Audit<'_>, &[&str]) -> bool;

/// The forms of sentence. The first one that matches applies.
const SENTENCES: [(&str, Rule); 21] = [
    ("{} served the request, and no fault affected it then.", |it, c| it.is_unaffected(c[0])),
    ("{} was sent the request, and no fault affected it then.", |it, c| it.is_unaffected(c[0])),
    ("{} served the request: it {}.", |it, c| {
        it.at(c[0]).any(|op| op.outcome() == Outcome::Ok && it.all_hold(c[0], c[1], &op))
    }),
    ("{} was sent the request: it {}.", |it, c| it.at(c[0]).any(|op| it.all_hold(c[0], c[1], &op))),
    ("{} was first seen as the leader{} at {} s.", |it, c| {
        it.leaders().any(|own| own.node == c[0] && has_term(own, c[1]) && is_at(own.time_ns, c[2]))
    }),
    ("{} {}acknowledged `{}` at {} s{}.", |it, c| it.completed(c, Outcome::Ok)),
    ("{} {}returned `{}` at {} s{}.", |it, c| it.completed(c, Outcome::Ok)),
    ("{} was sent {}`{}`, which failed at {} s{}.", |it, c| it.completed(c, Outcome::Fail)),
    ("{} was sent {}`{}`, which is indeterminate{}{}.", |it, c| it.completed(c, Outcome::Info)),
    ("Between the two operations, {} restarted at {} s ({}).", |it, c| it.restarted(c, true)),
    ("Between the two operations, {} were down until {} s ({}).", |it, c| it.restarted(c, true)),
    ("Before that, {} restarted at {} s ({}).", |it, c| it.restarted(c, false)),
    ("Before that, {} were down until {} s ({}).", |it, c| it.restarted(c, false)),
    ("The acknowledged value is lost: {} later read{} did not return it either.", |it, c| {
        it.is_missing(c[0])
    }),
    ("The value is also missing from {} later read{}.", |it, c| it.is_missing(c[0])),
    ("The value still existed: {} returned it at {} s.", |it, c| {
        let mut reads = it.case.history.operations();
        reads.any(|read| {
            let returns = |(_, key, value): &(_, _, Value)| {
                accesses(&read, true).iter().any(|it| it.0 == *key && contains(&it.1, value))
            };
            read.answered_by() == Some(c[0])
                && is_at(end(&read), c[1])
                && it.missed_writes().iter().any(returns)
        })
    }),
    ("{} is behind on {}, and lacks writes from {} s on.", |it, c| {
        !it.missed_writes_at(c).is_empty()
    }),
    ("{} is behind on {}, and lacks writes from {} s on, when it {}.", |it, c| {
        it.missed_writes_at(c).iter().any(|write| it.holds(c[0], c[3], write))
    }),
    ("No fault was active at that time.", |it, _| {
        it.operations
            .iter()
            .any(|op| !it.case.coverage.faults.iter().any(|fault| overlaps(fault, op)))
    }),
    ("A fault was active at that time: {}.", |it, c| {
        let mut faults = it.faults().filter(|fault| fault.sentence == c[0]);
        faults.any(|fault| it.operations.iter().any(|op| overlaps(fault, op)))
    }),
    ("{} {}.", |it, c| it.operations.iter().any(|op| it.holds(c[0], c[1], op))),
];

pub(super) struct Audit<'a> {
    case: &'a Case<'a>,
    /// The operations that the checker gave as proof of a violation.
    operations: Vec<Operation<'a>>,
}

impl<'a> Audit<'a> {
    pub(super) fn new(case: &'a Case<'a>) -> Self {
        let rows = case.guarantees.iter().flat_map(|row| &row.operations).map(|line| line.id);
        let proof = case.counterexample.into_iter().flat_map(|counterexample| {
            let explanation = &counterexample.explanation;
            explanation.proof.iter().map(|it| it.operation).chain([explanation.operation])
        });
        Audit { case, operations: rows.chain(proof).map(|id| case.history.operation(id)).collect() }
    }

    /// Returns the forms of the sentences in `cause`, or the first claim without evidence.
    pub(super) fn check(&self, cause: &Cause) -> Result<Vec<&'static str>, String> {
        let mut forms = Vec::new();
        let mut audit = Audit { case: self.case, operations: self.operations.clone() };
        for statement in &cause.because {
            let text = &statement.text;
            let matching =
                SENTENCES.iter().find_map(|(form, rule)| Some((form, rule, captures(form, text)?)));
            match matching {
                Some((form, rule, parts)) if rule(&audit, &parts) => {
                    forms.push(*form);
                    // The next sentence is about the write that the replica lacks.
                    if form.contains("is behind") {
                        audit.operations.extend(self.missed_writes_at(&parts));
                    }
                }
                _ => return Err(format!("the history does not show: {text}")),
            }
            let roles = ["former leader", "not seen to be the leader", "last known"];
            forms.extend(roles.into_iter().filter(|role| text.contains(role)));
        }
        match cause.look_for.iter().find(|suspect| !self.supports(&suspect.name)) {
            Some(suspect) => Err(format!("nothing in the history suggests {}", suspect.name)),
            None => Ok(forms),
        }
    }

    /// Returns the writes from the time `parts[2]` whose value the last read of its key at the node `parts[0]`
    /// did not return.
    fn missed_writes_at(&self, parts: &[&str]) -> Vec<Operation<'a>> {
        let is_missed = |(key, value): &(Option<Value>, Value)| {
            let reads = self.case.history.operations().filter(|it| it.node() == Some(parts[0]));
            let last =
                reads.flat_map(|read| accesses(&read, true)).filter(|it| it.0 == *key).last();
            last.is_some_and(|(_, found)| {
                !contains(&found, value) || value.is_nil() && !found.is_nil()
            })
        };
        let writes = self.case.history.operations().filter(|it| is_at(start(it), parts[2]));
        writes.filter(|write| accesses(write, false).iter().any(is_missed)).collect()
    }

    /// Returns whether the history has what a kind of bug needs in order to occur.
    fn supports(&self, suspect: &str) -> bool {
        let has =
            |is_it: fn(Action) -> bool| self.faults().filter_map(FaultSpan::action).any(is_it);
        let is_built_in = self.case.system != "store.toml";
        match suspect {
            "follower-read" => self.operations.iter().any(|op| {
                self.leader_for(op)
                    .is_some_and(|it| op.answered_by().is_some_and(|node| node != it.node))
            }),
            "unconfirmed-read" | "election" | "log-repair" | "lease" | "early-confirmation"
                if !is_built_in =>
            {
                self.leaders().count() > 1
            }
            "unconfirmed-read" | "election" | "log-repair" | "lease" => self.leaders().count() > 0,
            "new-leader-read" => self.leaders().count() > 1,
            "proposal" => self.case.system.starts_with("paxos"),
            "tombstones" => {
                self.case.history.operations().any(|op| op.f() == "write" && op.input().is_nil())
            }
            "unsynced" if !is_built_in => self.faults().any(|fault| fault.kind == "power-loss"),
            "unsynced" | "amnesia" => self.faults().any(is_shutdown),
            "membership" => {
                has(|it| matches!(it, Action::Add(_) | Action::Remove(_) | Action::Retire(_)))
            }
            "stamps" => self
                .faults()
                .any(|fault| describes(fault, "had a clock") || fault.kind.contains("clock")),
            "copy-read" | "session" if !is_built_in => {
                let mut nodes = self.operations.iter().filter_map(|op| op.answered_by());
                nodes.next().is_some_and(|first| nodes.any(|node| node != first))
            }
            _ => true,
        }
    }

    fn at(&self, node: &str) -> impl Iterator<Item = Operation<'a>> {
        self.operations.iter().copied().filter(move |op| op.answered_by() == Some(node))
    }

    fn leaders(&self) -> impl DoubleEndedIterator<Item = &'a LeaderChange> {
        self.case.coverage.leaders.iter()
    }

    fn leaders_before(
        &self,
        operation: &Operation<'_>,
    ) -> impl DoubleEndedIterator<Item = &'a LeaderChange> {
        let now =
            if operation.outcome() == Outcome::Ok { end(operation) } else { start(operation) };
        self.leaders().filter(move |leader| leader.time_ns <= now)
    }

    fn leader_for(&self, operation: &Operation<'_>) -> Option<&'a LeaderChange> {
        self.leaders_before(operation).next_back()
    }

    fn faults(&self) -> impl Iterator<Item = &'a FaultSpan> {
        self.case.coverage.faults.iter().filter(|fault| fault.took_effect)
    }

    fn faults_of(&self, node: &str) -> impl Iterator<Item = &'a FaultSpan> {
        self.faults().filter(move |fault| node_names(&fault.done).contains(&node))
    }

    fn is_unaffected(&self, node: &str) -> bool {
        let impairs = |fault: &&FaultSpan| !matches!(&*fault.kind, "add" | "transfer");
        self.at(node)
            .any(|op| !self.faults_of(node).filter(impairs).any(|fault| overlaps(fault, &op)))
    }

    fn all_hold(&self, node: &str, text: &str, operation: &Operation<'_>) -> bool {
        clauses(text).iter().all(|clause| self.holds(node, clause, operation))
    }

    /// Returns whether `clause` is true of `node` at the time of `operation`.
    fn holds(&self, node: &str, clause: &str, operation: &Operation<'_>) -> bool {
        let leader = self.leader_for(operation);
        let own = self.leaders_before(operation).rfind(|leader| leader.node == node);
        let is_current = |c: &[&str]| {
            leader
                .is_some_and(|it| it.node == node && has_term(it, c[0]) && is_at(it.time_ns, c[1]))
        };
        if let Some(c) = captures("had led{} since {} s", clause) {
            let since = leader.map_or(0, |leader| leader.time_ns)..start(operation);
            return is_current(&c)
                && !self.faults_of(node).any(|it| is_shutdown(it) && since.contains(&it.from_ns));
        } else if let Some(c) = captures("was the last known leader ({}from {} s)", clause) {
            return is_current(&c);
        } else if let Some(c) = captures("was {} former leader{}", clause) {
            return own != leader && own.is_some_and(|own| has_term(own, c[1]));
        } else if clause == "was not seen to be the leader" {
            return own.is_none() && leader.is_some();
        }
        let during = clause.strip_suffix(" (during the operation)");
        let is_during =
            |time: u64| during.is_none() || (start(operation)..=end(operation)).contains(&time);
        let clause = during.unwrap_or(clause);
        self.faults_of(node).filter(|fault| fault.from_ns <= end(operation)).any(|fault| {
            let lasts = fault.to_ns.is_none_or(|to| to >= end(operation));
            if let Some(c) = captures("restarted at {} s", clause) {
                is_shutdown(fault) && is_at(fault.to_ns, c[0]) && fault.to_ns.is_some_and(is_during)
            } else if let Some(c) =
                captures("{} from {} s to {} s", clause).and_then(|_| split_time(clause, " from "))
            {
                let (from, to) = c.1.split_once(" s to ").unwrap_or_default();
                describes(fault, c.0) && is_at(fault.from_ns, from) && is_at(fault.to_ns, to)
            } else if let Some((what, from)) = split_time(clause, " since ")
                .or(clause.strip_suffix(" on").and_then(|it| split_time(it, " from ")))
            {
                describes(fault, what) && is_at(fault.from_ns, from) && lasts
            } else if let Some((what, from)) = split_time(clause, " at ") {
                describes(fault, what) && is_at(fault.from_ns, from) && is_during(fault.from_ns)
            } else {
                false
            }
        })
    }

    /// Checks the parts: node, `had `, label, time, and clauses after `; it `.
    fn completed(&self, c: &[&str], outcome: Outcome) -> bool {
        self.at(c[0]).any(|op| {
            OperationLine::of(self.case.history, op.id())
                .label
                .starts_with(c[2].trim_end_matches('…'))
                && op.outcome() == outcome
                && (outcome == Outcome::Info || is_at(end(&op), c[3]))
                && (c[1].is_empty() || self.operations.iter().any(|later| op.ret() < later.ret()))
                && self.all_hold(c[0], c[4].trim_start_matches("; it "), &op)
        })
    }

    /// Checks the parts: nodes, time and manner.
    fn restarted(&self, c: &[&str], is_between: bool) -> bool {
        self.faults().any(|fault| {
            matches!(fault.action(), Some(Action::Shutdown(how, _)) if how.verb() == c[2])
                && node_names(&fault.done) == node_names(c[0])
                && is_at(fault.to_ns, c[1])
                && self.operations.iter().any(|op| fault.to_ns <= Some(start(op)))
                && (!is_between || self.operations.iter().any(|op| Some(end(op)) <= fault.to_ns))
        })
    }

    /// Returns each read of the proof with the key and value of an earlier write that it missed.
    fn missed_writes(&self) -> Vec<(Operation<'a>, Option<Value>, Value)> {
        let mut missed = Vec::new();
        for writer in &self.operations {
            for (key, value) in accesses(writer, false) {
                let misses = |reader: &&Operation<'_>| {
                    writer.ret() < reader.call()
                        && accesses(reader, true)
                            .iter()
                            .any(|it| it.0 == key && !contains(&it.1, &value))
                };
                let readers = self.operations.iter().filter(misses);
                missed.extend(readers.map(|reader| (*reader, key.clone(), value.clone())));
            }
        }
        missed
    }

    /// Returns whether at least `count` reads followed a missed write, and none returned its value.
    fn is_missing(&self, count: &str) -> bool {
        let count: usize = count.replace(',', "").parse().expect("a number");
        self.missed_writes().iter().any(|(reader, key, value)| {
            let later = self.case.history.operations().filter(|op| op.call() > reader.ret());
            let first_read = |op| accesses(&op, true).into_iter().find(|it| it.0 == *key);
            let results: Vec<Value> = later.filter_map(first_read).map(|it| it.1).collect();
            let has_value = |result: &Value| match result.as_list() {
                Some(list) => list.contains(value),
                None => contains(result, value),
            };
            results.len() >= count && !results.iter().any(has_value)
        })
    }
}

/// Splits a clause such as `was paused since 1.00 s` at its last `word`, and drops the unit.
fn split_time<'t>(clause: &'t str, word: &str) -> Option<(&'t str, &'t str)> {
    clause.strip_suffix(" s")?.rsplit_once(word)
}

/// Returns whether `phrase`, such as `was cut off from n1`, fits the kind and the nodes of `fault`.
fn describes(fault: &FaultSpan, phrase: &str) -> bool {
    let words: &[&str] = match fault.action() {
        Some(Action::Link(..)) => {
            &["cut off", "reach", "nothing from", "messages", "links", "connections"]
        }
        Some(Action::Shutdown(..)) => &["down"],
        Some(Action::Node(NodeFault::Pause, _)) => &["paused"],
        Some(Action::Node(NodeFault::SlowCpu(_), _)) => &["CPU"],
        Some(Action::Node(NodeFault::Squeeze, _)) => &["memory"],
        Some(Action::Node(
            NodeFault::Stall(_) | NodeFault::FullDisk | NodeFault::FsyncFailure,
            _,
        )) => &["disk"],
        Some(Action::Node(..)) => &["had a clock"],
        Some(_) => &[],
        None => return phrase == format!("had a fault ({})", fault.kind.replace('-', " ")),
    };
    words.iter().any(|word| phrase.contains(word))
        && node_names(phrase).iter().all(|node| node_names(&fault.done).contains(node))
}
