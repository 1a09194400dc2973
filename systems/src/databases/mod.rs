//! The adapters of third-party databases.

#[cfg(all(target_os = "linux", feature = "etcd"))]
pub(crate) mod etcd;
#[cfg(all(target_os = "linux", feature = "galera"))]
pub(crate) mod galera;
#[cfg(all(target_os = "linux", feature = "nats"))]
pub(crate) mod nats;
#[cfg(all(target_os = "linux", feature = "patroni"))]
pub(crate) mod patroni;
#[cfg(all(target_os = "linux", feature = "postgres"))]
pub(crate) mod postgres;
#[cfg(all(target_os = "linux", feature = "rabbitmq"))]
pub(crate) mod rabbitmq;
#[cfg(all(target_os = "linux", feature = "redis"))]
pub(crate) mod redis;
#[cfg(target_os = "linux")]
pub(crate) mod server_version;
#[cfg(target_os = "linux")]
mod start;
#[cfg(all(target_os = "linux", feature = "zookeeper"))]
pub(crate) mod zookeeper;
