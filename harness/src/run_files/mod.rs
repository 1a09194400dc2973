//! The files that a run stores. The public items are exported from [`run`](crate::run).
//!
//! | module | purpose |
//! |---|---|
//! | `run_dir` | the directory and the names of its files |
//! | `recorder`, `compressed`, `retraction` | the history |
//! | `inputs` | copies and checksums of the system's input files |
//! | `logs`, `messages`, `node_data` | the nodes' logs, network messages and data |
//! | `transcript` | the server's version and commands, and the requests that were sent |
//! | `redaction` | keeping secrets out of these files |

mod compressed;
pub mod inputs;
pub mod logs;
pub mod messages;
pub mod node_data;
pub(crate) mod recorder;
pub mod redaction;
pub(crate) mod retraction;
pub mod run_dir;
pub mod transcript;
pub mod version;
