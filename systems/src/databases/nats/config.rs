//! Builds a NATS server's configuration file from the user's file, with the node names, addresses
//! and data directory of the test cluster.

use rashomon_harness::internal::client::Endpoints;
use rashomon_nemesis::Node;
use rashomon_nemesis::internal::language::duration::parse_duration;

use super::settings::{self, CLUSTER, JETSTREAM};
use super::{CLIENT_PORT, MONITOR_PORT, ROUTE_PORT};
use crate::settings::varied_settings::{Chosen, SERVER};

/// The settings that are removed from the user's configuration, because Rashomon controls them:
/// addresses, logs, authentication, and the cluster.
const OVERRIDDEN_SETTINGS: [&str; 39] = [
    "accounts",
    "addr",
    "authorization",
    "client_advertise",
    "cluster",
    "default_sentinel",
    "gateway",
    "host",
    "http",
    "http_base_path",
    "http_port",
    "https",
    "https_port",
    "leaf",
    "leafnodes",
    "listen",
    "log_file",
    "logfile",
    "monitor_port",
    "mqtt",
    "name",
    "net",
    "no_auth_user",
    "operator",
    "pid_file",
    "pidfile",
    "port",
    "ports_file_dir",
    "remote_syslog",
    "resolver",
    "resolver_preload",
    "resolver_tls",
    "server_name",
    "syslog",
    "system_account",
    "system",
    "tls",
    "trusted_keys",
    "websocket",
];

/// The default `write_deadline`, after which a server drops a slow connection.
const DEFAULT_WRITE_DEADLINE_SECONDS: u16 = 10;

/// Converts `always` or a duration to a NATS interval. Text that NATS accepts, such as `100ms` or
/// `2m`, is returned unchanged.
pub(super) fn parse_sync_interval(text: &str) -> Option<String> {
    let unit = text.trim_start_matches(|it: char| it.is_ascii_digit());
    if text == "always" || text.len() > unit.len() && ["ms", "s", "m", "h"].contains(&unit) {
        return Some(text.to_owned());
    }
    parse_duration(text).ok().map(|duration| format!("\"{}ns\"", duration.as_nanos()))
}

/// Returns the configuration file of `node`.
pub(super) fn node_config(
    node: Node,
    endpoints: &Endpoints,
    user_config: Option<&str>,
    sync_interval: Option<&str>,
    chosen: &Chosen,
) -> String {
    let own = endpoints[usize::from(node.0) - 1].address.ip();
    let routes: Vec<String> =
        endpoints.iter().map(|it| format!("\"nats://{}:{ROUTE_PORT}\"", it.address.ip())).collect();
    let routes = routes.join(", ");
    let mut text = without_overridden_settings(user_config.unwrap_or_default());
    let mut jetstream = settings::lines(chosen, JETSTREAM);
    let speed = settings::timer_speed(chosen);
    let scaled = sync_interval.and_then(|it| parse_duration(it).ok()).filter(|_| speed > 1);
    let scaled = scaled.map(|it| format!("\"{}ns\"", it.as_nanos() * u128::from(speed)));
    if let Some(interval) = scaled.or_else(|| parse_sync_interval(sync_interval?)) {
        jetstream += &format!("sync_interval: {interval}\n");
    }
    if !jetstream.is_empty() {
        // The last block replaces earlier ones, so it repeats the user's options.
        let entries = split_entries(&text);
        let own = entries.iter().rfind(|it| key(it) == "jetstream").and_then(|it| map_body(it));
        text += &format!("jetstream {{{}{jetstream}}}\n", own.unwrap_or("\n"));
    }
    text += &settings::lines(chosen, SERVER);
    let may_set_deadline = |entry: &String| matches!(&*key(entry), "write_deadline" | "include");
    if speed > 1 && !split_entries(&text).iter().any(may_set_deadline) {
        text += &format!("write_deadline: \"{}s\"\n", DEFAULT_WRITE_DEADLINE_SECONDS * speed);
    }
    text += &format!(
        "server_name: {node}\nlisten: \"{own}:{CLIENT_PORT}\"\nhttp: \"{own}:{MONITOR_PORT}\"\n"
    );
    if endpoints.len() == 1 {
        return text;
    }
    let options = settings::lines(chosen, CLUSTER);
    text + &format!(
        "cluster {{\nname: rashomon\nlisten: \"{own}:{ROUTE_PORT}\"\nroutes: [{routes}]\n{options}}}\n"
    )
}

