//! `quorate fork`: turns a copy of a data directory into a node of a new cluster.

use std::error::Error;
use std::io::Write;
use std::path::PathBuf;

use clap::Args;
use quorate_core::id::ClusterName;
use quorate_storage as storage;

use super::ownership::confirm;

/// The arguments of `quorate fork`. None is read from the environment, which may describe the original.
#[derive(Args, Debug)]
pub(crate) struct ForkArguments {
    /// The copy of a data directory
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The name of the new cluster
    #[arg(long, value_name = "NAME")]
    cluster: ClusterName,
    /// Do not ask for confirmation; required without a terminal
    #[arg(long, short)]
    yes: bool,
}

/// Forks the directory after confirmation.
pub(crate) fn run(arguments: &ForkArguments, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let ForkArguments { data_dir, cluster, yes } = arguments;
    let path = data_dir.display();
    confirm(*yes, out, &format!("{path} can never rejoin its present cluster. Is it a copy?"))?;
    storage::fork(data_dir, cluster)?;
    Ok(writeln!(
        out,
        "{path} belongs to a new cluster: start its node with the same --node-id and --cluster {cluster}"
    )?)
}
