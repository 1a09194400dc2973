//! Finds the reads of counters and bank accounts that miss an update.
//!
//! A sum does not show which updates it includes. A read therefore misses an update only if its
//! result is too high or too low whichever of the concurrent and indeterminate updates it includes.

use std::ops::RangeInclusive;

use rashomon_checker::History;
use rashomon_checker::history::Value;
use rashomon_checker::internal::common::sort;
use rashomon_checker::internal::history::operation::{Operation, Outcome};
use rashomon_harness::internal::operation::functions::field;
use rashomon_harness::internal::workload::transactions::bank::ACCOUNTS;
use rustc_hash::FxHashMap;

use super::accesses::{self, Access, AccessesByKey};
use super::kind::AnomalyKind::{MissedOwnWrite, StaleRead, WrongTotal};
use super::tally::Tally;
use super::unknown_form;

pub(super) fn find_in_counters(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[StaleRead, MissedOwnWrite, WrongTotal]);
    accesses::by_key(history).values().try_for_each(|accesses| find_in_counter(accesses, tally))
}

/// Treats each account as a counter, and also requires the balances of each read to add up to zero.
pub(super) fn find_in_bank(history: &History, tally: &mut Tally) -> Result<(), String> {
    tally.look_for(&[StaleRead, MissedOwnWrite, WrongTotal]);
    let (mut accounts, mut are_accounts_known) = (AccessesByKey::new(), true);
    for operation in history.operations() {
        match (operation.f(), operation.outcome()) {
            (_, Outcome::Fail) | ("read", Outcome::Info) => {}
            ("read", _) => {
                let balances = operation.output();
                if total_of(&balances) != Some(0) {
                    tally.add_once(WrongTotal, operation, []);
                }
                are_accounts_known &= names_known_accounts(&balances);
                for account in ACCOUNTS {
                    let balance = field(&balances, account).cloned().unwrap_or_default();
                    let read = Access::reading(operation, balance);
                    accounts.entry(Some(account.into())).or_default().push(read);
                }
            }
            _ => add_transfer(&mut accounts, operation).ok_or_else(|| unknown_form(operation))?,
        }
    }
    if !are_accounts_known {
        for kind in [StaleRead, MissedOwnWrite] {
            tally.cannot_count(kind, "a read did not name the accounts");
        }
        return Ok(());
    }
    accounts.values().try_for_each(|accesses| find_in_counter(accesses, tally))
}

/// Returns the sum of a map or list of balances, or `None` if one is not an integer.
fn total_of(balances: &Value) -> Option<i128> {
    let number = |balance: &Value| balance.as_int().map(i128::from);
    match balances {
        Value::Map(pairs) => pairs.iter().map(|(_, balance)| number(balance)).sum(),
        balances => balances.as_list().unwrap_or_default().iter().map(number).sum(),
    }
}

fn names_known_accounts(balances: &Value) -> bool {
    let Value::Map(pairs) = balances else { return balances.is_nil() };
    pairs.iter().all(|(account, _)| account.as_text().is_some_and(|name| ACCOUNTS.contains(&name)))
}

fn add_transfer<'a>(accounts: &mut AccessesByKey<'a>, transfer: Operation<'a>) -> Option<()> {
    let request = transfer.input();
    let amount = field(&request, "amount")?.as_int()?;
    for (role, change) in [("from", amount.checked_neg()?), ("to", amount)] {
        let account = field(&request, role)?.clone();
        accounts.entry(Some(account)).or_default().push(Access::writing(transfer, change.into()));
    }
    Some(())
}

#[derive(Clone, Copy)]
struct Update<'a> {
    operation: Operation<'a>,
    amount: i128,
}

/// The sums of the negative and of the positive amounts of some updates.
#[derive(Clone, Copy, Default)]
struct Sums {
    negative: i128,
    positive: i128,
}

impl Sums {
    fn with(self, amount: i128) -> Self {
        Sums { negative: self.negative + amount.min(0), positive: self.positive + amount.max(0) }
    }

    /// Returns the sums of every prefix of `updates`, starting with the empty one.
    fn of_prefixes(updates: &[Update<'_>]) -> Vec<Sums> {
        let mut prefixes = vec![Sums::default()];
        for (index, update) in updates.iter().enumerate() {
            prefixes.push(prefixes[index].with(update.amount));
        }
        prefixes
    }

    /// Returns the range of the totals of those subsets of these updates that include `required`.
    fn totals_including(self, required: Sums) -> RangeInclusive<i128> {
        self.negative + required.positive..=self.positive + required.negative
    }
}

/// The acknowledged updates of one process.
#[derive(Default)]
struct Session<'a> {
    updates: Vec<Update<'a>>,
    sums: Sums,
}

fn find_in_counter<'a>(accesses: &[Access<'a>], tally: &mut Tally) -> Result<(), String> {
    let (mut invoked, mut acknowledged) = (Vec::new(), Vec::new());
    for access in accesses {
        if let Some(update) = update_of(access)? {
            invoked.push(update);
            acknowledged.extend(access.is_acknowledged_write().then_some(update));
        }
    }
    sort::by(&mut invoked, |update| update.operation.call());
    sort::by(&mut acknowledged, |update| update.operation.ret());
    let invoked_sums = Sums::of_prefixes(&invoked);
    let acknowledged_sums = Sums::of_prefixes(&acknowledged);
    let mut sessions: FxHashMap<u64, Session<'a>> = FxHashMap::default();
    for access in accesses {
        let session = sessions.entry(access.operation.process()).or_default();
        if let Some(update) = update_of(access)?.filter(|_| access.is_acknowledged_write()) {
            session.updates.push(update);
            session.sums = session.sums.with(update.amount);
        }
        let (read, Some(result)) = (access.operation, &access.read) else { continue };
        let total = if result.is_nil() { Some(0) } else { result.as_int() };
        let total = i128::from(total.ok_or_else(|| unknown_form(read))?);
        let begun = invoked.partition_point(|update| update.operation.call() < read.ret());
        let possible = invoked_sums[begun];
        if !possible.totals_including(Sums::default()).contains(&total) {
            tally.add_once(WrongTotal, read, []);
            continue;
        }
        let ended = acknowledged.partition_point(|update| update.operation.ret() < read.call());
        for (kind, updates, required) in [
            (StaleRead, &acknowledged[..ended], acknowledged_sums[ended]),
            (MissedOwnWrite, &session.updates[..], session.sums),
        ] {
            let expected = possible.totals_including(required);
            if !expected.contains(&total) {
                // The example shows the latest update that would have moved the total closer.
                let is_too_low = total < *expected.start();
                let missed = updates.iter().rfind(|update| (update.amount > 0) == is_too_low);
                tally.add_once(kind, read, missed.map(|update| update.operation));
            }
        }
    }
    Ok(())
}

fn update_of<'a>(access: &Access<'a>) -> Result<Option<Update<'a>>, String> {
    let (operation, Some(amount)) = (access.operation, access.written.first()) else {
        return Ok(None);
    };
    let amount = amount.as_int().ok_or_else(|| unknown_form(operation))?;
    Ok(Some(Update { operation, amount: amount.into() }))
}
