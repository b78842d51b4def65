//! Joins the modules of `web/chat` into one script, and its style sheets into one, for `build.rs`.
//!
//! Over HTTP/1.1, every six separate files would cost a round trip. A real bundler would need Node.js in every build, so this one
//! works on lines, and accepts only the forms of `import` and `export` that `docs/internals/web-client.md` lists.

/// Reads a source file by its path.
pub type Read = fn(&str) -> Result<String, String>;

const DECLARATIONS: [&str; 4] = ["const ", "class ", "function", "async function"];

/// The script for `entry`. Each module that it imports becomes a function that returns its exports.
pub fn script(entry: &str, read: Read) -> Result<String, String> {
    let mut linker = Linker {
        read,
        started: vec![entry.to_owned()],
        finished: Vec::new(),
        output: String::new(),
    };
    let Module { imports, code, .. } = linker.translate(entry)?;

    // The block hides the entry's names from the other modules, and allows top-level `await`.
    Ok(format!("{}{{\n{imports}{code}}}\n", linker.output))
}

/// The style sheet at `path`, with each `@import` replaced by its file.
pub fn styles(path: &str, read: Read) -> Result<String, String> {
    let mut output = String::new();
    for line in code_lines(&read(path)?) {
        if line.starts_with("@import") {
            let imported = named_file(path, line).ok_or_else(|| unsupported(path, line))?;
            output.push_str(&styles(&imported, read)?);
        } else {
            output.extend([line.trim_start(), "\n"]);
        }
    }
    Ok(output)
}

struct Linker {
    read: Read,
    started: Vec<String>,
    finished: Vec<String>,
    output: String,
}

#[derive(Default)]
struct Module {
    imports: String,
    code: String,
    /// The properties of an object literal.
    exports: Vec<String>,
}

impl Linker {
    /// Writes a module once, after those that it imports. Returns the variable that has its exports.
    fn include(&mut self, path: String) -> Result<String, String> {
        if let Some(number) = self.finished.iter().position(|other| *other == path) {
            return Ok(format!("$module{number}"));
        }
        if self.started.contains(&path) {
            return Err(format!("{path} is part of an import cycle"));
        }

        self.started.push(path.clone());
        let Module {
            imports,
            code,
            exports,
        } = self.translate(&path)?;
        let exports = exports.join(", ");
        let variable = format!("$module{}", self.finished.len());
        self.output += &format!(
            "// {path}\nconst {variable} = (() => {{\n{imports}{code}return {{ {exports} }};\n}})();\n"
        );
        self.finished.push(path);
        Ok(variable)
    }

    fn translate(&mut self, path: &str) -> Result<Module, String> {
        let source = (self.read)(path)?;
        let mut lines = code_lines(&source).into_iter();
        let mut module = Module::default();

        while let Some(line) = lines.next() {
            if let Some(declaration) = line.strip_prefix("export ")
                && let Some(name) = declared_name(declaration)
            {
                module.exports.push(name.to_owned());
                module.code.extend([declaration, "\n"]);
            } else if matches!(first_word(line), "import" | "export") {
                let mut statement = line.to_owned();
                while !statement.contains(';') {
                    statement.push_str(lines.next().ok_or_else(|| unsupported(path, line))?);
                }
                self.translate_statement(path, &statement, &mut module)?;
            } else {
                module.code.extend([line.trim_start(), "\n"]);
            }
        }
        Ok(module)
    }

