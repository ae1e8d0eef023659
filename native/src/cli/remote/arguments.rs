//! `ClientArguments`: the flags common to all client commands, and the connections that they configure.

use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use hyper::Method;
use quorate_client::transport::{
    Access, Call, ClusterPin, ConnectionError, PROBE, Response, Streamed, Token, first_success,
};
use quorate_client::{Client, ClientOptions, ErrorKind};
use quorate_server::config::{Endpoint, list_items, local_endpoints, parse_endpoint, path_without_line_end};
use quorate_server::security::tls::TlsClient;

use super::error::ClientError;
use super::token_file;

static LOCAL_ENDPOINTS: LazyLock<Result<String, String>> = LazyLock::new(local_endpoints);
/// The default of `--endpoint` if the local node's settings cannot be read. A guess could reach another node.
const UNKNOWN: &str = "unknown";

/// The flags common to all client commands: endpoints, credentials and output format.
#[derive(Args, Clone, Debug)]
pub(crate) struct ClientArguments {
    /// Any nodes of the cluster, as HOST:PORT or URLs, separated by commas; the first that responds is used
    #[arg(
        long,
        env = "QUORATE_ENDPOINT",
        hide_env_values = true,
        value_name = "HOST:PORT",
        value_parser = parse_endpoints,
        default_value = LOCAL_ENDPOINTS.as_deref().unwrap_or(UNKNOWN)
    )]
    endpoint: Vec<EndpointList>,
    /// Access token; prefer the environment variable, which other users of the machine cannot read
    #[arg(long, env = "QUORATE_TOKEN", hide_env_values = true, value_parser = TokenParser)]
    token: Option<String>,
    /// File with the access token, read again for each request; overrides --token
    #[arg(long, value_name = "FILE", value_parser = PathBufValueParser::new().try_map(token_file::open))]
    token_file: Option<Token>,
    /// Connect over TLS, and verify the nodes against this CA certificate (PEM)
    #[arg(long, env = "QUORATE_TLS_CA", value_name = "FILE")]
    #[arg(value_parser = PathBufValueParser::new().map(path_without_line_end))]
    tls_ca: Option<PathBuf>,
    /// Print the full response as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// The index of the endpoint to try first: the one that responded last.
    #[arg(skip)]
    preferred: Arc<AtomicUsize>,
    #[arg(skip)]
    pin: Arc<OnceLock<ClusterPin>>,
    #[arg(skip)]
    needs_all_regions: bool,
    /// True if these are [`TargetArguments`], whose flags errors must name.
    #[arg(skip)]
    is_target: bool,
}

/// The flags for a second cluster.
#[derive(Args, Debug)]
pub(crate) struct TargetArguments {
    /// Any nodes of the target cluster, as HOST:PORT or URLs, separated by commas
    #[arg(long, required = true, value_name = "HOST:PORT", value_parser = parse_endpoints)]
    to: Vec<EndpointList>,
    /// Access token for the target; prefer the environment variable
    #[arg(long, env = "QUORATE_TO_TOKEN", value_name = "TOKEN", hide_env_values = true, value_parser = TokenParser)]
    to_token: Option<String>,
    /// File with the access token for the target, read again for each request; overrides --to-token
    #[arg(long, value_name = "FILE", value_parser = PathBufValueParser::new().try_map(token_file::open))]
    to_token_file: Option<Token>,
    /// Connect to the target over TLS, and verify its nodes against this CA certificate (PEM)
    #[arg(long, env = "QUORATE_TO_TLS_CA", value_name = "FILE")]
    #[arg(value_parser = PathBufValueParser::new().map(path_without_line_end))]
    to_tls_ca: Option<PathBuf>,
}

impl TargetArguments {
    pub(crate) fn client(&self) -> ClientArguments {
        let (endpoint, token, tls_ca) = (self.to.clone(), self.to_token.clone(), self.to_tls_ca.clone());
        let (json, preferred, pin, needs_all_regions) = Default::default();
        let token_file = self.to_token_file.clone();
        ClientArguments {
            endpoint,
            token,
            token_file,
            tls_ca,
            json,
            preferred,
            pin,
            needs_all_regions,
            is_target: true,
        }
    }
}

/// One value of `--endpoint`.
#[derive(Clone, Debug)]
struct EndpointList {
    endpoints: Vec<Endpoint>,
    /// True if one of them is an `https` URL.
    needs_tls: bool,
}

