//! Reads CSV and TSV: finds separator and header, and gives each column one type.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::BufReader;

use csv::StringRecord;
use rejoin::Value;
use serde::{Deserialize, Serialize};

use super::file::from_start;
use super::quotes::Quotes;
use super::{Mistake, Place};
use super::{cell, number};

const SEPARATORS: &[u8] = b",;\t|";
/// Number of rows that are searched for the header.
const HEAD_ROWS: usize = 50;
/// Common labels of a spreadsheet's row of totals.
const TOTALS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];

pub(crate) struct Table<'a> {
    file: &'a File,
    separator: u8,
    header_line: u64,
    columns: Vec<Column>,
    key: usize,
    /// It becomes a table of records, so cells may be guarded text or JSON. See [`cell`].
    pub(crate) has_records: bool,
}

/// One field of an imported record.
#[derive(Serialize, Deserialize)]
pub(crate) struct Field {
    pub(crate) name: String,
    /// `None` for an empty cell.
    pub(crate) value: Option<Value>,
    /// The cell that the value was read from, if it could stand for another value.
    pub(crate) cell: Option<String>,
}

/// Statistics of a column's cells so far. Empty cells do not count.
#[derive(Default)]
struct Column {
    name: String,
    cells: u64,
    truths: u64,
    /// How many cells parse as numbers with a decimal point, and with a decimal comma. Integers count for both.
    numbers: [u64; 2],
    /// How many numbers have either mark, and how many of those marks could be thousands separators.
    marked: u64,
    ambiguous: u64,
}

struct Rows<'a>(csv::Reader<Quotes<BufReader<&'a File>>>);

impl<'a> Rows<'a> {
    fn new(file: &'a File, separator: u8) -> Result<Self, Mistake> {
        let input = Quotes::new(from_start(file)?, separator);
        Ok(Self(
            csv::ReaderBuilder::new()
                .delimiter(separator)
                .has_headers(false)
                .flexible(true)
                .from_reader(input),
        ))
    }

    /// Reads the next row that is not blank, and returns its line.
    fn next(&mut self, row: &mut StringRecord) -> Result<Option<u64>, Mistake> {
        loop {
            let (read, quotes) = (self.0.read_record(row), self.0.get_mut());
            let is_row =
                read.map_err(|error| quotes.mistake.take().unwrap_or_else(|| Mistake(error.to_string())))?;
            let line = quotes.lines.pop_front().filter(|_| is_row);
            if line.is_none() || filled(row) > 0 {
                return Ok(line);
            }
        }
    }
}

fn filled(row: &StringRecord) -> usize {
    row.iter().filter(|cell| !cell.trim().is_empty()).count()
}

fn find_column(row: &StringRecord, name: &str) -> Option<usize> {
    let exact = row.iter().position(|cell| cell.trim() == name);
    exact.or_else(|| row.iter().position(|cell| cell.trim().to_lowercase() == name.to_lowercase()))
}

impl<'a> Table<'a> {
    /// Finds the header: the row that names the key column, with the separator that gives it the most cells.
    pub(crate) fn open(file: &'a File, key: Option<&str>) -> Result<Self, Mistake> {
        let mut best: Option<(_, _, _, StringRecord)> = None;
        for separator in SEPARATORS {
            let (mut rows, mut row) = (Rows::new(file, *separator)?, StringRecord::new());
            for _ in 0..HEAD_ROWS {
                let Ok(Some(line)) = rows.next(&mut row) else { break };
                let at = find_column(&row, key.unwrap_or(cell::KEY));
                let rank = (at.is_none(), Reverse(filled(&row)), line);
                if best.as_ref().is_none_or(|(best, ..)| rank < *best) {
                    best = Some((rank, *separator, at, row.clone()));
                }
                if at.is_some() && filled(&row) > 2 {
                    break;
                }
            }
        }
        let Some(((.., header_line), separator, at, header)) = best else {
            Rows::new(file, b',')?.next(&mut StringRecord::new())?;
            return Err(Mistake("the table has no header".into()));
        };
        let Some(key) = at else {
            let names: String = header
                .iter()
                .collect::<Vec<_>>()
                .join(", ")
                .chars()
                .take(200)
                .flat_map(char::escape_debug)
                .collect();
            let why = key.map_or("this is no JSON, and a table needs --key COLUMN".into(), |key| {
                format!("the table has no column `{key}`")
            });
            return Err(Mistake(format!("{why}; line {header_line} has: {names}")));
        };
        let mut names = BTreeSet::new();
        if let Some(at) =
            header.iter().map(str::trim).position(|name| !name.is_empty() && !names.insert(name))
        {
            return Err(cell_at(header_line, at)
                .mistake(format!("two columns are named `{}`; rename one", &header[at])));
        }
        let columns = header.iter().map(|name| Column { name: name.trim().to_owned(), ..Column::default() });
        Ok(Self { file, separator, header_line, columns: columns.collect(), key, has_records: false })
    }

