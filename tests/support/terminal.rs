//! Runs a command on a pseudo-terminal, and emulates the screen that a user would see.

use std::fs::File;
use std::io::Read;
use std::process::Command;
use std::thread;

use rustix::fs::{Mode, OFlags};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};

use super::{CommandOutput, RunningCommand, TestDir};

/// The height of the screen, which no output scrolls out of.
const ROWS: u16 = 1_000;

impl TestDir {
    /// Runs `command` on a colour terminal with this many `columns`. In the result, `stdout` is the
    /// text of the final screen, on which a line that the terminal wrapped is still one line, and
    /// `stderr` is empty.
    pub(crate) fn run_on_terminal(&self, mut command: Command, columns: u16) -> CommandOutput {
        let emulator = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).expect("a pseudo-terminal");
        fcntl_setfd(&emulator, FdFlags::CLOEXEC).expect("the descriptor is open");
        grantpt(&emulator).and_then(|()| unlockpt(&emulator)).expect("the terminal is ours");
        let name = ptsname(&emulator, Vec::new()).expect("the terminal has a name");
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let terminal = rustix::fs::open(name, flags, Mode::empty()).expect("the terminal opens");
        let size = Winsize { ws_row: ROWS, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&terminal, size).expect("the terminal has a size");
        let stream = || terminal.try_clone().expect("a free descriptor");
        command.stdin(stream()).stdout(stream()).stderr(stream());
        let child = self.spawn_child(command.env("TERM", "xterm-256color").env_remove("NO_COLOR"));
        drop((command, terminal));
        let screen = thread::spawn(move || {
            let mut bytes = Vec::new();
            // Linux reports the end of a terminal's output as an error.
            let _ = File::from(emulator).read_to_end(&mut bytes);
            let mut parser = vt100::Parser::new(ROWS, columns, 0);
            parser.process(&bytes);
            assert!(!parser.screen().hide_cursor(), "the cursor stays hidden");
            assert_eq!(parser.screen().attributes_formatted(), b"\x1b[m", "a colour stays on");
            parser.screen().contents() + "\n"
        });
        RunningCommand { child, readers: [screen, thread::spawn(String::new)] }.finish()
    }
}
