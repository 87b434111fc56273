//! The query string of a request.

use std::ops::RangeInclusive;

use percent_encoding::percent_decode_str;

use crate::problem::{Kind, Problem};

/// The names that may be given several times.
const REPEATABLE: [&str; 3] = ["by", "equal", "where"];

pub(crate) struct Parameters(Vec<(String, String)>);

impl Parameters {
    /// Refuses unknown names, because a misspelt `confirm` would silently weaken a write.
    pub(crate) fn parse(query: &str, known: &[&[&str]]) -> Result<Self, Problem> {
        let mut found = Self(Vec::new());
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let pair = pair.replace('+', " ");
            let (name, value) = pair.split_once('=').unwrap_or((&pair, ""));
            let name = decoded(name)?;
            if !known.iter().any(|names| names.contains(&name.as_str())) {
                let names = Some(known.concat().join(", ")).filter(|names| !names.is_empty());
                let words = format!(
                    "this route has no parameter `{name}`; it has {}",
                    names.as_deref().unwrap_or("none")
                );
                return Err(Problem::new(Kind::BadRequest, words));
            }
            if !REPEATABLE.contains(&name.as_str()) && found.text(&name).is_some() {
                return Err(Problem::new(Kind::BadRequest, format!("give `{name}` only once")));
            }
            found.0.push((name, decoded(value)?));
        }
        Ok(found)
    }

    pub(crate) fn all(&self, name: &str) -> Vec<&str> {
        self.0.iter().filter(|(other, _)| other == name).map(|(_, value)| value.as_str()).collect()
    }

    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.all(name).pop()
    }

    /// `form` completes the sentence "it must be".
    pub(crate) fn get<T>(
        &self,
        name: &str,
        form: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, Problem> {
        let wrong = || Problem::new(Kind::BadRequest, format!("`{name}` must be {form}"));
        self.text(name).map(|text| parse(text).ok_or_else(wrong)).transpose()
    }

    pub(crate) fn number(&self, name: &str, range: RangeInclusive<u32>) -> Result<Option<u32>, Problem> {
        let form = format!("a whole number from {} to {}", range.start(), range.end());
        self.get(name, &form, |text| text.parse().ok().filter(|number| range.contains(number)))
    }

    pub(crate) fn flag(&self, name: &str) -> Result<bool, Problem> {
        Ok(self.get(name, "true or false", |text| text.parse().ok())?.unwrap_or(false))
    }

    /// The most items of a page.
    pub(crate) fn limit(&self) -> Result<usize, Problem> {
        Ok(self.number("limit", 1..=1000)?.unwrap_or(100) as usize)
    }
}

pub(crate) fn decoded(text: &str) -> Result<String, Problem> {
    let text = percent_decode_str(text).decode_utf8();
    Ok(text
        .map_err(|_| Problem::new(Kind::BadRequest, "the URL must be percent-encoded UTF-8"))?
        .into_owned())
}
