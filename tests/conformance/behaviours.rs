//! Checks that the numbered rows of `behaviours.md` and the numbers that tests carry agree.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// A letter and a number: ('b', 34) is behaviour 34, ('l', 9) is L9.
type Id = (char, usize);

/// The page's tables in order, each with its letter and its last number.
const TABLES: [Id; 4] = [('b', 109), ('d', 40), ('l', 19), ('p', 75)];

/// The calls that register a test in JavaScript. `test.skip(` and `test.todo(` are not among them.
const REGISTERS: [&str; 4] = ["inPage(", "inPageAndWorkers(", "withPages(", "test("];

/// How the lines that mark a Rust function as a test begin.
const MARKS: [&str; 3] = ["#[test]", "#[apply(mount", "async_test! {"];

struct Row {
    id: Id,
    needs_test: bool,
}

struct Test {
    /// The file and line.
    place: String,
    /// The numbers in its name and in the comment above it.
    ids: Vec<Id>,
    runs: bool,
}

#[test]
fn every_row_has_a_test_and_every_numbered_test_has_a_row() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let page = fs::read_to_string(root.join("tests/conformance/behaviours.md")).expect("the page");
    let rows: Vec<Row> = page.lines().flat_map(rows_of).collect();
    let files = ["src", "tests/conformance", "tests/js"].into_iter().flat_map(|folder| files(&root.join(folder)));
    let tests: Vec<Test> = files.flat_map(|file| tests_in(&file)).collect();

    let mut problems = Vec::new();
    for (letter, last) in TABLES {
        let mut numbers: Vec<usize> = rows.iter().filter(|row| row.id.0 == letter).map(|row| row.id.1).collect();
        numbers.sort_unstable();
        if numbers != (1..=last).collect::<Vec<_>>() {
            problems.push(format!("{letter}1 to {letter}{last} should stand once each: {numbers:?}"));
        }
    }
    let tested: BTreeSet<&Id> = tests.iter().filter(|test| test.runs).flat_map(|test| &test.ids).collect();
    for Row { id: (letter, number), .. } in rows.iter().filter(|row| row.needs_test && !tested.contains(&row.id)) {
        problems.push(format!("{letter}{number} has no test that runs, and is not marked \"Not applicable\""));
    }
    for Test { place, ids, .. } in &tests {
        for (letter, number) in ids.iter().filter(|id| rows.iter().all(|row| row.id != **id)) {
            problems.push(format!("{place} carries {letter}{number}, which has no row"));
        }
    }
    assert!(problems.is_empty(), "tests/conformance/behaviours.md:\n{}", problems.join("\n"));
}

/// Reads "| 34 | Text. |", "| L9 | Text. |" or "| P2, P3 | Text. |".
fn rows_of(line: &str) -> Vec<Row> {
    let Some((numbers, text)) = line.strip_prefix("| ").and_then(|line| line.split_once(" | ")) else {
        return Vec::new();
    };
    let ids =
        numbers.split(", ").filter_map(|number| number.parse().ok().map(|number| ('b', number)).or_else(|| id(number)));
    ids.map(|id| Row { id, needs_test: !text.starts_with("Not applicable: ") }).collect()
}

/// Reads a word such as "l09" or "L9".
fn id(word: &str) -> Option<Id> {
    let mut characters = word.chars();
    let letter = characters.next()?.to_ascii_lowercase();
    let number = characters.as_str().parse().ok()?;
    TABLES.iter().any(|table| table.0 == letter).then_some((letter, number))
}

/// The tests of a Rust file or of a JavaScript test file.
fn tests_in(file: &Path) -> Vec<Test> {
    let path = file.to_string_lossy();
    let is_script = path.ends_with(".test.mjs");
    if !is_script && !path.ends_with(".rs") {
        return Vec::new();
    }
    let source = fs::read_to_string(file).expect("a source file");
    let lines: Vec<&str> = source.lines().map(str::trim_start).collect();
    let test_at = |index: usize| {
        let is_preamble = |line: &&str| line.starts_with("//") || line.starts_with("#[") || *line == "async_test! {";
        let above: Vec<&str> = lines[..index].iter().rev().copied().take_while(is_preamble).collect();
        // The formatter puts the title and the options of a long call on lines of their own.
        let call: String =
            lines[index..].iter().copied().take(if lines[index].ends_with('(') { 3 } else { 1 }).collect();
        let (name, runs) = if is_script { script_test(&call)? } else { rust_test(lines[index], &above)? };
        let words =
            above.iter().chain([&name]).flat_map(|text| text.split(|letter: char| !letter.is_ascii_alphanumeric()));
        Some(Test { place: format!("{path}:{}", index + 1), ids: words.filter_map(id).collect(), runs })
    };
    (0..lines.len()).filter_map(test_at).collect()
}

/// The title of the test that a line registers, and whether it runs.
fn script_test(line: &str) -> Option<(&str, bool)> {
    let arguments = REGISTERS.iter().find_map(|call| line.strip_prefix(call))?;
    let quote = ["\"", "`", "'"].into_iter().find(|quote| arguments.starts_with(quote))?;
    let (title, rest) = arguments[1..].split_once(&format!("{quote},"))?;
    Some((title, !["skip: true", "skip: \"", "todo:"].iter().any(|option| rest.contains(option))))
}

/// The name of the test that a line declares, and whether it runs. A helper is no test, whatever its comment cites.
fn rust_test<'a>(line: &'a str, above: &[&str]) -> Option<(&'a str, bool)> {
    let name = line.split_once("fn ").filter(|_| !line.starts_with("//"))?.1.split('(').next()?;
    let is_test = above.iter().chain([&line]).any(|line| MARKS.iter().any(|mark| line.starts_with(mark)));
    is_test.then(|| (name, !above.iter().any(|line| line.starts_with("#[ignore"))))
}

/// The files in a folder and below it, without installed packages.
fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let own = paths.filter(|path| !path.ends_with("node_modules"));
    own.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}
