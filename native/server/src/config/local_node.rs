//! The node that this process's environment configures, as in its container. Commands use it by default.

use std::env;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use super::live::Sources;
use super::options::{DEFAULT_LISTEN, DEFAULT_PORT, Options};
use super::sources::from_environment;
use super::variables::{is_link_value, path_without_line_end};

/// One of these marks the environment of a node. Without them, a variable such as `HTTP_PORT` is for another program.
const MARKS: [&str; 3] = ["QUORATE_LISTEN", "QUORATE_PORT", "QUORATE_CONFIG"];

/// Returns the default of `--endpoint`.
///
/// # Errors
/// The environment configures a node, but its settings cannot be read.
pub fn local_endpoints() -> Result<String, String> {
    let options = options()?;
    let ip = match options.listen.unwrap_or(DEFAULT_LISTEN) {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        ip => ip,
    };
    let local = SocketAddr::new(ip, options.port.unwrap_or(DEFAULT_PORT));
    Ok(match options.advertise {
        // A certificate needs to cover only the advertised host.
        Some(advertise) if options.tls_cert.is_some() => format!("{local},{}", advertise.0),
        _ => local.to_string(),
    })
}

fn options() -> Result<Options, String> {
    let text = env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let variables: Vec<(String, String)> =
        text.filter(|(_, value)| !value.is_empty() && !is_link_value(value)).collect();
    if !variables.iter().any(|(name, _)| MARKS.contains(&name.as_str())) {
        return Ok(Options::default());
    }
    // A pipe can be read only once, and `serve` needs it.
    let file =
        env::var_os("QUORATE_CONFIG").filter(|path| !path.is_empty()).map(PathBuf::from).map(path_without_line_end);
    let file = file.filter(|path| path.is_file() || !path.exists());
    let environment = from_environment(variables).map_err(|error| error.to_string())?;
    Sources::new(Options::default(), environment, file).read().map_err(|error| error.to_string())
}
