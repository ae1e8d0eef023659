//! End-to-end tests with real server processes on 127.0.0.1. They form one binary, because linking each file separately
//! would take longer than many of the tests run.

mod access;
mod affected;
mod audit;
mod backup;
mod batch;
mod bench;
mod client;
mod cluster;
mod copies;
mod corruption;
mod crdt;
mod credentials;
mod demo;
mod deploy;
mod diagnosis;
mod events;
mod examples;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod fsyncs;
mod history;
mod hung_reads;
mod identity;
mod inspect_keys;
mod interface;
mod interoperability;
mod library;
mod limits;
mod list;
mod live_view;
#[cfg(target_os = "linux")]
mod lock;
mod logs;
mod manual;
mod metrics;
mod monitoring;
mod operations;
mod ownership;
mod readiness;
mod redis;
mod releases;
mod reload;
mod removed;
mod replan;
mod scenarios;
mod scripts;
mod settings;
mod simulate;
mod start;
mod storage;
mod strong;
mod strong_data;
mod strong_prefix;
mod strong_watch;
#[cfg(target_os = "linux")]
mod supervisor;
mod support;
mod tls_reload;
mod traces;
mod trust;
mod ttl;
mod unknown_fields;
