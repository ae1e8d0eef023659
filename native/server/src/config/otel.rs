//! OpenTelemetry's standard environment variables. Platforms set them for every process, so Quorate's own settings
//! override them, and one that cannot be applied is a warning. No warning quotes a value, which may be a secret.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, HeaderName, HeaderValue, TRANSFER_ENCODING};
use percent_encoding::percent_decode_str;
use quorate_client::transport::tls::authority;

use super::units::parse_ratio;
use super::urls::HttpUrl;
use super::variables::is_service_link;

/// The path of traces below a collector's base URL.
pub(super) const TRACES_PATH: &str = "/v1/traces";

/// Decides which requests are traced.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Sampler {
    pub(crate) ratio: f64,
    /// True if a request's `traceparent` decides instead of the ratio.
    pub(crate) is_parent_based: bool,
}

/// The variables that can be applied.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Otel {
    /// The whole URL to which spans are posted.
    pub(super) endpoint: Option<HttpUrl>,
    /// The host and port of the collector that the variables name, even if its protocol is not supported.
    collector: Option<String>,
    /// The variable that rules out an export.
    pub(super) disabled_by: Option<&'static str>,
    pub(super) certificate: Option<PathBuf>,
    pub(super) headers: HeaderMap,
    pub(super) is_compressed: bool,
    pub(super) timeout: Option<Duration>,
    pub(super) sampler: Option<Sampler>,
    pub(super) attributes: BTreeMap<String, String>,
    warnings: Vec<String>,
}

impl Otel {
    /// Reads the variables that start with `OTEL_`, if there are any.
    pub(super) fn of(variables: &[(String, String)]) -> Option<Self> {
        let is_set = |(name, value): &&(String, String)| {
            name.starts_with("OTEL_") && !value.trim().is_empty() && !is_service_link(name, value, variables)
        };
        let unread: BTreeMap<_, _> =
            variables.iter().filter(is_set).map(|(name, value)| (&**name, value.trim())).collect();
        (!unread.is_empty()).then(|| Reader { unread, warnings: Vec::new() }.read())
    }

    /// Drops the headers and the certificate if they are meant for another collector. The headers hold its credentials.
    pub(super) fn for_collector(self, url: &HttpUrl) -> Self {
        match &self.collector {
            Some(collector) if *collector != url.endpoint => {
                Self { headers: HeaderMap::new(), certificate: None, ..self }
            }
            _ => self,
        }
    }

    /// Describes the variables without effect, given which of Quorate's own settings are present.
    pub(super) fn warnings(&self, has_endpoint: bool, has_ratio: bool) -> Vec<String> {
        let mut warnings = self.warnings.clone();
        match (self.disabled_by, &self.endpoint) {
            (Some(name), _) if has_endpoint => warnings.push(format!("{name} has no effect with --otlp-endpoint")),
            (None, Some(_)) if has_endpoint => {
                warnings.push(
                    "OTEL_EXPORTER_OTLP_ENDPOINT and its variant for traces have no effect with --otlp-endpoint, and \
                     their headers and certificate apply to no other collector"
                        .into(),
                );
            }
            (None, None) if !has_endpoint => {
                warnings.push(
                    "the OTEL_ variables have no effect without a collector: set OTEL_EXPORTER_OTLP_ENDPOINT".into(),
                );
            }
            _ => {}
        }
        if has_ratio && self.sampler.is_some() {
            warnings.push("OTEL_TRACES_SAMPLER has no effect with --trace-sample-ratio".into());
        }
        warnings
    }
}

struct Reader<'a> {
    unread: BTreeMap<&'a str, &'a str>,
    warnings: Vec<String>,
}

