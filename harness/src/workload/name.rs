//! Parses a workload's name and options, as in `list-append:keys=8,txn-length=6`.

use std::fmt;
use std::ops::Deref;
use std::str::FromStr;

use rashomon_checker::history::Value;
use rashomon_checker::internal::verdict::check::self_checked::SELF_CHECKED;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::custom::{self, Custom};
use super::{ALL, Generator, MAELSTROM_ONLY, Reads, Workload};
use crate::operation::Operation;
use crate::workload::commands::{Commands, outages};

/// Separates a custom workload's name from its model in a plan.
const MODEL_SEPARATOR: &str = ":model=";
/// The name and the values of each workload option.
const WORKLOAD_OPTIONS: [(&str, Values); 4] = [
    ("keys", Values::UpTo(1_000)),
    ("txn-length", Values::UpTo(100)),
    ("value-size", Values::UpTo(1 << 20)),
    ("key-dist", Values::Named(&["uniform", "zipf"])),
];
/// The index of `zipf` among the values of `key-dist`.
const ZIPF: u32 = 1;
/// Workloads that treat values as opaque, so the values can be padded.
const PADDABLE_WORKLOADS: [&str; 6] =
    ["register", "delete", "rw-register", "log", "watch", "long-watch"];

/// The values that a workload option accepts.
#[derive(Clone, Copy)]
enum Values {
    /// The numbers from 1 to this maximum.
    UpTo(u32),
    /// These names, each stored as its index.
    Named(&'static [&'static str]),
}

impl Values {
    fn parse(self, text: &str) -> Result<u32, String> {
        match self {
            Values::UpTo(max) => (text.parse().ok().filter(|it| (1..=max).contains(it)))
                .ok_or_else(|| format!("give a number from 1 to {max}")),
            Values::Named(names) => (names.iter().position(|it| *it == text).map(|it| it as u32))
                .ok_or_else(|| format!("give {}", names.join(" or "))),
        }
    }

    fn display(self, value: u32) -> String {
        match self {
            Values::UpTo(_) => value.to_string(),
            Values::Named(names) => names[value as usize].to_owned(),
        }
    }
}

/// A reference to a workload, with its options.
#[derive(Clone, Copy)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
pub struct WorkloadName {
    workload: &'static Workload,
    custom: Option<&'static Custom>,
    /// The values of [`WORKLOAD_OPTIONS`].
    options: [Option<u32>; 4],
}

/// An error for an unknown workload or an invalid option.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct UnknownWorkload(String);

#[doc(hidden)]
impl WorkloadName {
    pub const fn of(workload: &'static Workload) -> Self {
        WorkloadName { workload, custom: None, options: [None; 4] }
    }

    /// Returns the general-purpose built-in workloads.
    pub fn all() -> impl Iterator<Item = WorkloadName> {
        ALL.iter().map(WorkloadName::of)
    }

