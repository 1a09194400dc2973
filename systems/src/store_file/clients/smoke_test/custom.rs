//! The smoke test of a custom workload, whose operations have unknown semantics.

use std::collections::BTreeMap;
use std::time::Instant;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_harness::internal::operation::error_code::ErrorCode;
use rashomon_harness::internal::workload::Generator;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{Client, SystemError};

use super::{RETRY_DELAY, SMOKE_TEST_KEY, setup_error};

/// Number of operations to request from the generator.
const SAMPLE_SIZE: usize = 30;

/// Generates sample operations for the smoke test. Keeps only those that cannot affect the real
/// test: reads, and operations with a key, which is later replaced by a reserved key.
///
/// # Errors
/// When the workload's generator program fails.
pub(crate) fn sample_operations(
    plan: &Plan,
    mut generator: Box<dyn Generator>,
) -> Result<Vec<Operation>, SystemError> {
    let (mut rng, mut sample) = (ChaCha8Rng::seed_from_u64(plan.seed), Vec::new());
    for client in (0..usize::from(plan.concurrency)).cycle().take(SAMPLE_SIZE) {
        let Some(operation) = generator.next_for(client, &mut rng).map_err(SystemError::Missing)?
        else {
            continue;
        };
        generator.observe_for(client, &operation, &Outcome::Fail("the smoke test".into()));
        if operation.key.is_some() || plan.workload.is_read(&operation) {
            sample.push(operation);
        }
    }
    Ok(sample)
}

/// Performs the operations of `sample` until one succeeds, and then one more operation of each
/// kind. These last operations may fail, but the client program's responses must be well-formed.
pub(crate) async fn run(
    client: &mut dyn Client,
    sample: &[Operation],
    deadline: Instant,
) -> Result<(), SystemError> {
    let mut count = 0;
    let mut on_fresh_key = |operation: &Operation| {
        count += 1;
        let key = operation.key.as_ref().map(|_| Value::text(format!("{SMOKE_TEST_KEY}-{count}")));
        Operation { key, ..operation.clone() }
    };
    let (mut client_errors, mut reason) = (0, String::new());
    for operation in sample.iter().cycle() {
        let (Outcome::Fail(why) | Outcome::Info(why)) =
            client.perform(&on_fresh_key(operation)).await.outcome
        else {
            break;
        };
        client_errors += u32::from(ErrorCode::ClientProgram.matches(&why));
        if !ErrorCode::Timeout.matches(&why) || reason.is_empty() {
            reason = format!("`{}`: {why}", operation.f);
        }
        if client_errors == 3 || Instant::now() > deadline {
            return Err(setup_error(&format!("no operation succeeds: {reason}")));
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
    let functions: BTreeMap<&str, &Operation> = sample.iter().map(|it| (&*it.f, it)).collect();
    for (f, operation) in functions {
        if let Outcome::Fail(why) | Outcome::Info(why) =
            client.perform(&on_fresh_key(operation)).await.outcome
            && ErrorCode::ClientProgram.matches(&why)
        {
            return Err(setup_error(&format!("`{f}`: {why}")));
        }
    }
    Ok(())
}
