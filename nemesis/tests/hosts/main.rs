//! Tests of virtual hosts: link faults as seen from sockets, faults on a real etcd cluster, and
//! clean-up.
//!
//! Most tests re-execute themselves inside a sandbox as an unprivileged user (`nobody` if the tests
//! run as root). A missing prerequisite is reported rather than silently skipped.
#![cfg(target_os = "linux")]

mod cleanup;
mod etcd;
mod fixed_addresses;
mod links;
mod processes;
mod rules;
mod support;
