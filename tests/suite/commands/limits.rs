//! Tests that input beyond a limit is rejected with a remedy, and that hand-written files may use
//! any common encoding.

use crate::support::TestDir;

#[test]
fn input_beyond_a_limit_is_rejected() {
    let dir = TestDir::new();
    for (arguments, remedy) in [
        (&["sim", "--schedule", "every 1ms until 10000h kill n1"][..], "a longer period"),
        (&["sim", "--rate", "100000", "--time-limit", "1h"], "lower --rate or --time-limit"),
        (&["campaign", "--sim", "--shard", "1/4000000000"], "at most 1000000 shards"),
    ] {
        let run = dir.rashomon(arguments);
        assert_eq!(run.code(), Some(2), "{}", run.full_output());
        assert!(run.stderr.contains(remedy), "{}", run.full_output());
    }
}

#[test]
fn a_campaign_accepts_a_huge_seed_range() {
    let dir = TestDir::new();
    let file = "sim = true\nseeds = \"1..1000000000000000\"\ntime_budget = \"1s\"\ntime_limit = \"1s\"\njobs = 1\n";
    dir.write("many.toml", file);
    let run = dir.rashomon(&["campaign", "many.toml", "--out", "out"]);
    // On a loaded machine the budget may end before the first verdict.
    assert!(matches!(run.code(), Some(0 | 3)), "{}", run.full_output());
    assert!(run.full_output().contains("seeds 1..1000000000000000"), "{}", run.full_output());
}

#[test]
fn an_empty_campaign_file_starts_nothing() {
    let dir = TestDir::new();
    dir.write("c.toml", "# nothing\n");
    let run = dir.rashomon(&["campaign", "c.toml"]);
    assert_eq!(run.code(), Some(2), "{}", run.full_output());
    assert!(run.stderr.contains("c.toml has no options"), "{}", run.full_output());
    let run =
        dir.rashomon(&["campaign", "c.toml", "--sim", "--store", "single", "--seeds", "1..1"]);
    assert_eq!(run.code(), Some(0), "{}", run.full_output());
    assert!(run.stderr.contains("warning: c.toml has no options"), "{}", run.full_output());
}

#[test]
fn input_files_are_read_in_all_common_encodings() {
    let encodings: [fn(&str) -> Vec<u8>; 3] = [
        |text| text.as_bytes().to_vec(),
        |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    let dir = TestDir::new();
    // Each file has a mistake in its second line. The error can cite that line only if the file's
    // encoding was recognised and the first line was parsed.
    for (name, text, arguments, expected) in [
        ("s.txt", "at 1s heal\r\nat 2s größe\r\n", &["sim", "--schedule", "s.txt"][..], "line 2"),
        ("c.toml", "sim = true\r\nrate = \"größe\"\r\n", &["campaign", "c.toml"], "c.toml:2"),
        ("s.toml", "# größe\r\n= 1\r\n", &["sim", "--scenario", "s.toml"], "line 2"),
        ("store.toml", "# größe\r\n= 1\r\n", &["test", "--store", "store.toml"], "line 2"),
    ] {
        for encode in encodings {
            dir.write(name, encode(&format!("\u{feff}{text}")));
            let run = dir.rashomon(arguments);
            assert_eq!(run.code(), Some(2), "{}", run.full_output());
            assert!(run.stderr.contains(expected), "{name}: {}", run.full_output());
        }
        dir.write(name, b"# gr\xf6\xdfe\n");
        let run = dir.rashomon(arguments);
        assert!(run.stderr.contains("save it as UTF-8"), "{name}: {}", run.full_output());
    }
}
