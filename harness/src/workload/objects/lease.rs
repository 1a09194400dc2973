//! Lease workload: each lease is granted, renewed for a while, and then revoked or left to expire.
//! Clients continually check whether it is alive.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rashomon_checker::history::Value;

use crate::operation::{Operation, Outcome};
use crate::workload::{Generator, Reads, Workload, nil};

/// The `lease` workload.
pub(crate) const WORKLOAD: Workload = Workload {
    name: "lease",
    summary: "leases that are renewed, revoked or left to expire",
    model: "lease-ttl",
    functions: &["grant", "renew", "revoke", "alive"],
    reads: Reads::Each("alive"),
    initial: nil,
    generator: || Box::<LeaseGenerator>::default(),
};

/// Time to live of a lease, in milliseconds. It is shorter than most faults, and is the minimum
/// that etcd grants.
const TTL: i64 = 2_000;
/// Number of leases in use at a time.
const ACTIVE_LEASES: usize = 8;
/// A lease is replaced by a new one after this many reads have found it expired or revoked. The
/// extra reads check that it does not reappear.
const GONE_READS_MAX: u32 = 5;
/// One in this many leases is revoked without a renewal, so that even short runs see leases end.
const SHORT_LEASE_PERIOD: u64 = 4;
/// Number of leases that are renewed indefinitely, so that some leases live through faults at any
/// operation rate.
const LONG_LIVED_LEASES: usize = 3;
/// Exclusive upper bound on the number of renewals of an ordinary lease.
const RENEWALS_MAX: u32 = 60;

#[derive(Debug, Default)]
struct LeaseGenerator {
    in_use: Vec<Lease>,
    granted: u64,
}

#[derive(Debug)]
struct Lease {
    key: Value,
    renewals_left: u32,
    is_to_be_revoked: bool,
    found_gone: u32,
}

impl Generator for LeaseGenerator {
    fn next(&mut self, rng: &mut ChaCha8Rng) -> Operation {
        self.in_use.retain(|lease| lease.found_gone < GONE_READS_MAX);
        if self.in_use.len() < ACTIVE_LEASES {
            let key = Value::text(format!("x{}", self.granted));
            let lasting = self.in_use.iter().filter(|it| it.renewals_left > RENEWALS_MAX).count();
            let (renewals_left, is_to_be_revoked) = match self.granted % SHORT_LEASE_PERIOD {
                0 => (0, true),
                _ if lasting < LONG_LIVED_LEASES => (u32::MAX, false),
                _ => (rng.random_range(0..RENEWALS_MAX), rng.random_bool(0.5)),
            };
            self.granted += 1;
            self.in_use.push(Lease {
                key: key.clone(),
                renewals_left,
                is_to_be_revoked,
                found_gone: 0,
            });
            return Operation::new("grant", key, TTL);
        }
        let lease = &mut self.in_use[rng.random_range(0..ACTIVE_LEASES)];
        let (key, modifies) = (lease.key.clone(), rng.random_bool(0.3));
        if modifies && lease.renewals_left > 0 {
            lease.renewals_left -= 1;
            Operation::new("renew", key, TTL)
        } else if modifies && std::mem::take(&mut lease.is_to_be_revoked) {
            Operation::new("revoke", key, Value::Nil)
        } else {
            Operation::read("alive", key)
        }
    }

    fn observe(&mut self, operation: &Operation, outcome: &Outcome) {
        let lease = self.in_use.iter_mut().find(|it| operation.key.as_ref() == Some(&it.key));
        if let (Some(lease), Outcome::Ok(Value::Bool(false))) = (lease, outcome) {
            lease.found_gone += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn some_leases_are_renewed_for_the_whole_run() {
        let (mut leases, mut rng) = (LeaseGenerator::default(), ChaCha8Rng::seed_from_u64(1));
        let late = (0..20_000).map(|_| leases.next(&mut rng)).skip(19_000);
        let renewed = late.filter(|it| &*it.f == "renew").map(|it| it.key);
        assert_eq!(renewed.collect::<std::collections::BTreeSet<_>>().len(), LONG_LIVED_LEASES);
    }

    #[test]
    fn every_short_run_reads_a_renewed_and_a_revoked_lease() {
        for seed in 0..1_000 {
            let (mut leases, mut rng) =
                (LeaseGenerator::default(), ChaCha8Rng::seed_from_u64(seed));
            let operations: Vec<Operation> = (0..200).map(|_| leases.next(&mut rng)).collect();
            for f in ["renew", "revoke"] {
                let mut rest = operations.iter();
                let first = rest.find(|it| &*it.f == f).map(|it| &it.key);
                assert!(rest.any(|it| it.is_read() && Some(&it.key) == first), "{f}, seed {seed}");
            }
        }
    }
}
