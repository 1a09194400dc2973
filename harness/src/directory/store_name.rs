//! The parts of a plan's store string.

use crate::directory::run_dir::RunDir;

/// Prefix of the setting that is appended to a store string to record the name declared in a store
/// file.
pub const NAME_SETTING: &str = "@name=";

/// Splits a store string such as `store.toml:@name=orders` into the part that the user gave and the
/// store's name. Returns `None` unless the string refers to a store file and ends with such a name.
pub(crate) fn split_store_name(store: &str) -> Option<(&str, &str)> {
    let is_file = store.split(':').any(crate::text::text_file::is_toml);
    let (store, name) = store.rsplit_once(NAME_SETTING)?;
    let store = store.strip_suffix([':', ','])?;
    (is_file && RunDir::file_name(name) == name).then_some((store, name))
}

/// Returns the store string as the user gave it, without any `@name=` suffix, for use in commands
/// and messages.
pub fn as_given(store: &str) -> &str {
    split_store_name(store).map_or(store, |(store, _)| store)
}
