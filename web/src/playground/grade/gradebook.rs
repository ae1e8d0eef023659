//! The results of a table of submissions: one entry for each link, and one for each row without a link.

use std::collections::{BTreeMap, BTreeSet};

use super::table::Table;
use crate::model::exercise::link::{parameter, student_id};
use crate::model::exercise::{Rejection, Submission, Verdict};
use crate::model::lab::link::Solution;

const PENDING: &str = "pending";
pub(super) const PASSED: &str = "passed";
pub(super) const FAILED: &str = "failed";

/// A result and its reason. Only "failed" means that the solution is wrong.
pub(super) type Grade = (&'static str, String);

/// The content of an intact link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Work {
    Exercise(Submission),
    Lab(Solution),
}

pub(super) struct Entry {
    pub(super) row: usize,
    pub(super) url: String,
    pub(super) student: String,
    /// The ID of the exercise or the lab.
    pub(super) exercise: String,
    pub(super) submission: Option<Work>,
    pub(super) grade: Grade,
    /// What a teacher should check by hand.
    pub(super) notes: Vec<String>,
}

impl Entry {
    fn new(row: usize, url: &str) -> Self {
        let fragment = url.split_once('#').unwrap_or_default().1;
        let (kind, read) = if fragment.starts_with("lab=") {
            ("lab", Solution::from_link(fragment).map(Work::Lab))
        } else {
            ("exercise", Submission::from_link(fragment).map(Work::Exercise))
        };
        let [student, exercise] = ["student", kind].map(|name| parameter(fragment, name));
        let grade = match &read {
            Ok(_) if student.is_empty() => ("foreign", "A practice run. Solve it under a student ID.".into()),
            Ok(_) => (PENDING, String::new()),
            Err(rejection) => grade(rejection),
        };
        Self { row, url: url.into(), student, exercise, submission: read.ok(), grade, notes: Vec::new() }
    }

