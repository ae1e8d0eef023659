//! The operations of the workloads, for each API. All return `None` if the request failed, and a write may then still
//! take effect.

use std::time::Duration;

use serde_json::{Value, json};

use super::connection::{Api, Connection};

const RELEASE_SCRIPT: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";

impl Connection {
    /// Returns a key's value, all of its siblings, or nothing if it is absent.
    pub(super) fn get(&mut self, key: &str) -> Option<Vec<String>> {
        if self.is_redis() {
            return self.redis(&["GET", key]);
        }
        let response = self.on_key("GET", key, None)?;
        let versions = response["siblings"].as_array().map_or_else(|| std::slice::from_ref(&response), Vec::as_slice);
        Some(versions.iter().filter_map(|version| version.get("value")).map(text).collect())
    }

    pub(super) fn put(&mut self, key: &str, value: &str, ttl: Option<Duration>) -> Option<()> {
        match (self.is_redis(), ttl.map(|ttl| ttl.as_secs())) {
            (true, None) => self.redis(&["SET", key, value]).map(drop),
            (true, Some(seconds)) => self.redis(&["SET", key, value, "EX", &seconds.to_string()]).map(drop),
            (false, seconds) => self.on_key("PUT", key, Some(&json!({"value": value, "ttl_s": seconds}))).map(drop),
        }
    }

    pub(super) fn delete(&mut self, key: &str) -> Option<()> {
        if self.is_redis() { self.redis(&["DEL", key]).map(drop) } else { self.on_key("DELETE", key, None).map(drop) }
    }

    pub(super) fn increment(&mut self, key: &str) -> Option<()> {
        match self.api {
            Api::Eventual => self.on_key("POST", key, Some(&json!({"add": 1}))).map(drop),
            Api::Strong => self.transaction(&json!({"then": [{"add": key}]})).map(drop),
            Api::RedisEventual | Api::RedisStrong => self.redis(&["INCR", key]).map(drop),
        }
    }

    pub(super) fn members(&mut self, key: &str) -> Option<Vec<String>> {
        if self.is_redis() {
            return self.redis(&["SMEMBERS", key]);
        }
        Some(self.on_key("GET", key, None)?["value"].as_array().into_iter().flatten().map(text).collect())
    }

    /// Inserts a member into a set, or removes it.
    pub(super) fn set_member(&mut self, key: &str, member: &str, is_present: bool) -> Option<()> {
        let (command, field) = if is_present { ("SADD", "insert") } else { ("SREM", "remove") };
        if self.is_redis() {
            return self.redis(&[command, key, member]).map(drop);
        }
        self.on_key("POST", key, Some(&json!({field: [member]}))).map(drop)
    }

    /// Returns whether the lock was acquired.
    pub(super) fn acquire(&mut self, key: &str, holder: &str, ttl: Duration) -> Option<bool> {
        if self.is_redis() {
            return Some(self.redis(&["SET", key, holder, "NX", "EX", &ttl.as_secs().to_string()])? == ["OK"]);
        }
        let put = json!({"put": key, "value": holder, "ttl_s": ttl.as_secs()});
        self.transaction(&json!({"if": [{"key": key, "exists": false}], "then": [put]}))
    }

    pub(super) fn release(&mut self, key: &str, holder: &str) -> Option<()> {
        if self.is_redis() {
            return self.redis(&["EVAL", RELEASE_SCRIPT, "1", key, holder]).map(drop);
        }
        self.transaction(&json!({"if": [{"key": key, "value": holder}], "then": [{"delete": key}]})).map(drop)
    }

    fn is_redis(&self) -> bool {
        matches!(self.api, Api::RedisEventual | Api::RedisStrong)
    }

    fn on_key(&mut self, method: &str, key: &str, body: Option<&Value>) -> Option<Value> {
        let kind = if self.api == Api::Strong { "strong/data" } else { "data" };
        self.http(&format!("{method} /api/v1/{kind}/{key}"), body)
    }

    /// Returns whether the conditions held.
    fn transaction(&mut self, body: &Value) -> Option<bool> {
        Some(self.http("POST /api/v1/strong/transaction", Some(body))?["succeeded"] == true)
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