impl Reader<'_> {
    fn read(mut self) -> Otel {
        let base = self.take("OTEL_EXPORTER_OTLP_ENDPOINT", parse_base_url);
        let endpoint = self.take("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", parse_url).or(base);
        let mut attributes = self.take("OTEL_RESOURCE_ATTRIBUTES", parse_pairs).unwrap_or_default();
        attributes.extend(self.take("OTEL_SERVICE_NAME", |name| Ok(("service.name".to_owned(), name.to_owned()))));
        let protocol = self.take_of_exporter("PROTOCOL", |text| Ok(text.eq_ignore_ascii_case("http/protobuf")));
        let is_other_protocol = protocol == Some(false);
        if is_other_protocol {
            self.warnings.push(
                "OTEL_EXPORTER_OTLP_PROTOCOL supports only http/protobuf, so the endpoint in the OTEL_ variables is not \
                 used: give the collector's HTTP port, usually 4318"
                    .into(),
            );
        }
        let mut otel = Otel {
            collector: endpoint.as_ref().map(|url| url.endpoint.clone()),
            endpoint: endpoint.filter(|_| !is_other_protocol),
            disabled_by: self.disabled_by(),
            certificate: self.take_of_exporter("CERTIFICATE", parse_certificate),
            headers: self.take_of_exporter("HEADERS", parse_headers).unwrap_or_default(),
            is_compressed: self.take_of_exporter("COMPRESSION", |text| choose(text, "gzip", "none")) == Some(true),
            timeout: self.take_of_exporter("TIMEOUT", parse_timeout),
            sampler: self.sampler(),
            attributes,
            warnings: Vec::new(),
        };
        self.take("OTEL_PROPAGATORS", parse_propagators);
        for name in ["OTEL_METRICS_EXPORTER", "OTEL_LOGS_EXPORTER"] {
            self.take(name, |text| choose(text, "none", "none").map_err(|_| "a node exports only traces".into()));
        }
        otel.warnings = self.warnings;
        otel.warnings.extend(self.unread.keys().map(|name| format!("{name} is ignored: Quorate does not support it")));
        otel
    }

    fn take<T>(&mut self, name: &str, parse: impl Fn(&str) -> Result<T, String>) -> Option<T> {
        let parsed = parse(self.unread.remove(name)?);
        parsed.map_err(|reason| self.warnings.push(format!("{name} is ignored: {reason}"))).ok()
    }

    /// Takes a setting of the exporter. The variable for traces overrides that for all signals.
    fn take_of_exporter<T>(&mut self, setting: &str, parse: impl Fn(&str) -> Result<T, String>) -> Option<T> {
        let general = self.take(&format!("OTEL_EXPORTER_OTLP_{setting}"), &parse);
        self.take(&format!("OTEL_EXPORTER_OTLP_TRACES_{setting}"), &parse).or(general)
    }

    fn disabled_by(&mut self) -> Option<&'static str> {
        let mut disabled_by = None;
        for (name, off, on) in [("OTEL_TRACES_EXPORTER", "none", "otlp"), ("OTEL_SDK_DISABLED", "true", "false")] {
            if self.take(name, |text| choose(text, off, on)) == Some(true) {
                disabled_by = Some(name);
            }
        }
        disabled_by
    }

    fn sampler(&mut self) -> Option<Sampler> {
        let kind = self.take("OTEL_TRACES_SAMPLER", parse_sampler);
        let argument = self.take("OTEL_TRACES_SAMPLER_ARG", |text| match kind {
            Some((_, None)) => parse_ratio(text),
            _ => Err("it needs OTEL_TRACES_SAMPLER=parentbased_traceidratio or traceidratio".into()),
        });
        kind.map(|(is_parent_based, ratio)| Sampler { ratio: ratio.or(argument).unwrap_or(1.0), is_parent_based })
    }
}

fn parse_certificate(path: &str) -> Result<PathBuf, String> {
    authority(path.as_ref()).map(|_| path.into()).map_err(|_| "it names no readable file of certificates".into())
}

/// Returns true for the first word, and false for the second.
fn choose(text: &str, first: &str, second: &str) -> Result<bool, String> {
    let is_first = text.eq_ignore_ascii_case(first);
    if is_first || text.eq_ignore_ascii_case(second) {
        Ok(is_first)
    } else {
        Err(format!("expected {first} or {second}"))
    }
}

fn parse_url(text: &str) -> Result<HttpUrl, String> {
    text.parse::<HttpUrl>().map_err(String::from)
}