    /// Returns the names of the general-purpose built-in workloads.
    pub fn names() -> Vec<&'static str> {
        ALL.iter().map(|workload| workload.name).collect()
    }

    /// Parses `text` as a workload with options. Workloads in `own` take precedence over built-in
    /// ones.
    ///
    /// # Errors
    /// Fails if the workload is unknown or an option is invalid.
    pub(crate) fn among(own: &[WorkloadName], text: &str) -> Result<Self, UnknownWorkload> {
        let (plain, declared) = outages::split_options(text);
        if !declared.is_empty() {
            let found = Self::among(own, &plain)?;
            let why = || {
                format!("the workload {} has no commands, so no option \"unavailable\"", found.name)
            };
            return found
                .commands()
                .map(|_| found.with_outages(&declared))
                .ok_or_else(|| UnknownWorkload(why()));
        }
        let (name, options) = text.split_once(':').unwrap_or((text, ""));
        let built_in = ALL.iter().chain(MAELSTROM_ONLY).map(WorkloadName::of);
        let found = own.iter().copied().chain(built_in).find(|workload| workload.name == name);
        let found = found.ok_or_else(|| {
            let known: Vec<&str> = own.iter().map(|it| it.name).chain(Self::names()).collect();
            UnknownWorkload(format!(
                "unknown workload {name:?}; available workloads: {}",
                known.join(", ")
            ))
        })?;
        if let (Some(_), Some(model)) = (found.commands(), options.strip_prefix("model=")) {
            return Ok(found.with_model(model));
        }
        let mut options = options.split(',').filter(|it| !it.is_empty());
        options.try_fold(found, WorkloadName::with_option).map_err(UnknownWorkload)
    }

    /// Returns the names of the options that this workload supports.
    pub fn option_names(self) -> Vec<&'static str> {
        let mut generator = (self.generator)();
        let has = [
            generator.set_key_count(1),
            generator.set_max_txn_length(1),
            self.custom.is_none() && PADDABLE_WORKLOADS.contains(&self.name),
            generator.keys_mut().is_some(),
        ];
        WORKLOAD_OPTIONS
            .into_iter()
            .zip(has)
            .filter(|(_, has)| *has)
            .map(|((name, _), _)| name)
            .collect()
    }

    /// Applies an option such as `keys=8`.
    fn with_option(mut self, option: &str) -> Result<Self, String> {
        let (name, value) = option.split_once('=').unwrap_or((option, ""));
        let known = self.option_names();
        let index = WORKLOAD_OPTIONS.iter().position(|it| it.0 == name && known.contains(&name));
        let index = index.ok_or_else(|| {
            let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
            format!("the workload {} has no option {name:?}; available: {known}", self.name)
        })?;
        let value =
            WORKLOAD_OPTIONS[index].1.parse(value).map_err(|it| format!("{option}: {it}"))?;
        self.options[index] = Some(value);
        Ok(self)
    }

    /// Returns the definition, if this is a custom workload.
    pub fn custom(self) -> Option<&'static Custom> {
        self.custom
    }

    /// Returns the user's commands, if they take the place of clients.
    pub fn commands(self) -> Option<&'static Commands> {
        self.custom?.commands.as_ref()
    }

    /// Returns whether commands check the store themselves, so that there is no model.
    pub fn is_self_checked(self) -> bool {
        self.custom.is_some() && self.model == SELF_CHECKED
    }

    /// Returns this workload of commands, with `model` for the operations that they write.
    #[must_use]
    pub fn with_model(self, model: &str) -> Self {
        let Some(commands) = self.commands() else { return self };
        commands.clone().workload(self.name, Some(model)).with_outages(self.outages())
    }

    /// Returns the declarations of which failures of the commands are outages.
    pub(crate) fn outages(self) -> &'static [String] {
        self.custom.map_or(&[], |custom| &custom.outages)
    }

    /// Returns this workload of commands, with the further `declarations` of outages.
    #[must_use]
    pub fn with_outages(self, declarations: &[String]) -> Self {
        let Some(mut custom) = self.custom.cloned() else { return self };
        for declaration in declarations {
            if !custom.outages.contains(declaration) {
                custom.outages.push(declaration.clone());
            }
        }
        custom.into()
    }

    /// Returns this workload without its declarations of outages.
    #[must_use]
    pub fn without_outages(self) -> Self {
        let Some(mut custom) = self.custom.cloned() else { return self };
        custom.outages.clear();
        custom.into()
    }

    /// Returns the option that spells out the commands, unless the store defines the workload.
    pub fn spelled_out_commands(self) -> Option<String> {
        self.commands()?.as_option()
    }

    /// Returns whether this is the default workload, even if it names the default `key-dist`.
    pub fn is_default(mut self) -> bool {
        self.options[3].take_if(|key_dist| *key_dist != ZIPF);
        self == WorkloadName::default()
    }

    /// Returns the size to which clients pad values, in bytes, if that option is set.
    pub fn value_size(self) -> Option<usize> {
        self.options[2].map(|size| size as usize)
    }

    /// Creates a generator for this workload, with its options applied.
    pub fn new_generator(self) -> Box<dyn Generator> {
        let (mut generator, [keys, length, _, key_dist]) = ((self.generator)(), self.options);
        keys.into_iter().for_each(|count| _ = generator.set_key_count(count));
        length.into_iter().for_each(|length| _ = generator.set_max_txn_length(length));
        if let (Some(ZIPF), Some(keys)) = (key_dist, generator.keys_mut()) {
            keys.use_zipf();
        }
        generator
    }

    /// Returns whether `operation` is read-only. For a custom workload this comes from its
    /// definition, not from the function's name.
    pub fn is_read(self, operation: &Operation) -> bool {
        match self.custom {
            Some(custom) => custom.reads.iter().any(|f| **f == *operation.f),
            None => operation.is_read(),
        }
    }

    /// Returns whether `f` is an operation of this workload that lists the store's keys.
    pub fn is_listing(self, f: &str) -> bool {
        custom::is_listing(self.model, f) && self.functions.contains(&f)
    }

    /// Returns the final reads for `keys`.
    pub fn final_reads(self, keys: &[Value]) -> Vec<Operation> {
        match (self.custom, self.reads) {
            (Some(Custom { final_read: None, .. }), _) => Vec::new(),
            (Some(_), Reads::Whole(f)) if !keys.is_empty() && !self.is_listing(f) => {
                Reads::Each(f).of(keys)
            }
            (_, reads) => reads.of(keys),
        }
    }

    /// Returns whether the workload can run on a store that cannot read an absent key: each operation has
    /// one key, and none removes it.
    pub fn can_avoid_absent_keys(self) -> bool {
        let updates = ["write", "append", "add", "increment"];
        let has_plain_updates = updates.iter().any(|update| self.functions.contains(update));
        self.custom.is_none() && has_plain_updates && self.name != "delete"
    }
}

