//! Reads tables as spreadsheets save them, and writes CSV that they open safely.

use csv::ReaderBuilder;

use super::links;

/// A tie goes to the last.
const DELIMITERS: [u8; 4] = *b"|,;\t";
/// A last row, which is appended to the input to find out whether all its quotes are closed.
const END: &str = "\0";
/// Excel spills a longer cell into the next row.
const CELL_BYTES_MAX: usize = 32_000;
/// Excel shows longer numbers in scientific notation.
const NUMBER_DIGITS_MAX: usize = 11;

const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// A row's cells without their solution links, and those links.
pub(super) struct Row {
    pub(super) cells: Vec<String>,
    pub(super) links: Vec<String>,
}

/// A rectangular table without empty rows or columns.
pub(super) struct Table {
    /// The text above the header.
    pub(super) title: String,
    pub(super) header: Vec<String>,
    pub(super) rows: Vec<Row>,
    /// The headings of the columns that the input left empty. A learning platform may need them back.
    pub(super) blank: Vec<String>,
    delimiter: u8,
}

impl Table {
    /// Reads a CSV file or a pasted list. Returns `None` if it has no solution link.
    pub(super) fn read(text: &str) -> Option<Self> {
        let (delimiter, text) = match text.as_bytes() {
            [b's', b'e', b'p', b'=', delimiter, rest @ ..] => (*delimiter, rest),
            text => (DELIMITERS.into_iter().max_by_key(|delimiter| fit(&records(text, *delimiter, true)))?, text),
        };
        let mut records = records(text, delimiter, true);
        // A form's header may quote the address of an exercise.
        let has_solution = |cell: &String| links::split(cell).1.iter().any(|link| link.contains("&student="));
        let link_column = |record: &[String]| record.iter().position(has_solution);
        let (first, column) = records.iter().enumerate().find_map(|(row, record)| Some((row, link_column(record)?)))?;
        // In any language, the column of e-mail addresses has a heading that is none.
        let addresses = records[first].iter().position(|cell| cell.contains('@'));
        let lacks_an_address = |record: &[String]| {
            addresses.and_then(|column| record.get(column)).is_some_and(|cell| is_filled(cell) && !cell.contains('@'))
        };
        // In doubt, a row is a student's: a header that is listed as missing does less harm than a lost student.
        let is_header = |record: &Vec<String>| {
            record.get(column).is_some_and(|cell| is_filled(cell))
                && (record.iter().any(|cell| is_column_name(cell)) || lacks_an_address(record))
                && !record.iter().any(|cell| cell.len() > 2 && cell.parse::<u64>().is_ok())
        };
        let mut body = records.split_off(records[..first].iter().position(is_header).map_or(0, |row| row + 1));
        // The second heading of a Canvas gradebook.
        body.retain(|record| record[0].trim() != "Points Possible" || link_column(record).is_some());
        let names = records.pop().unwrap_or_default();
        let mut rows: Vec<Row> = body.iter().map(|record| Row::of(record)).collect();
        let is_used =
            |column: &usize| rows.iter().any(|row| row.cells.get(*column).is_some_and(|cell| is_filled(cell)));
        let columns: Vec<usize> = (0..body.iter().map(Vec::len).max()?).filter(is_used).collect();
        for row in &mut rows {
            row.cells = columns.iter().map(|column| row.cells.get(*column).cloned().unwrap_or_default()).collect();
        }
        let name = |column: usize| names.get(column).filter(|name| is_filled(name)).cloned();
        let header = columns.iter().map(|column| name(*column).unwrap_or_else(|| format!("Column {}", column + 1)));
        let is_blank =
            |column: &usize| !body.iter().any(|record| record.get(*column).is_some_and(|cell| is_filled(cell)));
        let blank = (0..names.len()).filter(is_blank).filter_map(name).collect();
        Some(Self { title: records.concat().join(" "), header: header.collect(), rows, blank, delimiter })
    }

    /// Formats one line of CSV. A spreadsheet that saved semicolons also expects them.
    pub(super) fn csv_line<'a>(&self, cells: impl Iterator<Item = &'a str>) -> String {
        let cells: Vec<String> = cells.map(|cell| quote(cell, is_formula(cell) || is_converted(cell))).collect();
        cells.join(if self.delimiter == b';' { ";" } else { "," }) + "\r\n"
    }
}

