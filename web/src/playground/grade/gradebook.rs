//! The results of a table of submissions: one entry for each link, and one for each row without a link.

use std::collections::{BTreeMap, BTreeSet};

use super::table::Table;
use crate::model::exercise::link::{LinkError, parameter, student_id};
use crate::model::exercise::{Submission, Verdict};

const PENDING: &str = "pending";

pub(super) struct Entry {
    pub(super) row: usize,
    url: String,
    pub(super) student: String,
    pub(super) exercise: String,
    pub(super) submission: Option<Submission>,
    /// The result and its reason. Only "failed" means that the solution is wrong.
    pub(super) grade: (&'static str, String),
    /// What a teacher should check by hand.
    pub(super) notes: Vec<String>,
}

impl Entry {
    fn new(row: usize, url: &str) -> Self {
        let fragment = url.split_once('#').unwrap_or_default().1;
        let read = Submission::from_link(fragment);
        let grade = match &read {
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
        Self { row, url: url.into(), student, exercise, submission: read.ok(), grade, notes: Vec::new() }
    }

    /// Compares the link's ID with the one under which it was handed in.
    fn check_id(&mut self, id: &str) {
        // A spreadsheet saves 123456789012 as 1.23457E+11.
        if id.is_empty() || id.contains("E+1") {
            self.notes.push("ID not checked: its cell is empty or rounded.".into());
        } else if id_key(id) != id_key(&self.student) {
            self.grade = ("foreign", format!("Made under the ID “{}”, but handed in under “{id}”.", self.student));
        }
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
        let (id_column, mut first_rows) = (id_column(&table, &entries), BTreeMap::new());
        for entry in entries.iter_mut().filter(|entry| entry.grade.0 == PENDING) {
            let first = *first_rows.entry(parameter(&entry.url, "solution")).or_insert(entry.row);
            entry.notes.extend((first != entry.row).then(|| format!("Same solution as no. {}.", first + 1)));
            if let Some(column) = id_column {
                entry.check_id(table.rows[entry.row].cells[column].trim());
            }
        }
        Self { table, entries, id_column }
    }

    /// Returns the next submission to replay.
    pub(super) fn pending(&self) -> Option<&Submission> {
        self.entries.iter().find(|entry| entry.grade.0 == PENDING)?.submission.as_ref()
    }

    /// Records the verdict on the pending submission and its copies. There is none if the replay crashed or hung.
    pub(super) fn record(&mut self, verdict: Option<&Verdict>) {
        let result = match verdict {
            Some(Verdict::Passed(_)) => "passed",
            Some(Verdict::NoViolation | Verdict::AlsoWithoutBug) => "failed",
            Some(Verdict::Foreign) => "foreign",
            Some(Verdict::UnknownExercise) => "unknown exercise",
            Some(Verdict::Oversized) => "oversized",
            Some(Verdict::Forbidden(_)) => "broken",
            None => "not graded",
        };
        let reason = verdict.map_or_else(|| "The replay crashed or timed out. Grade it again.".into(), Verdict::reason);
        let graded = self.pending().cloned();
        for entry in self.entries.iter_mut().filter(|entry| entry.grade.0 == PENDING && entry.submission == graded) {
            entry.grade = (result, reason.clone());
        }
    }

    pub(super) fn to_csv(&self) -> String {
        let line = |number: &str, original: &[String], added: [&str; 6]| {
            self.table.csv_line([number].into_iter().chain(original.iter().map(String::as_str)).chain(added))
        };
        let names = ["ID in link", "Exercise", "Result", "Reason", "Note", "Link"];
        // Without a byte order mark, Excel does not read UTF-8.
        let mut csv = format!("\u{feff}{}", line("No.", &self.table.header, names));
        for Entry { row, url, student, exercise, grade: (result, reason), notes, .. } in &self.entries {
            let (number, note) = ((row + 1).to_string(), notes.join(" "));
            csv += &line(&number, &self.table.rows[*row].cells, [student, exercise, result, reason, &note, url]);
        }
        csv
    }
}

/// Returns the column headed “Student ID”, or else one that agrees with at least half of the IDs in the links.
fn id_column(Table { header, rows, .. }: &Table, entries: &[Entry]) -> Option<usize> {
    let readable = entries.iter().filter(|entry| entry.grade.0 == PENDING);
    let ids: BTreeSet<_> = readable.map(|entry| (entry.row, id_key(&entry.student))).collect();
    let students = ids.iter().map(|(_, id)| id).collect::<BTreeSet<_>>().len();
    let matches = |column: &usize| ids.iter().filter(|(row, id)| id_key(&rows[*row].cells[*column]) == *id).count();
    let best = (0..header.len()).rev().max_by_key(matches).filter(|best| matches(best) * 2 >= students.max(1));
    header.iter().position(|name| id_key(name).contains("studentid")).or(best)
}

/// Reduces an ID to what survives a spreadsheet, which drops leading zeros, and adds separators or decimals.
fn id_key(id: &str) -> String {
    let id = student_id(id);
    let whole = [".0", ".00", ",00"].iter().find_map(|decimals| id.strip_suffix(decimals)).unwrap_or(&id);
    whole.chars().filter(|c| !c.is_ascii_punctuation() && *c != ' ').skip_while(|c| *c == '0').collect()
}
