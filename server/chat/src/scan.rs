//! Splits a script or a style sheet into lines and tokens, so that `link.rs` can tell code from comments and literals.

/// A `/` after one of these starts a regular expression.
const OPERATOR_WORDS: &str =
    "await case delete do else in instanceof new of return throw typeof void yield";

/// In a script, a space beside one of these separates nothing that would otherwise join.
const SEPARATORS: [char; 13] = [
    ',', ';', ':', '(', ')', '{', '}', '[', ']', '=', '&', '|', '?',
];

#[derive(Clone, Copy, PartialEq)]
pub enum Language {
    Script,
    Styles,
}

/// A line that is not empty. A line break in the text of a template literal does not end it.
#[derive(Default)]
pub struct Line<'a> {
    /// Without indentation and comments. Licence comments, which start with `/*!`, are kept.
    pub text: String,
    pub tokens: Vec<Token<'a>>,
    pub is_indented: bool,
}

/// A word, a literal, a part of a template literal, or punctuation.
#[derive(Clone, Copy)]
pub struct Token<'a> {
    pub text: &'a str,
    /// The number of brackets and template literals around it.
    pub depth: usize,
}

/// The lines of `source`. An error starts with the line number.
pub fn lines(source: &str, language: Language) -> Result<Vec<Line<'_>>, String> {
    let mut scanner = Scanner {
        language,
        rest: source,
        previous: "",
        open: Vec::new(),
        line: Line::default(),
        lines: Vec::new(),
    };
    scanner.run().map_err(|problem| {
        let scanned = &source[..source.len() - scanner.rest.len()];
        format!("line {}: {problem}", scanned.split('\n').count())
    })?;
    Ok(scanner.lines)
}

/// A script without its comments and needless spaces. Its line breaks stay, because they can end a statement.
pub fn compact(script: &str) -> Result<String, String> {
    let mut output = String::new();
    for line in lines(script, Language::Script)? {
        let mut rest = line.text.as_str();
        for token in line.tokens {
            // Between two tokens there are spaces and licence comments.
            while let Some(comment) = rest.trim_start().strip_prefix("/*!") {
                let (text, after) = comment.split_once("*/").unwrap_or((comment, ""));
                output.extend([" /*!", text, "*/"]);
                rest = after;
            }
            let is_spaced = rest.starts_with(char::is_whitespace);
            if is_spaced && !output.ends_with(SEPARATORS) && !token.text.starts_with(SEPARATORS) {
                output.push(' ');
            }
            output += token.text;
            rest = &rest.trim_start()[token.text.len()..];
        }
        output.extend([rest, "\n"]);
    }
    Ok(output)
}

pub fn is_word_character(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '$'
}

struct Scanner<'a> {
    language: Language,
    rest: &'a str,
    /// The latest token.
    previous: &'a str,
    /// For each open bracket, the one that closes it. A backtick stands for the `}` after which a template literal continues.
    open: Vec<char>,
    line: Line<'a>,
    lines: Vec<Line<'a>>,
}

impl Scanner<'_> {
    fn run(&mut self) -> Result<(), &'static str> {
        while let Some(first) = self.rest.chars().next() {
            let length = if self.rest.starts_with("/*") {
                self.block_comment()?
            } else if self.rest.starts_with("//") && self.language == Language::Script {
                self.rest.find('\n').unwrap_or(self.rest.len())
            } else if first.is_whitespace() {
                self.space(first);
                first.len_utf8()
            } else {
                self.token(first)?
            };
            self.rest = &self.rest[length..];
        }

        self.space('\n');
        if !self.open.is_empty() {
            return Err("a bracket is not closed");
        }
        Ok(())
    }

    fn space(&mut self, space: char) {
        if space == '\n' {
            let mut line = std::mem::take(&mut self.line);
            line.text.truncate(line.text.trim_ascii_end().len());
            if !line.text.is_empty() {
                self.lines.push(line);
            }
        } else if self.line.text.is_empty() {
            self.line.is_indented = true;
        } else {
            self.line.text.push(space);
        }
    }

    /// Consumes a comment, and returns its length.
    fn block_comment(&mut self) -> Result<usize, &'static str> {
        let content = self.rest[2..].find("*/").ok_or("a comment is not closed")?;
        let comment = &self.rest[..content + 4];

        if comment.starts_with("/*!") {
            self.line.text.push_str(comment);
        } else if comment.contains('\n') {
            self.space('\n');
        } else if !self.line.text.ends_with(' ') {
            // It may be all that separates two tokens.
            self.space(' ');
        }
        Ok(comment.len())
    }

    /// Consumes a token, and returns its length.
    fn token(&mut self, first: char) -> Result<usize, &'static str> {
        let rest = self.rest;
        let continues_template = first == '}' && self.open.last() == Some(&'`');
        let length = match first {
            _ if first == '`' || continues_template => {
                literal_length(rest, &["`", "${"]).ok_or("a template literal is not closed")?
            }
            '\'' | '"' => literal_length(rest, &[&rest[..1]]).ok_or("a string is not closed")?,
            '/' if self.language == Language::Script && self.starts_pattern()? => {
                pattern_length(rest).ok_or("a regular expression is not closed")?
            }
            _ if rest.starts_with("++") || rest.starts_with("--") => 2,
            _ if is_word_character(first) => {
                rest.find(|c| !is_word_character(c)).unwrap_or(rest.len())
            }
            _ => first.len_utf8(),
        };
        let text = &rest[..length];

        let closed = if continues_template { '`' } else { first };
        if matches!(first, ')' | ']' | '}') && self.open.pop() != Some(closed) {
            return Err("a closing bracket does not match");
        }
        let depth = self.open.len();
        match text {
            "(" => self.open.push(')'),
            "[" => self.open.push(']'),
            "{" => self.open.push('}'),
            _ if text.ends_with("${") => self.open.push('`'),
            _ => {}
        }

        self.line.text.push_str(text);
        self.line.tokens.push(Token { text, depth });
        self.previous = text;
        Ok(length)
    }

    /// Whether the `/` starts a regular expression. After a value only a parser could be sure, so the spacing has to agree.
    fn starts_pattern(&self) -> Result<bool, &'static str> {
        let previous = self.previous;
        let is_after_value = matches!(previous, "++" | "--")
            || previous.ends_with([')', ']', '}', '\'', '"', '`'])
            || (previous.ends_with(is_word_character)
                && !OPERATOR_WORDS.split(' ').any(|word| word == previous));
        let after = self.rest[1..].trim_start_matches('=');

        if is_after_value && !after.starts_with(char::is_whitespace) {
            return Err(
                "put spaces around this division, or parentheses around this regular expression",
            );
        }
        Ok(!is_after_value)
    }
}