/// Removes the [`OVERRIDDEN_SETTINGS`] settings and the data directory from `config`. Each server gets its
/// data directory on the command line, and refuses to start if the configuration also names one
/// (`parseJetStream` in `server/opts.go`).
fn without_overridden_settings(config: &str) -> String {
    let mut text = String::new();
    for entry in split_entries(config) {
        match (key(&entry).as_str(), map_body(&entry)) {
            // A configuration in JSON syntax is a single block without a key.
            ("", Some(body)) => text += &without_overridden_settings(body),
            ("jetstream", Some(body)) => {
                let mut kept = split_entries(body);
                kept.retain(|entry| !["store", "store_dir", "storedir"].contains(&&*key(entry)));
                text += &format!("jetstream {{\n{}\n}}\n", kept.join("\n"));
            }
            ("store_dir" | "storedir", _) => {}
            (key, _) if OVERRIDDEN_SETTINGS.contains(&key) => {}
            _ => text += &format!("{entry}\n"),
        }
    }
    text
}

/// Returns the key of a configuration entry, in lower case.
fn key(entry: &str) -> String {
    let key = entry.split(|it: char| it.is_whitespace() || ":={".contains(it)).next();
    key.unwrap_or_default().trim_matches(['"', '\'']).to_lowercase()
}

/// Returns the text between the braces of an entry whose value is a map.
fn map_body(entry: &str) -> Option<&str> {
    Some(entry.strip_suffix('}')?.split_once('{')?.1)
}

