//! The bank workload: clients transfer money between accounts and read all balances at once.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"transfer","value":{"from":1,"to":2,"amount":5}}
//! {"process":0,"type":"ok","f":"transfer","value":{"from":1,"to":2,"amount":5}}
//! {"process":1,"type":"invoke","f":"read"}
//! {"process":1,"type":"ok","f":"read","value":{"1":95,"2":5}}
//! ```
//!
//! Every read must return the same total, which snapshot isolation guarantees. This is Jepsen's
//! `bank`. Each key is a separate bank.

use super::integer::parse_integer;
use super::{
    CollectionError, Property, PropertyTally, describe_operation, group_by_key, invalid_operation,
    succeeded,
};
use crate::history::operation::{History, Operation};
use crate::history::value::Value;

/// A summary of the account balances that one read returned.
#[derive(Default)]
struct BalanceSummary {
    total: i128,
    /// The first account whose balance is `nil`.
    missing: Option<String>,
    /// The first account whose balance is negative, and that balance.
    overdrawn: Option<(String, i128)>,
}

pub(super) fn check(
    history: &History,
    total: Option<i64>,
    may_be_negative: bool,
) -> Result<Vec<Property>, CollectionError> {
    let mut totals = PropertyTally::new("constant-total", true);
    let mut negative = PropertyTally::new("no-negative-balances", true);
    let mut malformed = None;
    for (key, operations) in group_by_key(history) {
        let key = key.as_ref();
        // The expected total of all balances. Unless the user specified it, it comes from the first
        // read, which is kept for messages.
        let mut expected = total.map(|total| (i128::from(total), None));
        for read in operations.into_iter().filter(|it| it.f() == "read" && succeeded(it)) {
            let balances = match BalanceSummary::from_read(read) {
                Ok(balances) => balances,
                Err(error) => {
                    malformed.get_or_insert(error);
                    continue;
                }
            };
            let proof = |what: String| (describe_operation(read, &what), vec![read.id()]);
            negative.tested += 1;
            if let Some((account, balance)) = balances.overdrawn.filter(|_| !may_be_negative) {
                negative.record_violation(key, || {
                    proof(format!("read a balance of {balance} in account {account}"))
                });
            }
            if let Some(account) = balances.missing {
                totals.record_violation(key, || {
                    proof(format!("read nil as the balance of account {account}"))
                });
                continue;
            }
            let sum = balances.total;
            let Some((total, source)) = expected else {
                expected = Some((sum, Some(read)));
                continue;
            };
            totals.tested += 1;
            if sum != total {
                totals.record_violation(key, || match source {
                    None => proof(format!("read a total of {sum} instead of {total}")),
                    Some(earlier) => {
                        let this = describe_operation(read, &format!("read a total of {sum}"));
                        let other = describe_operation(earlier, &format!("read {total}"));
                        (format!("{this}, but {other}"), vec![earlier.id(), read.id()])
                    }
                });
            }
        }
    }
    // Report a malformed read as an error only if the other reads show no violation, so that the
    // error cannot hide one.
    if let Some(error) = malformed.filter(|_| totals.violations + negative.violations == 0) {
        return Err(error);
    }
    let properties = [Some(totals), (!may_be_negative).then_some(negative)];
    Ok(properties.into_iter().flatten().map(PropertyTally::into_property).collect())
}

/// Returns whether the first read's balances add up to zero. Such a bank must allow negative
/// balances, or it could transfer nothing.
pub(super) fn has_no_money(history: &History) -> bool {
    let read = history.operations().find(|it| it.f() == "read" && succeeded(it));
    let balances = read.and_then(|read| BalanceSummary::from_read(read).ok());
    balances.is_some_and(|it| it.total == 0 && it.missing.is_none())
}

impl BalanceSummary {
    /// Parses the result of `read`: a map from accounts to balances, or a list of balances.
    fn from_read(read: Operation<'_>) -> Result<Self, CollectionError> {
        let output = read.output();
        let accounts: Vec<(String, &Value)> = match &output {
            Value::Map(pairs) => pairs.iter().map(|(account, it)| (account.name(), it)).collect(),
            Value::List(items) => {
                items.iter().enumerate().map(|(account, it)| (account.to_string(), it)).collect()
            }
            _ => {
                let what = format!(
                    "a read must return a map or list of balances, but the value is {output}"
                );
                return Err(invalid_operation(read, what));
            }
        };
        let mut balances = BalanceSummary::default();
        for (account, value) in accounts {
            if value.is_nil() {
                balances.missing.get_or_insert(account);
                continue;
            }
            let balance = parse_integer(value).map_err(|why| {
                invalid_operation(
                    read,
                    format!("the balance of account {account} is {value}, {why}"),
                )
            })?;
            balances.total = balances.total.checked_add(balance).ok_or_else(|| {
                invalid_operation(
                    read,
                    "the sum of the balances is outside the range of a signed 128-bit integer"
                        .to_owned(),
                )
            })?;
            if balance < 0 {
                balances.overdrawn.get_or_insert((account, balance));
            }
        }
        Ok(balances)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{violated_and_held, violation_message};

    fn history_of_reads(balances: &[&str]) -> String {
        let read = |it: &&str| format!("0 :invoke :read nil\n0 :ok :read {it}\n");
        balances.iter().map(read).collect()
    }

    #[test]
    fn total_must_stay_constant() {
        let good = history_of_reads(&["{1 100, 2 0}", "{1 90, 2 10}", "{1 0, 2 100}"]);
        assert_eq!(
            violated_and_held("bank", &good),
            (vec![], vec!["constant-total", "no-negative-balances"])
        );
        let bad = history_of_reads(&["{1 100, 2 0}", "{1 90, 2 0}", "{1 0, 2 90}"]);
        assert_eq!(violated_and_held("bank", &bad).0, ["constant-total"]);
        assert_eq!(
            violation_message("bank", "constant-total", &bad),
            "process 0 read a total of 90 (line 4), but process 0 read 100 (line 2); 1 more like this"
        );
        assert_eq!(violated_and_held("bank(total=200)", &good).0, ["constant-total"]);
        assert_eq!(violated_and_held("bank(total=100)", &good).0, [""; 0]);
    }

    #[test]
    fn negative_option_allows_overdrafts() {
        let log = history_of_reads(&["[100 0]", "[101 -1]"]);
        assert_eq!(violated_and_held("bank", &log).0, ["no-negative-balances"]);
        let message = violation_message("bank", "no-negative-balances", &log);
        assert_eq!(message, "process 0 read a balance of -1 in account 1 (line 4)");
        let properties = super::super::tests::check_properties("bank(negative)", &log);
        assert!(properties.iter().all(|it| it.name != "no-negative-balances"));
    }
}
