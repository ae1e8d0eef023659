//! Options from the environment and the configuration file. Each entry is converted to the flag of the same name and
//! parsed as one.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{CommandFactory, Parser};
use toml::{Table, Value};

use super::options::Options;
use super::otel::Otel;
use super::units::{list_items, parse_bool};
use super::variables::{self, PREFIX, is_link_value, without_line_end};
use crate::text;

/// Flags whose values are lists of items without spaces.
const LISTS: [&str; 4] = ["seed-node", "seed-nodes", "initial-nodes", "allow-origin"];

/// Flags that are repeated for each value. Their values may contain commas, except in an environment variable.
const REPEATED: [&str; 2] = ["tag", "query-handler"];

/// Variables accepted without the prefix, as in similar stores: the name, its flag, and a prefix for the value. If two
/// set the same flag, the later one wins.
const PLAIN_VARIABLES: [(&str, &str, &str); 7] = [
    ("NODE_ID", "node-id", ""),
    ("SEED_NODE", "seed-node", ""),
    ("JOIN_ADDR", "seed-node", ""),
    ("HTTP_PORT", "port", ""),
    ("KV_PORT", "kv-port", ""),
    ("PARTITION_COUNT", "placement", "partitions:"),
    ("REPLICATION_FACTOR", "replication-factor", ""),
];

/// An error in the environment or the configuration file. Nothing was started.
#[derive(Debug, thiserror::Error)]
pub enum SourceError {
    /// A variable has an invalid value.
    #[error("the environment variable {name} is invalid: {reason}")]
    Variable {
        /// The variable's name.
        name: String,
        /// The cause.
        reason: String,
    },
    /// The file cannot be read.
    #[error("the configuration file {} cannot be read: {reason}", path.display())]
    Unreadable {
        /// The file's path.
        path: PathBuf,
        /// The operating system's error.
        reason: String,
    },
    /// The file is not TOML.
    #[error("the configuration file {} is not TOML: {reason}", path.display())]
    NotToml {
        /// The file's path.
        path: PathBuf,
        /// The position and cause of the syntax error.
        reason: String,
    },
    /// The file has an unknown key or an invalid value.
    #[error("the configuration file {} is invalid: {key}: {reason}", path.display())]
    Entry {
        /// The file's path.
        path: PathBuf,
        /// The key.
        key: String,
        /// The cause.
        reason: String,
    },
}

/// The parser of one entry.
#[derive(Parser)]
#[command(name = "quorate", disable_help_flag = true)]
struct Entry {
    #[command(flatten)]
    options: Options,
}

/// Parses options from environment variables. Empty variables are ignored.
///
/// # Errors
/// [`SourceError::Variable`].
pub fn from_environment(variables: impl IntoIterator<Item = (String, String)>) -> Result<Options, SourceError> {
    let names = flag_names();
    let mut prefixed = Options::default();
    let mut plain = Options::default();
    let mut bootstrap = false;
    let place = |name: &str| PLAIN_VARIABLES.iter().position(|(plain, ..)| *plain == name);
    let mut variables: Vec<_> = variables.into_iter().collect();
    let otel = Otel::of(&variables);
    variables.sort_by_key(|(name, _)| place(name));
    for (name, value) in variables {
        // Compose files and scripts use an empty value to mean "unset". Kubernetes sets a variable for each service,
        // whose name may collide with ours: QUORATE_PORT=tcp://10.0.0.7:8080.
        let value = without_line_end(&value).to_owned();
        if value.trim().is_empty() || is_link_value(&value) {
            continue;
        }
        let error = |reason| SourceError::Variable { name: name.clone(), reason };
        if name == "BOOTSTRAP" {
            bootstrap = parse_bool(&value).map_err(|reason| error(format!("{reason}, not {value:?}")))?;
        } else if let Some((_, flag, before)) = PLAIN_VARIABLES.iter().find(|(plain, ..)| *plain == name) {
            plain = parse_all(flag, &[format!("{before}{value}")]).map_err(error)?.or(plain);
        } else if let Some(flag) = name.strip_prefix(PREFIX).map(|flag| flag.to_ascii_lowercase().replace('_', "-"))
            && names.contains(&flag)
        {
            // A variable can be set only once.
            let values: Vec<_> = if REPEATED.contains(&&*flag) {
                value.split(',').map(Into::into).collect()
            } else {
                vec![value.clone()]
            };
            prefixed = parse_all(&flag, &values).map_err(error)?.or(prefixed);
        }
    }
    let mut options = Options { otel, ..prefixed.or(plain) };
    if bootstrap {
        // An explicitly empty list overrides any seeds in the file.
        options.seed_node = Some(Vec::new());
    }
    Ok(options)
}

