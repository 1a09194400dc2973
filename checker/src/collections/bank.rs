//! A bank: money is moved between accounts, and all balances are read at once.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"transfer","value":{"from":1,"to":2,"amount":5}}
//! {"process":0,"type":"ok","f":"transfer","value":{"from":1,"to":2,"amount":5}}
//! {"process":1,"type":"invoke","f":"read"}
//! {"process":1,"type":"ok","f":"read","value":{"1":95,"2":5}}
//! ```
//!
//! Whatever is moved, all reads have the same total: snapshot isolation promises that much. This is
//! Jepsen's `bank`. Each key is a bank of its own.

use super::integer::integer;
use super::{CollectionError, Property, Tally, by_key, happened, told, wrong};
use crate::history::{History, Operation, Value};

/// The result of a read.
#[derive(Default)]
struct Balances {
    total: i128,
    /// The first account whose balance is `nil`.
    missing: Option<String>,
    /// The first account whose balance is negative, and that balance.
    overdrawn: Option<(String, i128)>,
}

pub(super) fn judge(
    history: &History,
    total: Option<i64>,
    may_be_negative: bool,
) -> Result<Vec<Property>, CollectionError> {
    let mut totals = Tally::new("constant-total", true);
    let mut negative = Tally::new("no-negative-balances", true);
    let mut malformed = None;
    for (key, operations) in by_key(history) {
        let key = key.as_ref();
        // The total that every read must have, and the read that it comes from unless it was given.
        let mut expected = total.map(|total| (i128::from(total), None));
        for read in operations.into_iter().filter(|it| it.f() == "read" && happened(it)) {
            let balances = match Balances::of(read) {
                Ok(balances) => balances,
                Err(error) => {
                    malformed.get_or_insert(error);
                    continue;
                }
            };
            let proof = |what: String| (told(read, &what), vec![read.id()]);
            negative.tested += 1;
            if let Some((account, balance)) = balances.overdrawn.filter(|_| !may_be_negative) {
                negative.broken(key, || {
                    proof(format!("read a balance of {balance} in account {account}"))
                });
            }
            if let Some(account) = balances.missing {
                totals
                    .broken(key, || proof(format!("read nil as the balance of account {account}")));
                continue;
            }
            let sum = balances.total;
            let Some((total, source)) = expected else {
                expected = Some((sum, Some(read)));
                continue;
            };
            totals.tested += 1;
            if sum != total {
                totals.broken(key, || match source {
                    None => proof(format!("read a total of {sum} instead of {total}")),
                    Some(earlier) => {
                        let this = told(read, &format!("read a total of {sum}"));
                        let other = told(earlier, &format!("read {total}"));
                        (format!("{this}, but {other}"), vec![earlier.id(), read.id()])
                    }
                });
            }
        }
    }
    // A malformed read must not mask a violation that the other reads prove.
    if let Some(error) = malformed.filter(|_| totals.broken + negative.broken == 0) {
        return Err(error);
    }
    let properties = [Some(totals), (!may_be_negative).then_some(negative)];
    Ok(properties.into_iter().flatten().map(Tally::finish).collect())
}

impl Balances {
    /// Parses the result of `read`: a map from accounts to balances, or a list of balances.
    fn of(read: Operation<'_>) -> Result<Self, CollectionError> {
        let answer = read.output();
        let accounts: Vec<(String, &Value)> = match &answer {
            Value::Map(pairs) => pairs.iter().map(|(account, it)| (account.name(), it)).collect(),
            Value::List(items) => {
                items.iter().enumerate().map(|(account, it)| (account.to_string(), it)).collect()
            }
            _ => {
                let what =
                    format!("a read needs all balances by account, but the value is {answer}");
                return Err(wrong(read, what));
            }
        };
        let mut balances = Balances::default();
        for (account, value) in accounts {
            if value.is_nil() {
                balances.missing.get_or_insert(account);
                continue;
            }
            let balance = integer(value).map_err(|why| {
                wrong(read, format!("the balance of account {account} is {value}, {why}"))
            })?;
            balances.total = balances.total.checked_add(balance).ok_or_else(|| {
                wrong(read, "the total is outside the range of a signed 128-bit integer".to_owned())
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
    use super::super::tests::{judged, sentence};

    fn reads(balances: &[&str]) -> String {
        let read = |it: &&str| format!("0 :invoke :read nil\n0 :ok :read {it}\n");
        balances.iter().map(read).collect()
    }

    #[test]
    fn money_is_neither_made_nor_lost() {
        let good = reads(&["{1 100, 2 0}", "{1 90, 2 10}", "{1 0, 2 100}"]);
        assert_eq!(judged("bank", &good), (vec![], vec!["constant-total", "no-negative-balances"]));
        let bad = reads(&["{1 100, 2 0}", "{1 90, 2 0}", "{1 0, 2 90}"]);
        assert_eq!(judged("bank", &bad).0, ["constant-total"]);
        assert_eq!(
            sentence("bank", "constant-total", &bad),
            "process 0 read a total of 90 (line 4), but process 0 read 100 (line 2); 1 more like this"
        );
        assert_eq!(judged("bank(total=200)", &good).0, ["constant-total"]);
        assert_eq!(judged("bank(total=100)", &good).0, [""; 0]);
    }

    #[test]
    fn an_account_may_be_overdrawn_if_that_is_said() {
        let log = reads(&["[100 0]", "[101 -1]"]);
        assert_eq!(judged("bank", &log).0, ["no-negative-balances"]);
        let told = sentence("bank", "no-negative-balances", &log);
        assert_eq!(told, "process 0 read a balance of -1 in account 1 (line 4)");
        let properties = super::super::tests::properties("bank(negative)", &log);
        assert!(properties.iter().all(|it| it.name != "no-negative-balances"));
    }
}