impl Row {
    fn of(record: &[String]) -> Self {
        let (cells, links): (_, Vec<_>) = record.iter().map(|cell| links::split(cell)).unzip();
        let mut links = links.concat();
        // HTML and mail repeat a link as its own label.
        links.dedup();
        Self { cells, links }
    }
}

fn is_column_name(cell: &str) -> bool {
    let name = cell.to_lowercase().replace(|c: char| !c.is_alphabetic(), "");
    let usual = [
        "id",
        "identifier",
        "nr",
        "student",
        "nom",
        "nombre",
        "email",
        "timestamp",
        "link",
        "url",
        "exercise",
        "solution",
    ];
    usual.contains(&name.as_str()) || name.ends_with("name") || name.contains("studentid")
}

fn is_filled(cell: &str) -> bool {
    !cell.trim().is_empty()
}

/// Returns the records that have a filled cell.
fn records(text: &[u8], delimiter: u8, quoting: bool) -> Vec<Vec<String>> {
    let terminated = [text, b"\n", END.as_bytes()].concat();
    let mut reader = ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(delimiter)
        .quoting(quoting)
        .from_reader(terminated.as_slice());
    let mut all: Vec<Vec<String>> = Vec::new();
    for record in reader.byte_records() {
        let record = record.expect("a flexible reader accepts any bytes");
        all.push(record.iter().map(|cell| String::from_utf8_lossy(cell).into_owned()).collect());
    }
    // A quote that is never closed has swallowed the remaining rows.
    let has_open_quote = all.pop().unwrap_or_default() != [END];
    if quoting && has_open_quote {
        return records(text, delimiter, false);
    }
    all.retain(|record| record.iter().any(|cell| is_filled(cell)));
    all
}

/// Rates a delimiter: the right one isolates the links, and gives neighbouring rows the same width.
fn fit(records: &[Vec<String>]) -> usize {
    let is_isolated = |cell: &String| {
        (cell.contains("exercise") || !links::starts(cell).is_empty())
            && !cell.bytes().any(|byte| byte == b'"' || DELIMITERS.contains(&byte))
    };
    let aligned = records.windows(2).filter(|pair| pair[0].len() > 1 && pair[0].len() == pair[1].len());
    records.iter().filter(|record| record.iter().any(is_isolated)).count() + aligned.count()
}

/// Formats one line of CSV for a learning platform, which reads `007` as it is.
pub(super) fn import_line(cells: &[String]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| quote(cell, is_formula(cell))).collect();
    cells.join(",") + "\r\n"
}

/// Returns true if a spreadsheet would evaluate a cell. A lone `-` is Moodle's empty date.
fn is_formula(cell: &str) -> bool {
    cell.trim() != "-" && cell.trim().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

/// Returns true if a spreadsheet would convert a cell to another number, a date or a truth value.
fn is_converted(cell: &str) -> bool {
    let text = cell.trim();
    let is_numeric = text.starts_with(|c: char| c.is_ascii_digit())
        && text.chars().all(|c| c.is_ascii_digit() || "eE+-.,/:% ".contains(c));
    let survives =
        text.len() <= NUMBER_DIGITS_MAX && text.parse::<u64>().is_ok_and(|number| number.to_string() == text);
    // Such as `TRUE`, or the date `MAR01`.
    let word = text.trim_matches(|c: char| !c.is_alphabetic()).to_ascii_lowercase();
    let is_date = word.len() < text.len() && word.len() >= 3 && MONTHS.iter().any(|month| month.starts_with(&word));
    is_date || text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") || (is_numeric && !survives)
}

/// Quotes a cell. An apostrophe keeps it text in a spreadsheet.
fn quote(cell: &str, needs_apostrophe: bool) -> String {
    let prefix = if needs_apostrophe { "'" } else { "" };
    format!("\"{prefix}{}\"", cell[..cell.floor_char_boundary(CELL_BYTES_MAX)].replace('"', "\"\""))
}