fn parse_endpoints(text: &str) -> Result<EndpointList, String> {
    if let (UNKNOWN, Err(error)) = (text, &*LOCAL_ENDPOINTS) {
        return Err(format!("the address of the local node is unknown, so pass this flag: {error}"));
    }
    let endpoints: Result<Vec<_>, _> =
        list_items(text).map(|item| parse_endpoint(item).map_err(|error| format!("{item:?}: {error}"))).collect();
    let endpoints = endpoints?;
    if endpoints.is_empty() {
        return Err("expected at least one host:port".into());
    }
    Ok(EndpointList { endpoints, needs_tls: text.to_ascii_lowercase().contains("https://") })
}

/// The parser for tokens. Unlike other parsers, it never shows the value in an error.
#[derive(Clone)]
struct TokenParser;

impl TypedValueParser for TokenParser {
    type Value = String;

    fn parse_ref(
        &self,
        command: &clap::Command,
        flag: Option<&clap::Arg>,
        value: &OsStr,
    ) -> Result<String, clap::Error> {
        let refused = |reason| {
            let name = flag.and_then(clap::Arg::get_long).unwrap_or("token");
            let variable = name.to_uppercase().replace('-', "_");
            let message = format!("--{name} or QUORATE_{variable} is invalid: {reason}\n");
            clap::Error::raw(clap::error::ErrorKind::ValueValidation, message).with_cmd(command)
        };
        token_file::parse(value.as_encoded_bytes()).map_err(refused)
    }
}

