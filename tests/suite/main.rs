//! End to end, over the real binary; one test program, so that it is linked once.

mod admin;
mod again;
mod browser;
mod campaign;
mod check;
mod cluster;
mod compare;
mod compat;
#[cfg(target_os = "linux")]
mod confinement;
mod convert;
mod described;
mod determinism;
mod disks;
mod doctor;
mod doctor_killed;
#[cfg(target_os = "linux")]
mod durability;
mod elections;
mod embedded;
mod etcd;
mod folders;
mod foreign;
mod galera;
mod heal;
mod home;
mod hunt;
mod inputs;
mod limits;
mod maelstrom;
mod maelstrom_messages;
mod maelstrom_protocol;
mod maelstrom_verdicts;
mod members;
mod nats;
mod newcomers;
mod node_failures;
mod outputs;
mod overlaps;
mod own_workloads;
mod paths;
mod patroni;
mod postgres;
mod power;
mod primary_backup;
mod rabbitmq;
mod recordings;
mod redis;
mod report;
mod retries;
mod runs;
mod setup_errors;
mod sim;
mod snapshot;
mod ssh;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod supervisor;
mod support;
mod tokens;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod topologies;
mod trace;
mod usage;
mod verdict;
mod zoo;
mod zookeeper;
