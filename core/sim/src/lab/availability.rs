//! Which requests a node must serve. The rule depends only on the faults, so it is fair to any schedule.

use alloc::vec::Vec;

use quorate_core::time::Time;

use super::{Lab, RESPONSE_MAX, SETTLING};

/// What a node can do between two faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Down,
    Running,
    /// It is one of a majority whose links among each other are flawless, and that hears from no other node.
    InMajority,
}

/// The standing of every node after each fault or remedy, in order.
#[derive(Clone, Debug, Default)]
pub(super) struct Standings(pub(super) Vec<(Time, Vec<Standing>)>);

impl Standings {
    /// Returns true if a node must serve a request that was sent at this time.
    pub(super) fn must_serve(&self, lab: Lab, node: usize, start: Time) -> bool {
        let current = self.0.partition_point(|(at, _)| *at <= start) - 1;
        let mut during = self.0[current..].iter().take_while(|(at, _)| *at <= start + RESPONSE_MAX);
        if !lab.is_linearizable() {
            return during.all(|(_, standings)| standings[node] != Standing::Down);
        }
        let (since, standings) = &self.0[current];
        standings[node] == Standing::InMajority && start.since(*since) >= SETTLING && during.count() == 1
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::Standing::{Down, InMajority, Running};
    use super::*;

    #[test]
    fn a_node_serves_while_it_runs_or_once_its_majority_has_settled() {
        let changes = [(0, InMajority), (4_000, Running), (8_000, Down), (8_001, InMajority)];
        let standings = Standings(changes.map(|(ms, standing)| (Time::from_ms(ms), vec![standing])).into());
        for (ms, expected) in [
            (0, [true, false]),
            (2_000, [true, true]),
            (3_000, [true, false]),
            (6_500, [true, false]),
            (7_500, [false, false]),
            (8_001, [true, false]),
            (10_001, [true, true]),
        ] {
            let must_serve = |lab| standings.must_serve(lab, 0, Time::from_ms(ms));
            assert_eq!([Lab::Counter, Lab::Register].map(must_serve), expected, "at {ms} ms");
        }
    }
}