impl ClientArguments {
    /// Returns the endpoints, in the given order.
    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        self.endpoint.iter().flat_map(|list| list.endpoints.clone()).collect()
    }

    /// Returns the cluster that all requests of this command are for: that of the first endpoint to respond.
    pub(crate) fn pin(&self) -> ClusterPin {
        self.pin.get_or_init(|| ClusterPin::new(None, self.endpoints())).clone()
    }

    /// Formats the endpoints as a value of `--endpoint`.
    pub(crate) fn endpoints_text(&self) -> String {
        self.endpoints().iter().map(|endpoint| endpoint.0.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Returns the flag that a suggested command needs for TLS, after a space; or nothing.
    pub(crate) fn tls_flag(&self) -> String {
        let flag = |path: &PathBuf| format!(" --tls-ca {}", quorate_api::quoted(&path.to_string_lossy()));
        self.tls_ca.as_ref().map(flag).unwrap_or_default()
    }

    /// Keeps only the first endpoint, for a command that acts on the node that receives it.
    pub(crate) fn without_failover(mut self) -> Self {
        self.endpoint.truncate(1);
        self.endpoint.iter_mut().for_each(|list| list.endpoints.truncate(1));
        self
    }

    /// Makes requests for eventual keys need a quorum in every region, if `all` is true.
    pub(crate) fn in_regions(self, all: bool) -> Self {
        Self { needs_all_regions: all, ..self }
    }

    /// Tries the endpoints until one succeeds. The attempt must have no side effects.
    async fn at_any<T>(
        &self,
        attempt: impl AsyncFn(&Endpoint, Option<&TlsClient>) -> Result<T, ConnectionError>,
    ) -> Result<(Endpoint, T), ClientError> {
        let (mut endpoints, tls) = (self.endpoints(), self.tls()?);
        let first = self.preferred.load(Ordering::Relaxed) % endpoints.len();
        endpoints.rotate_left(first);
        let attempts = endpoints.iter().map(|endpoint| attempt(endpoint, tls.as_ref())).collect();
        let (index, value) = first_success(attempts).await.map_err(|errors| {
            self.unreachable(&errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))
        })?;
        self.preferred.store(first + index, Ordering::Relaxed);
        Ok((endpoints[index].clone(), value))
    }

    /// Returns the first endpoint that responds to a probe.
    pub(crate) async fn responsive(&self) -> Result<Endpoint, ClientError> {
        let probe = self.authorized(Call::get(PROBE));
        Ok(self.at_any(async |endpoint, tls| probe.clone().send(endpoint, tls).await).await?.0)
    }

    /// Makes the next attempt start after the endpoint that responded last.
    pub(crate) fn skip_endpoint(&self) {
        self.preferred.fetch_add(1, Ordering::Relaxed);
    }

    /// Sends a call to the first endpoint that responds. A call with side effects is sent only once, to an endpoint
    /// that has just responded to a probe.
    pub(crate) async fn send(&self, call: Call) -> Result<Response, ClientError> {
        let call = self.authorized(call);
        if call.method == Method::GET {
            return Ok(self.at_any(async |endpoint, tls| call.clone().send(endpoint, tls).await).await?.1);
        }
        let endpoint = self.responsive().await?;
        call.send(&endpoint, self.tls()?.as_ref()).await.map_err(|error| match error {
            ConnectionError::Broken { .. } | ConnectionError::Timeout { .. } => ClientError::Connection(format!(
                "{error}; the request was not retried, and a change may have been applied: check before you retry"
            )),
            error => error.into(),
        })
    }

    /// Sends a call to one endpoint.
    pub(crate) async fn send_to(&self, call: Call, endpoint: &Endpoint) -> Result<Response, ClientError> {
        Ok(self.authorized(call).send(endpoint, self.tls()?.as_ref()).await?)
    }

    /// Opens a stream at the first endpoint that responds.
    pub(crate) async fn stream(&self, call: Call) -> Result<Streamed, ClientError> {
        let call = self.authorized(call);
        Ok(self.at_any(async |endpoint, tls| call.clone().stream(endpoint, tls).await).await?.1)
    }

    /// Connects a [`Client`] to these endpoints.
    pub(crate) async fn connect(&self) -> Result<Client, ClientError> {
        let access = Access { token: self.token(), tls: self.tls()?, pin: Some(self.pin()) };
        let endpoints = self.endpoints().iter().flat_map(|endpoint| endpoint.as_ref().parse()).collect();
        let client = Client::connect_to(endpoints, access, ClientOptions::default().timeout).await.map_err(
            |error| match error.kind() {
                ErrorKind::Unreachable => self.unreachable(&error.to_string()),
                _ => error.into(),
            },
        )?;
        Ok(if self.needs_all_regions { client.in_all_regions() } else { client }.probing_watches())
    }

    fn unreachable(&self, reason: &str) -> ClientError {
        ClientError::Connection(format!(
            "no node can be reached at {}: check that one is running, or set {} HOST:PORT ({reason})",
            self.endpoints_text().replace(',', ", "),
            if self.is_target { "--to" } else { "--endpoint" }
        ))
    }

    /// Adapts a message that suggests the usual flags to those of this cluster.
    pub(crate) fn with_own_flags(&self, message: &impl ToString) -> String {
        let message = message.to_string();
        if !self.is_target {
            return message;
        }
        message
            .replace("--token", "--to-token")
            .replace("QUORATE_TOKEN", "QUORATE_TO_TOKEN")
            .replace("--tls-ca", "--to-tls-ca")
    }

    fn authorized(&self, mut call: Call) -> Call {
        call.headers.extend(self.token().map(|token| ("authorization", token.header())));
        Call { pin: Some(self.pin()), ..call }
    }

    /// Returns the token, if any.
    pub(crate) fn token(&self) -> Option<Token> {
        self.token_file.clone().or_else(|| self.token.clone().map(Into::into))
    }

    /// Returns the TLS settings, or `None` for plain connections.
    pub(crate) fn tls(&self) -> Result<Option<TlsClient>, ClientError> {
        if self.tls_ca.is_none() && self.endpoint.iter().any(|list| list.needs_tls) {
            let flag = if self.is_target { "--to-tls-ca" } else { "--tls-ca" };
            return Err(ClientError::Connection(format!("an https endpoint needs {flag} FILE; nothing was sent")));
        }
        Ok(self.tls_ca.as_deref().map(TlsClient::of_authority).transpose()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_may_end_with_a_line_break_and_is_never_shown() {
        let read = |text: &str| TokenParser.parse_ref(&clap::Command::new("quorate"), None, text.as_ref());
        for text in ["sesame-sesame-sesame\n", "\u{feff}sesame-sesame-sesame\r\n"] {
            assert_eq!(read(text).expect("good"), "sesame-sesame-sesame");
        }
        let error = read("sesame sesame sesame").expect_err("refused").to_string();
        assert!(error.contains("QUORATE_TOKEN") && !error.contains("sesame"), "{error}");
    }
}