impl From<Custom> for WorkloadName {
    fn from(custom: Custom) -> Self {
        let (custom, workload) = custom.intern();
        WorkloadName { custom: Some(custom), ..WorkloadName::of(workload) }
    }
}

impl Default for WorkloadName {
    fn default() -> Self {
        WorkloadName::of(&ALL[0])
    }
}

impl Deref for WorkloadName {
    type Target = Workload;

    fn deref(&self) -> &Workload {
        self.workload
    }
}

impl FromStr for WorkloadName {
    type Err = UnknownWorkload;

    fn from_str(text: &str) -> Result<Self, UnknownWorkload> {
        WorkloadName::among(&[], text)
    }
}

impl PartialEq for WorkloadName {
    fn eq(&self, other: &Self) -> bool {
        let identity = |it: &Self| (it.name, it.model, it.options, it.custom.is_some());
        identity(self) == identity(other)
            && self.spelled_out_commands() == other.spelled_out_commands()
            && self.outages() == other.outages()
    }
}

impl Eq for WorkloadName {}

impl fmt::Debug for WorkloadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for WorkloadName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let options = WORKLOAD_OPTIONS.iter().zip(self.options);
        let options = options.filter_map(|((name, values), value)| {
            Some(format!("{name}={}", values.display(value?)))
        });
        let model = self.commands().filter(|_| !self.is_self_checked());
        let model = model.map(|_| format!("model={}", self.model));
        let options = outages::as_options(self.outages()).chain(options);
        match Vec::from_iter(options.chain(model).chain(self.spelled_out_commands())).join(",") {
            options if options.is_empty() => f.pad(self.name),
            options => f.pad(&format!("{}:{options}", self.name)),
        }
    }
}

/// Serialises a custom workload together with its model, so that its history can be checked without
/// the system.
impl Serialize for WorkloadName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.custom {
            Some(custom) if self.spelled_out_commands().is_none() => {
                let Custom { name, model, .. } = custom;
                let outages = outages::as_options(self.outages()).map(|option| option + ",");
                let outages = String::from_iter(outages);
                serializer.collect_str(&format_args!("{name}:{outages}model={model}"))
            }
            _ => serializer.collect_str(self),
        }
    }
}

