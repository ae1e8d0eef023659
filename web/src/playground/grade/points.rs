//! The points of a class: one row per student, and one column per exercise and lab. Also the files for Moodle and Canvas.

use std::collections::{BTreeMap, BTreeSet};

use super::gradebook::{Entry, FAILED, Gradebook, PASSED, is_usable_id};
use super::table::import_line;
use crate::model::exercise::link::student_id;
use crate::model::syllabus::{self, Kind};

/// The best of a student's results for one item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Score {
    Zero,
    /// The link could not be judged, which is not the student's failure.
    Open,
    One,
}

impl Score {
    fn of(entry: &Entry) -> Self {
        match entry.grade.0 {
            PASSED => Self::One,
            FAILED | "missing" | "foreign" => Self::Zero,
            _ => Self::Open,
        }
    }

    pub(super) const fn text(self) -> &'static str {
        match self {
            Self::Zero => "0",
            Self::Open => "",
            Self::One => "1",
        }
    }
}

pub(super) struct Student<'a> {
    /// The cells of the student's first row.
    pub(super) cells: &'a [String],
    /// From the ID column, or else from the links.
    pub(super) id: &'a str,
    pub(super) scores: Vec<Score>,
}

impl Student<'_> {
    pub(super) fn total(&self) -> usize {
        self.scores.iter().filter(|score| **score == Score::One).count()
    }

    fn points(&self) -> impl Iterator<Item = String> {
        self.scores.iter().map(|score| score.text().into())
    }
}

pub(super) struct Points<'a> {
    book: &'a Gradebook,
    pub(super) items: Vec<&'static str>,
    pub(super) students: Vec<Student<'a>>,
}

/// Returns the exercises and labs that a link names, in the order of the course.
pub(super) fn items(book: &Gradebook) -> Vec<&'static str> {
    let named: BTreeSet<_> = book.entries.iter().map(|entry| entry.exercise.as_str()).collect();
    let graded = syllabus::items().filter(|(kind, _)| matches!(kind, Kind::Exercise | Kind::Lab));
    graded.map(|(_, id)| id).filter(|id| named.contains(id)).collect()
}

impl<'a> Points<'a> {
    /// Sums up the items that are not `excluded`. Rows with the same ID are one student.
    pub(super) fn new(book: &'a Gradebook, excluded: &BTreeSet<String>) -> Self {
        let items: Vec<_> = items(book).into_iter().filter(|item| !excluded.contains(*item)).collect();
        let mut students = Vec::new();
        let mut positions = BTreeMap::new();
        for row in book.entries.chunk_by(|one, other| one.row == other.row) {
            let cells = &book.table.rows[row[0].row].cells;
            let in_column = book.id_column.map(|column| cells[column].trim()).filter(|id| is_usable_id(id));
            for entry in row {
                let in_links = [entry].into_iter().chain(row).map(|it| it.student.as_str()).find(|id| !id.is_empty());
                let id = in_column.or(in_links);
                let position = *positions.entry(id.map(student_id).ok_or(entry.row)).or_insert_with(|| {
                    students.push(Student {
                        cells,
                        id: id.unwrap_or_default(),
                        scores: vec![Score::Zero; items.len()],
                    });
                    students.len() - 1
                });
                if let Some(item) = items.iter().position(|item| *item == entry.exercise) {
                    let best = &mut students[position].scores[item];
                    *best = Score::of(entry).max(*best);
                }
            }
        }
        Self { book, items, students }
    }

    /// Returns the input's columns with the points. In Moodle's grading worksheet, it also fills the empty grades.
    pub(super) fn to_csv(&self) -> String {
        let table = &self.book.table;
        let own: Vec<_> = table.header.iter().chain(&table.blank).cloned().collect();
        let worksheet = position(&own, "Grade").zip(position(&table.header, "Maximum Grade"));
        let added = ["Graded ID"].iter().chain(&self.items).chain(&["Total"]).map(ToString::to_string);
        let mut csv = format!("\u{feff}{}", import_line(&Vec::from_iter(own.iter().cloned().chain(added))));
        for student in &self.students {
            let mut line = student.cells.to_vec();
            line.resize(own.len(), String::new());
            if let Some((grade, maximum)) = worksheet.filter(|(grade, _)| line[*grade].trim().is_empty()) {
                line[grade] = self.scaled(student, &line[maximum]).unwrap_or_default();
            }
            line.push(student.id.into());
            line.extend(student.points());
            line.push(student.total().to_string());
            csv += &import_line(&line);
        }
        csv
    }

    /// Returns the file for Canvas, whose import takes every column after “Section” for an assignment.
    pub(super) fn to_canvas_csv(&self) -> String {
        let header = &self.book.table.header;
        let find = |names: &[&str]| names.iter().find_map(|name| position(header, name));
        let sis_id = find(&["SIS User ID", "sis_id"]);
        // In any other table, “ID” is not the number that Canvas has given a user, and would match a stranger.
        let canvas_id = find(&["ID"]).filter(|_| sis_id.is_some() || find(&["section_id"]).is_some());
        let (name, login, section) =
            (find(&["Student", "Name", "Full name"]), find(&["SIS Login ID"]), find(&["Section"]));
        let fixed = ["Student", "ID", "SIS User ID", "SIS Login ID", "Section"];
        let mut csv = import_line(&Vec::from_iter(fixed.iter().chain(&self.items).map(ToString::to_string)));
        let possible = ["Points Possible", "", "", "", ""].into_iter().chain(self.items.iter().map(|_| "1"));
        csv += &import_line(&Vec::from_iter(possible.map(String::from)));
        for student in &self.students {
            let cell = |column: Option<usize>| column.map(|column| student.cells[column].as_str());
            let own_id = Some(student.id);
            let cells = [cell(name).or(own_id), cell(canvas_id), cell(sis_id).or(own_id), cell(login), cell(section)];
            let cells = cells.into_iter().map(|cell| cell.unwrap_or_default().to_owned());
            csv += &import_line(&Vec::from_iter(cells.chain(student.points())));
        }
        csv
    }

    /// Returns a student's share of the points as a grade, with the decimal separator of the maximum. There is none while
    /// a result is open.
    fn scaled(&self, student: &Student<'_>, maximum: &str) -> Option<String> {
        let number: f64 = maximum.trim().replace(',', ".").parse().ok()?;
        let grade = format!("{:.2}", number * student.total() as f64 / self.items.len() as f64);
        let is_decided = !self.items.is_empty() && !student.scores.contains(&Score::Open);
        is_decided.then(|| if maximum.contains(',') { grade.replace('.', ",") } else { grade })
    }
}

fn position(header: &[String], name: &str) -> Option<usize> {
    header.iter().position(|heading| heading.trim().eq_ignore_ascii_case(name))
}
