//! The smoke test of a store file's own workload, whose operations mean nothing to us.

use std::collections::BTreeMap;
use std::time::Instant;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;
use rashomon_harness::operation::{Operation, Outcome};
use rashomon_harness::plan::Plan;
use rashomon_harness::system::{Client, SystemError};
use rashomon_harness::workload::Generator;

use super::{COMPLAINT, KEY, POLL, TIMEOUT, wrong};

/// How many operations are drawn.
const SAMPLE: usize = 30;

/// Returns operations that the run cannot notice: those with a key, each on a reserved one, and reads.
///
/// # Errors
/// When the workload's program fails.
pub(in super::super) fn sample(
    plan: &Plan,
    mut generator: Box<dyn Generator>,
) -> Result<Vec<Operation>, SystemError> {
    let (mut rng, mut sample) = (ChaCha8Rng::seed_from_u64(plan.seed), Vec::new());
    for client in (0..usize::from(plan.concurrency)).cycle().take(SAMPLE) {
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

/// Performs the operations of `sample` until one succeeds, and then each function once more. These may fail, but
/// the client program must answer them properly.
pub(in super::super) async fn rehearse(
    client: &mut dyn Client,
    sample: &[Operation],
    deadline: Instant,
) -> Result<(), SystemError> {
    let mut count = 0;
    let mut on_fresh_key = |operation: &Operation| {
        count += 1;
        let key = operation.key.as_ref().map(|_| Value::text(format!("{KEY}-{count}")));
        Operation { key, ..operation.clone() }
    };
    let (mut complaints, mut reason) = (0, String::new());
    for operation in sample.iter().cycle() {
        let (Outcome::Fail(why) | Outcome::Info(why)) =
            client.perform(&on_fresh_key(operation)).await.outcome
        else {
            break;
        };
        complaints += u32::from(why.starts_with(COMPLAINT));
        if why != TIMEOUT || reason.is_empty() {
            reason = format!("`{}`: {why}", operation.f);
        }
        if complaints == 3 || Instant::now() > deadline {
            return Err(wrong(&format!("no operation succeeds: {reason}")));
        }
        tokio::time::sleep(POLL).await;
    }
    let functions: BTreeMap<&str, &Operation> = sample.iter().map(|it| (&*it.f, it)).collect();
    for (f, operation) in functions {
        if let Outcome::Fail(why) | Outcome::Info(why) =
            client.perform(&on_fresh_key(operation)).await.outcome
            && why.starts_with(COMPLAINT)
        {
            return Err(wrong(&format!("`{f}`: {why}")));
        }
    }
    Ok(())
}
