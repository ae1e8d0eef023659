//! The points of a class: one row per student, and one column per exercise and lab. Also the files for Moodle and Canvas.

use std::collections::{BTreeMap, BTreeSet};

use super::gradebook::{Entry, FAILED, Gradebook, PASSED, id_key, is_usable_id};
use super::table::import_line;
use crate::model::syllabus::{self, Kind};

/// The best of a student's results for one item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Score {
    Zero,
    /// The teacher must decide: the link could not be judged, or its ID could not be checked.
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

/// What makes entries belong to one student.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Identity<'a> {
    Column(String),
    /// Anyone can put an ID into a link, so the rows must also be alike.
    Link(String, &'a [String]),
    Row(usize),
}

/// Returns the ID under which an entry of a row is graded, which is empty if there is none, and its student.
fn identify<'a>(book: &'a Gradebook, row: &'a [Entry], entry: &'a Entry) -> (&'a str, Identity<'a>) {
    let cells = &book.table.rows[entry.row].cells;
    let known = if let Some(column) = book.id_column {
        // A placeholder such as `-` would join all who have it.
        let id = Some(cells[column].trim()).filter(|id| is_usable_id(id) && id.contains(char::is_alphanumeric));
        id.map(|id| (id, Identity::Column(id_key(id))))
    } else {
        let own = [entry].into_iter().chain(row).find(|it| !it.student.is_empty() && it.grade.0 != "foreign");
        own.map(|it| (it.student.as_str(), Identity::Link(id_key(&it.student), cells)))
    };
    known.unwrap_or(("", Identity::Row(entry.row)))
}

impl<'a> Points<'a> {
    /// Sums up the items that are not `excluded`. Rows with the same ID are one student.
    pub(super) fn new(book: &'a Gradebook, excluded: &BTreeSet<String>) -> Self {
        let named = items(book);
        let items: Vec<_> = named.iter().copied().filter(|item| !excluded.contains(*item)).collect();
        let mut students = Vec::new();
        let mut positions = BTreeMap::new();
        for row in book.entries.chunk_by(|one, other| one.row == other.row) {
            let cells = &book.table.rows[row[0].row].cells;
            for entry in row {
                let (id, identity) = identify(book, row, entry);
                let position = *positions.entry(identity).or_insert_with(|| {
                    students.push(Student { cells, id, scores: vec![Score::Zero; items.len()] });
                    students.len() - 1
                });
                let score = match Score::of(entry) {
                    // The link may be a copy.
                    Score::One if id.is_empty() => Score::Open,
                    score => score,
                };
                // A link whose name is damaged may be for any item.
                let is_for_any = score == Score::Open && !named.contains(&entry.exercise.as_str());
                for (item, best) in items.iter().zip(&mut students[position].scores) {
                    if is_for_any || *item == entry.exercise {
                        *best = score.max(*best);
                    }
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
