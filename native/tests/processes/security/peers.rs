//! Every combination of TLS, a peer secret and tokens: each credential is required, and ends when it is replaced.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::trust::Certificates;
use crate::support::{Node, into_result, quorate, run, wait_until};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Credential {
    Tls,
    Secret,
    Tokens,
}
use Credential::{Secret, Tls, Tokens};

impl Credential {
    /// Returns its flags, which are also the names of its files.
    const fn flags(self) -> &'static [&'static str] {
        match self {
            Tls => &["--tls-cert", "--tls-key", "--tls-ca"],
            Secret => &["--peer-secret-file"],
            Tokens => &["--tokens-file"],
        }
    }

    /// Returns what a node logs if it does not share this credential with its peer.
    const fn complaint(self) -> &'static str {
        match self {
            Tls => "invalid peer certificate",
            Secret => "have different secrets",
            Tokens => "requires tokens",
        }
    }
}

/// A directory with the files of all credentials.
struct Files(PathBuf);

impl Files {
    fn generate(root: &Path, name: &str) -> Self {
        let directory = root.join(format!("{name}-files"));
        fs::create_dir(&directory).expect("creates");
        let Certificates { authority, certificate, key } = Certificates::make(&directory, name);
        for (made, flag) in [certificate, key, authority].iter().zip(Tls.flags()) {
            fs::rename(made, directory.join(flag)).expect("renames");
        }
        fs::write(directory.join(Secret.flags()[0]), format!("the secret of the {name} nodes")).expect("writes");
        fs::write(directory.join(Tokens.flags()[0]), format!("admin {name}-token-0123456789")).expect("writes");
        Self(directory)
    }

    /// Replaces a credential with that of other files.
    fn take(&self, credential: Credential, other: &Self) {
        for flag in credential.flags() {
            fs::copy(other.0.join(flag), self.0.join("new")).expect("copies");
            fs::rename(self.0.join("new"), self.0.join(flag)).expect("renames");
        }
    }
}

/// A node with files of its own.
struct Guarded {
    node: Node,
    files: Files,
    credentials: &'static [Credential],
}

impl Guarded {
    fn new(root: &Path, id: &str, credentials: &'static [Credential], shared: &Files) -> Self {
        let files = Files::generate(root, id);
        let mut node = Node::new(root, id, &[]);
        for credential in credentials {
            files.take(*credential, shared);
            for flag in credential.flags() {
                node.add_flags(&[flag, files.0.join(flag).to_str().expect("text")]);
            }
        }
        Self { node, files, credentials }
    }

    /// Runs a command with the CA and the token of `files`.
    fn cli_with(&self, files: &Files, arguments: &[&str]) -> Result<String, String> {
        let mut command = quorate(arguments);
        command.args(["--endpoint", &self.node.address()]);
        if self.credentials.contains(&Tls) {
            command.env("QUORATE_TLS_CA", files.0.join("--tls-ca"));
        }
        let line = fs::read_to_string(files.0.join(Tokens.flags()[0])).expect("reads");
        into_result(run(command.env("QUORATE_TOKEN", line.trim_start_matches("admin "))))
    }

    fn cli(&self, arguments: &[&str]) -> Result<String, String> {
        self.cli_with(&self.files, arguments)
    }

    fn alive(&self) -> Option<u64> {
        let status: Value = serde_json::from_str(&self.cli(&["status", "--json"]).ok()?).ok()?;
        status["cluster"]["alive"].as_u64().filter(|_| status["ready"] == true)
    }

    fn wait_alive(&self, count: u64) {
        wait_until(&format!("{} sees {count} with {:?}", self.node.id, self.credentials), || {
            self.alive() == Some(count)
        });
    }

    /// Starts it, and expects it to be rejected for a credential.
    fn is_locked_out(&mut self, member: &Self, credential: Credential) {
        fs::write(self.node.log_path(), "").expect("truncates");
        self.node.start(&[member.node.address()]);
        self.node.wait_log(credential.complaint());
        assert_eq!(self.alive(), None, "{} without {credential:?}", self.node.id);
        let members = member.cli(&["members"]).expect("listed");
        assert!(!members.lines().any(|line| line.starts_with(&self.node.id) && line.contains("alive")), "{members}");
        self.node.kill();
    }
}

