//! Tests of grading, from the pasted text to the CSV file.

use std::collections::BTreeSet;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_core::time::Time;
use xxhash_rust::xxh64::xxh64;

use super::gradebook::{FAILED, Gradebook, PASSED, Work, grade_of};
use super::points::Points;
use super::table::Table;
use crate::model::exercise::{Evidence, Rejection, Submission};
use crate::model::lab::link::Solution;

fn link(student: &str) -> String {
    let (exercise, student) = ("early-ack".into(), student.into());
    let submission = Submission { exercise, student, steps: Vec::new(), end: Time::ZERO, hash: u64::MAX };
    format!("https://a.example/#{}", submission.link())
}

fn lab_link(student: &str, code: &str) -> String {
    format!(
        "https://a.example/#{}",
        Solution { lab: "counter".into(), student: student.into(), code: code.into() }.link()
    )
}

/// Grades a table. Every exercise passes, and every lab whose code says so.
fn graded(text: &str) -> Gradebook {
    let mut book = read(text);
    while let Some(work) = book.pending() {
        let is_wrong = matches!(work, Work::Lab(solution) if !solution.code.contains("right"));
        book.record(&(if is_wrong { FAILED } else { PASSED }, String::new()));
    }
    book
}

/// Returns the lines of a file, without their quotes.
fn lines(csv: &str) -> Vec<String> {
    csv.replace(['"', '\u{feff}'], "").lines().map(String::from).collect()
}

/// Reads a table in which `$` stands for a link of the student 007.
fn read(text: &str) -> Gradebook {
    Gradebook::new(Table::read(&text.replace('$', &link("007"))).expect("there is a link"))
}

fn results(book: &Gradebook) -> String {
    book.entries.iter().map(|entry| entry.grade.0).collect::<Vec<_>>().join(", ")
}

#[test]
fn tables_keep_every_row_and_tie_links_to_ids() {
    for (text, header, first_row, expected) in [
        ("$\n\n$ $", "", "", "pending, pending"),
        ("Ada <$>\nBob: $.", "Column 1", "Ada", "pending, pending"),
        ("Bob Smith\nAda <$>", "Column 1", "Bob Smith", "missing, pending"),
        ("Bob,no link\nAda,$", "Column 1/Column 2", "Bob/no link", "missing, pending"),
        ("Identifiant,Courriel,Texte\nAda,a@b.example,$", "Identifiant/Courriel", "Ada/a@b.example", "pending"),
        (
            "A,$,#exercise=no-fsync\nB,$,\nC,$,$",
            "Column 1",
            "A",
            "pending, missing, pending, missing, pending, missing",
        ),
        ("Link\n$", "", "", "pending"),
        ("007 $\n008 $\n009 $", "Column 1", "007", "pending, foreign, foreign"),
        ("\"Ada,$\nBob,$", "Column 1", "\"Ada", "pending, pending"),
        ("Bob,008,ill\nAda,7.0,$", "Column 1/Column 2/Column 3", "Bob/008/ill", "missing, pending"),
        ("\u{feff}Name,Link\nAda,$", "Name", "Ada", "pending"),
        ("sep=;\r\nName;Link\r\nL, A;$\r\n;\r\nBob;", "Name", "L, A", "pending, missing"),
        ("Link;Name, first\r$;L, A\r$;B, C", "Name, first", "L, A", "pending, pending"),
        ("Week 1\t\nURL\tWho\n$\t\"A \"\"B\"\"\nC\"", "Who", "A \"B\"\nC", "pending"),
        ("Student ID,Link\n8,$\n,$\n1.2E+11,$\n7,$", "Student ID", "8", "foreign, pending, pending, pending"),
        (
            "Name,Nr,Use your student ID\nA,7,Here: $\nB,8,$",
            "Name/Nr/Use your student ID",
            "A/7/Here",
            "pending, foreign",
        ),
        ("Nr,Solve #exercise=early-ack,B\n'007,$,#exercise=no-fsync\n9", "Nr", "'007", "pending, missing, missing"),
    ] {
        let book = read(text);
        let found = [book.table.header.join("/"), book.table.rows[0].cells.join("/"), results(&book)];
        assert_eq!(found, [header, first_row, expected], "{text}");
    }
}

#[test]
fn links_survive_mail_and_scanners() {
    [link("zoë ~& 李"), lab_link("zoë ~& 李", "// code")].iter().for_each(|plain| survives(plain));
}

