//! Templates with placeholders in braces, as in `GET http://{address}/kv/{key}`.
//!
//! Only a single word in braces is a placeholder, so JSON needs no escaping: `{"value":{value}}`.
//! The valid placeholders depend on the template's [`PlaceholderScope`].

use std::marker::PhantomData;
use std::net::IpAddr;
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rashomon_checker::internal::history::parsing::exact_json;
use rashomon_harness::internal::client::{Endpoint, Endpoints};
use rashomon_harness::internal::workload::custom::LIST;
use rashomon_harness::operation::Operation;
use rashomon_harness::run::run_dir::RunDir;
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer};

use crate::store_file::clients::tls::TlsSettings;

/// The context of a template, which determines its valid placeholders.
pub(crate) trait PlaceholderScope {
    const NAMES: &'static [&'static str];
}

/// The placeholder scope of per-node commands, and of HTTP requests other than client operations.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum NodeScope {}

/// The placeholder scope of commands that cut the network link from one node to another.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum LinkScope {}

/// The placeholder scope of templates that identify one node, such as an entry in a node list.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum MemberScope {}

/// The placeholder scope of HTTP requests for client operations.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum OperationScope {}

impl PlaceholderScope for NodeScope {
    const NAMES: &'static [&'static str] = &[
        "node",
        "number",
        "address",
        "host",
        "hostname",
        "port",
        "peers",
        "nodes",
        "count",
        "data",
        "tls_ca",
        "tls_certificate",
        "tls_key",
        "tls_client_certificate",
        "tls_client_key",
    ];
}

impl PlaceholderScope for LinkScope {
    const NAMES: &'static [&'static str] = &[
        "from",
        "from_number",
        "node",
        "number",
        "address",
        "host",
        "port",
        "peers",
        "nodes",
        "count",
    ];
}

impl PlaceholderScope for MemberScope {
    const NAMES: &'static [&'static str] =
        &["node", "number", "address", "host", "hostname", "port"];
}

impl PlaceholderScope for OperationScope {
    const NAMES: &'static [&'static str] = &[
        "key", "value", "old", "new", "version", "id", "node", "number", "address", "host", "port",
    ];
}

/// A string with placeholders in braces.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Template<S> {
    parts: Vec<TemplatePart>,
    scope: PhantomData<S>,
}

#[derive(Clone, Debug, PartialEq)]
enum TemplatePart {
    Text(String),
    Name {
        name: &'static str,
        base64: bool,
    },
    /// A placeholder that lists the nodes of a role: the text of `{role:NAME}` or
    /// `{role:NAME|host}`, without the braces.
    Role(String),
}

/// The prefix of a placeholder that lists the nodes of a role.
const ROLE_PREFIX: &str = "role:";

/// The suffix that marks the value of a placeholder or response location as Base64-encoded.
pub(crate) const BASE64_SUFFIX: &str = "|base64";

