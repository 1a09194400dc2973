//! Finds the server in a list of shell commands, such as `mkdir -p db && ./server`, and makes it
//! replace the shell. Otherwise `stop` and clock faults would reach only the shell.

/// Words that begin or end a compound command.
const RESERVED_WORDS: [&str; 13] =
    ["if", "then", "elif", "else", "fi", "for", "while", "until", "do", "done", "esac", "{", "}"];
/// Commands that may follow the server, and are never the server themselves.
const TRAILING_COMMANDS: [&str; 10] =
    [":", "cd", "echo", "exit", "false", "kill", "printf", "rm", "sleep", "true"];
/// Stands for `esac` among the closing characters.
const CASE_END: char = '\0';

/// Returns `script` as one shell command, with `exec` before its last command that can be
/// the server. A script that runs a command with `exec`, ends in `wait` or handles the result of a
/// `wait` manages its processes itself, and is not changed. Returns `None` if another script ends in
/// a compound command without `exec`, because any of its branches could be the server.
pub(crate) fn exec_server(script: &str) -> Option<String> {
    let word_at = |offset: usize| {
        let is_end = |it: char| it.is_whitespace() || ";&|<>".contains(it);
        script[offset..].split(is_end).next().unwrap_or_default()
    };
    let starts = command_starts(script);
    let server =
        starts.iter().copied().rfind(|start| !TRAILING_COMMANDS.contains(&word_at(*start)));
    let last = starts.last().copied();
    // Without a server, `exec` on an earlier command would skip the rest, such as an `exit 1`.
    if server.is_none() && last.is_some_and(|start| word_at(start) != "sleep") {
        return Some(format!("{{ {script}\n}}"));
    }
    let server = server.or(last).unwrap_or(0);
    // With only redirections, as in `exec 2>&1`, `exec` does not replace the shell.
    let replaces_shell = |start: &usize| {
        let is_skipped = |it: char| it == ' ' || it.is_ascii_digit();
        word_at(*start) == "exec"
            && !script[start + "exec".len()..]
                .trim_start_matches(is_skipped)
                .starts_with(['<', '>'])
    };
    let is_compound = RESERVED_WORDS.contains(&word_at(server)) || word_at(server).starts_with('(');
    let handles_wait = starts.iter().find(|start| word_at(**start) == "wait").is_some_and(|wait| {
        let exits_later = starts.iter().any(|start| *start > server && word_at(*start) == "exit");
        is_compound || exits_later || script[*wait..].contains("$?")
    });
    if word_at(server) == "wait" || handles_wait || starts.iter().any(replaces_shell) {
        return Some(format!("{{ {script}\n}}"));
    }
    let has_exec =
        || script.split(|it: char| it.is_whitespace() || it == '(').any(|it| it == "exec");
    let exec = match word_at(server) {
        _ if is_compound => has_exec().then_some("")?,
        // `env` takes the variable assignments that precede a command.
        word if starts_with_assignment(word) => "exec env ",
        _ => "exec ",
    };
    Some(format!("{{ {}{exec}{}\n}}", &script[..server], &script[server..]))
}

/// Returns whether a command begins with `keyword` at `offset`.
fn is_keyword_at(script: &str, offset: usize, keyword: &str) -> bool {
    let (before, rest) = script.split_at(offset);
    rest.starts_with(keyword)
        && before.trim_end_matches([' ', '\t']).ends_with(['(', ';', '&', '|', '\n'])
}

fn starts_with_assignment(text: &str) -> bool {
    text.trim_start_matches(|it: char| it.is_alphanumeric() || it == '_').starts_with('=')
}

