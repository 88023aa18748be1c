//! Splits Rust into tokens, just well enough to see what a file names.

/// Words, `::` and single characters, without comments, string literals, lifetimes and test-only code.
pub(super) fn tokens(text: &str) -> Vec<String> {
    let text = text.replace("any(test, feature = \"testing\")", "test");
    let mut found: Vec<String> = Vec::new();
    let mut rest = text.as_str();
    while let Some(sign) = rest.chars().next() {
        let is_word = |char: char| char.is_alphanumeric() || char == '_';
        let raw = rest.strip_prefix('r').map(|after| after.trim_start_matches('#'));
        let length = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if let Some(start) = raw.filter(|after| after.starts_with('"')) {
            let hashes = "#".repeat(rest.len() - start.len() - 1);
            let end = start[1..].find(&format!("\"{hashes}")).unwrap();
            rest.len() - start.len() + 1 + end + 1 + hashes.len()
        } else if sign == '"' {
            quoted(rest)
        } else if sign == '\'' {
            // A lifetime has no closing quote.
            let end = if rest[1..].starts_with('\\') { quoted(rest) } else { 0 };
            let one = rest[1..].chars().next().map_or(1, |char| 1 + char.len_utf8());
            if end > 0 { end } else { one + usize::from(rest[one..].starts_with('\'')) }
        } else {
            let length = if is_word(sign) {
                rest.find(|char| !is_word(char)).unwrap_or(rest.len())
            } else if rest.starts_with("::") {
                2
            } else {
                sign.len_utf8()
            };
            found.extend((!sign.is_whitespace()).then(|| rest[..length].to_owned()));
            length
        };
        rest = &rest[length..];
    }
    shipped(&found)
}

/// The length of the literal at the start of the text, with its quotes and escapes.
fn quoted(text: &str) -> usize {
    let sign = text.chars().next().unwrap();
    let mut is_escaped = false;
    let end = text.char_indices().skip(1).find(|(_, char)| {
        let ends = *char == sign && !is_escaped;
        is_escaped = *char == '\\' && !is_escaped;
        ends
    });
    end.unwrap().0 + 1
}

/// Drops the items and statements marked `#[cfg(test)]`.
fn shipped(tokens: &[String]) -> Vec<String> {
    const TEST: [&str; 7] = ["#", "[", "cfg", "(", "test", ")", "]"];
    let mut found = Vec::new();
    let mut at = 0;
    while at < tokens.len() {
        if !tokens[at..].iter().take(TEST.len()).eq(TEST.iter()) {
            found.push(tokens[at].clone());
            at += 1;
            continue;
        }
        let mut depth = 0;
        at += TEST.len();
        while at < tokens.len() {
            let sign = tokens[at].as_str();
            depth += i32::from(matches!(sign, "{" | "(" | "[")) - i32::from(matches!(sign, "}" | ")" | "]"));
            at += 1;
            if depth == 0 && matches!(sign, "}" | ";" | ",") {
                break;
            }
        }
    }
    found
}

#[test]
fn only_what_is_shipped_is_left_of_a_file() {
    let text = "// use a;\nlet b = (\"c::d\", '\\'', 'e', r#\"\"f\"#);\nfn g<'h>() {}\n\
                #[cfg(test)]\nmod tests {\n    use i;\n}\nj::k";
    assert_eq!(tokens(text).join(" "), "let b = ( , , , ) ; fn g < > ( ) { } j :: k");
}