impl<S: PlaceholderScope> Template<S> {
    /// Parses a template.
    ///
    /// # Errors
    /// When it contains a placeholder that is unknown in the scope `S`.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (mut parts, mut rest, mut literal) = (Vec::new(), text, String::new());
        while let Some((before, after)) = rest.split_once('{') {
            literal += before;
            if let Some((role, after)) =
                after.split_once('}').filter(|(it, _)| is_role_placeholder(it))
                && S::NAMES.contains(&"nodes")
            {
                parts.extend([
                    TemplatePart::Text(std::mem::take(&mut literal)),
                    TemplatePart::Role(role.to_owned()),
                ]);
                rest = after;
                continue;
            }
            let inside = after.split_once('}').filter(|(inside, _)| is_placeholder(inside));
            let Some((inside, after)) = inside else {
                literal.push('{');
                rest = after;
                continue;
            };
            let word = inside.strip_suffix(BASE64_SUFFIX).unwrap_or(inside);
            let name = S::NAMES.iter().find(|name| **name == word).ok_or_else(|| {
                let known: Vec<String> =
                    S::NAMES.iter().map(|name| format!("{{{name}}}")).collect();
                format!("unknown placeholder {{{word}}}; known: {}", known.join(", "))
            })?;
            parts.push(TemplatePart::Text(std::mem::take(&mut literal)));
            parts.push(TemplatePart::Name { name, base64: word != inside });
            rest = after;
        }
        parts.push(TemplatePart::Text(literal + rest));
        parts.retain(|part| !matches!(part, TemplatePart::Text(text) if text.is_empty()));
        Ok(Template { parts, scope: PhantomData })
    }

    /// Returns the template wrapped in the literal strings `before` and `after`.
    pub(crate) fn wrapped(&self, before: &str, after: &str) -> Self {
        let text = |text: &str| [TemplatePart::Text(text.to_owned())];
        Template {
            parts: [&text(before), &self.parts[..], &text(after)].concat(),
            scope: PhantomData,
        }
    }

    /// Whether the template contains the placeholder `wanted`.
    pub(crate) fn uses_placeholder(&self, wanted: &str) -> bool {
        self.parts
            .iter()
            .any(|part| matches!(part, TemplatePart::Name { name, .. } if *name == wanted))
    }

    /// Returns the roles that the template's `{role:NAME}` placeholders refer to.
    pub(crate) fn roles(&self) -> impl Iterator<Item = &str> {
        self.parts.iter().filter_map(|part| match part {
            TemplatePart::Role(role) => split_role_placeholder(role).map(|(name, _)| name),
            _ => None,
        })
    }

    /// Renders the template, calling `value` for each placeholder.
    pub(crate) fn fill(&self, value: impl Fn(&str) -> String) -> String {
        self.fill_escaped(value, |_, _, text| text)
    }

    /// Returns the text with its placeholders left in.
    pub(crate) fn text(&self) -> String {
        let render = |part: &TemplatePart| match part {
            TemplatePart::Text(text) => text.clone(),
            TemplatePart::Role(role) => format!("{{{role}}}"),
            TemplatePart::Name { name, base64: false } => format!("{{{name}}}"),
            TemplatePart::Name { name, base64: true } => format!("{{{name}{BASE64_SUFFIX}}}"),
        };
        self.parts.iter().map(render).collect()
    }

    /// Like [`Self::fill`]. `escape` gets the text so far, and a placeholder's name and value.
    fn fill_escaped(
        &self,
        value: impl Fn(&str) -> String,
        escape: impl Fn(&str, &str, String) -> String,
    ) -> String {
        let mut filled = String::new();
        for part in &self.parts {
            let text = match part {
                TemplatePart::Text(text) => text.clone(),
                TemplatePart::Role(role) => value(role),
                TemplatePart::Name { name, base64: false } => escape(&filled, name, value(name)),
                TemplatePart::Name { name, base64: true } => {
                    escape(&filled, name, STANDARD.encode(value(name)))
                }
            };
            filled += &text;
        }
        filled
    }
}

impl Template<OperationScope> {
    /// Fills in the placeholders of a URL template. Values are percent-encoded, except for node
    /// names and addresses, which may form the URL's host part. Returns `None` if a value makes a
    /// segment of the path `.` or `..`, which is removed even if it is encoded.
    pub(crate) fn fill_url(&self, value: impl Fn(&str) -> String) -> Option<String> {
        let url = self.fill_escaped(value, |_, name, text| {
            if MemberScope::NAMES.contains(&name) { text } else { percent_encode(&text) }
        });
        let dot_segments = |url: &str| {
            let path = url.split(['?', '#']).next().unwrap_or_default();
            path.split('/').filter(|segment| matches!(*segment, "." | "..")).count()
        };
        (dot_segments(&url) == dot_segments(&self.text())).then_some(url)
    }

    /// Fills in the placeholders of a body. In a JSON body, those within a string are escaped.
    pub(crate) fn fill_body(&self, value: impl Fn(&str) -> String) -> String {
        let is_json = serde_json::from_str::<IgnoredAny>(&self.fill(|_| "1".into())).is_ok();
        self.fill_escaped(value, |before, _, text| {
            let quotes = || before.replace(r"\\", "").replace(r#"\""#, "").matches('"').count();
            if !is_json || quotes() % 2 == 0 {
                return text;
            }
            let quoted = serde_json::Value::from(text).to_string();
            quoted[1..quoted.len() - 1].to_owned()
        })
    }
}

/// Encodes every byte but the unreserved characters of RFC 3986, section 2.3.
fn percent_encode(text: &str) -> String {
    const ENCODED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

/// Splits `role:NAME|host` into the role's name and the optional format after `|`. That format
/// selects how each node of the role is written.
fn split_role_placeholder(inside: &str) -> Option<(&str, Option<&str>)> {
    let rest = inside.strip_prefix(ROLE_PREFIX)?;
    Some(rest.split_once('|').map_or((rest, None), |(role, part)| (role, Some(part))))
}

fn is_role_placeholder(inside: &str) -> bool {
    split_role_placeholder(inside).is_some_and(|(role, part)| {
        super::file::is_valid_name(role) && part.is_none_or(|it| MemberScope::NAMES.contains(&it))
    })
}

/// Whether the text inside braces looks like a placeholder, rather than JSON, code or a pattern.
fn is_placeholder(inside: &str) -> bool {
    let word = inside.strip_suffix(BASE64_SUFFIX).unwrap_or(inside);
    word.starts_with(|c: char| c.is_ascii_lowercase())
        && word.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

/// Whether a template would find a placeholder in `text`.
pub(crate) fn has_placeholder(text: &str) -> bool {
    let mut insides = text.split('{').skip(1).filter_map(|it| it.split_once('}'));
    insides.any(|(inside, _)| is_placeholder(inside) || is_role_placeholder(inside))
}

impl<'de, S: PlaceholderScope> Deserialize<'de> for Template<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(D::Error::custom)
    }
}

/// The format of node lists such as `{nodes}` and `{peers}`, and the source of paths such as
/// `{data}`.
#[derive(Clone, Debug)]
pub(crate) struct ListFormat {
    pub(crate) member: Template<MemberScope>,
    pub(crate) separator: String,
    /// For each role: its name, its node numbers, and the template that formats one of its nodes in
    /// a list.
    pub(crate) roles: Vec<(String, Vec<u16>, Template<MemberScope>)>,
    /// The run that owns the nodes' data directories. `None` for external nodes.
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only Linux starts nodes"))]
    pub(crate) run: Option<RunDir>,
    pub(crate) tls: Option<TlsSettings>,
}

/// The placeholder values of one node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NodePlaceholders<'a> {
    pub(crate) endpoint: Endpoint,
    pub(crate) endpoints: &'a Endpoints,
    pub(crate) list_format: &'a ListFormat,
}

