//! The paths in a campaign file, which are relative to that file.

use std::path::{Component, Path, PathBuf};

use anyhow::bail;
use rashomon_campaign::internal::options::is_inline_schedule;
use rashomon_systems::internal::store_file::{NO_NODES, is_file};

/// The settings of a database that are paths.
const PATH_SETTINGS: [&str; 3] = ["config=", "program=", "upgrade="];

/// The directory of a campaign file.
pub(super) struct Base<'a>(&'a Path);

impl<'a> Base<'a> {
    pub(super) fn of(file: &'a Path) -> Self {
        // A pipe has no directory.
        let is_stream =
            |parent: &&Path| ["/dev", "/dev/fd", "/proc/self/fd"].map(Path::new).contains(parent);
        Base(file.parent().filter(|parent| !is_stream(parent)).unwrap_or(Path::new("")))
    }

    /// Returns the `value` of `option` as it would be written in the working directory.
    pub(super) fn resolve(&self, option: &str, value: &str) -> anyhow::Result<String> {
        match option {
            "out" | "junit" => Ok(self.join(value).display().to_string()),
            "schedule" if is_inline_schedule(value) => Ok(value.to_owned()),
            "against" | "binary" | "commands" | "config" | "known" | "schedule" => {
                self.input(value)
            }
            "store" | "expect" => self.stores(value),
            _ => Ok(value.to_owned()),
        }
    }

    /// Resolves the paths in a list of stores with their settings, or in `STORE=GUARANTEES`.
    fn stores(&self, list: &str) -> anyhow::Result<String> {
        let mut resolved = String::new();
        // The settings of a store file mean what that file makes of them.
        let mut has_own_settings = false;
        let mut is_setting = false;
        for part in list.split_inclusive([',', ':']) {
            let text = part.trim_end_matches([',', ':']);
            let name = text.split('=').next().unwrap_or_default();
            let setting = PATH_SETTINGS.iter().find(|setting| text.starts_with(**setting));
            if is_file(name) && name != NO_NODES {
                has_own_settings = true;
                resolved += &(self.input(name)? + &part[name.len()..]);
            } else if let Some(setting) = setting.filter(|_| is_setting && !has_own_settings) {
                let path = self.input(&text[setting.len()..])?;
                resolved += &format!("{setting}{path}{}", &part[text.len()..]);
            } else {
                // A name before a colon begins the next store.
                has_own_settings &= !part.ends_with(':') || text.contains('=');
                resolved += part;
            }
            is_setting |= part.ends_with(':');
        }
        Ok(resolved)
    }

    /// Resolves the path of a file that must exist.
    fn input(&self, path: &str) -> anyhow::Result<String> {
        let joined = self.join(path);
        if !joined.exists() && Path::new(path).exists() {
            bail!(
                "{} does not exist; the paths in a campaign file are relative to that file, and not \
                 to the working directory",
                joined.display()
            );
        }
        Ok(joined.display().to_string())
    }

    /// Appends `path`, without a detour through `..`. A store's path names its runs, so a campaign that
    /// was begun on the command line can be resumed from a file.
    fn join(&self, path: &str) -> PathBuf {
        let mut joined = self.0.to_owned();
        let mut rest = Path::new(path);
        while let Ok(after_parent) = rest.strip_prefix("..")
            && matches!(joined.components().next_back(), Some(Component::Normal(_)))
            && !joined.is_symlink()
        {
            joined.pop();
            rest = after_parent;
        }
        let joined = joined.join(rest);
        if joined.as_os_str().is_empty() && !path.is_empty() { ".".into() } else { joined }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_are_made_relative_to_the_file() {
        for (option, written, expected) in [
            ("store", "../store.toml", "store.toml"),
            ("store", "a.toml:config=x,b=2,raft,../b.yaml", "ci/a.toml:config=x,b=2,raft,b.yaml"),
            (
                "store",
                "a.toml,etcd:reads=serializable,config=e",
                "ci/a.toml,etcd:reads=serializable,config=ci/e",
            ),
            ("store", "etcd:program=/bin/etcd", "etcd:program=/bin/etcd"),
            ("store", "eventual:r=2,w=2,none", "eventual:r=2,w=2,none"),
            ("expect", "a.toml=convergence,pram", "ci/a.toml=convergence,pram"),
            ("expect", "convergence", "convergence"),
            ("schedule", "at 1s kill n1", "at 1s kill n1"),
            ("schedule", "faults.txt", "ci/faults.txt"),
            ("out", "../../results", "../results"),
            ("commands", "..", "."),
            ("nemesis", "kill", "kill"),
        ] {
            let resolved = Base::of(Path::new("ci/campaign.toml")).resolve(option, written);
            assert_eq!(resolved.unwrap(), expected);
            let beside = Base::of(Path::new("campaign.toml")).resolve(option, written);
            assert_eq!(beside.unwrap(), written);
        }
    }

    #[test]
    fn a_path_that_is_relative_to_the_working_directory_is_explained() {
        let error = Base::of(Path::new("ci/campaign.toml")).resolve("known", "Cargo.toml");
        assert!(error.unwrap_err().to_string().contains("relative to that file"));
    }
}
