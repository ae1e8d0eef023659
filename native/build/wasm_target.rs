//! Provides the WebAssembly target. `rust-toolchain.toml` cannot: with `cargo install --git`, rustup has chosen the
//! toolchain before that file is fetched.

use std::io;
use std::path::Path;
use std::process::Command;

const TARGET: &str = "wasm32-unknown-unknown";

/// Installs the target with `rustup` if the compiler lacks it. The error names the cause and the remedy.
pub(crate) fn ensure(rustc: &Path, rustup: Option<&Path>) -> io::Result<()> {
    let print = |request: &str| -> io::Result<String> {
        let output = Command::new(rustc).args([request, "--target", TARGET]).output()?;
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let (libraries, sysroot) = (print("--print=target-libdir")?, print("--print=sysroot")?);
    // `rustup target remove` may leave an empty directory.
    let is_installed = || Path::new(&libraries).read_dir().is_ok_and(|mut files| files.next().is_some());
    if is_installed() {
        return Ok(());
    }
    let mut remedy = String::from("Install it with the package manager that provided Rust");
    if let Some((_, toolchain)) = sysroot.rsplit_once("/toolchains/") {
        let arguments = ["target", "add", TARGET, "--toolchain", toolchain];
        remedy = format!("Run `rustup {}`", arguments.join(" "));
        if rustup.is_some_and(|rustup| Command::new(rustup).args(arguments).output().is_ok() && is_installed()) {
            println!("cargo::warning=added the target {TARGET} to the toolchain {toolchain}, for the web UI");
            return Ok(());
        }
    }
    Err(io::Error::other(format!("the Rust target {TARGET} is missing. {remedy}, then install again with --force")))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A child process writes the script: a descriptor that another test's fork inherits would keep it from running.
    fn script(path: &Path, text: &str) {
        let write = r#"printf '#!/bin/sh\n%s\n' "$1" > "$0" && chmod +x "$0""#;
        assert!(Command::new("sh").args(["-c", write]).arg(path).arg(text).status().expect("a shell").success());
    }

    #[test]
    fn the_target_is_installed_if_possible_and_otherwise_the_remedy_is_named() {
        let installs = r#"test "$5" = stable && mkdir -p "${0%/*}/lib/std""#;
        for (sysroot, rustup, remedy) in [
            ("/r/toolchains/stable", Some(installs), None),
            ("/r/toolchains/stable", Some("exit 1"), Some("--toolchain stable`")),
            ("/r/toolchains/stable", None, Some("--toolchain stable`")),
            ("/usr", Some(installs), Some("package manager")),
        ] {
            let root = tempfile::tempdir().expect("a directory");
            let [rustc, installer] = ["rustc", "rustup"].map(|name| root.path().join(name));
            script(&rustc, &format!(r#"test $1 = --print=sysroot && echo {sysroot} || echo "${{0%/*}}/lib""#));
            script(&installer, rustup.unwrap_or(installs));
            match (ensure(&rustc, rustup.map(|_| &*installer)), remedy) {
                (Ok(()), None) => ensure(&rustc, None).expect("it is installed now"),
                (Err(error), Some(remedy)) => assert!(error.to_string().contains(remedy), "{error}"),
                other => panic!("{sysroot}, {rustup:?}: {other:?}"),
            }
        }
    }
}
