//! The one way in which the code of Raft, Paxos or the eventual store may depend on a planted bug.

/// Marks a statement that runs only if one of the named bugs is enabled. **Skip these statements to
/// read the correct protocol**, which is what remains if all of them are deleted.
///
/// The first argument has the field `bug`. A `let` replaces the value of an existing variable, and
/// `_` stands for every bug.
///
/// ```text
/// planted!(self.options, FollowerRead if is_single_key => return self.serve_read(id, target, out));
/// planted!(self.options, SecondVote => let can_vote = true);
/// ```
macro_rules! planted {
    ($options:expr, _ => $action:expr) => {
        if $options.bug.is_some() {
            $action;
        }
    };
    ($options:expr, $($bug:ident)|+ $(if $guard:expr)? => let $name:ident = $value:expr) => {
        let $name = match $options.bug {
            Some($(Bug::$bug)|+) $(if $guard)? => $value,
            _ => $name,
        };
    };
    ($options:expr, $($bug:ident)|+ $(if $guard:expr)? => $action:expr) => {
        if matches!($options.bug, Some($(Bug::$bug)|+) $(if $guard)?) {
            $action;
        }
    };
}

#[cfg(test)]
mod tests {
    use std::fs;

    /// Returns the code in `source` without its `planted!` statements, imports and comments.
    fn protocol_of(source: &str) -> String {
        let (mut protocol, mut depth) = (String::new(), 0);
        let lines = source.lines().map(str::trim).take_while(|line| *line != "mod tests {");
        for line in lines.filter(|line| !line.starts_with("//") && !line.starts_with("use ")) {
            if depth > 0 || line.starts_with("planted!(") {
                depth = depth + line.matches('(').count() - line.matches(')').count();
            } else {
                protocol += line;
            }
        }
        protocol
    }

    #[test]
    fn protocols_depend_on_bugs_only_in_marked_statements() {
        for store in ["raft", "paxos", "eventual"] {
            let directory = format!("{}/src/{store}", env!("CARGO_MANIFEST_DIR"));
            let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
            for path in paths.filter(|path| path.is_file()) {
                let protocol = protocol_of(&fs::read_to_string(&path).unwrap());
                for word in ["Bug::", "mutants::", ".bug_state", ".bug.", "planted!"] {
                    assert!(!protocol.contains(word), "{} has `{word}`", path.display());
                }
            }
        }
    }
}
