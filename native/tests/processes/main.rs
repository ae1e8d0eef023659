//! End-to-end tests with real server processes on 127.0.0.1. They form one binary, because linking each file separately
//! would take longer than many of the tests run.

mod api;
mod cli;
mod cluster;
mod docs;
mod eventual;
mod integrations;
mod observability;
mod redis;
mod regions;
mod releases;
mod security;
mod server;
mod storage;
mod strong;
mod support;
