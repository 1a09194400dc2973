//! Records when commands exchanged data with which nodes, and decides whether that tested the faults.
//!
//! A node is *reached* if the commands exchange data with it, or with a node that does. Data must
//! flow in both directions. The counters are only sampled, so each time is the bound that is less
//! favourable to a VALID verdict.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use rashomon_checker::internal::verdict::finding::{Finding, FindingKind};
use rashomon_nemesis::{Action, Node, Shutdown};

use crate::events::fault_log::FaultSpan;
use crate::events::node_names::NodeNames;
use crate::judge::evidence::injection_end;
use crate::system::command_environment::{CommandEnvironment, Peer};

/// Maximum age of the last sample while commands run. It matters only for long executions.
const MAX_SAMPLE_AGE: Duration = Duration::from_secs(1);
/// Minimum ratio of the time between samples of a running execution to the time that one takes.
const SAMPLE_SPACING: u32 = 100;

/// A sender and a receiver.
type Link = (Peer, Peer);

/// The time between two samples.
#[derive(Clone, Copy, Debug)]
struct Interval {
    from: Instant,
    to: Instant,
}

/// A fault that took effect.
#[derive(Clone, Debug)]
pub(super) struct EffectiveFault {
    pub(super) injected: Instant,
    pub(super) healed: Option<Instant>,
    /// The nodes that it hit, without removed ones, or `None` if it may have hit any.
    nodes: Option<BTreeSet<Node>>,
    /// Whether it changed the nodes' files, after which they may rightly refuse to start.
    is_damage: bool,
    /// Whether it was a kill or a power loss.
    pub(super) is_crash: bool,
}

impl EffectiveFault {
    /// Returns the `faults` that took effect, in a run that began at `origin`.
    pub(super) fn list(faults: &[FaultSpan], origin: Instant) -> Vec<Self> {
        let effective = || faults.iter().filter(|fault| fault.took_effect);
        let mut removed = BTreeSet::new();
        for action in effective().filter_map(FaultSpan::action) {
            if let Action::Remove(nodes) | Action::Retire(nodes) = action {
                removed.extend(nodes);
            }
        }
        let describe = |fault: &FaultSpan| {
            let action = fault.action();
            let is_damage = matches!(action, Some(Action::File(..)));
            let is_crash =
                matches!(action, Some(Action::Shutdown(Shutdown::Kill | Shutdown::PowerLoss, _)));
            let nodes: Option<BTreeSet<Node>> = match action {
                Some(Action::Link(_, grudge)) => {
                    Some(grudge.links().flat_map(|(from, to)| [from, to]).collect())
                }
                Some(
                    Action::Shutdown(_, nodes) | Action::Node(_, nodes) | Action::File(_, nodes),
                ) => Some(nodes),
                _ => fault.traced_node().map(|node| [node].into()),
            };
            EffectiveFault {
                injected: origin + Duration::from_nanos(injection_end(fault)),
                healed: fault.to_ns.map(|time| origin + Duration::from_nanos(time)),
                nodes: nodes.map(|nodes| &nodes - &removed),
                is_damage,
                is_crash,
            }
        };
        effective().map(describe).collect()
    }

    pub(super) fn hit_any(&self, nodes: &BTreeSet<Node>) -> bool {
        self.nodes.as_ref().map_or(!nodes.is_empty(), |hit| !hit.is_disjoint(nodes))
    }
}

/// The reason why the commands have not tested the store.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MissingContact {
    Never,
    /// Packets cannot be counted here, and nothing else shows that a command has used the store.
    Unseen,
    /// The faults hit only these nodes, none of which was ever reached.
    WithFaultedNodes(BTreeSet<Node>),
    BeforeFault,
    AfterFault,
    /// After recovery, none of these nodes was reached. If the set is empty, no node was.
    AfterRecovery(BTreeSet<Node>),
}