    /// Reads all rows to find the numeric and boolean columns. Returns notes about doubtful input.
    pub(crate) fn detect_types(&mut self) -> Result<Vec<String>, Mistake> {
        let named = |column: &Column| Column { name: column.name.clone(), ..Column::default() };
        let mut columns: Vec<Column> = self.columns.iter().map(named).collect();
        let mut totals = None;
        self.each_row(|line, row| {
            let key = row[self.key].trim().trim_end_matches(':');
            totals = TOTALS.iter().any(|word| key.eq_ignore_ascii_case(word)).then_some(line);
            let is_plain = |text: &str| {
                !self.has_records || (cell::guarded(text).is_none() && cell::nested(text).is_none())
            };
            for (column, cell) in columns.iter_mut().zip(row).filter(|(_, cell)| is_plain(cell)) {
                column.note(cell.trim(), self.separator);
            }
            Ok(())
        })?;
        self.columns = columns;
        let doubtful = self.columns.iter().filter(|column| {
            column.decimal_mark().is_none() && column.numbers.iter().any(|count| count * 2 > column.cells)
        });
        Ok(doubtful
            .map(|column| match column.numbers.contains(&column.cells) {
                true => format!(
                    "column `{}` stays text: its point or comma may mark decimals or thousands",
                    column.name
                ),
                false => {
                    format!("column `{}` stays text: some of its cells are no plain numbers", column.name)
                }
            })
            .chain(totals.map(|line| {
                format!("line {line} looks like a row of totals; it is imported like the others")
            }))
            .collect())
    }

    /// Visits each row: its key as written, and its cells by column name.
    pub(crate) fn records(
        &self,
        mut visit: impl FnMut(Place, &str, BTreeMap<String, Value>) -> Result<(), Mistake>,
    ) -> Result<(), Mistake> {
        self.each_row(|line, row| {
            let cells = self.columns.iter().zip(row).filter(|(column, _)| !column.name.is_empty());
            let record = cells.map(|(column, cell)| (column.name.clone(), column.value(cell))).collect();
            visit(cell_at(line, self.key), row[self.key].trim(), record)
        })
    }

    /// Visits each row as the key and the fields of a record.
    pub(crate) fn fields(
        &self,
        as_text: bool,
        mut visit: impl FnMut(Place, Value, Vec<Field>) -> Result<(), Mistake>,
    ) -> Result<(), Mistake> {
        let marked = |text: &str| {
            cell::guarded(text).map(Value::from).or_else(|| cell::nested(text).filter(|_| !as_text))
        };
        self.each_row(|line, row| {
            let key = &row[self.key];
            // An export adds the column `key`, which is no field.
            let is_key = |column: &Column, text: &str| {
                column.name == cell::KEY && text.trim_start_matches('\'') == key.trim_start_matches('\'')
            };
            let cells = self
                .columns
                .iter()
                .zip(row)
                .filter(|(column, text)| !column.name.is_empty() && !is_key(column, text));
            let fields = cells.map(|(column, text)| Field {
                name: cell::guarded(&column.name).unwrap_or(&column.name).to_owned(),
                value: (!text.trim().is_empty()).then(|| marked(text).unwrap_or_else(|| column.value(text))),
                cell: Some(text.to_owned()).filter(|text| !as_text || text.is_empty()),
            });
            visit(cell_at(line, self.key), marked(key).unwrap_or_else(|| key.trim().into()), fields.collect())
        })
    }

