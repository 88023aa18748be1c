//! Describes what is wrong with a JSON text without quoting it: it may contain a key, and the message is
//! logged.

use serde_json::error::{Category, Error};

/// What is wrong, and where.
pub fn why(error: &Error) -> String {
    let what = match error.classify() {
        Category::Syntax => "it is not JSON",
        Category::Eof => "it is truncated",
        Category::Data => "it does not have the expected structure",
        Category::Io => "it cannot be read",
    };
    // A value that was already parsed has no position.
    match error.line() {
        0 => what.to_owned(),
        line => format!("{what} at line {line}, column {}", error.column()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_names_the_position_without_quoting_the_text() {
        let told = |text: &str| why(&serde_json::from_str::<Vec<u8>>(text).unwrap_err());
        assert_eq!(told("\"PRIVATE KEY\""), "it does not have the expected structure at line 1, column 13");
        assert_eq!(told("[1,\nPRIVATE"), "it is not JSON at line 2, column 1");
        assert_eq!(told("[1"), "it is truncated at line 1, column 2");
        let parsed = serde_json::json!({"key": "PRIVATE KEY"});
        let error = serde_json::from_value::<Vec<u8>>(parsed).unwrap_err();
        assert_eq!(why(&error), "it does not have the expected structure");
    }
}