fn parse_base_url(text: &str) -> Result<HttpUrl, String> {
    let mut url = parse_url(text)?;
    if url.target.contains('?') {
        return Err("a base URL has no query; OTEL_EXPORTER_OTLP_TRACES_ENDPOINT takes a whole URL".into());
    }
    url.target = format!("{}{TRACES_PATH}", url.target.trim_end_matches('/'));
    Ok(url)
}

fn parse_timeout(text: &str) -> Result<Duration, String> {
    match text.parse::<u32>() {
        Ok(0) => Ok(Duration::from_millis(u32::MAX.into())),
        Ok(ms) => Ok(Duration::from_millis(ms.into())),
        Err(_) => Err("expected milliseconds, or 0 for no timeout".into()),
    }
}

/// Returns whether the sampler is parent-based, and its ratio unless it takes that as an argument.
fn parse_sampler(text: &str) -> Result<(bool, Option<f64>), String> {
    let text = text.to_ascii_lowercase();
    let root = text.strip_prefix("parentbased_");
    let ratio = match root.unwrap_or(&text) {
        "always_on" => Some(1.0),
        "always_off" => Some(0.0),
        "traceidratio" => None,
        _ => return Err("expected always_on, always_off or traceidratio, with or without parentbased_".into()),
    };
    Ok((root.is_some(), ratio))
}

/// Baggage needs no support, because a node makes no traced requests.
fn parse_propagators(text: &str) -> Result<(), String> {
    let names: Vec<_> = text.split(',').map(|name| name.trim().to_ascii_lowercase()).collect();
    let is_standard = |name: &String| name == "tracecontext" || name == "baggage";
    if names.iter().all(is_standard) && names.iter().any(|name| name == "tracecontext") {
        return Ok(());
    }
    Err("a node always reads tracecontext, and no other format".into())
}

/// Parses `NAME=VALUE,..`, in which both may be percent-encoded.
fn parse_pairs(text: &str) -> Result<BTreeMap<String, String>, String> {
    let decode = |text: &str| Some(percent_decode_str(text.trim()).decode_utf8().ok()?.into_owned());
    let pair = |item: &str| {
        let (name, value) = item.split_once('=').filter(|(name, _)| !name.trim().is_empty())?;
        decode(name).zip(decode(value))
    };
    let pairs: Option<_> = text.split(',').filter(|item| !item.trim().is_empty()).map(pair).collect();
    pairs
        .ok_or_else(|| "expected NAME=VALUE pairs that are separated by commas; write a comma in a value as %2C".into())
}

