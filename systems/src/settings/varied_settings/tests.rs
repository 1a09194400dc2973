use std::collections::BTreeSet;

use super::*;
use crate::registry::{self, FEATURES};

const TABLE: Table = Table {
    binary: &Binary { title: "Db", file: "db", package: "db", stresses: &[Stress::Snapshots] },
    release: |path| Some((path.file_name()?.to_str()?.parse().ok()?, 0)),
    settings: &[&[
        Setting::range("beat", 5, 50, "ms").speeding_up().related(&["election"]),
        Setting::range("log-size", 1, 9, "").part_of(Stress::Snapshots),
        Setting::choice("new", &["on", "off"]).since(2, 0),
        Setting::choice("old", &["on"]).before(3, 0).section("other"),
        Setting::varied("requests"),
    ]],
};

fn parse(settings: &str) -> Result<CommonSettings, String> {
    let mut common = CommonSettings::default();
    for setting in settings.split(',').filter(|it| !it.is_empty()) {
        assert!(TABLE.parse(&mut common, setting)? || common.parse_setting(setting, TABLE.binary)?);
    }
    Ok(common)
}

fn offered(common: &CommonSettings, program: &str) -> String {
    let variations = TABLE.variations(common, Ok(Some(program.into())));
    variations.iter().map(Variation::name).collect::<Vec<_>>().join(" ")
}

#[test]
fn values_are_typed_and_invalid_ones_name_the_valid_ones() {
    let chosen = parse("requests=varied,old=on,beat=7ms,new=off").unwrap().chosen;
    assert_eq!((chosen.number("beat"), chosen.number("log-size")), (Some(7), None));
    assert_eq!(Vec::from_iter(chosen.section(SERVER)), [("beat", "7ms"), ("new", "off")]);
    assert_eq!(Vec::from_iter(chosen.section("other")), [("old", "on")]);
    for value in ["", "=", "=7", "=4ms", "=51ms", "=+7ms", "=07ms", "=7s", "=ms"] {
        let error = parse(&format!("beat{value}")).unwrap_err();
        assert!(error.ends_with("use beat=5ms..50ms"), "{error}");
    }
    assert!(parse("new=yes").unwrap_err().ends_with("use new=on|off"));
}

#[test]
fn only_settings_that_every_binary_has_are_offered_or_accepted() {
    for (program, upgrade, expected) in [
        ("/1", None, "old "),
        ("/2", None, "new old "),
        ("/3", None, "new "),
        ("/1", Some("/3"), ""),
        ("/unknown", None, ""),
    ] {
        let with = |settings| CommonSettings {
            upgrade: upgrade.map(PathBuf::from),
            ..parse(settings).unwrap()
        };
        assert_eq!(
            offered(&with(""), program),
            format!("snapshots beat log-size {expected}requests")
        );
        for (setting, name) in [("new=on", "new"), ("old=on", "old")] {
            let is_accepted = TABLE.check(&with(setting), Path::new(program)).is_ok();
            assert_eq!(is_accepted, expected.contains(name) || program == "/unknown", "{program}");
        }
    }
}

#[test]
fn the_settings_of_the_user_are_not_offered() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for (settings, config, expected) in [
        ("beat=5ms,requests=varied", "", "snapshots log-size new"),
        ("snapshots=frequent", "", "beat new requests"),
        ("log-size=1", "", "beat new requests"),
        ("", "Log_Size = 4\nx { election: 9 }", "new requests"),
        ("", "# beat: 5\nheart-beat: 5\nx: 1 # new", "snapshots beat log-size new requests"),
    ] {
        std::fs::write(&file, config).unwrap();
        let common = parse(&format!("{settings},config={}", file.path().display())).unwrap();
        assert_eq!(offered(&common, "/3"), expected, "{settings} {config}");
    }
}

#[test]
fn every_variation_of_every_database_round_trips_and_keeps_the_guarantees() {
    for (name, _) in FEATURES {
        let Ok(system) = registry::find(name) else { continue };
        let (nodes, variations) = (system.nodes().1, system.hunt_options().variations);
        let names: BTreeSet<_> = variations.iter().map(Variation::name).collect();
        assert_eq!(names.len(), variations.len(), "{name} offers a setting twice");
        let extremes: Vec<_> = variations.iter().map(Variation::extremes).collect();
        let all = |pick: fn(&[String]) -> Option<&String>| {
            extremes.iter().filter_map(|it| pick(it).cloned()).collect::<Vec<_>>()
        };
        let single = extremes.iter().flatten().map(|it| vec![it.clone()]);
        for settings in single.chain([all(<[_]>::first), all(<[_]>::last)]) {
            let text = crate::settings::binary::name_with_settings(name, settings.clone());
            let varied = registry::find(&text).unwrap();
            let printed = varied.name();
            let kept: BTreeSet<_> = crate::settings::binary::settings(&printed).collect();
            assert_eq!(kept, settings.iter().map(String::as_str).collect(), "{text}");
            assert_eq!(registry::find(&printed).unwrap().name(), printed);
            let guarantees = [&varied, &system].map(|it| it.profile(nodes).unwrap().guarantees);
            assert_eq!(guarantees[0], guarantees[1], "{text}");
            for again in varied.hunt_options().variations {
                let prefix = format!("{}=", again.name());
                assert!(!settings.iter().any(|it| it.starts_with(&prefix)), "{text}: {prefix}");
            }
        }
    }
}