    /// Compares the link's ID with the one under which it was handed in.
    fn check_id(&mut self, id: &str) {
        if !is_usable_id(id) {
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
        let id_column = id_column(&table, &entries_of(&table));
        Self::with_id_column(table, id_column)
    }

    /// Prepares the grading, with the links' IDs checked against this column.
    pub(super) fn with_id_column(table: Table, id_column: Option<usize>) -> Self {
        let mut entries = entries_of(&table);
        for entry in entries.iter_mut().filter(|entry| entry.grade.0 == PENDING) {
            if let Some(column) = id_column {
                entry.check_id(table.rows[entry.row].cells[column].trim());
            }
        }
        Self { table, entries, id_column }
    }

    /// Returns the next submission to replay.
    pub(super) fn pending(&self) -> Option<&Work> {
        self.entries.iter().find(|entry| entry.grade.0 == PENDING)?.submission.as_ref()
    }

    /// Records the grade of the pending submission and its copies.
    pub(super) fn record(&mut self, grade: &Grade) {
        let graded = self.pending().cloned();
        for entry in self.entries.iter_mut().filter(|entry| entry.grade.0 == PENDING && entry.submission == graded) {
            entry.grade.clone_from(grade);
        }
        if self.pending().is_none() {
            self.mark_repeats();
            self.mark_shared_code();
        }
    }

    /// Leaves one pass of each student and exercise unmarked: the first, preferring one whose ID was checked.
    fn mark_repeats(&mut self) {
        let (mut entries, mut passes) = (Vec::from_iter(&mut self.entries), BTreeMap::new());
        entries.sort_by_key(|entry| (entry.grade.0 != PASSED, entry.notes.len()));
        for Entry { row, student, exercise, submission, grade: (result, _), notes, .. } in entries {
            let key = (id_key(student), &*exercise);
            match passes.get(&key) {
                None if *result == PASSED => passes.extend([(key, (*row + 1, &*submission))]),
                Some((first, _)) if *result == PASSED => notes.push(format!("Repeats the pass of no. {first}.")),
                Some((first, own)) if **own == *submission => notes.push(format!("Same solution as no. {first}.")),
                _ => {}
            }
        }
    }

    /// Marks the labs for which another student has handed in the same code, apart from white space.
    fn mark_shared_code(&mut self) {
        let mut groups: BTreeMap<String, Vec<&mut Entry>> = BTreeMap::new();
        for entry in self.entries.iter_mut().filter(|entry| entry.grade.0 == PASSED) {
            if let Some(Work::Lab(solution)) = &entry.submission {
                groups.entry(solution.code.split_whitespace().collect()).or_default().push(entry);
            }
        }
        for group in groups.values_mut() {
            let owners: Vec<_> = group.iter().map(|entry| (entry.row, id_key(&entry.student))).collect();
            for (entry, (_, own)) in group.iter_mut().zip(&owners) {
                let other = owners.iter().find(|(_, id)| id != own);
                entry.notes.extend(other.map(|(row, _)| format!("Same code as no. {}.", row + 1)));
            }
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

fn entries_of(table: &Table) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (index, row) in table.rows.iter().enumerate() {
        entries.extend(row.links.iter().map(|url| Entry::new(index, url)));
        entries.extend(row.links.is_empty().then(|| Entry::new(index, "")));
    }
    add_missing(&mut entries);
    entries
}

/// Adds an entry for each exercise that a row with solutions lacks, although another row has it beside a different one.
fn add_missing(entries: &mut Vec<Entry>) {
    let mut solved: BTreeMap<usize, BTreeSet<String>> = BTreeMap::new();
    for entry in entries.iter().filter(|entry| !entry.exercise.is_empty()) {
        solved.entry(entry.row).or_default().insert(entry.exercise.clone());
    }
    let assigned: BTreeSet<&String> = solved.values().filter(|exercises| exercises.len() > 1).flatten().collect();
    for (row, exercises) in &solved {
        let lacking = assigned.iter().filter(|exercise| !exercises.contains(**exercise));
        entries.extend(lacking.map(|exercise| Entry { exercise: (*exercise).clone(), ..Entry::new(*row, "") }));
    }
    entries.sort_by_key(|entry| entry.row);
}

/// A spreadsheet saves 123456789012 as 1.23457E+11.
pub(super) fn is_usable_id(cell: &str) -> bool {
    !cell.trim().is_empty() && !cell.contains("E+1")
}

/// Returns the grade for the verdict on an exercise. There is none if the replay crashed or hung.
pub(super) fn grade_of(verdict: Option<&Verdict>) -> Grade {
    match verdict {
        Some(Ok(evidence)) => (PASSED, evidence.sentence.clone()),
        Some(Err(rejection)) => grade(rejection),
        None => ("not graded", "The replay crashed or timed out. Grade it again.".into()),
    }
}

fn grade(rejection: &Rejection) -> Grade {
    let result = match rejection {
        Rejection::NoViolation | Rejection::AlsoWithoutBug => FAILED,
        Rejection::NoSolution => "missing",
        Rejection::Broken | Rejection::Forbidden(_) => "broken",
        Rejection::Foreign => "foreign",
        Rejection::Oversized(..) => "oversized",
        Rejection::OtherBuild(_) => "other build",
        Rejection::UnknownExercise => "unknown exercise",
    };
    (result, rejection.to_string())
}

/// Returns the column that agrees best with the IDs in the links, if it does with at least half of them.
fn id_column(Table { header, rows, .. }: &Table, entries: &[Entry]) -> Option<usize> {
    let readable = entries.iter().filter(|entry| entry.grade.0 == PENDING);
    let ids: BTreeSet<_> = readable.map(|entry| (entry.row, id_key(&entry.student))).collect();
    let students = ids.iter().map(|(_, id)| id).collect::<BTreeSet<_>>().len();
    let matches = |column: &usize| ids.iter().filter(|(row, id)| id_key(&rows[*row].cells[*column]) == *id).count();
    (0..header.len()).rev().max_by_key(matches).filter(|best| matches(best) * 2 >= students.max(1))
}

/// Reduces an ID to what survives a spreadsheet, which drops leading zeros, and adds separators or decimals.
pub(super) fn id_key(id: &str) -> String {
    let id = student_id(id);
    let whole = [".0", ".00", ",00"].iter().find_map(|decimals| id.strip_suffix(decimals)).unwrap_or(&id);
    whole.chars().filter(|c| !c.is_ascii_punctuation() && *c != ' ').skip_while(|c| *c == '0').collect()
}