fn survives(plain: &str) {
    let encoded = utf8_percent_encode(plain, NON_ALPHANUMERIC).to_string();
    for text in [
        plain.replace("%20", " ").replace('+', " "),
        format!("[mine]({plain})."),
        format!("{plain}Regards_2u"),
        format!("<a href=\"{0}\">{0}</a>", plain.replace('&', "&amp;")),
        format!("https://scan.example/?url={encoded}&data=05%7C02"),
        format!("https://scan.example/v2/url?u={}&d=Dw", encoded.replace('%', "-")),
        format!("https://scan.example/v3/__{}__;Iw!!", plain.replace(['#', '%'], "*")),
    ] {
        assert_eq!(read(&text).table.rows[0].links, [plain], "{text}");
        assert_eq!((results(&read(&text)).as_str(), read(&text).entries[0].student.as_str()), ("pending", "zoë ~& 李"));
    }
}

#[test]
fn only_a_replay_can_fail_a_solution() {
    let good = link("007");
    for end in good.find("007").expect("it names the student") + 1..good.len() {
        assert_eq!(results(&read(&good[..end])), "broken", "{end}");
    }
    let hash = |text: &str| format!("{:08x}", xxh64(text.as_bytes(), 0) >> 32);
    let body = format!("00000000{}any-payload", hash("007"));
    let future = format!("#exercise=new&student=007&solution={body}{}", hash(&format!("new {body}")));
    let (edited, long) = (good.replacen("=007", "=008", 1), good.clone() + &"A".repeat(20_000));
    let mut book = read(&[future, edited, long, link(""), link("a"), link("b"), good].join("\n"));
    for verdict in [None, Some(Err(Rejection::UnknownExercise)), Some(Err(Rejection::NoViolation))] {
        book.record(&grade_of(verdict.as_ref()));
    }
    assert_eq!(results(&book), "other build, foreign, oversized, foreign, not graded, unknown exercise, failed");
}

#[test]
fn exported_text_stays_text() {
    let line = |cell| read("$").table.csv_line([cell].into_iter());
    for cell in ["=1+1", "\t@A1", "-2", "+49", "007", "123456789012", "12E3", "1-2"] {
        assert_eq!(line(cell), format!("\"'{cell}\"\r\n"));
    }
    for cell in ["1815", "0", "Zoë", "a,\"=b\"\n"] {
        assert_eq!(line(cell), format!("\"{}\"\r\n", cell.replace('"', "\"\"")));
    }
}

#[test]
fn repeats_and_copies_are_marked_but_not_their_original() {
    let (sentence, without_bug, from, at, moments, trace) = Default::default();
    let pass = Ok(Evidence { sentence, without_bug, from, at, moments, trace });
    let Some(Work::Exercise(own)) = read("$").pending().cloned() else { panic!("it is intact") };
    let other_exercise = Submission { exercise: "no-fsync".into(), ..own.clone() }.link();
    let other_solution = Submission { hash: 1, ..own }.link();
    for (rows, notes) in [
        (format!("7,$ #{other_exercise} $"), "//Repeats the pass of no. 1."),
        (format!("7,$\n7,#{other_solution}"), "/Repeats the pass of no. 1."),
        ("8,$\n7,$".into(), "Same solution as no. 2./"),
        (",$\n7,$".into(), "ID not checked: its cell is empty or rounded. Repeats the pass of no. 2./"),
    ] {
        let mut book = read(&format!("Student ID,Link\n{rows}"));
        while book.pending().is_some() {
            book.record(&grade_of(Some(&pass)));
        }
        assert_eq!(Vec::from_iter(book.entries.iter().map(|entry| entry.notes.join(" "))).join("/"), notes);
    }
}

#[test]
fn cells_that_a_spreadsheet_would_convert_stay_text() {
    let table = read("$").table;
    for (cell, is_escaped) in
        [("TRUE", true), ("MAR01", true), ("1-sept", true), ("1 1/2", true), ("May", false), ("mark7", false)]
    {
        assert_eq!(table.csv_line([cell].into_iter()).starts_with("\"'"), is_escaped, "{cell}");
    }
}