impl NodePlaceholders<'_> {
    /// Returns the value of the placeholder `name`, if it stands for a file or directory.
    pub(crate) fn path(&self, name: &str) -> Option<PathBuf> {
        let tls = |scratch: PathBuf| self.list_format.tls.as_ref()?.placeholder(name, &scratch);
        #[cfg(target_os = "linux")]
        if let Some(run) = &self.list_format.run {
            use crate::cluster::managed_cluster::{data_directory, scratch_directory};
            let data = data_directory(run, self.endpoint.node);
            return if name == "data" { Some(data) } else { tls(scratch_directory(&data)) };
        }
        tls(PathBuf::new())
    }

    /// Returns the value of the placeholder `name`. In a file with roles, node lists contain only
    /// the nodes of this node's role.
    pub(crate) fn get(&self, name: &str) -> String {
        let ListFormat { member, separator, roles, .. } = self.list_format;
        if let Some(path) = self.path(name) {
            return path.display().to_string();
        }
        let role = match split_role_placeholder(name) {
            Some((wanted, _)) => match roles.iter().find(|(role, ..)| role == wanted) {
                // The store file has no roles, so `{role:NAME}` is ordinary text and stays
                // unchanged.
                None => return format!("{{{name}}}"),
                role => role,
            },
            None if ["count", "nodes", "peers"].contains(&name) => {
                roles.iter().find(|(_, nodes, _)| nodes.contains(&self.endpoint.node.0))
            }
            None => return node_placeholder_value(&self.endpoint, name),
        };
        let is_listed = |it: &&Endpoint| {
            role.is_none_or(|(_, nodes, _)| nodes.contains(&it.node.0))
                && (name != "peers" || it.node != self.endpoint.node)
        };
        let member = role.map_or(member, |(.., member)| member);
        let part = split_role_placeholder(name).and_then(|(_, part)| part);
        let members = self.endpoints.iter().filter(is_listed).map(|it| match part {
            Some(part) => node_placeholder_value(it, part),
            None => member.fill(|name| node_placeholder_value(it, name)),
        });
        if name == "count" {
            members.count().to_string()
        } else {
            members.collect::<Vec<_>>().join(separator)
        }
    }
}

/// Returns the value of the placeholder `name` in the request for `operation`.
pub(crate) fn operation_placeholder_value(
    endpoint: &Endpoint,
    operation: &Operation,
    (version, id): (&str, u64),
    name: &str,
) -> String {
    let json = exact_json::to_string;
    match (name, operation.expected_and_new()) {
        ("key", _) if &*operation.f == LIST && operation.key.is_none() => {
            operation.value.as_text().unwrap_or_default().to_owned()
        }
        ("key", _) => operation.key_name(),
        ("old", Some((old, _))) => json(old),
        ("new", Some((_, new))) => json(new),
        ("value" | "old" | "new", _) => json(&operation.value),
        ("version", _) => version.to_owned(),
        ("id", _) => id.to_string(),
        _ => node_placeholder_value(endpoint, name),
    }
}

/// Returns the DNS host name of a node, such as `n1`. Concurrent test runs in one sandbox use
/// different subnets, and in every subnet but the first, the name ends with the subnet's number.
pub(crate) fn host_name(endpoint: &Endpoint) -> String {
    if let Some(own) =
        crate::store_file::nodes::host_names::of(endpoint.address.ip()).into_iter().next()
    {
        return own;
    }
    match endpoint.address.ip() {
        IpAddr::V4(address) if address.octets()[2] > 0 => {
            format!("{}-{}", endpoint.node, address.octets()[2])
        }
        _ => endpoint.node.to_string(),
    }
}

