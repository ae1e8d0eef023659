//! The undo history. A schedule alone does not say which steps were one press, or which ones chaos added.

use quorate_sim::player::{Command, Player};
use quorate_sim::{Setting, Step};

/// Something that the user did.
pub(super) enum Press {
    /// Actions: the index of the first in the schedule, and that step.
    Steps(usize, Box<Step>),
    /// A change of the setting: before and after.
    Setting(Box<[Setting; 2]>),
}

/// The presses of all branches, oldest first, each with the number of its run.
#[derive(Default)]
pub(super) struct History(Vec<(u32, Press)>);

impl History {
    pub(super) fn push(&mut self, player: &Player, press: Press) {
        self.0.push((player.playback().run, press));
    }

    pub(super) fn can_undo(&self, player: &Player) -> bool {
        self.latest(player).or_else(|| last_instant(player)).is_some()
    }

    pub(super) fn undo(&mut self, player: &mut Player) {
        match self.latest(player).map(|index| self.0.remove(index).1) {
            Some(Press::Steps(index, _)) => player.undo_from(index),
            Some(Press::Setting(settings)) => player.command(Command::Change(settings[0].clone())),
            None => last_instant(player).into_iter().for_each(|index| player.undo_from(index)),
        }
    }

    /// Finds the latest press that led to the displayed state.
    fn latest(&self, player: &Player) -> Option<usize> {
        let applies = |press: &Press| match press {
            Press::Steps(index, step) => player.applied().get(*index) == Some(&**step),
            Press::Setting(settings) => player.schedule().setting == settings[1],
        };
        self.0.iter().rposition(|(run, press)| *run == player.playback().run && applies(press))
    }
}

/// Returns the index of the first of the latest simultaneous steps: one press in a run from a link or a file.
fn last_instant(player: &Player) -> Option<usize> {
    let last = player.applied().last().filter(|step| step.at >= player.playback().begin && !player.has_script())?;
    Some(player.applied().partition_point(|step| step.at < last.at))
}