/// The length of the literal at the start of `text`, up to and including one of `ends`.
fn literal_length(text: &str, ends: &[&str]) -> Option<usize> {
    unescaped(text).find_map(|(at, _)| {
        let end = ends.iter().find(|end| text[at..].starts_with(**end))?;
        Some(at + end.len())
    })
}

/// The length of the regular expression at the start of `text`, without its flags.
fn pattern_length(text: &str) -> Option<usize> {
    let mut is_in_class = false;
    for (at, character) in unescaped(text) {
        match character {
            '\n' => break,
            '[' | ']' => is_in_class = character == '[',
            '/' if !is_in_class => return Some(at + 1),
            _ => {}
        }
    }
    None
}

/// The characters after the first, with their offsets, except those that a backslash escapes.
fn unescaped(text: &str) -> impl Iterator<Item = (usize, char)> {
    let mut is_escaped = false;
    text.char_indices().skip(1).filter(move |(_, character)| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && *character == '\\';
        !was_escaped
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scanned(source: &str) -> Result<String, String> {
        let lines = lines(source, Language::Script)?;
        Ok(Vec::from_iter(lines.into_iter().map(|line| line.text)).join("|"))
    }

    #[test]
    fn comments_and_indentation_are_removed() {
        for (source, expected) in [
            ("  a(); // It's `\n\n  b();\r\n", "a();|b();"),
            ("a(); /* `\n// */ b();", "a();|b();"),
            ("typeof/**/a", "typeof a"),
            ("/*! MIT */\n/*/ a */", "/*! MIT */"),
            ("`${\n  // Why.\n  a\n}`", "`${|a|}`"),
        ] {
            assert_eq!(scanned(source).unwrap(), expected);
        }
    }

    #[test]
    fn literals_stay_as_they_are() {
        for source in [
            "`a\n\n  b \n// c\n/* d */\nimport './e.js';\n`",
            "`${{ a: `\n\n` }.a}\n\n\\`\\${\n\n\\\\`",
            "['`', \"'//\", '\\'', 'a\\\n  b', `\n\n`]",
            "[/[/`'(]\\/*/, `\n\n`]",
            "return /`/.test(`\n\n`);",
            "[a / 2, (b) / 2, c++ / 2, d /= 2, `/\n\n`]",
        ] {
            assert_eq!(scanned(source).unwrap(), source);
        }
    }

    #[test]
    fn a_compact_script_keeps_the_spaces_that_matter() {
        for (source, expected) in [
            (
                "const a = (b, c) => b ? [c] : {};",
                "const a=(b,c)=> b?[c]:{};\n",
            ),
            ("a - -b + +c / /d = e/", "a - -b + +c / /d = e/\n"),
            (
                "f('a, b', `c = ${ d } e`)\n  (g)",
                "f('a, b',`c = ${d} e`)\n(g)\n",
            ),
            (
                "/*! a = b */\na /*! c */ = b /*! d */",
                "/*! a = b */\na /*! c */=b /*! d */\n",
            ),
        ] {
            assert_eq!(compact(source).unwrap(), expected);
        }
    }

    #[test]
    fn unclear_code_is_refused() {
        for (source, problem) in [
            ("\nif (a) /`/.test(b);", "line 2: put spaces around"),
            ("a/2", "line 1: put spaces around"),
            ("`a", "line 1: a template literal is not"),
            ("'a", "line 1: a string is not"),
            ("a = /b\n/", "line 1: a regular expression is not"),
            ("/* a", "line 1: a comment is not"),
            ("`${a", "line 1: a bracket is not"),
            ("(a]", "line 1: a closing bracket"),
        ] {
            let error = scanned(source).unwrap_err();
            assert!(error.starts_with(problem), "{source}: {error}");
        }
    }
}
