//! Processes that emulate the pods of a stateful set. Each runs in the image's file system as the image's user, with a
//! persistent volume and an address that changes on every start.
//!
//! Everything is confined to this process's namespaces, and disappears with them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use quorate_local::{Process, Signal, http, poll};
use serde_json::Value;

use super::dns::Zone;
use super::manifest::{NAMESPACE, StatefulSet};
use crate::support::command;

/// The host's address in the pod network, where the DNS server listens.
const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
/// The directory for all files of the test, on a tmpfs that only these processes see.
const HOME: &str = "/run/rehearsal";
const PORT: u16 = 8080;
/// The UID and GID of the process, as in the manifests' security context.
const ACCOUNT: u32 = 65_532;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The time for which the service still routes clients to a terminating pod.
const SERVICE_LAG: Duration = Duration::from_secs(3);
/// Timeout for the cluster to reach an expected state.
const WAIT_TIMEOUT: Duration = Duration::from_secs(120);

/// The tokens and secrets that the manifests expect.
const SECRET: [(&str, &str); 3] = [
    ("tokens", "admin rehearsal-of-an-admin\n"),
    ("peer-secret", "rehearsal-of-a-secret-between-nodes\n"),
    ("token", "rehearsal-of-an-admin"),
];
/// The headers of a request with the admin token.
pub(super) const ADMIN: &[(&str, &str)] = &[("Authorization", "Bearer rehearsal-of-an-admin")];

/// One pod.
struct Pod {
    address: Ipv4Addr,
    process: Process,
}

/// The pods of a stateful set.
pub(super) struct Pods {
    pub(super) set: StatefulSet,
    pods: BTreeMap<String, Pod>,
    zone: Zone,
    /// The endpoints of the client service.
    ready: Arc<Mutex<Vec<SocketAddr>>>,
    logs: PathBuf,
    /// The number of addresses assigned so far.
    addresses: u16,
}

impl Pods {
    /// Sets up the network, DNS and files. `image` is the directory with the image's files.
    pub(super) fn new(set: StatefulSet, image: &Path, logs: &Path) -> Result<Self> {
        ip("link set lo up")?;
        ip("link add pods type bridge")?;
        ip(&format!("addr add {GATEWAY}/16 dev pods"))?;
        ip("link set pods up")?;
        run("mount", &["-t", "tmpfs", "tmpfs", "/run"])?;
        let zone = Zone::default();
        zone.serve(GATEWAY, format!("{}.{NAMESPACE}.svc.cluster.local", set.service))?;
        let root = Path::new(HOME).join("image");
        copy(image, &root)?;
        let secrets = root.join("etc/quorate/secrets");
        fs::create_dir_all(&secrets)?;
        for (name, text) in SECRET {
            fs::write(secrets.join(name), text)?;
        }
        let search = format!("search {NAMESPACE}.svc.cluster.local svc.cluster.local cluster.local\n");
        fs::write(root.join("etc/resolv.conf"), format!("nameserver {GATEWAY}\n{search}options ndots:5\n"))?;
        fs::write(root.join("etc/hosts"), "127.0.0.1 localhost\n")?;
        let (logs, ready) = (logs.to_owned(), Arc::default());
        Ok(Self { set, pods: BTreeMap::new(), zone, ready, logs, addresses: 0 })
    }

    /// Returns the shared, changing list of the client service's endpoints.
    pub(super) fn endpoints(&self) -> Arc<Mutex<Vec<SocketAddr>>> {
        self.ready.clone()
    }

    pub(super) fn name(&self, ordinal: usize) -> String {
        format!("{}-{ordinal}", self.set.name)
    }

    /// Starts a pod at a new address, with its existing volume.
    pub(super) fn start(&mut self, ordinal: usize) -> Result<()> {
        let name = self.name(ordinal);
        self.addresses += 1;
        let [high, low] = (self.addresses + 1).to_be_bytes();
        let address = Ipv4Addr::new(10, 77, high, low);
        let root = self.mount(&name)?;
        if !Path::new("/run/netns").join(&name).exists() {
            ip(&format!("netns add {name}"))?;
            ip(&format!("link add pod-{ordinal} type veth peer name eth0 netns {name}"))?;
            ip(&format!("link set pod-{ordinal} master pods up"))?;
            ip(&format!("-n {name} link set lo up"))?;
            ip(&format!("-n {name} link set eth0 up"))?;
        }
        ip(&format!("-n {name} addr flush dev eth0"))?;
        ip(&format!("-n {name} addr add {address}/16 dev eth0"))?;
        self.zone.add(&name, address);
        let log = self.logs.join(format!("{name}.log"));
        let log = File::options()
            .create(true)
            .append(true)
            .open(&log)
            .with_context(|| format!("cannot open {}", log.display()))?;
        let mut server = self.inside(&name, &root)?;
        server.args(self.set.arguments()).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let process = Process::spawn(&mut server).context("cannot start a pod")?;
        self.pods.insert(name, Pod { address, process });
        Ok(())
    }

