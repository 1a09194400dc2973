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
//! Jepsen's `bank`.

use super::{CollectionError, Property, Tally, happened, told, wrong};
use crate::history::{History, OpId, Operation, Value};

pub(super) fn judge(
    history: &History,
    total: Option<i64>,
    may_be_negative: bool,
) -> Result<Vec<Property>, CollectionError> {
    let mut totals = Tally::new("constant-total", true);
    let mut negative = Tally::new("no-negative-balances", true);
    let mut first: Option<(i128, OpId)> = None;
    for read in
        history.operations().filter(|operation| operation.f() == "read" && happened(operation))
    {
        let balances = balances(read)?;
        let sum: i128 = balances.iter().map(|(_, balance)| i128::from(*balance)).sum();
        negative.tested += 1;
        if let Some((account, balance)) = balances.iter().find(|(_, balance)| *balance < 0) {
            negative.broken(None, || {
                let what = format!("read a balance of {balance} in account {account}");
                (told(read, &what), vec![read.id()])
            });
        }
        match (total, first) {
            (Some(total), _) => {
                totals.tested += 1;
                if sum != i128::from(total) {
                    totals.broken(None, || {
                        let what = format!("read a total of {sum} instead of {total}");
                        (told(read, &what), vec![read.id()])
                    });
                }
            }
            (None, None) => first = Some((sum, read.id())),
            (None, Some((total, earlier))) => {
                totals.tested += 1;
                if sum != total {
                    totals.broken(None, || {
                        let other = told(history.operation(earlier), &format!("read {total}"));
                        let what = format!("read a total of {sum}");
                        (format!("{}, but {other}", told(read, &what)), vec![earlier, read.id()])
                    });
                }
            }
        }
    }
    let properties = [Some(totals), (!may_be_negative).then_some(negative)];
    Ok(properties.into_iter().flatten().map(Tally::finish).collect())
}

/// The balances of a read by account: a map, or a list of all.
fn balances(read: Operation<'_>) -> Result<Vec<(String, i64)>, CollectionError> {
    let answer = read.output();
    let accounts: Vec<(String, &Value)> = match &answer {
        Value::Map(pairs) => pairs.iter().map(|(account, it)| (account.name(), it)).collect(),
        Value::List(items) => {
            (0..).zip(items.iter()).map(|(n, it): (u32, _)| (n.to_string(), it)).collect()
        }
        _ => {
            let what = format!("a read needs all balances by account, but the value is {answer}");
            return Err(wrong(read, what));
        }
    };
    let balance = |(account, balance): (String, &Value)| match balance.as_int() {
        Some(balance) => Ok((account, balance)),
        None => {
            let what = format!("the balance of account {account} is {balance}, no whole number");
            Err(wrong(read, what))
        }
    };
    accounts.into_iter().map(balance).collect()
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
