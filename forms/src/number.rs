//! Finds numbers that would lose digits.

/// Returns the reason if a JSON number cannot be stored exactly. Returns `None` for text that is not a number.
pub fn loss(text: &str) -> Option<String> {
    let number: f64 = text.parse().ok()?;
    let shown = || text.chars().take(50).collect::<String>();
    if !text.contains(['.', 'e', 'E']) {
        let why = |_| format!("{} is not between -2^63 and 2^63 - 1; store a larger one as text", shown());
        return text.parse::<i64>().err().map(why);
    }
    let given = digits(text);
    // Programs print a float either in its shortest form or with a fixed number of digits.
    let is_exact = given.is_empty()
        || (given.len() <= 15 && number.is_normal())
        || digits(&serde_json::Value::from(number).to_string()) == given
        || digits(&format!("{number:e}")) == given
        || digits(&format!("{number:.*e}", given.len().min(800) - 1)) == given;
    (!is_exact).then(|| format!("{} would be rounded to {number:?}; round it, or store it as text", shown()))
}

/// The significant digits of a number.
fn digits(text: &str) -> String {
    let mantissa = text.split(['e', 'E']).next().unwrap_or(text);
    mantissa.chars().filter(char::is_ascii_digit).collect::<String>().trim_matches('0').to_owned()
}

#[cfg(test)]
mod tests {
    use super::loss;

    #[test]
    fn a_number_passes_only_if_it_keeps_every_digit() {
        for exact in
            ["249.66666666666666", "0.10000000000000001", "1.50", "0.0", "5e-324", "-9223372036854775808"]
        {
            assert_eq!(loss(exact), None);
        }
        for lossy in
            ["9223372036854775808", "9007199254740993.0", "0.12345678901234567890", "1e-400", "1e400"]
        {
            assert!(loss(lossy).is_some(), "{lossy}");
        }
    }
}