    /// Translates an `import`, or an `export` with a list of names.
    fn translate_statement(
        &mut self,
        path: &str,
        statement: &str,
        module: &mut Module,
    ) -> Result<(), String> {
        let keyword = first_word(statement);
        let clause = statement[keyword.len()..].trim_start();
        let list = clause
            .strip_prefix('{')
            .and_then(|rest| rest.split('}').next());
        let source = named_file(path, clause)
            .map(|file| self.include(file))
            .transpose()?;

        match (keyword, list, source) {
            ("import", Some(list), Some(source)) => {
                let pattern = list.replace(" as ", ": ");
                module.imports += &format!("const {{{pattern}}} = {source};\n");
            }
            ("import", None, Some(_)) if clause.starts_with(['\'', '"']) => {}
            ("import", None, Some(source)) => {
                let name = clause.strip_prefix("* as ").map(first_word);
                let name = name.ok_or_else(|| unsupported(path, statement))?;
                module.imports += &format!("const {name} = {source};\n");
            }
            ("export", Some(list), source) => {
                let prefix = source.map_or_else(String::new, |source| source + ".");
                for item in list
                    .split(',')
                    .map(str::trim)
                    .filter(|item| !item.is_empty())
                {
                    let (local, public) = item.split_once(" as ").unwrap_or((item, item));
                    module.exports.push(format!("{public}: {prefix}{local}"));
                }
            }
            _ => return Err(unsupported(path, statement)),
        }
        Ok(())
    }
}

fn unsupported(path: &str, statement: &str) -> String {
    format!("{path}: cannot link `{statement}`")
}

fn first_word(text: &str) -> &str {
    let is_boundary = |c: char| !c.is_alphanumeric() && c != '_' && c != '$';
    text.split(is_boundary).next().unwrap_or_default()
}

fn declared_name(declaration: &str) -> Option<&str> {
    let rest = DECLARATIONS
        .into_iter()
        .find_map(|keyword| declaration.strip_prefix(keyword))?;
    let name = first_word(rest.trim_start_matches([' ', '*']));
    (!name.is_empty()).then_some(name)
}

/// The file that a statement in the file at `path` names in quotes.
fn named_file(path: &str, statement: &str) -> Option<String> {
    let relative = statement.split(['\'', '"']).nth(1)?;
    let mut segments: Vec<&str> = path.split('/').collect();
    segments.pop();

    for segment in relative.split('/') {
        if segment == ".." {
            segments.pop()?;
        } else if segment != "." {
            segments.push(segment);
        }
    }
    Some(segments.join("/"))
}

/// The lines that have code, without the comments that start a line. Licence comments, which start with `/*!`, are kept.
fn code_lines(source: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    let mut is_in_comment = false;

    for mut line in source.lines() {
        let text = line.trim_start();
        is_in_comment |= text.starts_with("/*") && !text.starts_with("/*!");
        if is_in_comment {
            let Some((_, rest)) = line.split_once("*/") else {
                continue;
            };
            is_in_comment = false;
            line = rest.trim_start();
        }

        if !line.is_empty() && !line.trim_start().starts_with("//") {
            lines.push(line);
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str) -> Result<String, String> {
        let source = match path {
            "page/main.js" => {
                "import {\n  b as c,\n} from '../index.js';\nimport * as all from '../a.js';\nc(all);"
            }
            "index.js" => "export { a as b } from './a.js';",
            "a.js" => {
                "/*! MIT */\n/**\n * Why.\n */\nexport function a(x) {\n  // Why.\n  /** @type {X} */ (x).y();\n}"
            }
            "cycle.js" => "import './cycle.js';",
            "default.js" => "import a from './a.js';",
            "mutable.js" => "export let a = 1;",
            "main.css" => "@import './a.css';\nb {}",
            "a.css" => "/* Why. */\na {}",
            _ => return Err(format!("no {path}")),
        };
        Ok(source.to_owned())
    }

    #[test]
    fn each_file_is_included_once_before_its_first_use() {
        let expected = "// a.js\nconst $module0 = (() => {\n/*! MIT */\nfunction a(x) {\n(x).y();\n}\nreturn { a };\n})();\n\
            // index.js\nconst $module1 = (() => {\nreturn { b: $module0.a };\n})();\n\
            {\nconst {  b: c,} = $module1;\nconst all = $module0;\nc(all);\n}\n";
        assert_eq!(script("page/main.js", read).unwrap(), expected);
        assert_eq!(styles("main.css", read).unwrap(), "a {}\nb {}\n");
    }

    #[test]
    fn modules_that_would_behave_differently_are_refused() {
        for path in ["cycle.js", "default.js", "mutable.js"] {
            assert!(script(path, read).unwrap_err().starts_with(path));
        }
    }
}
