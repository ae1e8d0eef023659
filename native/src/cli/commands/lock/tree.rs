//! The descendants of a process. A process group would miss those that start their own, and would take the terminal away from
//! the rest of a pipeline.

use std::collections::HashMap;

use nix::unistd::Pid;

/// Returns the descendants of `root`, parents first, given each process with its parent.
pub(super) fn descendants(root: Pid, parents: impl Iterator<Item = (Pid, Pid)>) -> Vec<Pid> {
    let mut children: HashMap<Pid, Vec<Pid>> = HashMap::new();
    parents.for_each(|(pid, parent)| children.entry(parent).or_default().push(pid));
    let (mut pending, mut found) = (children.remove(&root).unwrap_or_default(), Vec::new());
    while let Some(pid) = pending.pop() {
        found.push(pid);
        pending.extend(children.remove(&pid).unwrap_or_default());
    }
    found
}
