//! The parts of the `StatefulSet` in `deploy/kubernetes` that the test emulates, interpreted as Kubernetes would.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// The Kubernetes namespace of the test.
pub(super) const NAMESPACE: &str = "default";

/// The stateful set in the manifests.
pub(super) struct StatefulSet {
    pub(super) name: String,
    /// The headless service that provides the pods' DNS names.
    pub(super) service: String,
    pub(super) replicas: usize,
    /// The delay between replacing two pods.
    pub(super) min_ready: Duration,
    /// The termination grace period.
    pub(super) grace: Duration,
    /// The duration of the `preStop` hook, between the deletion and SIGTERM.
    pub(super) pre_stop: Duration,
    container: Value,
}

impl StatefulSet {
    /// Parses the stateful set from a JSON array of all manifests.
    pub(super) fn read(manifests: &Value) -> Result<Self> {
        let all = manifests.as_array().context("the manifests are not a list")?;
        let of_kind = |kind: &'static str| all.iter().filter(move |manifest| manifest["kind"] == kind);
        let set = of_kind("StatefulSet").next().context("there is no StatefulSet")?;
        let text =
            |value: &Value| value.as_str().map(str::to_owned).with_context(|| format!("{value} is not a string"));
        let seconds = |value: &Value| value.as_u64().map(Duration::from_secs).context("a duration is missing");
        let (spec, pod) = (&set["spec"], &set["spec"]["template"]["spec"]);
        let service = text(&spec["serviceName"])?;
        let headless = of_kind("Service").find(|found| found["metadata"]["name"] == service.as_str());
        let headless = headless.with_context(|| format!("there is no service {service}"))?;
        ensure!(headless["spec"]["clusterIP"] == "None", "the service {service} is not headless");
        ensure!(headless["spec"]["publishNotReadyAddresses"] == true, "the service {service} hides starting pods");
        ensure!(spec["podManagementPolicy"] == "Parallel", "pods would wait for each other at the first start");
        let container = pod["containers"][0].clone();
        Ok(Self {
            name: text(&set["metadata"]["name"])?,
            service,
            replicas: spec["replicas"].as_u64().context("the number of replicas is missing")?.try_into()?,
            min_ready: seconds(&spec["minReadySeconds"])?,
            grace: seconds(&pod["terminationGracePeriodSeconds"])?,
            pre_stop: seconds(&container["lifecycle"]["preStop"]["sleep"]["seconds"])?,
            container,
        })
    }

    /// Returns the container's arguments.
    pub(super) fn arguments(&self) -> Vec<&str> {
        self.container["args"].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
    }

    /// Returns the environment of a pod's container. `secret` looks up a key in the secret.
    pub(super) fn environment(
        &self,
        pod: &str,
        secret: impl Fn(&str) -> Result<String>,
    ) -> Result<BTreeMap<String, String>> {
        let mut environment = BTreeMap::new();
        for variable in self.container["env"].as_array().into_iter().flatten() {
            let name = variable["name"].as_str().context("a variable has no name")?;
            let source = &variable["valueFrom"];
            let value = match (variable["value"].as_str(), source["fieldRef"]["fieldPath"].as_str()) {
                (Some(value), _) => expand(value, &environment)?,
                (None, Some("metadata.name")) => pod.to_owned(),
                (None, Some("metadata.namespace")) => NAMESPACE.to_owned(),
                _ => secret(source["secretKeyRef"]["key"].as_str().with_context(|| format!("{name} has no value"))?)?,
            };
            environment.insert(name.to_owned(), value);
        }
        Ok(environment)
    }
}

/// Expands `$(NAME)` references to variables that were defined earlier.
fn expand(value: &str, environment: &BTreeMap<String, String>) -> Result<String> {
    let mut expanded = String::new();
    let mut rest = value;
    while let Some((before, behind)) = rest.split_once("$(") {
        let (name, behind) =
            behind.split_once(')').with_context(|| format!("{value:?} lacks a closing parenthesis"))?;
        let known = environment.get(name).with_context(|| format!("{name} is not defined before {value:?}"))?;
        expanded.push_str(before);
        expanded.push_str(known);
        rest = behind;
    }
    Ok(expanded + rest)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn variables_are_expanded_in_order() {
        let container = json!({ "env": [
            { "name": "POD", "valueFrom": { "fieldRef": { "fieldPath": "metadata.name" } } },
            { "name": "WHERE", "value": "$(POD).peers:1" },
            { "name": "TOKEN", "valueFrom": { "secretKeyRef": { "name": "s", "key": "k" } } },
        ] });
        let set = |container: Value| StatefulSet {
            name: "q".into(),
            service: "peers".into(),
            replicas: 3,
            min_ready: Duration::ZERO,
            grace: Duration::ZERO,
            pre_stop: Duration::ZERO,
            container,
        };
        let environment =
            set(container).environment("q-0", |key| Ok(format!("secret {key}"))).expect("valid variables");
        let expected = [("POD", "q-0"), ("TOKEN", "secret k"), ("WHERE", "q-0.peers:1")];
        assert!(environment.iter().map(|(name, value)| (name.as_str(), value.as_str())).eq(expected));
        let unknown = json!({ "env": [{ "name": "A", "value": "$(B)" }] });
        assert!(set(unknown).environment("q-0", |_| Ok(String::new())).is_err());
    }
}
