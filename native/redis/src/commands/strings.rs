//! The commands on strings.

use bytes::Bytes;

use crate::database::Database;
use crate::reply::{Error, Reply};
use crate::spec::{Eventual, Spec};

pub(super) const COMMANDS: &[Spec] = &[Spec::reads("get", 2, get).eventual(Eventual::Yes)];

fn get(db: &mut Database<'_>, args: &[Bytes]) -> Result<Reply, Error> {
    Ok(db.string(&args[1])?.cloned().into())
}