/// Returns the value of a placeholder that identifies a node, such as `{host}` or `{number}`.
pub(crate) fn node_placeholder_value(endpoint: &Endpoint, name: &str) -> String {
    match name {
        "node" => endpoint.node.to_string(),
        "number" => endpoint.node.0.to_string(),
        "host" => endpoint.address.ip().to_string(),
        "hostname" => host_name(endpoint),
        "port" => endpoint.address.port().to_string(),
        "address" => endpoint.address.to_string(),
        // Validation rejects placeholders without a value. Even so, never substitute an empty or
        // unrelated value, which would turn `rm -rf {data}/*` into another command.
        _ => format!("{{{name}}}"),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use rashomon_harness::internal::client::{Endpoint, Endpoints};
    use rashomon_nemesis::Node;

    use super::*;

    /// Returns the endpoints of three nodes, each with its own IP address.
    pub(crate) fn endpoints() -> Endpoints {
        Node::first(3)
            .map(|node| Endpoint { node, address: ([10, 77, 0, node.0 as u8], 80).into() })
            .collect()
    }

    fn list_format(member: &str, separator: &str) -> ListFormat {
        let member = Template::parse(member).expect("the placeholders are valid");
        ListFormat {
            member,
            separator: separator.to_owned(),
            roles: Vec::new(),
            run: None,
            tls: None,
        }
    }

    #[test]
    fn node_lists_contain_only_the_nodes_of_one_role() {
        let (endpoints, mut list_format) = (endpoints(), list_format("{address}", ","));
        let member = |text| Template::parse(text).unwrap();
        list_format.roles = vec![
            ("a".into(), vec![1], member("{host}")),
            ("b".into(), vec![2, 3], member("<{node}>")),
        ];
        let names = NodePlaceholders {
            endpoint: endpoints[1],
            endpoints: &endpoints,
            list_format: &list_format,
        };
        let text = "{role:a} {role:b} {role:b|number} {nodes} {peers} {count}";
        let filled = Template::<NodeScope>::parse(text).unwrap().fill(|name| names.get(name));
        assert_eq!(filled, "10.77.0.1 <n2>,<n3> 2,3 <n2>,<n3> <n3> 2");
    }

    #[test]
    fn placeholders_are_replaced_but_json_braces_are_kept() {
        let (endpoints, list_format) = (endpoints(), list_format("{node}=http://{host}:2380", ","));
        let names = NodePlaceholders {
            endpoint: endpoints[1],
            endpoints: &endpoints,
            list_format: &list_format,
        };
        for (text, filled) in [
            ("run --id {number} --at {address}", "run --id 2 --at 10.77.0.2:80"),
            ("{peers}", "n1=http://10.77.0.1:2380,n3=http://10.77.0.3:2380"),
            ("{count} of {\"a\":{}} { node }", "3 of {\"a\":{}} { node }"),
            ("{node|base64}{", "bjI={"),
        ] {
            let template = Template::<NodeScope>::parse(text).expect(text);
            assert_eq!(template.fill(|name| names.get(name)), filled);
        }
    }

    #[test]
    fn operation_placeholders_are_filled_in() {
        let endpoint = endpoints()[0];
        let fill = |text: &str, operation: &str| {
            let operation: Operation = operation.parse().expect(operation);
            let template = Template::<OperationScope>::parse(text).expect(text);
            template
                .fill(|name| operation_placeholder_value(&endpoint, &operation, ("17", 4), name))
        };
        assert_eq!(fill(r#"{"{key}":{value}}"#, "write x 5"), r#"{"x":5}"#);
        assert_eq!(fill("/{key}?cas={version}&id={id}", "cas x 5 6"), "/x?cas=17&id=4");
        assert_eq!(fill("[{old}, {new}, {value}]", "cas x 5 6"), "[5, 6, [5,6]]");
        assert_eq!(fill("{value}", "delete x"), "null");
    }

    #[test]
    fn values_in_a_url_are_percent_encoded() {
        let operation: Operation = "write x 5".parse().unwrap();
        let text = "http://{address}/{key}?if={version}&v={value|base64}";
        let url = Template::<OperationScope>::parse(text).unwrap().fill_url(|name| {
            operation_placeholder_value(&endpoints()[0], &operation, ("v+7&a=#é", 4), name)
        });
        assert_eq!(url.unwrap(), "http://10.77.0.1:80/x?if=v%2B7%26a%3D%23%C3%A9&v=NQ%3D%3D");
    }

    #[test]
    fn unknown_placeholder_error_lists_the_valid_placeholders() {
        let error = Template::<NodeScope>::parse("run {adress}").unwrap_err();
        assert!(error.starts_with("unknown placeholder {adress}; known: {node}, "), "{error}");
        assert!(Template::<NodeScope>::parse("{key}").is_err(), "a command has no key");
    }
}
