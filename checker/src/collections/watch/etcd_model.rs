//! Compares watches with the changes that the `etcd` model computes from a run's requests.
//!
//! Different linearizations may make different changes, for example if a write timed out. So what
//! the watches received becomes a constraint on the search for a linearization, and a property is
//! violated only if no linearization satisfies it. To name that property, the properties are added
//! one by one. To find the event, the last one is limited to ever fewer revisions.

use std::ops::RangeInclusive;

use super::coverage::Coverage;
use super::{ChangeId, CompletedWatch, describe_change, is_put};
use crate::collections::{CollectionError, Property, describe_operation, succeeded};
use crate::common::bisect::{Probe, first_failure};
use crate::common::text::one_line;
use crate::consistency::result::{GuaranteeResult, Violation};
use crate::engines::etcd::run::{EtcdRun, Replay};
use crate::engines::etcd::{Observations, ObservedChange, Revision};
use crate::history::operation::{History, Outcome};
use crate::model::budget::Budget;
use crate::model::etcd::VersionedValue;

/// The properties that depend on the model, in the order in which they are added.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// Each event is a change, and each revision in a message exists.
    Real,
    /// A watch receives each change that it covers.
    Complete,
    /// Each event describes the earlier state of its key correctly.
    Previous,
    /// The events of one revision are in the order of the changes.
    Ordered,
}

impl Rule {
    const ALL: [Rule; 4] = [Rule::Real, Rule::Complete, Rule::Previous, Rule::Ordered];

    fn name(self) -> &'static str {
        match self {
            Rule::Real => "no-events-from-nowhere",
            Rule::Complete => "nothing-skipped",
            Rule::Previous => "right-previous-values",
            Rule::Ordered => "in-order",
        }
    }
}

/// The rules that a linearization must satisfy.
#[derive(Clone, Copy)]
struct Demand<'a> {
    rules: &'a [Rule],
    /// The last of the rules applies only up to this revision.
    horizon: i64,
}

impl<'a> Demand<'a> {
    fn all(rules: &'a [Rule]) -> Self {
        Demand { rules, horizon: i64::MAX }
    }

    /// Returns the last revision to which `rule` applies, if it applies.
    fn horizon(self, rule: Rule) -> Option<i64> {
        let horizon = if self.rules.last() == Some(&rule) { self.horizon } else { i64::MAX };
        self.rules.contains(&rule).then_some(horizon)
    }

    fn includes(self, rule: Rule, revision: i64) -> bool {
        Some(revision) <= self.horizon(rule)
    }
}

/// Returns the properties of the watches in `history` that depend on `requests`, apart from those
/// that are already `violated`. `run` holds the decoded requests if they are linearizable.
pub(crate) fn compare(
    history: &History,
    requests: &History,
    run: Option<&EtcdRun>,
    violated: &[&str],
    budget: &Budget,
) -> Result<Vec<Property>, CollectionError> {
    let watches = history.operations().filter(|watch| !is_put(watch) && succeeded(watch));
    let watches: Vec<_> = watches.map(CompletedWatch::from_operation).collect::<Result<_, _>>()?;
    let coverage = Coverage::of(&watches);
    let comparison = Comparison { watches: &watches, coverage, requests, budget };
    let is_open = |&rule: &Rule| !violated.contains(&rule.name()) && comparison.applies(rule);
    let rules = Vec::from_iter(Rule::ALL.into_iter().filter(is_open));
    let results = match run {
        Some(run) => comparison.decide(run, &rules),
        None => vec![not_compared("the requests were not found linearizable"); rules.len()],
    };
    let property =
        |(rule, result): (Rule, _)| Property { name: rule.name(), is_required: true, result };
    Ok(rules.into_iter().zip(results).map(property).collect())
}

fn not_compared(reason: &str) -> GuaranteeResult {
    GuaranteeResult::Unknown { why: format!("checked only in part, because {reason}") }
}

struct Comparison<'a> {
    watches: &'a [CompletedWatch<'a>],
    coverage: Coverage<'a>,
    requests: &'a History,
    budget: &'a Budget,
}