fn parse_headers(text: &str) -> Result<HeaderMap, String> {
    let mut headers = HeaderMap::new();
    for (name, value) in parse_pairs(text)? {
        let (Ok(name), Ok(mut value)) = (HeaderName::try_from(name), HeaderValue::try_from(value)) else {
            return Err("a name or a value is not valid in an HTTP header".into());
        };
        if [CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING].contains(&name) {
            return Err(format!("the node sets {name} itself"));
        }
        value.set_sensitive(true);
        headers.insert(name, value);
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `NAME=VALUE` items, which are separated by spaces and lack the prefix.
    fn read(items: &str) -> Option<Otel> {
        let pairs = items.split(' ').filter_map(|item| item.split_once('='));
        Otel::of(&pairs.map(|(name, value)| (format!("OTEL_{name}"), value.to_owned())).collect::<Vec<_>>())
    }

    #[test]
    fn the_headers_for_one_collector_are_sent_to_no_other() {
        let variables = [("ENDPOINT", "http://platform:4318"), ("HEADERS", "authorization=secret")];
        let variables = variables.map(|(name, value)| (format!("OTEL_EXPORTER_OTLP_{name}"), value.to_owned()));
        for (variables, url, headers) in [
            (&variables[..], "http://platform:4318/other", 1),
            (&variables[..], "http://own:4318", 0),
            (&variables[1..], "http://own:4318", 1),
        ] {
            let otel = Otel::of(variables).expect("there are some").for_collector(&url.parse().expect("a URL"));
            assert_eq!(otel.headers.len(), headers, "{url}");
        }
    }

    #[test]
    fn a_base_url_gets_the_path_of_traces_and_a_url_for_traces_is_used_as_it_is() {
        for (items, target) in [
            ("EXPORTER_OTLP_ENDPOINT=http://a:1", Some("/v1/traces")),
            ("EXPORTER_OTLP_ENDPOINT=http://a:1/b/ EXPORTER_OTLP_PROTOCOL=http/protobuf", Some("/b/v1/traces")),
            ("EXPORTER_OTLP_ENDPOINT=http://a:1 EXPORTER_OTLP_TRACES_ENDPOINT=http://a:2", Some("/")),
            ("EXPORTER_OTLP_ENDPOINT=http://a:4317 EXPORTER_OTLP_PROTOCOL=grpc", None),
        ] {
            assert_eq!(read(items).expect("set").endpoint.map(|url| url.target).as_deref(), target, "{items}");
        }
    }

    #[test]
    fn the_more_specific_variable_wins() {
        let otel = read(
            "SERVICE_NAME=shop RESOURCE_ATTRIBUTES=service.name=other,team=a%2Cb, EXPORTER_OTLP_TIMEOUT=1 \
             EXPORTER_OTLP_TRACES_TIMEOUT=2 EXPORTER_OTLP_HEADERS=Authorization=Basic%20sesame==",
        );
        let otel = otel.expect("set");
        assert_eq!((&*otel.attributes["service.name"], &*otel.attributes["team"]), ("shop", "a,b"));
        assert_eq!(otel.timeout, Some(Duration::from_millis(2)));
        assert_eq!(otel.headers["authorization"], "Basic sesame==");
        assert!(otel.warnings(true, false).is_empty() && !format!("{otel:?}").contains("sesame"), "{otel:?}");
    }

    #[test]
    fn samplers_have_the_ratios_of_the_specification() {
        for (items, ratio, is_parent_based) in [
            ("TRACES_SAMPLER=always_off", 0.0, false),
            ("TRACES_SAMPLER=parentbased_always_on", 1.0, true),
            ("TRACES_SAMPLER=traceidratio", 1.0, false),
            ("TRACES_SAMPLER=parentbased_traceidratio TRACES_SAMPLER_ARG=0.25", 0.25, true),
        ] {
            assert_eq!(read(items).expect("set").sampler, Some(Sampler { ratio, is_parent_based }), "{items}");
        }
    }

    #[test]
    fn a_variable_without_effect_is_named_but_not_quoted() {
        for item in [
            "EXPORTER_OTLP_ENDPOINT=http://ada:sesame@a",
            "EXPORTER_OTLP_ENDPOINT=http://sesame",
            "EXPORTER_OTLP_HEADERS=sesame",
            "EXPORTER_OTLP_HEADERS=key=sesame%0A",
            "EXPORTER_OTLP_PROTOCOL=sesame",
            "EXPORTER_OTLP_COMPRESSION=sesame",
            "EXPORTER_OTLP_TIMEOUT=-1",
            "TRACES_SAMPLER=sesame",
            "TRACES_SAMPLER=always_on",
            "TRACES_SAMPLER_ARG=0.5",
            "TRACES_EXPORTER=zipkin",
            "SDK_DISABLED=1",
            "SDK_DISABLED=TRUE",
            "PROPAGATORS=b3",
            "METRICS_EXPORTER=otlp",
            "BSP_MAX_QUEUE_SIZE=1",
        ] {
            let warnings = read(item).expect("set").warnings(true, true);
            let (name, _) = item.split_once('=').expect("a pair");
            assert!(matches!(&warnings[..], [one] if one.contains(name) && !one.contains("sesame")), "{warnings:?}");
        }
        assert!(read("SERVICE_NAME=shop").expect("set").warnings(false, false)[0].contains("without a collector"));
    }

    #[test]
    fn empty_variables_and_the_links_of_a_kubernetes_service_are_unset() {
        assert_eq!(read("SERVICE_NAME= COLLECTOR_SERVICE_HOST=10.0.0.7 COLLECTOR_PORT=tcp://10.0.0.7:4318"), None);
    }
}
