//! The demo with several regions: adds them under load, kills one, and restarts it.

use std::io::Write;
use std::time::{Duration, Instant};

use super::report::{Phase, Report};
use super::script::Demo;
use super::{DemoError, REGIONS, views};
use crate::cli::load::Load;

/// The lag of a region that keeps up with steady writes stays below this.
const USUAL_LAG: Duration = Duration::from_secs(4);

impl Demo<'_> {
    pub(super) async fn run_regions(
        &mut self,
        out: &mut impl Write,
        load: &Load,
        report: &mut Report,
    ) -> Result<(), DemoError> {
        let added = &REGIONS[1..self.arguments.regions.into()];
        for region in added {
            for _ in 0..self.arguments.nodes() {
                self.nodes.start(Some(region))?;
            }
            let (began, count) = (Instant::now(), self.nodes.running().count());
            let what = format!("{count} nodes are members");
            self.wait_for_all(&what, async |node| views::has_alive(node, count).await).await?;
            let first = self.nodes.endpoints().remove(0);
            self.wait_for_all("the region is added", async |_| views::add_region(&first, region).await).await?;
            self.settle().await?;
            self.milestone(out, report, format!("region {region} added, with a copy of every key"), began)?;
            report.phases.push(Phase { name: format!("{region} added"), statistics: load.take_statistics() });
        }
        let Some(victim) = added.last() else { return Ok(()) };
        let began = Instant::now();
        let stopped = self.nodes.indexes_in(Some(victim));
        stopped.iter().for_each(|index| self.nodes.cluster.kill(*index));
        let left = self.nodes.running().count();
        self.say(out, &format!("all nodes of {victim} killed; the clients stay with {}", REGIONS[0]))?;
        self.wait_for_all("they are declared dead", async |node| views::has_alive(node, left).await).await?;
        let (pending, _) = views::backlog(&self.nodes.endpoints()[0]).await.unwrap_or_default();
        self.milestone(out, report, format!("{victim} declared dead; node-1 has {pending} keys pending"), began)?;
        report.phases.push(Phase { name: format!("{victim} down"), statistics: load.take_statistics() });

        let began = Instant::now();
        stopped.into_iter().try_for_each(|index| self.nodes.cluster.restart(index))?;
        self.settle().await?;
        self.wait_for_all("it has caught up", async |node| {
            views::backlog(node).await.is_some_and(|(_, lag)| lag < USUAL_LAG)
        })
        .await?;
        self.milestone(out, report, format!("{victim} restarted and caught up"), began)?;
        report.phases.push(Phase { name: format!("{victim} restarted"), statistics: load.take_statistics() });
        Ok(())
    }

    fn milestone(
        &self,
        out: &mut impl Write,
        report: &mut Report,
        what: String,
        began: Instant,
    ) -> Result<(), DemoError> {
        self.say(out, &what)?;
        report.steps.push((what, began.elapsed()));
        Ok(())
    }
}
