//! Chooses the user as which a node runs an image.
//!
//! Many entry points start as root, change the owner of the data and then switch to another user.
//! That works as written if the sandbox has several user IDs. Otherwise the node starts as that user
//! at once, as with `docker run --user`, and changes of owner and user succeed without effect.

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use rashomon_nemesis::internal::inject::hosts::confinement::container::resolve_in_root;
use rashomon_nemesis::internal::inject::hosts::confinement::process_settings::User;

/// Words that show that a line of a script switches to another user.
const SWITCHING_WORDS: [&str; 7] =
    ["gosu", "su-exec", "setpriv", "runuser", "su", "--userspec", "s6-setuidgid"];

/// Words that show that a line of a script hands control or its arguments to another script.
const CALLING_WORDS: [&str; 5] = ["exec", "source", ".", "$@", "${@}"];
/// Maximum length of a chain of scripts that is searched for a change of user.
const MAX_SCRIPT_DEPTH: usize = 5;

/// An entry of `/etc/passwd`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Account {
    name: String,
    pub(crate) ids: (u32, u32),
    pub(crate) home: String,
    /// The groups other than the primary one.
    pub(crate) groups: Vec<u32>,
}

/// The users and groups of an image.
pub(crate) struct Accounts {
    passwd: String,
    group: String,
}

fn entries(table: &str) -> impl Iterator<Item = Vec<&str>> {
    table.lines().map(|line| Vec::from_iter(line.split(':'))).filter(|it| it.len() >= 4)
}

/// Returns the words of `script` that may name a script which continues its work.
fn called_names(script: &str) -> impl Iterator<Item = &str> {
    fn words(line: &str) -> impl Iterator<Item = &str> {
        let is_separator = |letter: char| letter.is_whitespace() || "\"';&|()".contains(letter);
        line.split(is_separator).filter(|word| !word.is_empty())
    }
    let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.filter(|line| words(line).any(|word| CALLING_WORDS.contains(&word))).flat_map(words)
}

impl Accounts {
    pub(crate) fn of(root: &Path) -> Self {
        let read = |path: &str| {
            let path = resolve_in_root(root, path.as_ref());
            fs::read_to_string(root.join(path.strip_prefix("/").unwrap_or(&path)))
                .unwrap_or_default()
        };
        Accounts { passwd: read("/etc/passwd"), group: read("/etc/group") }
    }

    /// Looks up `USER` or `USER:GROUP`, each of which is a name or a number.
    pub(crate) fn find(&self, text: &str) -> Option<Account> {
        let (user, group) = text.split_once(':').unwrap_or((text, ""));
        let mut account = match entries(&self.passwd).find(|it| it[0] == user || it[2] == user) {
            Some(entry) => Account {
                name: entry[0].to_owned(),
                ids: (entry[2].parse().ok()?, entry[3].parse().ok()?),
                home: entry.get(5).copied().unwrap_or("/").to_owned(),
                groups: Vec::new(),
            },
            None => {
                let id = if user == "root" { 0 } else { user.parse().ok()? };
                Account { ids: (id, 0), home: "/".into(), ..Account::default() }
            }
        };
        if group.is_empty() {
            let is_member =
                |it: &Vec<&str>| it[3].split(',').any(|it| !it.is_empty() && it == account.name);
            account.groups = entries(&self.group)
                .filter(is_member)
                .filter_map(|it| it[2].parse().ok())
                .collect();
        } else {
            account.ids.1 = self.find_group(group)?;
        }
        Some(account)
    }

    /// Looks up a group by its name or number.
    pub(crate) fn find_group(&self, text: &str) -> Option<u32> {
        let named = entries(&self.group).find(|entry| entry[0] == text);
        // The largest number stands for no group.
        named.map_or(text, |entry| entry[2]).parse().ok().filter(|group| *group != u32::MAX)
    }

    /// Returns the user to which `command` switches, itself or in the nearest script that does so.
    /// `script_at` returns the text of a program, which is empty unless that is a script.
    pub(crate) fn switched_to_by_command(
        &self,
        command: &[String],
        script_at: impl Fn(&str) -> String,
    ) -> Option<Account> {
        let mut text = command.join(" ");
        let mut names = Vec::from_iter(text.split_whitespace().map(str::to_owned));
        let mut seen = HashSet::new();
        for _ in 0..MAX_SCRIPT_DEPTH {
            names.retain(|name| seen.insert(name.clone()));
            let scripts = Vec::from_iter(names.iter().map(|name| script_at(name))).join("\n");
            // One script may set the variable that names the user, and a later one use it.
            text = format!("{text}\n{scripts}");
            if let Some(account) = self.switched_to_by(&text) {
                return Some(account);
            }
            names = called_names(&scripts).map(str::to_owned).collect();
        }
        None
    }