/// Returns a warning for each misspelt or ignored variable. `others` are the variables of commands other than `serve`.
pub fn environment_warnings(variables: &[(String, String)], others: Vec<String>) -> Vec<String> {
    let of_flags =
        flag_names().into_iter().map(|flag| PREFIX.to_owned() + &flag.to_ascii_uppercase().replace('-', "_"));
    let plain = PLAIN_VARIABLES.iter().map(|(name, ..)| (*name).to_owned());
    variables::warnings(variables, &of_flags.chain(plain).chain(others).collect::<Vec<_>>())
}

/// Normalises lists in the arguments of `serve` to single commas, because clap reads a trailing comma as an empty item.
pub fn with_normalized_lists(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let is_list = |flag: &str| flag.strip_prefix("--").is_some_and(|flag| LISTS.contains(&flag));
    let tidy = |list: &str| list_items(list).collect::<Vec<_>>().join(",");
    let mut follows_flag = false;
    let argument = |argument: OsString| {
        let text = argument.to_str().unwrap_or_default();
        let is_value = std::mem::replace(&mut follows_flag, is_list(text));
        match text.split_once('=') {
            Some((flag, list)) if is_list(flag) => format!("{flag}={}", tidy(list)).into(),
            _ if is_value => tidy(text).into(),
            _ => argument,
        }
    };
    arguments.into_iter().map(argument).collect()
}

/// Reads options from a TOML file.
///
/// # Errors
/// Any [`SourceError`] except `Variable`.
pub fn from_file(path: &Path) -> Result<Options, SourceError> {
    let text =
        text::read(path).map_err(|error| SourceError::Unreadable { path: path.into(), reason: error.to_string() })?;
    let table: Table = text.parse().map_err(|error: toml::de::Error| {
        let text = error.to_string();
        let line = text.lines().next().unwrap_or_default();
        let place = line.split_once(" at ").map_or(line, |(_, place)| place);
        SourceError::NotToml { path: path.into(), reason: format!("{place}: {}", error.message().replace('\n', ", ")) }
    })?;
    let names = flag_names();
    let mut options = Options::default();
    for (key, value) in table {
        let error = |reason| SourceError::Entry { path: path.into(), key: key.clone(), reason };
        let flag = key.replace('_', "-");
        if !names.contains(&flag) {
            return Err(error(format!("unknown key; the valid keys are {}", names.join(", "))));
        }
        // Each entry of a table or list becomes a separate flag, so an empty one sets nothing.
        let entries = match &value {
            Value::Table(table) => tags(table),
            Value::Float(number) if !is_text(&flag, *number) => Ok(vec![number.to_string()]),
            Value::Array(items) => items.iter().map(flag_value).collect(),
            value => flag_value(value).map(|text| vec![text]),
        };
        let given = entries.and_then(|entries| parse_all(&flag, &entries)).map_err(error)?;
        let earlier = options.differences(&Options::default());
        if let Some(name) = given.differences(&Options::default()).iter().find(|name| earlier.contains(name)) {
            return Err(error(format!("another key sets {name} too: remove one of them")));
        }
        options = given.or(options);
    }
    Ok(options)
}

/// Returns the names of all flags, without leading dashes, in alphabetical order.
fn flag_names() -> Vec<String> {
    let command = Entry::command();
    let mut names: Vec<String> = command
        .get_arguments()
        .flat_map(|argument| argument.get_long_and_visible_aliases().unwrap_or_default())
        .map(String::from)
        .chain(["seed-nodes".into()])
        .collect();
    names.sort_unstable();
    names
}

