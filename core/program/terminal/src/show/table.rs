//! Formats tables. Empty cells read `n/a`.

/// Number of spaces between two table columns.
const GAP: usize = 4;

/// Formats names and values under the header `Key    Value`.
pub fn pairs(rows: &[(impl AsRef<str>, String)]) -> String {
    let rows = rows.iter().map(|(name, value)| vec![name.as_ref().to_owned(), value.clone()]);
    with_header(&["Key", "Value"], rows)
}

/// Formats names and values as a table without a header.
pub fn plain_pairs(rows: &[(&str, String)]) -> String {
    let rows = rows.iter().map(|(name, value)| vec![(*name).to_owned(), value.clone()]);
    plain(&rows.collect::<Vec<_>>())
}

/// Formats table rows under a header and a dashed line.
pub fn with_header(header: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let titles = header.iter().map(|title| (*title).to_owned()).collect();
    let dashes = header.iter().map(|title| "-".repeat(width(title))).collect();
    let all: Vec<Vec<String>> = [titles, dashes].into_iter().chain(rows).collect();
    plain(&all)
}

/// Formats table rows without a header.
fn plain(rows: &[Vec<String>]) -> String {
    let columns = rows.iter().map(Vec::len).max().unwrap_or_default();
    let widths: Vec<usize> = (0..columns).map(|column| column_width(rows, column)).collect();

    let lines = rows.iter().map(|row| line(row, &widths));
    lines.collect::<Vec<_>>().join("\n")
}

fn column_width(rows: &[Vec<String>], column: usize) -> usize {
    let cells = rows.iter().filter_map(|row| row.get(column));
    cells.map(|cell| width(cell_text(cell))).max().unwrap_or(0)
}

/// Formats one row. The line has no trailing spaces.
fn line(row: &[String], widths: &[usize]) -> String {
    let last = row.len().saturating_sub(1);

    let mut line = String::new();
    for (column, (cell, widest)) in row.iter().zip(widths).enumerate() {
        let cell = cell_text(cell);
        line.push_str(cell);
        if column != last {
            line.push_str(&" ".repeat(widest - width(cell) + GAP));
        }
    }
    line
}

/// Formats a title between equals signs that fill `total` columns. If the title leaves no room,
/// each side gets two signs.
pub fn title(title: &str, total: usize) -> String {
    let signs = match total.saturating_sub(width(title) + 2) {
        0 => 2,
        left => left.div_ceil(2),
    };
    let signs = "=".repeat(signs);
    format!("{signs} {title} {signs}")
}

/// Returns the width of the header `Key    Value` above these keys.
pub fn heading_width<'a>(keys: impl Iterator<Item = &'a str>) -> usize {
    keys.map(width).max().unwrap_or_default() + GAP + width("Value")
}

fn cell_text(cell: &str) -> &str {
    // Values such as certificates end with a line end, which would break the table.
    let cell = cell.trim();
    if cell.is_empty() { "n/a" } else { cell }
}

fn width(text: &str) -> usize {
    text.chars().count()
}