#[test]
fn the_gradebook_has_one_row_per_student_with_the_best_results() {
    let [wrong, right, copied] =
        [("007", "wrong"), ("007", "right"), ("8", " right")].map(|(id, code)| lab_link(id, code));
    let cut = &lab_link("9", "right")[..60];
    let book =
        graded(&format!("Name;ID;Link\n=Ada;007;{wrong} $\nBob;8;{copied} $\nAda;007;{right}\nCy;9;{cut}\nDi;;\nEd;;"));
    let expected = [
        "Name,ID,Graded ID,early-ack,counter,Total",
        "'=Ada,007,007,1,1,2",
        "Bob,8,8,0,1,1",
        "Cy,9,9,0,,0",
        "Di,,,0,0,0",
        "Ed,,,0,0,0",
    ];
    assert_eq!(lines(&Points::new(&book, &BTreeSet::new()).to_csv()), expected);
    assert_eq!(lines(&Points::new(&book, &["early-ack".into()].into()).to_csv())[1], "'=Ada,007,007,1,1");
    assert!(book.to_csv().contains("Same code as no. 2.") && book.to_csv().contains("Same code as no. 3."));
    let without_ids = graded(&format!("{right} {copied}\n$"));
    assert_eq!(lines(&Points::new(&without_ids, &BTreeSet::new()).to_csv())[1..], ["007,1,1,2", "8,0,1,1"]);
}

#[test]
fn moodles_worksheet_comes_back_with_its_columns_and_grades() {
    let header = "Identifier,ID number,Grade,Maximum Grade,Online text,Last modified (grade),Feedback comments";
    let rows = format!("Participant 1,007,,10.00,$ {},-,\nParticipant 2,8,,10.00,,-,", lab_link("007", "wrong"));
    let expected = [
        "Identifier,ID number,Maximum Grade,Last modified (grade),Grade,Feedback comments,Graded ID,early-ack,counter,Total",
        "Participant 1,007,10.00,-,5.00,,007,1,0,1",
        "Participant 2,8,10.00,-,0.00,,8,0,0,0",
    ];
    assert_eq!(lines(&Points::new(&graded(&format!("{header}\n{rows}")), &BTreeSet::new()).to_csv()), expected);
}

#[test]
fn only_a_report_of_canvas_gives_its_user_ids() {
    for (text, expected) in [
        ("name,id,sis_id,section,1: Link\nAda,4711,007,A,$", "Ada,4711,007,,A,1"),
        ("Name,ID,Link\nAda,007,$", "Ada,,007,,,1"),
        ("$", "007,,007,,,1"),
    ] {
        let header = "Student,ID,SIS User ID,SIS Login ID,Section,early-ack";
        let csv = Points::new(&graded(text), &BTreeSet::new()).to_canvas_csv();
        assert_eq!(lines(&csv), [header, "Points Possible,,,,,1", expected], "{text}");
    }
}

#[test]
fn only_the_id_column_joins_rows_and_doubt_gives_no_points() {
    let [right, wrong] = ["right", "wrong"].map(|code| lab_link("007", code));
    let (edited, renamed) = (lab_link("8", "right").replace("=8&", "=007&"), right.replace("=counter", "=Counter"));
    for (text, expected) in [
        (format!("Name,ID,Link\nCy,,{right}\nAda,007,{right}"), &["Cy,,,,0", "Ada,007,007,1,1"][..]),
        (format!("Name,Link\nCy,{edited}\nAda,{right}"), &["Cy,,0,0", "Ada,007,1,1"]),
        (format!("Name,ID,Link\nAda,007,{wrong}\nAda,7,{right}"), &["Ada,007,007,1,1"]),
        (format!("Name,ID,Link\nAda,007,{right}\nCy,-,\nDi,-,"), &["Ada,007,007,1,1", "Cy,-,,0,0", "Di,-,,0,0"]),
        (format!("Name,ID,Link\nAda,007,{right}\nBob,8,{renamed}"), &["Ada,007,007,1,1", "Bob,8,8,,0"]),
        (format!("Name,ID,Link\nAda,007,{right}\nCy,-,{right}"), &["Ada,007,007,1,1", "Cy,-,,0,0"]),
        (format!("Name,ID,Link\nPoints Possible,007,{right}"), &["Points Possible,007,007,1,1"]),
        (format!("Student ID,Solve #lab=counter&seeds=200\n007,{right}"), &["007,007,1,1"]),
        (format!("Student,ID,Link\n  Points Possible,,\nAda,007,{right}"), &["Ada,007,007,1,1"]),
    ] {
        assert_eq!(lines(&Points::new(&graded(&text), &BTreeSet::new()).to_csv())[1..], *expected, "{text}");
    }
}