fn parse_all(flag: &str, values: &[String]) -> Result<Options, String> {
    let parse = |clean: fn(&str) -> &str| {
        let arguments = values.iter().map(|value| format!("--{flag}={}", clean(value)).into());
        Entry::try_parse_from(with_normalized_lists(["quorate".into()].into_iter().chain(arguments)))
    };
    // Spaces around a value matter only where they are valid, as in a path or a tag.
    let entry = parse(|value| value).or_else(|_| parse(str::trim));
    entry.map(|entry| entry.options).map_err(|error| {
        let text = error.to_string();
        let message = text.split("\n\nUsage:").next().unwrap_or_default().trim_start_matches("error: ");
        message.split_whitespace().collect::<Vec<_>>().join(" ")
    })
}

/// Returns true if a setting takes a fraction as text, so that a trailing zero would matter.
fn is_text(flag: &str, number: f64) -> bool {
    let short = number.to_string();
    let padded = if short.contains('.') { format!("{short}0") } else { format!("{short}.0") };
    match [short, padded].map(|text| parse_all(flag, &[text])) {
        [Ok(short), Ok(padded)] => !short.differences(&padded).is_empty(),
        _ => false,
    }
}

/// Converts a TOML value to the text of a flag value.
fn flag_value(value: &Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Integer(number) => Ok(number.to_string()),
        Value::Boolean(value) => Ok(value.to_string()),
        Value::Array(items) => {
            let texts: Result<Vec<_>, _> = items.iter().map(flag_value).collect();
            texts.map(|texts| texts.join(","))
        }
        Value::Float(_) => Err("put it in quotes, because as a number 1.10 would become 1.1".into()),
        Value::Datetime(date) => Ok(date.to_string()),
        Value::Table(_) => Err("a table cannot be a value; put a name that has a dot in quotes".into()),
    }
}

fn tags(table: &Table) -> Result<Vec<String>, String> {
    table.iter().map(|(name, value)| flag_value(value).map(|value| format!("{name}={value}"))).collect()
}

#[cfg(test)]
mod tests {
    use quorate_core::config::Strategy;

    use super::super::settings::Settings;
    use super::*;

    fn environment(variables: &[(&str, &str)]) -> Result<Options, String> {
        let owned = variables.iter().map(|(name, value)| ((*name).into(), (*value).into()));
        from_environment(owned).map_err(|error| error.to_string())
    }

    fn file(text: &str) -> Result<Options, String> {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("quorate.toml");
        std::fs::write(&path, text).expect("writes");
        from_file(&path).map_err(|error| error.to_string())
    }

    fn seeds(options: &Options) -> Vec<&str> {
        options.seed_node.iter().flatten().map(|seed| seed.0.as_str()).collect()
    }

    #[test]
    fn a_prefixed_variable_beats_a_plain_one_whatever_the_order() {
        for order in [[("QUORATE_PORT", "1"), ("HTTP_PORT", "2")], [("HTTP_PORT", "2"), ("QUORATE_PORT", "1")]] {
            assert_eq!(environment(&order).expect("good").port, Some(1));
        }
        assert_eq!(environment(&[("HTTP_PORT", "2")]).expect("good").port, Some(2));
        assert_eq!(environment(&[("HTTP_PORT", "2"), ("QUORATE_PORT", "")]).expect("good").port, Some(2));
        assert_eq!(environment(&[("QUORATE_ENDPOINT", "x"), ("PATH", "y")]).expect("not ours").port, None);
        assert_eq!(environment(&[("QUORATE_PORT", "tcp://10.0.0.7:8080")]).expect("a service").port, None);
    }

    #[test]
    fn node_id_and_seed_node_have_the_lowest_precedence() {
        let usual = [("NODE_ID", "a"), ("SEED_NODE", "b:1,c:2")];
        let node_id = |options: &Options| options.node_id.as_ref().map(ToString::to_string).unwrap_or_default();
        let options = environment(&usual).expect("good");
        assert_eq!((&*node_id(&options), seeds(&options)), ("a", vec!["b:1", "c:2"]));
        for (other, node, seed) in [
            (("JOIN_ADDR", "d:3"), "a", "d:3"),
            (("QUORATE_SEED_NODE", "e:4"), "a", "e:4"),
            (("QUORATE_SEED_NODES", "e:4"), "a", "e:4"),
            (("QUORATE_NODE_ID", "f"), "f", "b:1"),
        ] {
            for order in [[usual[0], usual[1], other], [other, usual[1], usual[0]]] {
                let options = environment(&order).expect("good");
                assert_eq!((&*node_id(&options), seeds(&options)[0]), (node, seed), "{order:?}");
            }
        }
    }

