//! A number that never falls: a revision, a term, a sequence, a clock.
//!
//! ```json
//! {"process":0,"type":"invoke","f":"increment"}
//! {"process":0,"type":"ok","f":"increment","value":5}
//! {"process":1,"type":"invoke","f":"read"}
//! {"process":1,"type":"ok","f":"read","value":5}
//! ```
//!
//! No answer may be lower than one that had ended before it began; with `monotonic(session)`, than one
//! of the same process. How much is added does not matter; that is the model `counter`.

use rustc_hash::FxHashMap;

use super::integer::integer;
use super::{CollectionError, Property, Tally, by_key, happened, told, wrong};
use crate::history::{History, Operation, Value, ValueId};

pub(super) fn judge(history: &History, session: bool) -> Result<Vec<Property>, CollectionError> {
    let mut everywhere = Tally::new("monotonic", !session);
    let mut own = Tally::new("monotonic-per-process", true);
    for (key, operations) in by_key(history) {
        let key = key.as_ref();
        let mut answers = Vec::new();
        for &operation in
            operations.iter().filter(|it| happened(it) && it.output_id() != ValueId::NIL)
        {
            let value = operation.output();
            let answer = integer(&value)
                .map_err(|why| wrong(operation, format!("the value is {value}, {why}")))?;
            answers.push((operation, answer));
        }
        let mut last: FxHashMap<u64, (Operation<'_>, i128)> = FxHashMap::default();
        for &(operation, answer) in &answers {
            if let Some(&before) = last.get(&operation.process()) {
                compare(&mut own, key, before, (operation, answer));
            }
            last.insert(operation.process(), (operation, answer));
        }
        let mut ended = answers.clone();
        crate::sort::by_key(&mut ended, |(operation, _)| operation.ret());
        crate::sort::by_key(&mut answers, |(operation, _)| operation.call());
        let mut ended = ended.into_iter().peekable();
        let mut highest: Option<(Operation<'_>, i128)> = None;
        for answer in answers {
            while let Some(before) = ended.next_if(|(before, _)| before.ret() < answer.0.call()) {
                highest = highest.filter(|(_, highest)| *highest >= before.1).or(Some(before));
            }
            if let Some(highest) = highest {
                compare(&mut everywhere, key, highest, answer);
            }
        }
    }
    Ok(vec![everywhere.finish(), own.finish()])
}

fn compare(
    tally: &mut Tally,
    key: Option<&Value>,
    (before, higher): (Operation<'_>, i128),
    (after, lower): (Operation<'_>, i128),
) {
    tally.tested += 1;
    if lower < higher {
        tally.broken(key, || {
            let got = told(after, &format!("got {lower}"));
            let had = told(before, &format!("got {higher}"));
            (format!("{got} after {had}"), vec![before.id(), after.id()])
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{judged, sentence};

    fn log(answers: &[(u8, i64)]) -> String {
        let read = |(process, answer): &(u8, i64)| {
            format!("{process} :invoke :read nil\n{process} :ok :read {answer}\n")
        };
        answers.iter().map(read).collect()
    }

    #[test]
    fn an_answer_is_never_lower_than_one_before() {
        let good = log(&[(0, 1), (1, 1), (0, 4), (1, 4)]);
        assert_eq!(judged("monotonic", &good).0, [""; 0]);
        let stale = log(&[(0, 1), (1, 1), (0, 4), (1, 3)]);
        assert_eq!(judged("monotonic", &stale).0, ["monotonic"]);
        let told = sentence("monotonic", "monotonic", &stale);
        assert_eq!(told, "process 1 got 3 (line 8) after process 0 got 4 (line 6)");
        let own = log(&[(0, 4), (0, 3)]);
        assert_eq!(judged("monotonic", &own).0, ["monotonic", "monotonic-per-process"]);
    }

    #[test]
    fn answers_beside_each_other_have_no_order() {
        let log = "0 :invoke :read nil\n1 :invoke :read nil\n0 :ok :read 5\n1 :ok :read 4\n";
        assert_eq!(judged("monotonic", log).0, [""; 0]);
    }
}