impl MissingContact {
    pub(super) fn finding(&self, environment: &CommandEnvironment, names: &NodeNames) -> Finding {
        let list = |nodes| names.names_of(nodes).join(", ");
        let contact = match environment.embedded {
            Some(_) => "wrote the database's data",
            None => "exchanged data with a node",
        };
        let message = match self {
            MissingContact::Never if environment.embedded.is_some() => format!(
                "no command {contact}, so nothing was tested; keep the data in the working \
                 directory, $TMPDIR or $RASHOMON_DATA"
            ),
            MissingContact::Never => format!(
                "no command {contact}, so nothing was tested; connect to an address in \
                 $RASHOMON_NODES ({}), or to a Compose file's published port on localhost",
                environment.addresses.join(",")
            ),
            MissingContact::Unseen if environment.embedded.is_some() => format!(
                "no command was seen to record an operation or evaluate an assertion, and it cannot \
                 be seen here whether one {contact}, so perhaps nothing was tested"
            ),
            MissingContact::Unseen => format!(
                "no command was seen to connect to an address in $RASHOMON_NODES ({}), record an \
                 operation or evaluate an assertion, so perhaps nothing was tested; if the commands \
                 reach the store in another way, add `assume_contact = true` to the store file, or \
                 let them evaluate an assertion",
                environment.addresses.join(",")
            ),
            MissingContact::WithFaultedNodes(nodes) => format!(
                "the faults hit only {}, which the commands never reached, directly or through \
                 other nodes; inject faults into the nodes that the commands use",
                list(nodes)
            ),
            MissingContact::BeforeFault => format!(
                "no command {contact} before a fault, so the faults had nothing to damage; add a \
                 `first_` command, or inject the faults later"
            ),
            MissingContact::AfterFault => format!(
                "no command passed and {contact} after that node's fault, so the faults were not \
                 tested; add an `eventually_` command that does, or use a longer --time-limit"
            ),
            MissingContact::AfterRecovery(nodes) => {
                let what = match nodes.is_empty() {
                    true => contact.to_owned(),
                    false => format!("reached {}, directly or through other nodes", list(nodes)),
                };
                format!(
                    "after recovery, no command passed and {what}, so the faults were not tested; \
                     see commands.log, and raise --recovery-timeout if the store needs longer"
                )
            }
        };
        Finding::new(FindingKind::NoReads, message).named("no-contact")
    }
}

#[derive(Debug, Default)]
pub(super) struct ContactLog {
    /// The time of the last sample. `None` if contact cannot be observed.
    sampled: Option<Instant>,
    /// The time that the last sample took.
    sample_cost: Duration,
    packets: BTreeMap<Link, u64>,
    /// The last interval in which each link carried data.
    last_data: BTreeMap<Link, Interval>,
    /// A time by which the commands had first exchanged data with a node.
    first_contact: Option<Instant>,
    /// For each node, a time after which an execution that is evidence exchanged data with it.
    evidence: BTreeMap<Node, Instant>,
    /// The start of the last execution that is evidence.
    last_evidence_start: Option<Instant>,
    /// The nodes that a repeated command reaches without faults.
    usual_nodes: BTreeSet<Node>,
}

impl ContactLog {
    pub(super) fn is_observed(&self) -> bool {
        self.sampled.is_some()
    }

    /// Reads the counters. Call this before an execution starts, and after it has ended.
    pub(super) fn sample(&mut self, environment: &CommandEnvironment) {
        let began = Instant::now();
        if let Some(packets) = environment.contact.as_ref().and_then(|counter| counter.links()) {
            self.add_sample(packets, Interval { from: began, to: Instant::now() });
        }
    }

    /// Returns whether a running execution needs a sample. Until the first contact, it gets as many
    /// as are cheap, because a fault may come at any moment.
    pub(super) fn is_sample_due(&self) -> bool {
        let Some(age) = self.sampled.map(|sampled| sampled.elapsed()) else { return false };
        let is_needed = self.first_contact.is_none() || age > MAX_SAMPLE_AGE;
        is_needed && age > self.sample_cost * SAMPLE_SPACING
    }

    /// Adds the counts that were read during `reading`. The first ones are only the baseline.
    fn add_sample(&mut self, packets: BTreeMap<Link, u64>, reading: Interval) {
        let previous = self.sampled.replace(reading.from);
        self.sample_cost = reading.to - reading.from;
        for (link, count) in packets {
            let known = self.packets.insert(link, count).unwrap_or(0);
            if let Some(from) = previous.filter(|_| count > known) {
                self.last_data.insert(link, Interval { from, to: reading.to });
            }
        }
        if self.first_contact.is_none() && self.exchanges_of(Peer::Commands).next().is_some() {
            self.first_contact = Some(reading.to);
        }
    }

    /// Returns each node that has exchanged data with `peer`, with the last interval of the direction
    /// that has been silent for longer.
    fn exchanges_of(&self, peer: Peer) -> impl Iterator<Item = (Node, Interval)> {
        self.last_data.iter().filter_map(move |(&(from, to), sent)| {
            let Peer::Node(node) = to else { return None };
            let answered = self.last_data.get(&(to, from)).filter(|_| from == peer)?;
            Some((node, if sent.to < answered.to { *sent } else { *answered }))
        })
    }

