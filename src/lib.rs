//! `rashomon`, the command: tests replicated stores the way Jepsen does. It runs a cluster, lets clients work
//! while faults strike, records what every client saw, and decides whether that is consistent.
//!
//! What it is made of can be used by itself: `rashomon-checker`, `rashomon-nemesis`, `rashomon-harness` and
//! the others.
//!
//! | module | what it is for |
//! |---|---|
//! | [`cli`] | the command line |
//! | [`compare`] | simulated comparisons |
//! | [`doctor`] | which faults this machine can do |
//! | [`growing`] | histories that are judged while they are written |
//! | [`home`] | what runs there are, and the page of them |
//! | [`zoo`] | every planted bug, hunted in the simulator |

pub mod cli;
pub mod compare;
pub mod doctor;
pub mod exit;
pub mod growing;
pub mod home;
pub mod monitor;
pub mod zoo;
