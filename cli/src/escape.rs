//! Escapes control characters, so that data from peers cannot control the terminal.

/// Keeps line breaks and tabs.
pub(crate) fn text(text: String) -> String {
    replace(text, |letter| letter.escape_default().to_string())
}

/// For a message or a log entry.
pub(crate) fn line(line: &str) -> String {
    text(line.replace('\n', " "))
}

/// JSON allows the controls U+007F to U+009F in a string. The result has the same value.
pub(crate) fn json(json: String) -> String {
    replace(json, |letter| format!("\\u{:04x}", u32::from(letter)))
}

fn replace(text: String, escape: fn(char) -> String) -> String {
    let is_control = |letter: char| letter.is_control() && letter != '\n' && letter != '\t';
    if !text.contains(is_control) {
        return text;
    }
    text.chars().map(|letter| if is_control(letter) { escape(letter) } else { letter.into() }).collect()
}