    /// Credits the contact since `started` to an execution that has just ended, and is evidence.
    pub(super) fn add_evidence(&mut self, started: Instant) {
        self.last_evidence_start = self.last_evidence_start.max(Some(started));
        let exchanges = self.exchanges_of(Peer::Commands);
        let own = exchanges.filter(|(_, interval)| interval.to > started);
        let own = Vec::from_iter(own.map(|(node, interval)| (node, interval.from)));
        self.evidence.extend(own);
    }

    /// Notes the nodes that a repeated command has reached since `started`, before the faults. It must
    /// reach them again after recovery, if a fault hits them.
    pub(super) fn set_usual_nodes(&mut self, started: Instant) {
        self.usual_nodes = self.reached_since(started);
    }

    /// Adds the nodes that have exchanged data with `nodes`, directly or not, since the given time.
    fn spread(&self, nodes: impl Iterator<Item = Node>, since: Option<Instant>) -> BTreeSet<Node> {
        let mut pending = Vec::from_iter(nodes);
        let mut reached = BTreeSet::new();
        while let Some(node) = pending.pop() {
            if reached.insert(node) {
                let exchanges = self.exchanges_of(Peer::Node(node));
                let recent = exchanges.filter(|(_, interval)| Some(interval.from) >= since);
                pending.extend(recent.map(|(next, _)| next));
            }
        }
        reached
    }

    fn ever_reached(&self) -> BTreeSet<Node> {
        self.spread(self.exchanges_of(Peer::Commands).map(|(node, _)| node), None)
    }

    /// Returns the nodes that executions which are evidence have reached since `since`.
    fn reached_since(&self, since: Instant) -> BTreeSet<Node> {
        let recent = self.evidence.iter().filter(|(_, time)| **time >= since);
        self.spread(recent.map(|(node, _)| *node), Some(since))
    }

    /// Returns what the commands lack for a VALID verdict. `recovered` is the time from which they
    /// ran after recovery, if they had to make contact then.
    pub(super) fn missing(
        &self,
        faults: &[EffectiveFault],
        recovered: Option<Instant>,
    ) -> Option<MissingContact> {
        if !self.is_observed() {
            let is_missing = self.last_evidence_start.is_some()
                && self.last_evidence_start < recovered
                && !faults.is_empty();
            return is_missing.then(|| MissingContact::AfterRecovery(BTreeSet::new()));
        }
        let Some(first_contact) = self.first_contact else { return Some(MissingContact::Never) };
        if faults.is_empty() {
            return None;
        }
        let reached = self.ever_reached();
        let mut relevant = Vec::from_iter(faults.iter().filter(|fault| fault.hit_any(&reached)));
        if relevant.is_empty() {
            return Some(MissingContact::WithFaultedNodes(faulted_nodes(faults.iter())));
        }
        relevant.retain(|fault| first_contact <= fault.injected);
        let Some(last) = relevant.iter().max_by_key(|fault| fault.injected) else {
            return Some(MissingContact::BeforeFault);
        };
        let Some(recovered) = recovered else {
            let is_tested =
                relevant.iter().any(|fault| fault.hit_any(&self.reached_since(fault.injected)));
            return (!is_tested).then_some(MissingContact::AfterFault);
        };
        let reached = self.reached_since(recovered);
        if reached.is_empty() {
            return Some(MissingContact::AfterRecovery(reached));
        }
        if !last.hit_any(&reached) {
            return Some(MissingContact::AfterRecovery(last.nodes.clone().unwrap_or_default()));
        }
        let damaged = faulted_nodes(faults.iter().filter(|fault| fault.is_damage));
        let mut silent = &faulted_nodes(faults.iter()) & &self.usual_nodes;
        silent.retain(|node| !reached.contains(node) && !damaged.contains(node));
        (!silent.is_empty()).then_some(MissingContact::AfterRecovery(silent))
    }

    /// Returns the nodes that no execution which is evidence has reached since their last fault.
    pub(super) fn unreached(&self, faults: &[EffectiveFault]) -> BTreeSet<Node> {
        let mut unreached = BTreeSet::new();
        for fault in faults {
            let reached = self.reached_since(fault.injected);
            unreached.extend(fault.nodes.iter().flat_map(|nodes| nodes.difference(&reached)));
        }
        unreached
    }
}

