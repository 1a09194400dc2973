//! Tests of the built-in adapters against real databases.

mod admin;
mod database_disks;
mod etcd;
mod galera;
mod nats;
mod patroni;
mod postgres;
mod rabbitmq;
mod redis;
mod variations;
mod zookeeper;