/// Splits the body of a configuration map into its entries, and removes comments. As in NATS's
/// lexer (`conf/lex.go`), quotes and comments begin only at the start of a token, and a value may
/// be on the line after its key.
fn split_entries(body: &str) -> Vec<String> {
    let is_separator = |it: char| it.is_whitespace() || ":=".contains(it);
    let (mut entries, mut entry, mut depth) = (Vec::new(), String::new(), 0_usize);
    let mut characters = body.chars().chain(['\n', ';']).peekable();
    while let Some(character) = characters.next() {
        let last = entry.chars().last().unwrap_or(' ');
        let begins_token = is_separator(last) || "{}[],;\"'".contains(last);
        let is_comment = character == '#' || character == '/' && characters.peek() == Some(&'/');
        let has_value =
            || entry.trim_matches(is_separator).contains(|it| is_separator(it) || it == '{');
        match character {
            // After a colon, `//` is part of a URL and does not start a comment.
            _ if is_comment && begins_token && last != ':' => {
                while characters.next_if(|it| *it != '\n').is_some() {}
            }
            '"' | '\'' if begins_token => {
                entry.push(character);
                while let Some(quoted) = characters.next() {
                    entry.push(quoted);
                    if quoted == character {
                        break;
                    } else if quoted == '\\' && character == '"' {
                        entry.extend(characters.next());
                    }
                }
            }
            ',' | ';' | '\n' if depth == 0 && (character != '\n' || has_value()) => {
                entries.push(std::mem::take(&mut entry));
            }
            _ => {
                depth += usize::from("{[".contains(character));
                depth = depth.saturating_sub(usize::from("}]".contains(character)));
                entry.push(character);
            }
        }
    }
    // An unclosed quote or bracket is left for the server to report.
    entries.push(entry);
    entries.iter().map(|entry| entry.trim().to_owned()).filter(|entry| !entry.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use rashomon_harness::internal::client::Endpoint;
    use rashomon_nemesis::Node;

    use super::*;

    #[test]
    fn overridden_settings_are_removed_in_every_layout() {
        for (config, expected) in [
            ("server_name: a\nmax_payload: 8MB # {\nLogfile = /a\n", "max_payload: 8MB\n"),
            ("cluster\n{\n routes = [\n  nats://a:1 // ]\n ]\n}\ndebug: true", "debug: true\n"),
            ("port: 1, debug: true; listen: 0.0.0.0:1", "debug: true\n"),
            ("A: \"x, # \\\" }\"\ntls { cert_file: 'a\\' }", "A: \"x, # \\\" }\"\n"),
            (
                "{\n \"port\": 1,\n \"jetstream\": {\"store_dir\":\"/a\", \"max_mem\": 0}\n}",
                "jetstream {\n\"max_mem\": 0\n}\n",
            ),
        ] {
            assert_eq!(without_overridden_settings(config), expected, "{config}");
        }
    }

    #[test]
    fn every_setting_of_the_data_directory_is_removed() {
        for (config, expected) in [
            ("jetstream {store_dir=nats, max_mem: 1G}", "max_mem: 1G"),
            ("jetstream {\n # store_dir: it's\n store_dir: \"/a b\"\n}", ""),
            ("JetStream: {\"Store\": '/a'; storedir /b}", ""),
            ("jetstream { max_file_store: 1G } // store_dir: /a", "max_file_store: 1G"),
            ("store_dir = /a\njetstream { domain: \"store_dir: x\" }", "domain: \"store_dir: x\""),
        ] {
            assert_eq!(
                without_overridden_settings(config),
                format!("jetstream {{\n{expected}\n}}\n")
            );
        }
        assert_eq!(
            without_overridden_settings("mappings { store: shop }"),
            "mappings { store: shop }\n"
        );
    }

    #[test]
    fn chosen_settings_are_added_to_their_blocks() {
        let text = "nats:cipher=aes,ping_interval=250ms,cluster.pool_size=1,stream.first_seq=2";
        let chosen = text.parse::<super::super::Nats>().unwrap().common.chosen;
        let endpoint = Endpoint { node: Node(1), address: ([10, 0, 0, 1], 1).into() };
        let user_config = Some("jetstream { max_mem: 1G }");
        let config = node_config(Node(1), &[endpoint; 2].into(), user_config, None, &chosen);
        let jetstream = "{\nmax_mem: 1G\ncipher: aes\nkey: rashomon\n}\nping_interval: \"250ms\"\n";
        assert!(config.contains(jetstream) && config.ends_with("\npool_size: 1\n}\n"), "{config}");
        assert!(!config.contains("first_seq"), "{config}");
    }

    #[test]
    fn intervals_and_deadlines_stay_in_real_time_when_timers_are_sped_up() {
        let endpoint = Endpoint { node: Node(1), address: ([10, 0, 0, 1], 1).into() };
        for (setting, interval, name, expected) in [
            ("ping_interval=300ms", None, "ping_interval", "\"1500ms\""),
            ("write_deadline=50ms", None, "write_deadline", "\"250ms\""),
            ("ping_max=2", None, "write_deadline", "\"50s\""),
            ("ping_max=2", Some("2s"), "sync_interval", "\"10000000000ns\""),
            ("ping_max=2", Some("always"), "sync_interval", "always"),
        ] {
            let nats: super::super::Nats = format!("nats:timer-speed=5,{setting}").parse().unwrap();
            let config =
                node_config(Node(1), &[endpoint].into(), None, interval, &nats.common.chosen);
            let values = config.lines().filter_map(|it| it.strip_prefix(name)?.strip_prefix(": "));
            assert_eq!(Vec::from_iter(values), [expected], "{config}");
        }
        let nats: super::super::Nats = "nats:timer-speed=5".parse().unwrap();
        for (own, expected) in [("debug: true", "\"50s\""), ("write_deadline: 1s", "1s")] {
            let config =
                node_config(Node(1), &[endpoint].into(), Some(own), None, &nats.common.chosen);
            let values = config.lines().filter_map(|it| it.strip_prefix("write_deadline: "));
            assert_eq!(Vec::from_iter(values), [expected], "{config}");
        }
    }

    #[test]
    fn durations_are_converted_to_nats_intervals() {
        for text in ["always", "100ms", "10s", "2m"] {
            assert_eq!(parse_sync_interval(text).as_deref(), Some(text));
        }
        assert_eq!(parse_sync_interval("1.5").as_deref(), Some("\"1500000000ns\""));
        assert!(
            ["", "s", "always }", "often"]
                .into_iter()
                .all(|text| parse_sync_interval(text).is_none())
        );
    }
}
