//! The results of a table of submissions: one entry for each link, and one for each row without a link.

use std::collections::{BTreeMap, BTreeSet};

use super::table::Table;
use crate::model::exercise::{Submission, Verdict};
use crate::model::solution_link::{LinkError, SolutionLink, parameter, student_id};

/// Headers that announce student IDs, in the form of [`id_key`].
const ID_HEADERS: [&str; 4] = ["studentid", "studentnumber", "idnumber", "matriculationnumber"];
const PASSED: &str = "passed";
const PENDING: &str = "pending";

/// A result's label and its reason. Only "failed" means that the solution is wrong.
pub(super) type Grade = (&'static str, String);

#[derive(Default)]
pub(super) struct Entry {
    pub(super) row: usize,
    url: String,
    pub(super) student: String,
    pub(super) exercise: String,
    pub(super) submission: Option<Submission>,
    /// The grade of the link, whoever handed it in.
    own: Grade,
    /// The grade of a link that was handed in under another ID.
    foreign: Option<Grade>,
    is_id_unchecked: bool,
    /// Another row with the same solution.
    twin: Option<usize>,
}

impl Entry {
    fn new(row: usize, url: &str) -> Self {
        let fragment = url.split_once('#').unwrap_or_default().1;
        let read = SolutionLink::read(fragment).and_then(|link| Submission::from_link(&link).ok_or(LinkError::Broken));
        let own = match &read {
            _ if url.is_empty() => ("missing", "This row has no link to the solution of an exercise.".into()),
            Ok(it) if it.student.is_empty() => ("foreign", "A practice run. Solve it under a student ID.".into()),
            Ok(_) => (PENDING, String::new()),
            Err(error @ LinkError::NoSolution) => ("missing", error.to_string()),
            Err(error @ LinkError::Broken) => ("broken", error.to_string()),
            Err(error @ LinkError::Oversized) => ("oversized", error.to_string()),
            Err(error @ LinkError::Foreign) => ("foreign", error.to_string()),
            Err(error @ LinkError::OtherBuild(_)) => ("other build", error.to_string()),
        };
        let [student, exercise] = ["student", "exercise"].map(|name| parameter(fragment, name));
        Self { row, url: url.into(), student, exercise, submission: read.ok(), own, ..Self::default() }
    }

    pub(super) fn grade(&self) -> &Grade {
        self.foreign.as_ref().unwrap_or(&self.own)
    }

    /// Returns what a teacher should check by hand.
    pub(super) fn note(&self) -> String {
        let twin = self.twin.map(|row| format!("Same solution as no. {}.", row + 1));
        let unchecked = self.is_id_unchecked.then(|| "ID not checked: its cell is empty or rounded.".into());
        twin.into_iter().chain(unchecked).collect::<Vec<_>>().join(" ")
    }
}

pub(super) struct Gradebook {
    pub(super) table: Table,
    pub(super) entries: Vec<Entry>,
    pub(super) id_column: Option<usize>,
}

impl Gradebook {
    pub(super) fn new(table: Table) -> Self {
        let mut entries = Vec::new();
        for (index, row) in table.rows.iter().enumerate() {
            entries.extend(row.links.iter().map(|url| Entry::new(index, url)));
            entries.extend(row.links.is_empty().then(|| Entry::new(index, "")));
        }
        let mut book = Self { table, entries, id_column: None };
        book.flag_twins();
        book.set_id_column(book.detect_id_column());
        book
    }

    fn flag_twins(&mut self) {
        let mut first_with = BTreeMap::new();
        for index in 0..self.entries.len() {
            let Some(submission) = &self.entries[index].submission else { continue };
            let first = *first_with.entry(submission.link().actions).or_insert(index);
            let (row, first_row) = (self.entries[index].row, self.entries[first].row);
            if row != first_row {
                self.entries[index].twin = Some(first_row);
                self.entries[first].twin.get_or_insert(row);
            }
        }
    }

    /// Returns the column that agrees with most of the IDs in the links, or else one with a known header.
    fn detect_id_column(&self) -> Option<usize> {
        let readable = self.entries.iter().filter(|entry| entry.submission.is_some());
        let ids: BTreeSet<_> = readable.map(|entry| (entry.row, id_key(&entry.student))).collect();
        let Table { header, rows, .. } = &self.table;
        let matches = |column: &usize| ids.iter().filter(|(row, id)| id_key(&rows[*row].cells[*column]) == *id).count();
        let students = ids.iter().map(|(_, id)| id).collect::<BTreeSet<_>>().len();
        let best = (0..header.len()).rev().max_by_key(matches).filter(|best| matches(best) * 2 >= students.max(1));
        best.or_else(|| header.iter().position(|name| ID_HEADERS.iter().any(|known| id_key(name).contains(known))))
    }

    pub(super) fn set_id_column(&mut self, column: Option<usize>) {
        self.id_column = column;
        for entry in self.entries.iter_mut().filter(|entry| entry.submission.is_some() && !entry.student.is_empty()) {
            let id = column.map(|column| self.table.rows[entry.row].cells[column].trim());
            let other = id.filter(|id| id_key(id) != id_key(&entry.student));
            // A spreadsheet saves 123456789012 as 1.23457E+11.
            entry.is_id_unchecked = other.is_some_and(|id| id.is_empty() || id.contains("E+1"));
            let reason =
                |id| format!("The link was made under the ID “{}”, but handed in under “{id}”.", entry.student);
            entry.foreign = other.filter(|_| !entry.is_id_unchecked).map(|id| ("foreign", reason(id)));
        }
    }

    /// Returns the next submission to replay.
    pub(super) fn pending(&self) -> Option<&Submission> {
        self.entries.iter().find(|entry| entry.own.0 == PENDING)?.submission.as_ref()
    }

    /// Records the verdict on the pending submission and its copies. There is none if the replay crashed or hung.
    pub(super) fn record(&mut self, verdict: Option<&Verdict>) {
        let result = match verdict {
            Some(Verdict::Passed(_)) => PASSED,
            Some(Verdict::NoViolation | Verdict::AlsoWithoutBug) => "failed",
            Some(Verdict::Foreign) => "foreign",
            Some(Verdict::UnknownExercise) => "unknown exercise",
            Some(Verdict::Oversized) => "oversized",
            Some(Verdict::Forbidden(_)) => "broken",
            None => "not graded",
        };
        let reason = verdict.map_or_else(|| "The replay crashed or timed out. Grade it again.".into(), Verdict::reason);
        let Some(graded) = self.pending().cloned() else { return };
        for entry in self.entries.iter_mut().filter(|entry| entry.submission.as_ref() == Some(&graded)) {
            entry.own = (result, reason.clone());
        }
    }

    /// Counts the entries by result, passes first.
    pub(super) fn totals(&self) -> Vec<(&'static str, usize)> {
        let mut totals = vec![(PASSED, 0)];
        for (result, _) in self.entries.iter().map(Entry::grade) {
            match totals.iter_mut().find(|(known, _)| known == result) {
                Some((_, count)) => *count += 1,
                None => totals.push((result, 1)),
            }
        }
        totals
    }

    pub(super) fn to_csv(&self) -> String {
        let cells = |entry: &Entry| self.table.rows[entry.row].cells.as_slice();
        let owner = |entry: &Entry| {
            let column = self.id_column.filter(|_| !entry.is_id_unchecked);
            id_key(column.map_or(&entry.student, |column| &cells(entry)[column]))
        };
        let mut passed = BTreeMap::<_, BTreeSet<_>>::new();
        for entry in self.entries.iter().filter(|entry| entry.grade().0 == PASSED) {
            passed.entry(owner(entry)).or_default().insert(&entry.exercise);
        }
        let line = |number: &str, original: &[String], added: [&str; 7]| {
            self.table.csv_line([number].into_iter().chain(original.iter().map(String::as_str)).chain(added))
        };
        let names = ["ID in link", "Exercise", "Result", "Exercises passed", "Reason", "Note", "Link"];
        // Without a byte order mark, Excel does not read UTF-8.
        let mut csv = format!("\u{feff}{}", line("No.", &self.table.header, names));
        for entry in &self.entries {
            let total = passed.get(&owner(entry)).map_or(0, BTreeSet::len).to_string();
            let ((result, reason), note) = (entry.grade(), entry.note());
            let added: [&str; 7] = [&entry.student, &entry.exercise, result, &total, reason, &note, &entry.url];
            csv += &line(&(entry.row + 1).to_string(), cells(entry), added);
        }
        csv
    }
}

/// Reduces an ID to what survives a spreadsheet, which drops leading zeros, and adds separators or decimals.
fn id_key(id: &str) -> String {
    let id = student_id(id);
    let whole = [".0", ".00", ",00"].iter().find_map(|decimals| id.strip_suffix(decimals)).unwrap_or(&id);
    whole.chars().filter(|c| !c.is_ascii_punctuation() && *c != ' ').skip_while(|c| *c == '0').collect()
}