impl<'de> Deserialize<'de> for WorkloadName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        if let Some(workload) = Commands::parse_workload(&text) {
            return Ok(workload);
        }
        let (plain, outages) = outages::split_options(&text);
        match plain.split_once(MODEL_SEPARATOR) {
            Some((name, model)) => Ok(Custom { outages, ..Custom::new(name, model) }.into()),
            None => text.parse().map_err(D::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::workload::custom::Custom;

    fn sample(text: &str) -> Vec<Operation> {
        let mut generator = text.parse::<WorkloadName>().expect(text).new_generator();
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        (0..12).map(|_| generator.next(&mut rng)).collect()
    }

    #[test]
    fn every_option_changes_the_operations() {
        for workload in WorkloadName::all().filter(|it| it.option_names().contains(&"keys")) {
            let keys = |count: u32| -> BTreeSet<Value> {
                sample(&format!("{workload}:keys={count}"))
                    .iter()
                    .flat_map(Operation::keys)
                    .collect()
            };
            assert_eq!(keys(1).len(), 1, "{workload}");
            assert!(keys(1_000).len() > 4, "{workload}");
        }
        for workload in ["list-append", "rw-register"] {
            let longest = |max: u32| {
                let operations = sample(&format!("{workload}:txn-length={max}"));
                operations.iter().map(|it| it.steps().len()).max().unwrap()
            };
            assert_eq!(longest(1), 1, "{workload}");
            assert!((8..=20).contains(&longest(20)), "{workload}");
        }
    }

    #[test]
    fn every_workload_with_a_key_count_can_choose_zipfian_keys() {
        let mut keyed = 0;
        for workload in WorkloadName::all() {
            let options = workload.option_names();
            assert_eq!(options.contains(&"keys"), options.contains(&"key-dist"), "{workload}");
            if !options.contains(&"keys") {
                continue;
            }
            keyed += 1;
            assert_eq!(sample(&format!("{workload}:key-dist=uniform")), sample(workload.name));
            // The first of 1000 keys gets 13% of Zipfian choices, and is replaced by x1000.
            let most_uses = |dist: &str| {
                let name = format!("{workload}:key-dist={dist},keys=1000").parse::<WorkloadName>();
                let mut generator = name.expect("valid options").new_generator();
                let mut rng = ChaCha8Rng::seed_from_u64(1);
                let keys: Vec<Value> =
                    (0..300).flat_map(|_| generator.next(&mut rng).keys()).collect();
                keys.iter().map(|key| keys.iter().filter(|it| *it == key).count()).max()
            };
            assert!(most_uses("uniform") < Some(10) && most_uses("zipf") > Some(20), "{workload}");
        }
        assert!(keyed >= 11, "{keyed}");
    }

    #[test]
    fn a_plan_keeps_options_and_the_model_of_a_custom_workload() {
        let own = WorkloadName::from(Custom::new("lock", "cas-register(0, nil=absent)"));
        for workload in
            [own, "rw-register:keys=8,txn-length=6,value-size=100,key-dist=zipf".parse().unwrap()]
        {
            let text = serde_json::to_string(&workload).unwrap();
            assert_eq!(serde_json::from_str::<WorkloadName>(&text).unwrap(), workload, "{text}");
        }
        assert_eq!(WorkloadName::among(&[own], "lock"), Ok(own));
        assert_ne!("lock".parse(), Ok(own));
    }

    #[test]
    fn errors_list_the_valid_choices() {
        for (text, words) in [
            ("bank:keys=3", "available: none"),
            ("set:txn-length=3", "available: keys"),
            ("register:keys=0", "from 1 to 1000"),
            ("register:keys", "from 1 to 1000"),
            ("register:key-dist=1", "give uniform or zipf"),
            ("bank:key-dist=zipf", "available: none"),
            ("lock:model=mutex", "no option \"model\""),
            ("frob", "available workloads: register, "),
        ] {
            let error = text.parse::<WorkloadName>().unwrap_err().to_string();
            assert!(error.contains(words), "{error}");
        }
    }
}