    /// Mounts the image's files and the pod's volume, and returns the pod's root directory.
    fn mount(&self, name: &str) -> Result<PathBuf> {
        let (root, volume) = (Path::new(HOME).join(name), Path::new(HOME).join(format!("data-{name}")));
        if !volume.exists() {
            // Mimics the root of a fresh file system that is mounted with an `fsGroup`.
            fs::create_dir_all(volume.join("lost+found"))?;
            let volume = volume.to_string_lossy();
            run("chmod", &["700", &format!("{volume}/lost+found")])?;
            run("chown", &[&format!("0:{ACCOUNT}"), &volume])?;
            run("chmod", &["2775", &volume])?;
        }
        if !root.exists() {
            fs::create_dir_all(&root)?;
            let (image, path) = (format!("{HOME}/image"), root.to_string_lossy());
            run("mount", &["--bind", &image, &path])?;
            run("mount", &["--options", "remount,bind,ro", &path])?;
            run("mount", &["--bind", &volume.to_string_lossy(), &format!("{path}/data")])?;
        }
        Ok(root)
    }

    /// Returns a command, without arguments, that runs the server binary in a pod's container.
    fn inside(&self, name: &str, root: &Path) -> Result<Command> {
        let mut program = Command::new("ip");
        program.args(["netns", "exec", name, "chroot", &format!("--userspec={ACCOUNT}:{ACCOUNT}")]).arg(root);
        program.arg("/usr/bin/quorate").env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        program.env("QUORATE_LISTEN", "0.0.0.0").env("QUORATE_DATA_DIR", "/data");
        program.envs(self.set.environment(name, secret)?);
        Ok(program)
    }

    /// Runs the image's binary in a pod, like `kubectl exec`.
    pub(super) fn exec(&self, ordinal: usize, arguments: &[&str]) -> Result<String> {
        let name = self.name(ordinal);
        command::output(self.inside(&name, &Path::new(HOME).join(&name))?.args(arguments))
    }

    /// Terminates a pod as Kubernetes does: the service drops it after a delay, and then it receives SIGTERM. It must
    /// exit within the grace period.
    pub(super) fn stop(&mut self, ordinal: usize) -> Result<()> {
        let name = self.name(ordinal);
        let mut pod = self.pods.remove(&name).with_context(|| format!("{name} is not running"))?;
        self.zone.remove(pod.address);
        thread::sleep(SERVICE_LAG);
        self.remove_endpoint(pod.address);
        thread::sleep(self.set.pre_stop.saturating_sub(SERVICE_LAG));
        pod.process.signal(Signal::TERM)?;
        let status = pod.process.wait_within(self.set.grace.saturating_sub(self.set.pre_stop))?;
        let status = status.with_context(|| format!("{name} did not exit within {} s", self.set.grace.as_secs()))?;
        ensure!(status.success(), "{name} exited with {status}: see {}", self.logs.display());
        Ok(())
    }

    /// Kills a pod, as if its host had lost power.
    pub(super) fn kill(&mut self, ordinal: usize) -> Result<()> {
        let name = self.name(ordinal);
        let mut pod = self.pods.remove(&name).with_context(|| format!("{name} is not running"))?;
        self.zone.remove(pod.address);
        self.remove_endpoint(pod.address);
        pod.process.kill()?;
        pod.process.wait()?;
        Ok(())
    }

    /// Replaces the image for pods that start from now on. Running pods keep their binary.
    pub(super) fn replace_image(&self, image: &Path) -> Result<()> {
        let program = Path::new(HOME).join("image/usr/bin/quorate");
        fs::remove_file(&program)?;
        fs::copy(image.join("usr/bin/quorate"), program)?;
        Ok(())
    }

