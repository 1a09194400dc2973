//! Reads the messages that one start of a node or command writes.

use rashomon_nemesis::internal::os::exchange::Outbox;
use rashomon_nemesis::internal::os::exchange::tail::{ChangeNotifier, Tail};

use super::assertion::Message;
use super::output::shortened;

/// Maximum length of a line, in bytes.
const MAX_LINE_BYTES: usize = 1 << 20;
/// Maximum number of bytes that may wait to be read.
const MAX_BACKLOG_BYTES: u64 = 64 << 20;
/// The variables that lead to [`Outbox::assertion_files`], for messages.
const FILE_NAMES: [&str; 2] = ["$ANTITHESIS_SDK_LOCAL_OUTPUT", "$ANTITHESIS_OUTPUT_DIR/sdk.jsonl"];

/// Whether the writer of a file is still running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Writer {
    Running,
    Exited,
    /// The writer may have been stopped in the middle of a line.
    Killed,
}

/// The assertion files of an outbox.
#[derive(Debug)]
pub(crate) struct AssertionStream {
    files: Vec<AssertionFile>,
}

#[derive(Debug)]
struct AssertionFile {
    name: &'static str,
    tail: Tail,
    /// The beginning of the line that is being written.
    partial: Vec<u8>,
    line_count: usize,
    /// Whether a limit was exceeded, after which the file is not read.
    is_abandoned: bool,
}

impl AssertionStream {
    pub(crate) fn new(outbox: &Outbox, notifier: &ChangeNotifier) -> Self {
        let paths = outbox.assertion_files();
        notifier.watch(&paths[0]);
        let file = |(path, name)| AssertionFile {
            name,
            tail: Tail::new(path),
            partial: Vec::new(),
            line_count: 0,
            is_abandoned: false,
        };
        AssertionStream { files: paths.into_iter().zip(FILE_NAMES).map(file).collect() }
    }

    /// Returns the new messages, and a description of each line that cannot be read. If the writer
    /// has ended, these are all that remain.
    pub(crate) fn read(&mut self, writer: Writer) -> Vec<Result<Message, String>> {
        let mut messages = Vec::new();
        for file in self.files.iter_mut().filter(|it| !it.is_abandoned) {
            if let Err(why) = file.read(writer, &mut messages) {
                file.is_abandoned = true;
                messages.push(Err(format!("{} {why}", file.name)));
            }
        }
        messages
    }

    /// Whether a file has exceeded a limit.
    pub(crate) fn is_flooded(&self) -> bool {
        self.files.iter().any(|it| it.is_abandoned)
    }
}

impl AssertionFile {
    fn read(
        &mut self,
        writer: Writer,
        messages: &mut Vec<Result<Message, String>>,
    ) -> Result<(), String> {
        // A process that outlives the writer may keep the file growing.
        for _ in 0..=MAX_BACKLOG_BYTES >> 19 {
            let read = self.tail.read().map_err(|error| format!("cannot be read: {error}"));
            let (bytes, is_new_file) = read?;
            if is_new_file {
                messages.extend(self.take_line().into_iter().filter(Result::is_ok));
                self.line_count = 0;
            }
            for part in bytes.split_inclusive(|byte| *byte == b'\n') {
                self.partial.extend(part);
                if self.partial.len() > MAX_LINE_BYTES {
                    return Err("has a line of over 1 MiB; shorten its `details`".into());
                }
                if part.ends_with(b"\n") {
                    messages.extend(self.take_line());
                }
            }
            match (self.tail.backlog(), writer) {
                (MAX_BACKLOG_BYTES.., _) => break,
                (_, Writer::Running) => return Ok(()),
                (0, _) => {
                    let last = self.take_line().into_iter();
                    messages.extend(last.filter(|it| it.is_ok() || writer == Writer::Exited));
                    return Ok(());
                }
                _ => {}
            }
        }
        Err("grows faster than it can be read, by over 64 MiB; write fewer lines".into())
    }

    /// Parses the buffered line.
    fn take_line(&mut self) -> Vec<Result<Message, String>> {
        let bytes = std::mem::take(&mut self.partial);
        self.line_count += 1;
        let text = String::from_utf8_lossy(&bytes);
        // A process that writes at its old position after a truncation leaves zeros before it.
        let text =
            text.trim_matches(|it: char| it.is_whitespace() || matches!(it, '\0' | '\u{feff}'));
        let locate = |why| {
            format!("line {} of {} {why}: {}", self.line_count, self.name, shortened(text, 200))
        };
        Message::parse_line(text).into_iter().map(|message| message.map_err(locate)).collect()
    }
}
