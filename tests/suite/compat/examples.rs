//! The store files among each release's examples still load. `examples/RELEASE` has those that
//! the release added or changed.

use rashomon_harness::internal::planning::request::Request;
use rashomon_systems::internal::registry;

use super::{assert_no_failures, data, files_below};

#[test]
fn released_store_files_can_be_planned() {
    let mut files = files_below(&data("examples"));
    files.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    assert!(files.len() >= 14, "{files:?}");
    if !cfg!(feature = "tls") {
        files.retain(|path| !path.ends_with("vault/store.toml"));
    }
    let plan = |path: &str| -> Result<(), Box<dyn std::error::Error>> {
        Request::default().plan(&*registry::find(path)?)?;
        Ok(())
    };
    let paths = files.iter().map(|path| path.to_str().expect("a UTF-8 path"));
    let failures = paths.filter_map(|path| Some(format!("{path}: {}", plan(path).err()?)));
    assert_no_failures(&failures.collect::<Vec<_>>());
}
