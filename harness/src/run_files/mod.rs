//! The files that a run stores, besides its plan, history and results.
//!
//! | module | purpose |
//! |---|---|
//! | `inputs` | copies and checksums of the system's input files |
//! | `logs`, `messages`, `node_data` | the nodes' logs, network messages and data |
//! | `transcript` | the server's version and commands, and the requests that were sent |
//! | `redaction` | keeping secrets out of these files |
//! | `version` | the release that wrote a file |

pub mod inputs;
pub mod logs;
pub mod messages;
pub mod node_data;
pub mod redaction;
pub mod start_watch;
pub mod transcript;
pub mod version;