fn check(credentials: &'static [Credential]) {
    let directory = tempfile::tempdir().expect("a directory");
    let root = directory.path();
    let [first, second] = ["first", "second"].map(|name| Files::generate(root, name));
    let [mut a, mut b, mut removed] = ["a", "b", "removed"].map(|id| Guarded::new(root, id, credentials, &first));
    let seeds = [a.node.address()];
    [&mut a, &mut b, &mut removed].into_iter().for_each(|one| one.node.start(&seeds));
    [&a, &b, &removed].into_iter().for_each(|one| one.wait_alive(3));
    a.cli(&["put", "key", "1"]).expect("written");

    for credential in credentials {
        let mut stranger = Guarded::new(root, &format!("lacks-{credential:?}"), credentials, &first);
        stranger.files.take(*credential, &second);
        stranger.is_locked_out(&a, *credential);
        let is_for_clients = *credential != Secret;
        assert_eq!(a.cli_with(&stranger.files, &["get", "key"]).is_err(), is_for_clients, "{credential:?}");
    }

    // A member rejoins even with other tokens, so that these can be replaced node by node.
    b.node.terminate();
    b.files.take(Tokens, &second);
    b.node.start(&[]);
    [&b, &a].into_iter().for_each(|one| one.wait_alive(3));
    b.files.take(Tokens, &first);
    b.wait_alive(3);

    removed.node.terminate();
    wait_until("it is removed", || a.cli(&["remove", "removed", "--yes"]).is_ok());
    for credential in credentials {
        for one in [&a, &b] {
            fs::write(one.node.log_path(), "").expect("truncates");
            one.files.take(*credential, &second);
        }
        let reloaded = match credential {
            Tls => "reloaded the TLS files",
            Secret => "the cluster secret has changed",
            Tokens => "reloaded the tokens file",
        };
        [&a, &b].into_iter().for_each(|one| one.node.wait_log(reloaded));
        [&a, &b].into_iter().for_each(|one| one.wait_alive(2));
        removed.is_locked_out(&a, *credential);
        removed.files.take(*credential, &second);
    }
    wait_until("the members serve the key", || b.cli(&["get", "key"]) == Ok("1\n".into()));
}

#[test]
fn each_credential_alone_is_required_to_join_to_return_and_to_send_requests() {
    [&[][..], &[Tls], &[Secret], &[Tokens]].into_iter().for_each(check);
}

#[test]
fn no_credential_disables_another() {
    [&[Tls, Secret][..], &[Tls, Tokens], &[Secret, Tokens], &[Tls, Secret, Tokens]].into_iter().for_each(check);
}

#[test]
fn a_running_member_is_cut_off_once_the_others_no_longer_list_its_secret_or_its_ca() {
    let edits = ["replaced", "emptied", "deleted"];
    for (credentials, edit) in [&[Secret], &[Tls]].into_iter().flat_map(|kind| edits.map(|edit| (kind, edit))) {
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path();
        let [first, second] = ["first", "second"].map(|name| Files::generate(root, name));
        let mut nodes = ["a", "b", "c"].map(|id| Guarded::new(root, id, credentials, &first));
        let seeds = [nodes[0].node.address()];
        nodes.iter_mut().for_each(|one| one.node.start(&seeds));
        nodes.iter().for_each(|one| one.wait_alive(3));
        let file = nodes[2].node.flag(credentials[0].flags().last().expect("it has a file"));
        match edit {
            "replaced" => nodes[..2].iter().for_each(|one| one.files.take(credentials[0], &second)),
            "emptied" => fs::write(file, "").expect("truncates"),
            _ => fs::remove_file(file).expect("removes"),
        }
        nodes[..2].iter().for_each(|one| one.wait_alive(2));
    }
}