impl Comparison<'_> {
    /// Returns whether the watches received anything that `rule` is about.
    fn applies(&self, rule: Rule) -> bool {
        match rule {
            Rule::Real | Rule::Complete => self.last_revision().is_some(),
            Rule::Previous => self.count_events_with_details() > 0,
            // The order of different revisions is decided without the model.
            Rule::Ordered => {
                let demand = Demand::all(&Rule::ALL);
                self.observed_changes(demand).any(|change| change.follows.is_some())
            }
        }
    }

    fn last_revision(&self) -> Option<i64> {
        self.watches.iter().filter_map(|watch| Some(*watch.revisions()?.end())).max()
    }

    fn count_events_with_details(&self) -> u64 {
        let events = self.watches.iter().flat_map(CompletedWatch::events_with_details);
        events.filter(|(_, details)| details.is_some()).count() as u64
    }

    fn observed_changes<'a>(
        &'a self,
        demand: Demand<'a>,
    ) -> impl Iterator<Item = ObservedChange<'a>> {
        self.watches.iter().flat_map(move |watch| observed_changes(watch, demand))
    }

    /// Returns the result of each of `rules`.
    fn decide(&self, run: &EtcdRun, rules: &[Rule]) -> Vec<GuaranteeResult> {
        let has_real_events = rules.contains(&Rule::Real);
        if has_real_events && let Replay::Found(revisions) = self.replay(run, Demand::all(rules)) {
            return rules.iter().map(|&rule| self.held(rule, &revisions)).collect();
        }
        let mut satisfied = Vec::new();
        let decide = |&rule: &Rule| {
            // A skipped change can be proved without the events, but no rule holds without them.
            let lacks_events = rule != Rule::Real && !satisfied.contains(&Rule::Real);
            let unmatched = || not_compared("the events could not be matched with the requests");
            if lacks_events && rule != Rule::Complete {
                return unmatched();
            }
            let rules = [&satisfied[..], &[rule]].concat();
            match self.replay(run, Demand::all(&rules)) {
                Replay::Found(_) if lacks_events => unmatched(),
                Replay::Found(revisions) => {
                    satisfied.push(rule);
                    self.held(rule, &revisions)
                }
                Replay::Impossible { revision } => {
                    let sentence = self.explain(run, &rules, revision);
                    GuaranteeResult::Violated(Violation::new(sentence, Vec::new()))
                }
                Replay::Undecided(why) => GuaranteeResult::Unknown { why },
            }
        };
        rules.iter().map(decide).collect()
    }

    fn held(&self, rule: Rule, revisions: &[Revision]) -> GuaranteeResult {
        let deliveries = |revision: &Revision| -> u64 {
            let changes = revision.changes.iter();
            changes.map(|change| self.coverage.count(&change.key, revision.number)).sum()
        };
        let tested = match rule {
            Rule::Complete => revisions.iter().map(deliveries).sum(),
            Rule::Previous => self.count_events_with_details(),
            Rule::Real | Rule::Ordered => {
                self.watches.iter().flat_map(CompletedWatch::events).count() as u64
            }
        };
        GuaranteeResult::Held { tested }
    }

    /// Looks for a linearization that satisfies `demand`.
    fn replay(&self, run: &EtcdRun, demand: Demand<'_>) -> Replay {
        let may_change = |key: &str, revision: i64| {
            !demand.includes(Rule::Complete, revision) || self.coverage.missing(key, revision) == 0
        };
        let observations = Observations {
            changes: self.observed_changes(demand).collect(),
            reached: self.last_revision().min(demand.horizon(Rule::Real)).unwrap_or(1),
            may_change: &may_change,
        };
        run.replay(&observations, &self.budget.for_object(self.requests.len()))
    }

    /// Describes the first violation of the last of `rules`, which is probably near `guess`.
    fn explain(&self, run: &EtcdRun, rules: &[Rule], guess: i64) -> String {
        let mut closest = Vec::new();
        let last = self.last_revision().unwrap_or(0).max(0);
        let number = first_failure(0..=last, Some(guess), &mut |horizon| {
            if self.budget.is_exhausted() {
                return Probe::Stop;
            }
            match self.replay(run, Demand { rules, horizon }) {
                Replay::Impossible { .. } => return Probe::Fails,
                Replay::Found(revisions) => closest = revisions,
                Replay::Undecided(_) => {}
            }
            Probe::Passes
        });
        // The last linearization that was found satisfies the rule up to the revision before.
        let revision = closest.iter().find(|revision| revision.number == number);
        let sentence = match rules.last() {
            _ if self.budget.is_exhausted() => None,
            Some(Rule::Real) => self.describe_invention(run, number),
            Some(Rule::Complete) => revision.and_then(|revision| self.describe_skip(revision)),
            _ => revision.and_then(|revision| self.describe_wrong_event(revision, rules)),
        };
        sentence.unwrap_or_else(|| {
            format!("no order of the requests explains the watches up to revision {number}")
        })
    }

    /// Describes a message that shows what the requests cannot have done at the revision `number`.
    fn describe_invention(&self, run: &EtcdRun, number: i64) -> Option<String> {
        // Add this revision's events one by one, to find the one that no linearization allows.
        let earlier = Demand { rules: &[Rule::Real], horizon: number - 1 };
        let changes = self.observed_changes(earlier).collect();
        let mut observations = Observations { changes, reached: number, may_change: &|_, _| true };
        let mut added = Vec::new();
        for watch in self.watches {
            for change in observed_changes(watch, Demand::all(&[Rule::Real])) {
                let ObservedChange { revision, key, value, .. } = change;
                if revision != number || added.contains(&(key, value)) {
                    continue;
                }
                added.push((key, value));
                observations.changes.push(change);
                let budget = self.budget.for_object(self.requests.len());
                if let Replay::Impossible { .. } = run.replay(&observations, &budget) {
                    let action = format!("got {}", describe_change(number, key, value));
                    let action = describe_operation(watch.operation, &action);
                    return Some(format!("{action}, which no request can have made"));
                }
            }
        }
        let reaches = |own: RangeInclusive<i64>| *own.end() >= number;
        let watch = self.watches.iter().find(|watch| watch.revisions().is_some_and(reaches))?;
        let action = format!("got a message for revision {}", watch.revisions()?.end());
        let action = describe_operation(watch.operation, &action);
        Some(format!("{action}, but no request can have created revision {number}"))
    }

    /// Describes a change of `revision` that a watch did not receive.
    fn describe_skip(&self, revision: &Revision) -> Option<String> {
        let mut changes = revision.changes.iter();
        let change = changes.find(|own| self.coverage.missing(&own.key, revision.number) > 0)?;
        let watch = self.coverage.first_missing(&change.key, revision.number)?;
        let change = describe_change(revision.number, &change.key, &change.value);
        let action = describe_operation(watch.operation, &format!("never got {change}"));
        let creator = self.requests.operation(revision.creator);
        Some(match creator.outcome() {
            Outcome::Ok => format!("{action}, which {}", describe_operation(creator, "made")),
            _ => format!(
                "{action}, which {}; no other order of the requests explains the watches",
                describe_operation(creator, "may have made with an indeterminate request")
            ),
        })
    }

    /// Describes an event of `revision` whose details or position violate the last of `rules`.
    fn describe_wrong_event(&self, revision: &Revision, rules: &[Rule]) -> Option<String> {
        let position = |key: &str| revision.changes.iter().position(|change| *change.key == *key);
        let describe = |event: ObservedChange<'_>| {
            let actual = revision.changes[position(event.key)?].previous.as_ref();
            let is_right =
                |claimed: &VersionedValue| actual.is_some_and(|held| claimed.matches(held));
            let claim = match (event.is_create, event.previous, event.follows) {
                (Some(true), ..) if actual.is_some() => "claims to create the key".to_owned(),
                (Some(false), ..) if actual.is_none() => "claims to update the key".to_owned(),
                (_, Some(claimed), _) if !is_right(claimed) => {
                    format!("claims to replace {}", describe_value(claimed))
                }
                (.., Some(first)) if position(first) > position(event.key) => {
                    format!("follows the change of {}", one_line(first))
                }
                _ => return None,
            };
            Some((describe_change(revision.number, event.key, event.value), claim))
        };
        self.watches.iter().find_map(|watch| {
            let events = observed_changes(watch, Demand::all(rules));
            let (change, claim) =
                events.filter(|event| event.revision == revision.number).find_map(describe)?;
            let action = describe_operation(watch.operation, &format!("got {change}"));
            Some(format!("{action}, which {claim}, but no order of the requests allows that"))
        })
    }
}

fn describe_value(VersionedValue { value, revision, version }: &VersionedValue) -> String {
    match version {
        0 => format!("{value} from revision {revision}"),
        _ => format!("{value} from revision {revision}, at version {version}"),
    }
}

/// Returns the events of `watch`, as far as `demand` requires them to be right.
fn observed_changes<'a>(
    watch: &'a CompletedWatch<'_>,
    demand: Demand<'a>,
) -> impl Iterator<Item = ObservedChange<'a>> {
    let mut last: Option<&ChangeId> = None;
    watch.events_with_details().filter_map(move |((change @ (revision, key), value), details)| {
        let before = last.replace(change).filter(|(at, other)| at == revision && other != key);
        let before = before.filter(|_| demand.includes(Rule::Ordered, *revision));
        let details = details.filter(|_| demand.includes(Rule::Previous, *revision));
        demand.includes(Rule::Real, *revision).then(|| ObservedChange {
            revision: *revision,
            key,
            value,
            is_create: details.and_then(|details| details.is_create),
            previous: details.and_then(|details| details.previous.as_ref()),
            follows: before.map(|(_, other)| &**other),
        })
    })
}