    #[test]
    fn bootstrap_means_no_seed_even_where_another_source_has_one() {
        let options = environment(&[("BOOTSTRAP", "true"), ("SEED_NODE", "a:1")]).expect("good");
        let with_file = options.or(file("seed-node = 'b:1'").expect("good"));
        assert_eq!(seeds(&with_file), Vec::<&str>::new());
        assert_eq!(seeds(&environment(&[("BOOTSTRAP", "false"), ("JOIN_ADDR", "a:1")]).expect("good")), ["a:1"]);
    }

    #[test]
    fn common_spellings_of_values_are_accepted() {
        for (name, written, plain) in [
            ("QUORATE_SEED_NODE", " http://a:1/, b:2 ,\r\n", "a:1,b:2"),
            ("SEED_NODE", "a:1\nb:2\n", "a:1,b:2"),
            ("QUORATE_ADVERTISE", "http://a:1", "a:1"),
            ("QUORATE_INITIAL_NODES", "a, b,", "a,b"),
            ("QUORATE_DATA_DIR", "/no/such/data\r\n", "/no/such/data"),
            ("QUORATE_PORT", " 81 ", "81"),
            ("QUORATE_INSECURE", "True", "true"),
            ("QUORATE_GOSSIP", "0", "false"),
            ("BOOTSTRAP", "yes", "true"),
            ("QUORATE_MAX_VALUE_SIZE", "2Mi", "2MiB"),
        ] {
            let [written, plain] = [written, plain].map(|value| environment(&[(name, value)]).expect(name));
            assert!(written.differences(&plain).is_empty(), "{name}");
            assert_eq!(written.differences(&Options::default()).len(), 1, "{name}");
        }
        assert_eq!(file("port = 81.0").expect("good").port, Some(81));
        let arguments = ["--seed-node", "a:1, b:2,", "--initial-nodes=a b", "--tag", "a=b, c"].map(OsString::from);
        assert_eq!(
            with_normalized_lists(arguments),
            ["--seed-node", "a:1,b:2", "--initial-nodes=a,b", "--tag", "a=b, c"]
        );
        let message = environment(&[("QUORATE_PORT", "8\n1")]).expect_err("refused");
        assert!(message.ends_with("invalid digit found in string"), "{message}");
    }

    #[test]
    fn variables_without_effect_get_a_warning_but_service_links_do_not() {
        let warnings = |variables: &[(&str, &str)]| {
            let owned: Vec<_> = variables.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
            environment_warnings(&owned, vec!["QUORATE_ENDPOINT".into(), "QUORATE_TOKEN".into()])
        };
        for (name, value, part) in [
            ("QUORATE_SEEDS", "a:1", "is QUORATE_SEED_NODE"),
            ("QUORATE_TOKEN_FILE", "/t", "is QUORATE_TOKENS_FILE"),
            ("QUORATE_DATADIR", "/d", "is QUORATE_DATA_DIR"),
            ("QUORATE_ENDPOINTS", "a:1", "is QUORATE_ENDPOINT"),
            ("QUORATE_TOKN", "sesame", "is QUORATE_TOKEN"),
            ("QUORATE_SEED_NODE", "tcp://a:1", "without the scheme"),
            ("JOIN_ADDR", "tcp://a:1", "without the scheme"),
            ("QUORATE_PORT", "tcp://a:1", "without the scheme"),
        ] {
            let [warning] = &warnings(&[(name, value)])[..] else { panic!("one warning about {name}") };
            assert!(warning.contains(name) && warning.contains(part) && !warning.contains(value), "{warning}");
        }
        let quiet = [
            ("QUORATE_PORT", "tcp://10.0.0.7:8080"),
            ("QUORATE_PORT_8080_TCP", "tcp://10.0.0.7:8080"),
            ("QUORATE_PORT_8080_TCP_ADDR", "10.0.0.7"),
            ("QUORATE_SERVICE_HOST", "10.0.0.7"),
            ("QUORATE_SERVICE_PORT_HTTP", "8080"),
            ("QUORATE_PEERS_PORT", "tcp://10.0.0.8:8080"),
            ("QUORATE_FENCING_TOKEN", "7"),
            ("QUORATE_TOKEN", "sesame"),
            ("QUORATE_ZONE", "a"),
            ("QUORATE_UNSET", ""),
            ("DOCKER_HOST", "tcp://a:1"),
        ];
        assert_eq!(warnings(&quiet), Vec::<String>::new());
    }