    fn each_row(
        &self,
        mut visit: impl FnMut(u64, &StringRecord) -> Result<(), Mistake>,
    ) -> Result<(), Mistake> {
        let (mut rows, mut row) = (Rows::new(self.file, self.separator)?, StringRecord::new());
        let width =
            self.columns.iter().rposition(|column| !column.name.is_empty()).unwrap_or(0).max(self.key) + 1;
        let name = |at: usize| self.columns.get(at).map_or("", |column| &column.name);
        while let Some(line) = rows.next(&mut row)? {
            // Concatenated files repeat their header.
            let is_header = width > 1
                && row.len() >= width
                && row
                    .iter()
                    .enumerate()
                    .all(|(at, cell)| cell.trim().trim_start_matches('\u{feff}') == name(at));
            if line <= self.header_line || is_header {
                continue;
            }
            if let Some(at) = (0..row.len()).find(|at| name(*at).is_empty() && !row[*at].trim().is_empty()) {
                return Err(cell_at(line, at).mistake("the header has no name for this cell; name the column, or put cells that hold a separator in quotes"));
            }
            if row.len() < width {
                let why = format!(
                    "the row ends before `{}`; complete it, or delete it if it is a footer",
                    name(row.len())
                );
                return Err(cell_at(line, row.len()).mistake(why));
            }
            if row[self.key].trim().is_empty() {
                return Err(cell_at(line, self.key).mistake(format!("the key `{}` is empty", name(self.key))));
            }
            visit(line, &row)?;
        }
        Ok(())
    }
}

const fn cell_at(line: u64, index: usize) -> Place {
    Place { line, column: index as u64 + 1 }
}

impl Column {
    fn note(&mut self, cell: &str, separator: u8) {
        self.cells += u64::from(!cell.is_empty());
        self.truths += u64::from(truth(cell).is_some());
        for (count, mark) in
            self.numbers.iter_mut().zip(['.', ',']).filter(|(_, mark)| number(cell, *mark).is_some())
        {
            *count += 1;
            let Some((whole, fraction)) = cell.trim_start_matches('-').split_once(mark) else { continue };
            // Files with semicolons come from places where a point may separate thousands.
            let may_group = mark == ',' || separator == b';';
            self.marked += 1;
            self.ambiguous += u64::from(may_group && fraction.len() == 3 && whole.len() <= 3 && whole != "0");
        }
    }

    /// The decimal mark of a column of numbers; `None` for any other column.
    fn decimal_mark(&self) -> Option<char> {
        let is_clear = self.cells > 0 && (self.marked == 0 || self.ambiguous < self.marked);
        self.numbers
            .iter()
            .zip(['.', ','])
            .find(|(count, _)| is_clear && **count == self.cells)
            .map(|(_, mark)| mark)
    }

    fn value(&self, cell: &str) -> Value {
        match self.decimal_mark() {
            Some(mark) => number(cell.trim(), mark).into(),
            None if self.cells > 0 && self.truths == self.cells => truth(cell.trim()).into(),
            None => cell.into(),
        }
    }
}

fn truth(cell: &str) -> Option<bool> {
    [("true", true), ("false", false)]
        .into_iter()
        .find(|(word, _)| cell.eq_ignore_ascii_case(word))
        .map(|(_, it)| it)
}

/// Parses a number, if no digit is lost. Codes such as `007`, `+41` and `12e3` are not numbers.
fn number(cell: &str, mark: char) -> Option<Value> {
    if !cell.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        || (mark == ',' && cell.contains('.'))
    {
        return None;
    }
    let text = cell.replace(mark, ".");
    let is_code = text.contains(['e', 'E']) && !text.contains(['.', '+', '-']);
    serde_json::from_str(&text).ok().filter(|_| !is_code && number::loss(&text).is_none())
}
