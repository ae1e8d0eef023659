//! The settings that connect a node to other systems. All are off by default.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use hyper::HeaderMap;
use quorate_core::broadcast::HEALTH;
use quorate_core::id::EventName;

use super::options::Options;
use super::otel::{Sampler, TRACES_PATH};
use super::remote::Remote;
use super::urls::{DiscoveryService, HttpUrl, RegistryKind};
use crate::text;

/// The default of `--trace-sample-ratio`.
const SAMPLE_RATIO: f64 = 0.01;
/// The default of `OTEL_EXPORTER_OTLP_TIMEOUT`.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub(crate) struct Integrations {
    pub(crate) jwt: Option<JwtSettings>,
    pub(crate) tracing: Option<TracingSettings>,
    pub(crate) registry: Option<RegistrySettings>,
    pub(crate) query_handlers: BTreeMap<EventName, Remote>,
    pub(crate) audit_chain: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct JwtSettings {
    pub(crate) keys_file: PathBuf,
    pub(crate) issuer: String,
    pub(crate) audience: String,
}

#[derive(Clone, Debug)]
pub(crate) struct TracingSettings {
    pub(crate) collector: Remote,
    pub(crate) headers: HeaderMap,
    pub(crate) is_compressed: bool,
    pub(crate) timeout: Duration,
    pub(crate) sampler: Sampler,
    /// The resource attributes, which override the node's own.
    pub(crate) attributes: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub(crate) struct RegistrySettings {
    pub(crate) kind: RegistryKind,
    /// The service in Consul, or the key prefix in etcd.
    pub(crate) name: String,
    pub(crate) remote: Remote,
    pub(crate) token_file: Option<PathBuf>,
}

impl RegistrySettings {
    /// Reads the credentials. Each request does that, so that they can be rotated.
    pub(crate) fn read_token(&self) -> Result<Option<String>, String> {
        let Some(path) = &self.token_file else { return Ok(None) };
        let invalid = |reason: &dyn std::fmt::Display| format!("--discovery-token-file {}: {reason}", path.display());
        let token = text::read(path).map_err(|error| invalid(&error))?.trim().to_owned();
        if token.is_empty() || token.contains(char::is_control) {
            return Err(invalid(&"it must hold one line with the credentials"));
        }
        Ok(Some(token))
    }
}

impl Integrations {
    /// Validates the options. An error names the option to change.
    pub(super) fn new(options: &Options, discovery: Option<&DiscoveryService>) -> Result<Self, String> {
        check_requirements(options)?;
        let jwt = options.jwt_keys_file.clone().zip(options.jwt_issuer.clone().zip(options.jwt_audience.clone()));
        Ok(Self {
            jwt: jwt.map(|(keys_file, (issuer, audience))| JwtSettings { keys_file, issuer, audience }),
            tracing: tracing(options)?,
            registry: discovery.map(|service| registry(service, options)).transpose()?.flatten(),
            query_handlers: query_handlers(options)?,
            audit_chain: options.audit_chain == Some(true),
        })
    }
}

fn check_requirements(options: &Options) -> Result<(), String> {
    let has_registry = options.discovery_service.as_ref().is_some_and(|service| service.registry.is_some());
    let registry = ("--discovery-service with consul:// or etcd://", has_registry);
    let keys = ("--jwt-keys-file", options.jwt_keys_file.is_some());
    let issuer = ("--jwt-issuer", options.jwt_issuer.is_some());
    let audience = ("--jwt-audience", options.jwt_audience.is_some());
    let rules = [
        (keys, issuer),
        (keys, audience),
        (keys, ("--tokens-file", options.tokens_file.is_some())),
        (issuer, keys),
        (audience, keys),
        (("--audit-chain", options.audit_chain == Some(true)), ("--audit-log", options.audit_log.is_some())),
        (
            ("--trace-sample-ratio", options.trace_sample_ratio.is_some()),
            ("--otlp-endpoint", options.otlp_endpoint.is_some() || options.otel.is_some()),
        ),
        (("--discovery-token-file", options.discovery_token_file.is_some()), registry),
        (("--discovery-tls-ca", options.discovery_tls_ca.is_some()), registry),
    ];
    match rules.into_iter().find(|((_, is_given), (_, is_met))| *is_given && !is_met) {
        Some(((flag, _), (required, _))) => Err(format!("{flag} requires {required}: add that, or remove {flag}")),
        None => Ok(()),
    }
}

fn tracing(options: &Options) -> Result<Option<TracingSettings>, String> {
    let otel = options.otel.clone().unwrap_or_default();
    let url = match (options.otlp_endpoint.clone(), otel.endpoint.clone()) {
        (Some(url), _) => traces_url(url)?,
        (None, Some(url)) if otel.disabled_by.is_none() => url,
        (None, _) => return Ok(None),
    };
    let otel = otel.for_collector(&url);
    let collector = Remote::new(url, otel.certificate.as_deref())
        .map_err(|error| format!("--otlp-endpoint or OTEL_EXPORTER_OTLP_CERTIFICATE: {error}"))?;
    let sampler = match (options.trace_sample_ratio, otel.sampler) {
        (None, Some(sampler)) => sampler,
        (ratio, _) => Sampler { ratio: ratio.unwrap_or(SAMPLE_RATIO), is_parent_based: true },
    };
    Ok(Some(TracingSettings {
        collector,
        headers: otel.headers,
        is_compressed: otel.is_compressed,
        timeout: otel.timeout.unwrap_or(EXPORT_TIMEOUT),
        sampler,
        attributes: otel.attributes,
    }))
}

fn traces_url(mut url: HttpUrl) -> Result<HttpUrl, String> {
    if url.target.contains('?') {
        return Err("--otlp-endpoint must not have a query: give the base URL, such as http://collector:4318".into());
    }
    url.target = format!("{}{TRACES_PATH}", url.target.trim_end_matches('/').trim_end_matches(TRACES_PATH));
    Ok(url)
}

fn registry(service: &DiscoveryService, options: &Options) -> Result<Option<RegistrySettings>, String> {
    let Some((kind, name)) = service.registry.clone() else { return Ok(None) };
    let (authority, address) = (options.discovery_tls_ca.as_deref(), service.address().to_string());
    let url =
        HttpUrl { is_secure: authority.is_some(), endpoint: address.clone(), authority: address, target: "/".into() };
    let remote = Remote::new(url, authority).map_err(|error| format!("--discovery-tls-ca: {error}"))?;
    let settings = RegistrySettings { kind, name, remote, token_file: options.discovery_token_file.clone() };
    settings.read_token().map(|_| Some(settings))
}

fn query_handlers(options: &Options) -> Result<BTreeMap<EventName, Remote>, String> {
    let mut handlers = BTreeMap::new();
    for (name, url) in options.query_handler.iter().flatten() {
        let invalid = |reason: &str| format!("--query-handler {name}: {reason}");
        if name.as_str() == HEALTH {
            return Err(invalid("nodes respond to this query themselves; choose another name"));
        }
        let remote = Remote::new(url.clone(), None).map_err(|error| invalid(&error))?;
        if handlers.insert(name.clone(), remote).is_some() {
            return Err(invalid("it is given twice; a query has one handler"));
        }
    }
    Ok(handlers)
}