/// Returns the offset of each command in a list whose separators are `;`, `&`, `&&` or newlines.
/// The command after `||` only handles a failure, so it belongs to the one before. Commands
/// that only assign variables are left out.
fn command_starts(script: &str) -> Vec<usize> {
    let (mut starts, mut is_separated, mut previous) = (Vec::new(), true, ' ');
    // The start of the current command, while all its words are assignments.
    let (mut pending, mut is_in_word) = (None, false);
    // The closing characters of the open quotes, brackets and comment.
    let mut open: Vec<char> = Vec::new();
    // The delimiter of a here-document that begins on the next line, and the end of the last one.
    let (mut delimiter, mut document_end) = (None, 0);
    let mut characters = script.char_indices();
    while let Some((offset, character)) = characters.next() {
        let rest = &script[offset + character.len_utf8()..];
        if open.last() == Some(&'\n') && character == '\n' {
            open.pop();
        }
        match (open.last(), character) {
            _ if offset < document_end => {}
            // A pattern of `case` ends with a parenthesis that closes nothing.
            (Some(')'), 'c') if is_keyword_at(script, offset, "case ") => open.push(CASE_END),
            (Some(&CASE_END), 'e') if is_keyword_at(script, offset, "esac") => drop(open.pop()),
            (Some(close), _) if *close == character => drop(open.pop()),
            (Some('\'' | '\n'), _) => {}
            (_, '\\') if !open.is_empty() || rest.starts_with('\n') => drop(characters.next()),
            (Some('"'), '(') if previous == '$' => open.push(')'),
            (Some('"' | '`'), _) => {}
            (_, '#') if previous.is_whitespace() || ";&".contains(previous) => open.push('\n'),
            (None, '<') if previous == '<' => {
                let word = rest.trim_start_matches(['-', ' ', '\'', '"', '\\']);
                delimiter = word.split(|it: char| !it.is_alphanumeric() && it != '_').next();
            }
            (None, '\n') => {
                if let Some(delimiter) = delimiter.take() {
                    let lines = || rest.split_inclusive('\n');
                    let count = lines().take_while(|line| line.trim() != delimiter).count();
                    document_end =
                        offset + 1 + lines().take(count + 1).map(str::len).sum::<usize>();
                }
                is_separated |= !script[..offset].trim_end().ends_with('|');
            }
            (None, ';') => is_separated = true,
            (None, '&') if !"<>".contains(previous) => is_separated = true,
            (_, character) if character.is_whitespace() => is_in_word &= !open.is_empty(),
            (_, character) => {
                if std::mem::take(&mut is_separated) {
                    (pending, is_in_word) = (Some(offset), false);
                }
                if !is_in_word && !starts_with_assignment(&script[offset..]) {
                    starts.extend(pending.take());
                }
                is_in_word = true;
                match character {
                    '\\' => drop(characters.next()),
                    '\'' | '"' | '`' => open.push(character),
                    '(' => open.push(')'),
                    '{' if previous == '$' => open.push('}'),
                    _ => {}
                }
            }
        }
        previous = character;
    }
    starts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_before_the_server_run_and_the_server_replaces_the_shell() {
        let firsts = [
            "",
            "A=1",
            "true &",
            "true & wait;",
            "exec 2>&1;",
            "/bin/echo 1 &&",
            "echo 1;",
            "echo 1 # it's\n",
            "false || echo 1;#'\n",
            "if true; then echo 1; fi\n",
            "cat <<-'E' | head -1 # c\n1\n'; ./a\n\tE\n",
        ];
        let arguments = [
            "'a;b'",
            "\"a && $(echo \";\")\"",
            "$(: || :) ${X:-a;b} a\\; 2>&1",
            "$(case 1 in 1) : case a;; (*) :;; esac)",
        ];
        let endings = [
            "",
            ";",
            "\n",
            " # a; b",
            ";# a",
            " <<E\na; b\nE",
            " ||\n./b",
            "; echo b",
            "; a=1 b=$(c d) # e",
        ];
        for (index, first) in firsts.into_iter().enumerate() {
            for (number, ending) in endings.into_iter().enumerate() {
                let argument = arguments[(index + number) % arguments.len()];
                let script = format!("{first} \\sh -c 'echo $$' \\\n {argument}{ending}");
                // The final `false` keeps the shell from using `exec` by itself.
                let script = format!("echo $$ && {}; false", exec_server(&script).expect(&script));
                let output = std::process::Command::new("/bin/sh").args(["-c", &script]).output();
                let output = String::from_utf8(output.unwrap().stdout).unwrap();
                let (pid, rest) = output.split_once('\n').expect(&script);
                let printed = if index >= 5 { "1\n" } else { "" };
                assert_eq!(rest, format!("{printed}{pid}\n"), "{script}");
            }
        }
    }

    #[test]
    fn a_script_without_a_server_runs_to_its_end() {
        for (script, printed, code) in [
            ("echo bad flag; exit 1", "bad flag\n", 1),
            ("exit 7", "", 7),
            ("cd / && echo a; false", "a\n", 1),
            ("sleep 0; printf a; exit 3", "a", 3),
        ] {
            let mut shell = std::process::Command::new("/bin/sh");
            let output = shell.args(["-c", &exec_server(script).unwrap()]).output().unwrap();
            assert_eq!(output.stdout, printed.as_bytes(), "{script}");
            assert_eq!(output.status.code(), Some(code), "{script}");
        }
        assert_eq!(exec_server("echo a; sleep 9").unwrap(), "{ echo a; exec sleep 9\n}");
    }

    #[test]
    fn a_compound_command_needs_its_own_exec() {
        for script in ["if a; then @b; fi>log", "(a; @b)", "{ @a; }>log", "for a in b; do @c; done"]
        {
            assert_eq!(exec_server(&script.replace('@', "")), None, "{script}");
            let script = script.replace('@', "exec ");
            assert_eq!(exec_server(&script), Some(format!("{{ {script}\n}}")));
        }
        for script in [
            "a; exec b",
            "./a & ./init; wait",
            "./a & p=$!; trap 'kill $p' 15; wait $p",
            "./a & wait $!; code=$?; exit $code",
            "./a & wait $!; if [ -e b ]; then exit 1; fi",
            "./a & wait $!; ./report $?",
            "./a & wait; ./clean; exit 1",
            "./a & wait; end=$(date +%s)",
        ] {
            assert_eq!(exec_server(script), Some(format!("{{ {script}\n}}")));
        }
        assert_eq!(exec_server("./a; rm -f pid").unwrap(), "{ exec ./a; rm -f pid\n}");
    }
}