fn faulted_nodes<'a>(faults: impl Iterator<Item = &'a EffectiveFault>) -> BTreeSet<Node> {
    faults.filter_map(|fault| fault.nodes.as_ref()).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::Node;

    use super::*;
    use crate::system::command_environment::Peer;

    /// Returns what is missing after `story`, whose words are these events:
    ///
    /// - `c>1`: the commands send data to n1. `1=2`: n1 and n2 send data to each other.
    /// - `(`: an execution starts. `)`: it ends as evidence. `]`: it ends without being evidence.
    /// - `U`: the last execution has shown the usual nodes.
    /// - `!1`: a fault hits n1. `?1`: one damages its files. `R`: the store has recovered.
    fn missing_after(story: &str) -> Option<MissingContact> {
        let origin = Instant::now();
        let peer = |name: u8| match name {
            b'c' => Peer::Commands,
            digit => Peer::Node(Node(u16::from(digit - b'0'))),
        };
        let (mut log, mut packets) = (ContactLog::default(), BTreeMap::<Link, u64>::new());
        let (mut faults, mut recovered, mut started) = (Vec::new(), None, origin);
        for (seconds, word) in (0..).zip(story.split(' ')) {
            let now = origin + Duration::from_secs(seconds);
            if let &[from, ways, to] = word.as_bytes() {
                *packets.entry((peer(from), peer(to))).or_default() += 1;
                *packets.entry((peer(to), peer(from))).or_default() += u64::from(ways == b'=');
                continue;
            }
            log.add_sample(packets.clone(), Interval { from: now, to: now });
            match word.as_bytes() {
                b"(" => started = now,
                b")" => log.add_evidence(started),
                b"R" => recovered = Some(now),
                b"U" => log.set_usual_nodes(started),
                [kind @ (b'!' | b'?'), digit] => {
                    let nodes = Some([Node(u16::from(digit - b'0'))].into());
                    faults.push(EffectiveFault {
                        healed: None,
                        injected: now,
                        nodes,
                        is_damage: *kind == b'?',
                        is_crash: false,
                    });
                }
                _ => {}
            }
        }
        log.missing(&faults, recovered)
    }

    #[test]
    fn contact_must_reach_a_faulted_node_before_and_after_the_fault() {
        use MissingContact::*;
        let n2 = || BTreeSet::from([Node(2)]);
        for (story, expected) in [
            ("( c=1 )", None),
            ("( c>1 1>2 )", Some(Never)),
            ("( 1>c )", Some(Never)),
            ("( 1=2 ) !1 R ( 1=2 )", Some(Never)),
            ("( c=1 ) !1 R ( c=1 )", None),
            ("( c=1 ) !1 R ( c>1 )", Some(AfterRecovery(BTreeSet::new()))),
            ("( c=1 ) !1 ( c=1 ) R ( )", Some(AfterRecovery(BTreeSet::new()))),
            ("( c=1 ) !1 R ( c=1 ] ( )", Some(AfterRecovery(BTreeSet::new()))),
            ("( ) !1 R ( c=1 )", Some(BeforeFault)),
            ("( ) !1 ( c=1 ) !1 R ( c=1 )", None),
            ("( c=1 ) !2 R ( c=1 )", Some(WithFaultedNodes(n2()))),
            ("( c=1 1=2 ) !2 R ( c=1 1=2 )", None),
            ("( c=1 1=2 ) !1 !2 R ( c=1 )", Some(AfterRecovery(n2()))),
            ("( c=1 ) !1 !2 R ( c=1 )", None),
            ("( c=1 c=2 ) U !2 !1 R ( c=1 )", Some(AfterRecovery(n2()))),
            ("( c=1 1=2 ) U !2 !1 R ( c=1 )", Some(AfterRecovery(n2()))),
            ("( c=1 c=2 ) U !2 !1 R ( c=1 ) ( c=2 )", None),
            ("( c=1 c=2 ) U !1 R ( c=1 )", None),
            ("( c=1 c=2 ) U ?2 !1 R ( c=1 )", None),
            ("( c=2 ) ( c=1 ) U !2 !1 R ( c=1 )", None),
            ("( c=1 !1 c=1 )", None),
            ("( c=1 !1 )", Some(AfterFault)),
        ] {
            assert_eq!(missing_after(story), expected, "{story}");
        }
    }
}
