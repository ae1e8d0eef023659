//! A node's configuration: flags, environment variables and a file, in that order of precedence.

mod integrations;
mod live;
mod local_node;
mod options;
mod otel;
mod pages;
mod remote;
mod settings;
mod sources;
mod units;
mod urls;
mod variables;

pub(crate) use integrations::{JwtSettings, RegistrySettings, TracingSettings};
pub use live::{Running, Sources};
pub use local_node::local_endpoints;
pub use options::Options;
pub(crate) use options::{LogFormat, PeerCompression, StorageCompression};
pub(crate) use otel::Sampler;
pub use pages::PageRights;
pub(crate) use remote::Remote;
pub(crate) use settings::TlsFiles;
pub(crate) use settings::{REDIS_EVENTUAL_PORT_TAG, REDIS_PORT_TAG, is_self};
pub use settings::{Settings, SettingsError};
pub use sources::{SourceError, from_environment, from_file};
pub use sources::{environment_warnings, with_normalized_lists};
pub(crate) use units::Origin;
pub use units::parse_strategy;
pub use units::{DurationSetting, Endpoint, Size, UnitError};
pub use units::{list_items, parse_endpoint};
pub(crate) use urls::DiscoveryService;
pub(crate) use urls::RegistryKind;
pub use variables::path_without_line_end;
