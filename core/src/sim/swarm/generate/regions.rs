//! Runs with several regions: operators add, rename and remove them, the links between them fail, and some clients
//! require a quorum in all.

use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use super::{Draw, Mode, SETTLING, ns};
use crate::id::{NodeId, Region};
use crate::layout::RegionChange;
use crate::rng::Rng;
use crate::sim::{ALL_REGIONS_CLIENT, Action, LayoutChange, REGION_SEEDS, RegionAction, Step};
use crate::time::Time;

/// The number of attempts to add each region. One fails while a node is down or not upgraded.
const ADDITIONS: u32 = 8;

/// Returns the names and sizes of a run's regions, the home region first. Returns none for an ordinary run.
pub(super) fn sizes(seed: u64, mode: Mode) -> Vec<(Region, u8)> {
    if !REGION_SEEDS.contains(&seed) || mode == Mode::Liveness {
        return Vec::new();
    }
    let mut rng = Rng::labelled(seed, "region sizes");
    let names = &["default", "us", "asia"][..if rng.chance(300_000) { 3 } else { 2 }];
    let region = |name: &&str| {
        let sizes: &[u8] = if *name == "default" { &[3, 4] } else { &[1, 2, 3, 3, 3, 4] };
        (Region::new(name).expect("a good name"), *rng.pick(sizes).expect("the list is not empty"))
    };
    names.iter().map(region).collect()
}

impl Draw {
    /// Spreads the nodes over the run's regions, if it has any. Call it after all other steps are drawn.
    pub(super) fn use_regions(&mut self) {
        let mut nodes = self.nodes.clone().into_iter();
        let take = |(region, size): (Region, u8)| (region, nodes.by_ref().take(size.into()).collect());
        let regions: Vec<(Region, Vec<NodeId>)> = sizes(self.setting.seed, self.mode).into_iter().map(take).collect();
        let Some(((_, home), others)) = regions.split_first() else { return };
        let mut rng = Rng::labelled(self.setting.seed, "regions");
        self.setting.nodes = u8::try_from(home.len()).expect("few nodes");
        for (region, members) in others {
            let change = LayoutChange::region(&RegionAction::Start(region.clone()));
            members
                .iter()
                .for_each(|_| self.at(Time::ZERO, Action::Layout { node: home[0].clone(), change: change.clone() }));
            self.add_region(region, &mut rng);
        }
        self.change_regions(&regions, &mut rng);
        for _ in 0..rng.below(4) {
            let (at, (_, side)) = (self.moment(&mut rng), rng.pick(&regions).expect("there are regions"));
            self.at(at, Action::Partition { groups: Vec::from([side.clone()]) });
            self.at(at + Duration::from_nanos(rng.below(ns(self.scale.duration / 4))), Action::Heal);
        }
        for Step { action, .. } in &mut self.steps {
            if let Action::Client { client, .. } = action
                && rng.chance(150_000)
            {
                *client = format!("{ALL_REGIONS_CLIENT} {client}");
            }
        }
    }

    fn add_region(&mut self, region: &Region, rng: &mut Rng) {
        let early = rng.chance(700_000).then_some(Time::ZERO + SETTLING / 2);
        for at in early.into_iter().chain((0..ADDITIONS).map(|_| self.moment(rng))).collect::<Vec<_>>() {
            self.request_region_change(at, RegionChange::Add(region.clone()), rng);
        }
    }

    fn change_regions(&mut self, regions: &[(Region, Vec<NodeId>)], rng: &mut Rng) {
        for _ in 0..rng.below(4) {
            let (at, (region, members)) = (self.moment(rng), rng.pick(regions).expect("there are regions"));
            let change = match rng.below(5) {
                0 => RegionChange::Rename { from: region.clone(), to: Region::new("eu").expect("a good name") },
                1 => RegionChange::MoveHome(region.clone()),
                _ => {
                    // Its nodes leave. They are started again, so that the region may return.
                    let back = at + self.scale.duration / 8;
                    members.iter().for_each(|node| self.at(back, Action::Restart { node: node.clone() }));
                    RegionChange::Remove(region.clone())
                }
            };
            self.request_region_change(at, change, rng);
            if rng.chance(200_000) {
                self.request_change(at + Duration::from_millis(rng.below(5_000)), LayoutChange::Revert, rng);
            }
        }
    }

    fn request_region_change(&mut self, at: Time, change: RegionChange, rng: &mut Rng) {
        self.request_change(at, LayoutChange::region(&RegionAction::Change(change)), rng);
    }

    fn moment(&self, rng: &mut Rng) -> Time {
        Time(rng.between(ns(SETTLING), ns(self.scale.duration)))
    }
}