    /// Returns the user to which `script` switches, if it does. If the script keeps that user's name
    /// in a variable, the first user that it mentions anywhere is returned.
    fn switched_to_by(&self, script: &str) -> Option<Account> {
        fn words(line: &str) -> impl Iterator<Item = &str> {
            line.split(|it: char| !it.is_alphanumeric() && !"-_".contains(it))
        }
        let lines = || script.lines().filter(|line| !line.trim_start().starts_with('#'));
        let switching = Vec::from_iter(lines().filter_map(|line| {
            let mut rest = words(line).skip_while(|it| !SWITCHING_WORDS.contains(it)).peekable();
            rest.peek().is_some().then_some(rest)
        }));
        let assigned =
            lines().filter(|it| it.contains("chown") || it.to_lowercase().contains("user="));
        let others =
            (!switching.is_empty()).then(|| assigned.flat_map(words)).into_iter().flatten();
        // Debian's system accounts, such as `bin` and `sys`, are also names of directories.
        let is_user = |it: &Account| !it.name.is_empty() && it.ids.0 > 10;
        switching.into_iter().flatten().chain(others).filter_map(|it| self.find(it)).find(is_user)
    }
}

/// Returns the identity of a process that should start as `given`, and later switches to `later`.
/// `has_ids` tells whether the sandbox has the IDs up to a number.
pub(crate) fn identity(
    given: &Account,
    later: Option<&Account>,
    has_ids: impl Fn(u32) -> bool,
) -> User {
    let is_possible =
        |it: &Account| has_ids(it.groups.iter().fold(it.ids.0.max(it.ids.1), |a, b| a.max(*b)));
    match later.filter(|_| given.ids.0 == 0) {
        Some(later) if !is_possible(later) => User::Mapped(later.ids.0, later.ids.1),
        _ if is_possible(given) => {
            // Docker repeats the primary group among the supplementary ones.
            let groups = [given.ids.1].into_iter().chain(given.groups.iter().copied());
            User::Real(given.ids.0, given.ids.1, groups.collect())
        }
        _ if given.ids.0 == 0 => User::Root,
        _ => User::Mapped(given.ids.0, given.ids.1),
    }
}

#[cfg(test)]
mod tests {
    use rashomon_nemesis::internal::inject::hosts::confinement::process_settings::User;

    use super::*;

    fn accounts() -> Accounts {
        let passwd = "root:x:0:0::/root:/bin/sh\nbin:x:2:2::/bin:\ndb:x:999:998::/var/db:/bin/sh\n";
        Accounts { passwd: passwd.into(), group: "db:x:998:\nssl:x:101:a,db\n".into() }
    }

    #[test]
    fn users_and_groups_are_names_or_numbers() {
        for (text, expected) in [
            ("db", Some(((999, 998), vec![101]))),
            ("999:ssl", Some(((999, 101), vec![]))),
            ("1234", Some(((1234, 0), vec![]))),
            ("db:7", Some(((999, 7), vec![]))),
            ("other", None),
            ("db:other", None),
        ] {
            assert_eq!(accounts().find(text).map(|it| (it.ids, it.groups)), expected, "{text}");
        }
    }

    #[test]
    fn the_user_of_each_way_to_drop_privileges_is_found() {
        for (script, switches) in [
            ("exec /usr/bin/gosu db \"$0\"", true),
            ("set -- su-exec db:db \"$@\"", true),
            ("SETPRIV=\"/bin/setpriv --reuid db --regid db\"", true),
            ("exec chroot --userspec=999 / \"$@\"", true),
            ("USER=db\nexec gosu \"$USER\" /bin/server", true),
            ("chown -R db /data\nexec runuser -u $1 -- server", true),
            ("chown -R db /data\nexec db", false),
            ("# gosu db\nexec server", false),
        ] {
            let found = accounts().switched_to_by(script).map(|it| it.ids);
            assert_eq!(found, switches.then_some((999, 998)), "{script}");
        }
    }

    #[test]
    fn called_scripts_are_searched_for_the_user() {
        for (outer, switches) in [
            ("exec inner \"$@\"", true),
            ("prepare && exec \"middle\" --flag", true),
            ("if true; then . middle; fi", true),
            ("inner \"$@\" &", true),
            ("echo inner\nexec server", false),
            ("# exec inner\nexec outer", false),
        ] {
            let script_at = |name: &str| match name {
                "outer" => outer.to_owned(),
                "middle" => "source inner".to_owned(),
                "inner" => "exec gosu db \"$0\"".to_owned(),
                _ => String::new(),
            };
            let found = accounts().switched_to_by_command(&["outer".to_owned()], script_at);
            assert_eq!(found.map(|account| account.ids), switches.then_some((999, 998)), "{outer}");
        }
    }

    #[test]
    fn a_sandbox_with_one_user_starts_the_node_as_its_final_user() {
        let [root, db] = ["root", "db"].map(|it| accounts().find(it).unwrap());
        let (real, mapped) = (User::Real(999, 998, vec![998, 101]), User::Mapped(999, 998));
        let real_root = User::Real(0, 0, vec![0]);
        for (given, later, expected) in [
            (&root, None, [real_root.clone(), User::Root]),
            (&root, Some(&db), [real_root, mapped.clone()]),
            (&db, Some(&db), [real.clone(), mapped.clone()]),
            (&db, None, [real, mapped]),
        ] {
            assert_eq!([true, false].map(|has_ids| identity(given, later, |_| has_ids)), expected);
        }
    }
}
