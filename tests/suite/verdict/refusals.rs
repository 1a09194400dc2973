//! A refused compare-and-set is checked if the store file says that it found another value.

use super::mock::{Behaviour, Faults, Mock};
use crate::support::TestDir;

#[test]
fn a_refusal_is_checked_only_if_it_is_known_to_be_a_mismatch() {
    for (behaviour, conditions, code) in [
        (Behaviour::Correct, r#"mismatch = ["409"]"#, 0),
        (Behaviour::RejectsCas, r#"mismatch = ["409"]"#, 1),
        (Behaviour::RejectsCas, r#"mismatch = ["409"], fail = ["4xx"]"#, 1),
        (Behaviour::RejectsCas, r#"mismatch = ["4xx"], fail = ["409"]"#, 3),
        (Behaviour::RejectsCas, r#"fail = ["409"]"#, 3),
    ] {
        let (dir, node) = (TestDir::new(), Mock::start(behaviour));
        Mock::describe(&[&node], &dir, Faults::None);
        let file = std::fs::read_to_string(dir.path().join("store.toml")).unwrap();
        let cas = format!(r#"{{new}}]", {conditions}"#);
        dir.write("store.toml", file.replace(r#"{new}]", fail = ["409"]"#, &cas));
        let options = "test --store store.toml --nemesis none --time-limit 1s --rate 200 --seed 1 \
                       --concurrency 1 --workload register:keys=1 --operation-timeout 10s";
        let run = dir.rashomon(&Vec::from_iter(options.split_whitespace()));
        assert_eq!(run.code(), Some(code), "{conditions}: {}", run.full_output());
        // Without a violation, the run is undecided because no compare-and-set succeeds.
        let is_unchecked = code == 3;
        assert_eq!(run.stdout.contains("refused cas not checked"), is_unchecked, "{}", run.stdout);
    }
}
