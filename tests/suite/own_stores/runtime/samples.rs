//! Generates images and Compose projects from `samples.toml`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde::Deserialize;

use super::read_data;
use crate::support::{Need, TestDir};

/// What building and running the samples needs.
pub(super) const NEEDS: [Need; 3] = [Need::Sandbox, Need::Images, Need::Program("cc")];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Samples {
    pub(super) refused_keys: Vec<String>,
    pub(super) outside_keys: Vec<String>,
    pub(super) top_level: String,
    files: BTreeMap<String, String>,
    pub(super) images: BTreeMap<String, toml::Table>,
    pub(super) projects: BTreeMap<String, BTreeMap<String, Group>>,
}

/// The services that test some keys.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Group {
    #[serde(default)]
    pub(super) keys: String,
    #[serde(default)]
    top_level: String,
    /// The services that `top_level` adds.
    #[serde(default)]
    included: Vec<String>,
    /// The named volumes that each service needs.
    #[serde(default)]
    volumes: Vec<String>,
    /// A service has one item of each list.
    choices: Vec<Vec<String>>,
}

impl Group {
    /// Returns the keys of each service, as the inside of a YAML mapping.
    fn combinations(&self) -> Vec<String> {
        let mut combinations = vec![Vec::new()];
        for items in &self.choices {
            let extended = combinations.iter().flat_map(|chosen: &Vec<&str>| {
                items.iter().map(move |item| [&chosen[..], &[item.as_str()]].concat())
            });
            combinations = extended.collect();
        }
        let join = |mut chosen: Vec<&str>| {
            chosen.retain(|item| !item.is_empty());
            chosen.join(", ")
        };
        combinations.into_iter().map(join).collect()
    }

    /// Returns all the YAML that the group adds to a project.
    pub(super) fn text(&self) -> String {
        [self.top_level.clone(), self.volumes.join("\n"), self.combinations().join("\n")].join("\n")
    }
}

impl Samples {
    pub(super) fn read() -> Self {
        toml::from_str(&read_data("samples.toml")).unwrap()
    }

    /// Builds the archive `NAME.tar` of each image.
    pub(super) fn build_images(&self) -> TestDir {
        let dir = TestDir::with(&NEEDS).expect("the test has checked its needs");
        set_mode(dir.path(), 0o755);
        dir.write("probe.c", include_str!("probe.c"));
        for (name, settings) in &self.images {
            dir.write(&format!("{name}.json"), serde_json::to_string(settings).unwrap());
        }
        let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let mut command = Command::new("sh");
        command.args(["-c", include_str!("images.sh"), "images.sh", architecture]);
        let built = dir.spawn(&mut command).finish();
        assert_eq!(built.code(), Some(0), "{}", built.full_output());
        dir
    }

    /// Returns the keys of each service of `project`, by its name.
    pub(super) fn services(&self, project: &str) -> BTreeMap<String, String> {
        let mut services = BTreeMap::new();
        for (name, group) in &self.projects[project] {
            services.extend(numbered(name, group));
            services
                .extend(group.included.iter().map(|name| (name.clone(), group.top_level.clone())));
        }
        services
    }

    /// Writes `project` to a new directory. `image` gives the name of an image for the runtime.
    pub(super) fn write_project(&self, project: &str, image: &dyn Fn(&str) -> String) -> TestDir {
        let dir = TestDir::with(&NEEDS).expect("the test has checked its needs");
        set_mode(dir.path(), 0o755);
        let (mut top_level, mut volumes) = (self.top_level.clone(), BTreeSet::new());
        let (mut services, mut files) = (String::new(), self.files.clone());
        files.retain(|path, _| !path.starts_with("SELF"));
        for (group_name, group) in &self.projects[project] {
            top_level += &format!("{}\n", group.top_level);
            for (name, keys) in numbered(group_name, group) {
                let default = if keys.contains("image:") { "" } else { "image: '${plain}', " };
                services += &format!("  {name}: {{{default}{}}}\n", keys.replace("SELF", &name));
                for volume in &group.volumes {
                    volumes.insert(format!("  {}\n", volume.replace("SELF", &name)));
                }
                for (path, text) in self.files.iter().filter(|_| keys.contains("./SELF")) {
                    files.insert(path.replace("SELF", &name), text.clone());
                }
            }
        }
        let volumes = String::from_iter(volumes);
        let compose =
            format!("{top_level}services:\n{services}volumes:\n  unused: {{}}\n{volumes}");
        files.insert("compose.yaml".into(), compose);
        for (path, mut text) in files {
            for name in self.images.keys() {
                text = text.replace(&format!("${{{name}}}"), &image(name));
            }
            // The modes must not depend on the umask, because the probe prints them.
            let parent = Path::new(&path).parent().unwrap();
            fs::create_dir_all(dir.path().join(parent)).unwrap();
            parent.ancestors().for_each(|directory| set_mode(&dir.path().join(directory), 0o755));
            let text = text.replace("${PROJECT}", dir.path().to_str().unwrap());
            set_mode(&dir.write(&path, text), 0o644);
        }
        dir
    }
}

/// Returns the name and the keys of each service of `group`.
fn numbered(name: &str, group: &Group) -> Vec<(String, String)> {
    let services = group.combinations().into_iter().zip(1..);
    services.map(|(keys, number)| (format!("{name}{number}"), keys)).collect()
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
}