    /// Wipes the volume of a stopped pod.
    pub(super) fn lose_volume(&self, ordinal: usize) -> Result<()> {
        let volume = Path::new(HOME).join(format!("data-{}", self.name(ordinal)));
        for entry in fs::read_dir(&volume)? {
            let path = entry?.path();
            if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
        }
        Ok(())
    }

    fn remove_endpoint(&self, address: Ipv4Addr) {
        let mut ready = self.ready.lock().unwrap_or_else(PoisonError::into_inner);
        ready.retain(|endpoint| endpoint.ip() != address);
    }

    /// Waits until all running pods form one cluster, and returns its ID. Each pod is added to the service once it is
    /// ready.
    pub(super) fn wait_ready(&mut self) -> Result<String> {
        let size = self.pods.len();
        self.wait(&format!("{size} pods to form one cluster"), |pods| {
            let mut ids = Vec::new();
            for pod in pods.pods.values() {
                let endpoint = (pod.address, PORT).into();
                if http::get_json(endpoint, "/ready", REQUEST_TIMEOUT).is_err() {
                    continue;
                }
                let mut ready = pods.ready.lock().unwrap_or_else(PoisonError::into_inner);
                if !ready.contains(&endpoint) {
                    ready.push(endpoint);
                }
                drop(ready);
                let status = admin_get(endpoint, "/api/v1/status")?;
                if status["cluster"]["alive"] == size {
                    ids.push(status["cluster"]["id"].to_string());
                }
            }
            ids.dedup();
            let serving = pods.ready.lock().unwrap_or_else(PoisonError::into_inner).len();
            ensure!(ids.len() < 2, "there are two clusters: {}", ids.join(", "));
            Ok((serving == size && ids.len() == 1).then(|| ids.remove(0)))
        })
    }

    /// Waits until rebalancing has finished and the layout has `owners` owners.
    pub(super) fn wait_settled(&mut self, owners: usize) -> Result<()> {
        self.wait(&format!("the layout to settle on {owners} nodes"), |pods| {
            let endpoint = pods.ready.lock().unwrap_or_else(PoisonError::into_inner).first().copied();
            let layout = admin_get(endpoint.context("no pod is ready")?, "/api/v1/layout")?;
            let is_settled = layout["active_versions"].as_array().is_some_and(|versions| versions.len() == 1);
            let owns = layout["owners"].as_array().map_or(0, Vec::len);
            Ok((is_settled && owns == owners).then_some(()))
        })
    }

    /// Waits until a pod's node has handed off its data and left the cluster.
    pub(super) fn wait_left(&mut self, ordinal: usize) -> Result<()> {
        let name = self.name(ordinal);
        self.wait(&format!("{name} to leave"), |pods| {
            let members = pods.exec(0, &["members", "--json"])?;
            let members: Value = serde_json::from_str(&members)?;
            Ok((members["cluster_members"][&name]["status"] == "left").then_some(()))
        })
    }

    fn wait<T>(&mut self, for_what: &str, mut condition: impl FnMut(&mut Self) -> Result<Option<T>>) -> Result<T> {
        let logs = self.logs.display().to_string();
        let mut check = || {
            if let Some(found) = condition(self)? {
                return Ok(Some(found));
            }
            for (name, pod) in &mut self.pods {
                if let Some(status) = pod.process.try_wait()? {
                    bail!("{name} exited with {status}: see {logs}");
                }
            }
            Ok(None)
        };
        poll(WAIT_TIMEOUT, POLL_INTERVAL, || check().transpose())
            .with_context(|| format!("timed out after {WAIT_TIMEOUT:?} waiting for {for_what}; see {logs}"))?
    }
}

fn admin_get(endpoint: SocketAddr, path: &str) -> Result<Value> {
    Ok(http::send_json(endpoint, &format!("GET {path}"), ADMIN, None, REQUEST_TIMEOUT)?)
}

fn secret(key: &str) -> Result<String> {
    let found = SECRET.iter().find(|(name, _)| *name == key);
    found.map(|(_, text)| (*text).to_owned()).with_context(|| format!("the secret has no key {key}"))
}

/// Copies a directory recursively.
fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    run("cp", &["--archive", &format!("{}/.", from.display()), &to.to_string_lossy()])
}

fn ip(arguments: &str) -> Result<()> {
    run("ip", &arguments.split(' ').collect::<Vec<_>>())
}

fn run(program: &str, arguments: &[&str]) -> Result<()> {
    command::run(Command::new(program).args(arguments))
}
