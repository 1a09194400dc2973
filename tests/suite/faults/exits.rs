//! Tests the verdict on a node that exits after an injected error, and on a program that was built
//! with a sanitizer.

use std::fs;
use std::process::Command;

use crate::support::{CommandOutput, Need, TestDir};

const START: &str = "start = 'sh node.sh {data}'\n";
/// `heal` restarts the node, which then has two seconds to evaluate its assertion after the fault.
const FAILED_WRITE: &str = "at 0.2s when n1 calls write on log then fail EIO; at 2s heal";

fn test(dir: &TestDir, schedule: &str) -> CommandOutput {
    let load = "test --store store.toml --nodes 1 --time-limit 4s --schedule";
    dir.rashomon(&[&Vec::from_iter(load.split(' '))[..], &[schedule]].concat())
}

#[test]
fn an_unrecognised_exit_is_unknown_until_the_printed_declaration_is_pasted() {
    let Some(dir) = TestDir::with(&[Need::Sandbox]) else { return };
    let node = r#"while echo entry 2>/dev/null >>$1/log; do
  echo '{"assert_type":"always","message":"m","condition":true}' >>"$ANTITHESIS_SDK_LOCAL_OUTPUT"
  sleep 0.05
done
echo "panic: slot $$ is already taken"; exit 2"#;
    dir.write("node.sh", node);
    dir.write("store.toml", START);
    let run = test(&dir, FAILED_WRITE);
    let check = dir.rashomon(&["check", "runs/latest/history.jsonl"]);
    for output in [&run, &check] {
        assert_eq!(output.code(), Some(3), "{}", output.full_output());
        for text in ["reason that is not recognised", "| panic: slot ", "expected_exits = "] {
            assert!(output.stdout.contains(text), "{text}: {}", output.full_output());
        }
    }

    let declaration = run.stdout.lines().find(|line| line.contains("expected_exits")).unwrap();
    dir.write("store.toml", format!("{declaration}\n{START}"));
    let run = test(&dir, FAILED_WRITE);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stdout.contains("2 after an injected I/O error"), "{}", run.full_output());
}

#[test]
#[ignore = "slow tier"]
fn a_program_with_a_sanitizer_runs_under_the_supervisor_with_its_own_options() {
    let sanitizer = Need::Script("echo 'int main(){}' | cc -fsanitize=address -xc -o /dev/null -");
    let Some(dir) = TestDir::with(&[Need::Sandbox, sanitizer]) else { return };
    dir.write("driver.c", "int main(void) { return 0; }");
    let mut compiler = Command::new("cc");
    compiler.args(["-fsanitize=address", "-o", "driver", "driver.c"]).current_dir(dir.path());
    assert!(compiler.status().unwrap().success());
    let driver = dir.path().join("driver");
    let command = format!("echo \"$ASAN_OPTIONS\"; echo entry >>log; {}", driver.display());
    let schedule = "at 0.2s when n1 calls write on log then continue";
    let mut rashomon = Command::new(env!("CARGO_BIN_EXE_rashomon"));
    rashomon.args(["test", "--time-limit", "3s", "--schedule", schedule, "--", &command]);
    let run = dir.spawn(rashomon.env("ASAN_OPTIONS", "detect_leaks=1:exitcode=9")).finish();
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    let log = fs::read_to_string(dir.latest_run().join("commands.log")).unwrap();
    assert!(log.contains("and passed\n{env:ASAN_OPTIONS}:detect_leaks=0\n"), "{log}");
    assert!(!log.contains("LeakSanitizer"), "{log}");
}