    #[test]
    fn a_number_of_partitions_is_a_placement() {
        let placement = environment(&[("PARTITION_COUNT", "64")]).expect("good").placement;
        assert_eq!(placement.map(|placement| placement.to_string()).as_deref(), Some("partitions:64"));
        let message = environment(&[("PARTITION_COUNT", "63")]).expect_err("refused");
        assert!(message.contains("PARTITION_COUNT") && message.contains("a power"), "{message}");
    }

    #[test]
    fn a_file_has_lists_numbers_booleans_and_tables() {
        let text = "seed-nodes = ['a:1', 'b:2']\nport = 81\ngossip = false\nprobe_timeout = '90ms'\n\
                    [tag]\nrack = 7\nrow = 'b'";
        let options = file(text).expect("good");
        assert_eq!(seeds(&options), ["a:1", "b:2"]);
        assert_eq!((options.port, options.gossip), (Some(81), Some(false)));
        let tags = Some(vec![("rack".into(), "7".into()), ("row".into(), "b".into())]);
        assert_eq!(options.tag, tags);
        assert_eq!(file("tag = ['rack=7', 'row=b']").expect("good").tag, tags);
        assert_eq!(environment(&[("QUORATE_TAG", "rack=7,row=b")]).expect("good").tag, tags);
    }

    #[test]
    fn settings_for_orchestrators_come_from_every_source() {
        for options in [
            environment(&[("QUORATE_INITIAL_NODES", "q-0,q-1"), ("QUORATE_STAY_WHEN_LEFT", "true")]),
            file("initial-nodes = ['q-0', 'q-1']\nstay-when-left = true"),
        ] {
            let settings = Settings::new(options.expect("good")).expect("good");
            let names: Vec<_> = settings.initial_nodes.iter().map(ToString::to_string).collect();
            assert_eq!((names, settings.stay_when_left), (vec!["q-0".into(), "q-1".into()], true));
        }
    }

    #[test]
    fn strategies_come_from_every_source() {
        let expected = |entries: &[(&str, Strategy)]| {
            Some(entries.iter().map(|(prefix, strategy)| ((*prefix).to_owned(), *strategy)).collect::<Vec<_>>())
        };
        let one = environment(&[("QUORATE_STRATEGY", "session/=lww")]).expect("good");
        assert_eq!(one.strategy, expected(&[("session/", Strategy::Lww)]));
        let both = expected(&[("", Strategy::Lww), ("cart/", Strategy::Siblings)]);
        assert_eq!(environment(&[("QUORATE_STRATEGY", "=lww,cart/=siblings")]).expect("good").strategy, both);
        for text in ["strategy = ['=lww', 'cart/=siblings']", "[strategy]\n'' = 'lww'\n'cart/' = 'siblings'"] {
            assert_eq!(file(text).expect("good").strategy, both, "{text}");
        }
        let message = file("strategy = 'newest'").expect_err("refused");
        assert!(message.contains("PREFIX=lww"), "{message}");
    }

    #[test]
    fn an_error_names_its_source_and_the_valid_values() {
        let failed = |result: Result<Options, String>| result.expect_err("refused");
        for (message, parts) in [
            (failed(environment(&[("QUORATE_PORT", "0")])), vec!["QUORATE_PORT", "1..=65535"]),
            (failed(environment(&[("BOOTSTRAP", "maybe")])), vec!["BOOTSTRAP", "true or false"]),
            (failed(file("prot = 1")), vec!["quorate.toml", "prot", "port"]),
            (failed(file("port = 1.5")), vec!["quorate.toml", "port", "1.5"]),
            (failed(file("port = 'x'")), vec!["quorate.toml", "port", "'x'"]),
            (failed(file("[tag]\nrack.row = 7")), vec!["quorate.toml", "tag", "in quotes"]),
            (failed(file("port")), vec!["quorate.toml", "not TOML"]),
        ] {
            for part in parts {
                assert!(message.contains(part), "{message:?} must name {part:?}");
            }
            assert!(!message.contains('\n'), "one sentence: {message:?}");
        }
    }
}
