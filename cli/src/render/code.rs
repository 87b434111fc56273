//! Draws a QR code on a terminal.

use anstyle::{AnsiColor, Style};
use fast_qr::{ECL, QRBuilder};

/// The light margin in modules. Scanners need it to find the code.
const QUIET: usize = 4;

/// Draws two rows of modules per line. With `colour`, they are dark on light in any terminal theme. Returns `None` if the
/// text is too long.
pub(super) fn code(text: &str, colour: bool) -> Option<String> {
    // QR codes encode upper case in fewer modules.
    let code = QRBuilder::new(text.to_ascii_uppercase()).ecl(ECL::L).build().ok()?;
    let is_dark = |row: usize, column: usize| {
        let inside = |place: usize| place.checked_sub(QUIET).filter(|place| *place < code.size);
        inside(row).zip(inside(column)).is_some_and(|(row, column)| code[row][column].value())
    };
    let style = if colour { AnsiColor::Black.on(AnsiColor::BrightWhite) } else { Style::new() };
    let size = code.size + 2 * QUIET;
    let line = |row: usize| {
        let modules = (0..size).map(|column| match (is_dark(row, column), is_dark(row + 1, column)) {
            (true, true) => '█',
            (true, false) => '▀',
            (false, true) => '▄',
            (false, false) => ' ',
        });
        format!("{style}{}{style:#}", modules.collect::<String>())
    };
    Some((0..size).step_by(2).map(line).collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_has_finder_patterns_and_a_margin() {
        let code = code("rejoin:abcdefgh", true).expect("short enough");
        let lines: Vec<String> =
            code.lines().map(|line| anstream::adapter::strip_str(line).to_string()).collect();
        let width = lines[0].chars().count();
        assert!(lines.iter().all(|line| line.chars().count() == width), "{code}");
        assert!(width.div_ceil(2) == lines.len() && width >= 21 + 2 * QUIET, "{width} modules");
        let is_light = |line: &String| line.chars().all(|module| module == ' ');
        assert!(lines[..2].iter().all(is_light) && lines[lines.len() - 2..].iter().all(is_light));
        // The top edge of the two upper finder patterns: seven dark modules, then a light one.
        let first: String = lines[2].trim().chars().take(8).collect();
        let last: String = lines[2].trim().chars().rev().take(8).collect();
        assert_eq!((first.as_str(), last.as_str()), ("█▀▀▀▀▀█ ", "█▀▀▀▀▀█ "), "{code}");
        assert!(super::code(&"a".repeat(10_000), true).is_none());
        let plain = super::code("rejoin:abcdefgh", false).expect("short enough");
        assert!(plain == lines.join("\n") && plain != code, "only the colours differ: {plain}");
    }
}
