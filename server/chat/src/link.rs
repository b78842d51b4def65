//! Joins the modules of `web/chat` into a script and one that it loads on demand, and the style sheets into one, for `build.rs`.
//!
//! Over HTTP/1.1, every six separate files would cost a round trip. A real bundler would need Node.js in every build, so this one
//! works on lines, and accepts only the forms of `import` and `export` that `docs/internals/web-client.md` lists.

use flate2::Crc;

use crate::scan::{self, Language, Line, is_word_character};

/// Reads a source file by its path.
pub type Read<'a> = &'a dyn Fn(&str) -> Result<String, String>;

pub struct Scripts {
    pub main: String,
    /// The file name and the compact content of the script that `main` loads with `import()`.
    pub on_demand: Option<(String, String)>,
}

/// The scripts for `entry`. Each module that it imports becomes a function that returns its exports.
pub fn scripts(entry: &str, read: Read) -> Result<Scripts, String> {
    let mut linker = Linker {
        read,
        started: vec![entry.to_owned()],
        finished: Vec::new(),
        output: String::new(),
        on_demand: OnDemand::NotImported,
    };
    let Module { imports, code, .. } = linker.translate(entry)?;

    // The block hides the entry's names from the other modules, and allows top-level `await`.
    let main = format!(
        "{}{{\n{imports}{code}}}\n",
        std::mem::take(&mut linker.output)
    );
    match std::mem::replace(&mut linker.on_demand, OnDemand::BeingLinked) {
        OnDemand::Imported(path) => linker.add_on_demand(&main, &path),
        OnDemand::NotImported | OnDemand::BeingLinked => Ok(Scripts {
            main,
            on_demand: None,
        }),
    }
}

/// A checksum of a file's content.
pub fn version(content: &[u8]) -> String {
    let mut checksum = Crc::new();
    checksum.update(content);
    format!("{:08x}{:08x}", checksum.sum(), content.len())
}

/// The style sheet at `path`, with each `@import` replaced by its file.
pub fn styles(path: &str, read: Read) -> Result<String, String> {
    let source = read(path)?;
    let mut output = String::new();

    for line in lines(path, &source, Language::Styles)? {
        match words(&line)[..] {
            ["@", "import", file, ";"] => output += &styles(&resolve(path, file)?, read)?,
            ["@", "import", ..] => return Err(refusal(path, &line, UNSUPPORTED)),
            _ => output.extend([&line.text, "\n"]),
        }
    }
    Ok(output)
}

const UNSUPPORTED: &str = "docs/internals/web-client.md lists the supported forms";
const ONE_ON_DEMAND: &str = "only one module can be loaded on demand, and only by the first script";
/// The function that replaces an `import()`.
const LOAD: &str = "$load";

struct Linker<'a> {
    read: Read<'a>,
    started: Vec<String>,
    finished: Vec<Linked>,
    output: String,
    on_demand: OnDemand,
}

/// What is known of the module that is loaded with `import()`.
enum OnDemand {
    NotImported,
    Imported(String),
    BeingLinked,
}

#[derive(Clone)]
struct Linked {
    path: String,
    /// The variable that has its exports.
    variable: String,
    exports: Vec<String>,
}

#[derive(Default)]
struct Module {
    imports: String,
    code: String,
    /// Each exported name, with the expression for its value.
    exports: Vec<(String, String)>,
    /// The names whose values never change. Importers get a copy of a value, so only these can be exported.
    constants: Vec<String>,
}

impl Linker<'_> {
    /// Writes a module once, after those that it imports.
    fn include(&mut self, path: String) -> Result<Linked, String> {
        if let Some(linked) = self.finished.iter().find(|linked| linked.path == path) {
            return Ok(linked.clone());
        }
        if self.started.contains(&path) {
            return Err(format!("{path} is part of an import cycle"));
        }

        self.started.push(path.clone());
        let Module {
            imports,
            code,
            exports,
            ..
        } = self.translate(&path)?;
        let properties = property_list(exports.iter().map(|(name, value)| (&**name, &**value)));
        let variable = format!("$module{}", self.finished.len());
        self.output += &format!(
            "// {path}\nconst {variable} = (() => {{\n{imports}{code}return {properties};\n}})();\n"
        );

        let linked = Linked {
            path,
            variable,
            exports: exports.into_iter().map(|(name, _)| name).collect(),
        };
        self.finished.push(linked.clone());
        Ok(linked)
    }

    /// Links the module at `path` as a second script, which exports a function. Its arguments are the modules of the first, so
    /// that both share their state and classes. The checksum is in the file's name, because another version would not fit.
    fn add_on_demand(&mut self, main: &str, path: &str) -> Result<Scripts, String> {
        let shared = self.finished.iter().map(|linked| linked.variable.as_str());
        let shared = Vec::from_iter(shared).join(", ");
        let Linked { variable, .. } = self.include(path.to_owned())?;
        let script = format!(
            "let $exports;\nexport default ({shared}) => ($exports ??= (() => {{\n{}return {variable};\n}})());\n",
            self.output
        );
        let script = scan::compact(&script)?;

        let directory = path.rsplit('/').nth(1).unwrap_or("script");
        let name = format!("{directory}-{}.js", version(script.as_bytes()));
        Ok(Scripts {
            main: format!(
                "const {LOAD} = () => import('./{name}').then((script) => script.default({shared}));\n{main}"
            ),
            on_demand: Some((name, script)),
        })
    }

    fn translate(&mut self, path: &str) -> Result<Module, String> {
        let source = (self.read)(path)?;
        let is_entry = self.started[0] == path;
        let mut module = Module::default();

        for mut statement in statements(lines(path, &source, Language::Script)?) {
            self.translate_dynamic_imports(path, &mut statement)?;
            let words = words(&statement);
            let is_exported = words.first() == Some(&"export");
            let name = declared_name(path, &words[usize::from(is_exported)..]);
            if name.is_none() && (is_exported || words.first() == Some(&"import")) {
                self.translate_list(path, &statement, &mut module)?;
                continue;
            }

            check_code(&statement, is_entry).map_err(|why| refusal(path, &statement, why))?;
            module.constants.extend(name.map(str::to_owned));
            let mut code = statement.text.as_str();
            if is_exported && let Some(name) = name {
                module.exports.push((name.to_owned(), name.to_owned()));
                code = code.trim_start_matches("export").trim_start();
            }
            module.code.extend([code, "\n"]);
        }

        let is_constant = |value: &String| value.contains('.') || module.constants.contains(value);
        if let Some((_, name)) = module.exports.iter().find(|(_, value)| !is_constant(value)) {
            return Err(format!(
                "{path}: cannot export `{name}`: it needs its own `const`, `function` or `class`, because importers get a copy"
            ));
        }
        Ok(module)
    }

    /// Replaces each `import('PATH')`. Other forms keep their `import` token, and are refused later.
    fn translate_dynamic_imports(
        &mut self,
        path: &str,
        statement: &mut Line,
    ) -> Result<(), String> {
        let words = words(statement);
        for (at, call) in words.windows(4).enumerate() {
            let ["import", "(", file, ")"] = call else {
                continue;
            };
            let written = call.concat();
            if words[..at].ends_with(&["."])
                || !file.starts_with(['\'', '"'])
                || !statement.text.contains(&written)
            {
                continue;
            }

            let target = resolve(path, file)?;
            match &self.on_demand {
                OnDemand::NotImported => self.on_demand = OnDemand::Imported(target),
                OnDemand::Imported(known) if *known == target => {}
                _ => return Err(refusal(path, statement, ONE_ON_DEMAND)),
            }
            statement.text = statement.text.replacen(&written, &format!("{LOAD}()"), 1);
            statement.tokens[at].text = LOAD;
        }
        Ok(())
    }

    /// Translates an `import`, or an `export` with a list of names.
    fn translate_list(
        &mut self,
        path: &str,
        statement: &Line,
        module: &mut Module,
    ) -> Result<(), String> {
        let unsupported = || refusal(path, statement, UNSUPPORTED);
        match &words(statement)[..] {
            ["import", file, ";"] => drop(self.include(resolve(path, file)?)?),
            ["import", "*", "as", name, "from", file, ";"] => {
                let Linked { variable, .. } = self.include(resolve(path, file)?)?;
                module.imports += &format!("const {name} = {variable};\n");
                module.constants.push((*name).to_owned());
            }
            [keyword, "{", list @ .., "}", "from", file, ";"] => {
                let names = listed_names(list).ok_or_else(unsupported)?;
                let source = self.include(resolve(path, file)?)?;
                let variable = source.variable;

                for (name, alias) in &names {
                    if !source.exports.iter().any(|export| export == name) {
                        return Err(format!("{path}: {} does not export `{name}`", source.path));
                    }
                    let alias = (*alias).to_owned();
                    if *keyword == "export" {
                        module.exports.push((alias, format!("{variable}.{name}")));
                    } else {
                        module.constants.push(alias);
                    }
                }
                if *keyword == "import" {
                    module.imports += &format!("const {} = {variable};\n", property_list(names));
                }
            }
            ["export", "{", list @ .., "}", ";"] => {
                for (name, alias) in listed_names(list).ok_or_else(unsupported)? {
                    module.exports.push((alias.to_owned(), name.to_owned()));
                }
            }
            _ => return Err(unsupported()),
        }
        Ok(())
    }
}

fn lines<'a>(path: &str, source: &'a str, language: Language) -> Result<Vec<Line<'a>>, String> {
    scan::lines(source, language).map_err(|error| format!("{path}, {error}"))
}

/// Joins the lines of each top-level statement. It starts after a semicolon, or with a word in the first column.
fn statements(lines: Vec<Line>) -> Vec<Line> {
    let mut statements: Vec<Line> = Vec::new();
    for line in lines {
        let first = line.tokens.first();
        let starts_with_word = first
            .is_some_and(|token| token.depth == 0 && token.text.starts_with(is_word_character));
        match statements.last_mut() {
            Some(open) if !is_complete(open) && (line.is_indented || !starts_with_word) => {
                open.text.extend(["\n", &line.text]);
                open.tokens.extend(line.tokens);
            }
            _ => statements.push(line),
        }
    }
    statements
}

fn is_complete(statement: &Line) -> bool {
    let last = statement.tokens.last();
    last.is_none_or(|token| token.depth == 0 && token.text == ";")
}

/// Refuses code that would mean something else inside a function of the joined script.
fn check_code(statement: &Line, is_entry: bool) -> Result<(), &'static str> {
    let words = words(statement);
    let is_exported_constant = words.starts_with(&["export", "const"]);
    let mut may_await = is_entry;

    for (at, token) in statement.tokens.iter().enumerate() {
        let is_property = words[..at].ends_with(&["."]) && !words[..at].ends_with(&[".", "."]);
        match token.text {
            _ if is_property || words.get(at + 1) == Some(&":") => {}
            "import" | "export" if at > 0 => return Err(UNSUPPORTED),
            "async" => may_await = true,
            "await" if !may_await => {
                return Err("only the first module can have a top-level `await`");
            }
            "," if is_exported_constant && token.depth == 0 => {
                return Err("each exported constant needs its own `export const`");
            }
            _ => {}
        }
    }
    Ok(())
}

fn refusal(path: &str, statement: &Line, reason: &str) -> String {
    let start = statement.text.lines().next().unwrap_or_default();
    format!("{path}: cannot link `{start}`: {reason}")
}

fn words<'a>(line: &Line<'a>) -> Vec<&'a str> {
    line.tokens.iter().map(|token| token.text).collect()
}

/// The constant, function or class that a statement in the file at `path` declares.
fn declared_name<'a>(path: &str, words: &[&'a str]) -> Option<&'a str> {
    let name = match words {
        ["function", "*", name, ..] | ["async", "function", "*", name, ..] => name,
        ["const" | "class" | "function", name, ..] | ["async", "function", name, ..] => name,
        // esbuild writes constants and classes like this.
        ["var", name, ..] if path.contains("/vendor/") => name,
        _ => return None,
    };
    name.starts_with(is_word_character).then_some(name)
}

/// The items of a list such as `a, b as c`, each with its alias.
fn listed_names<'a>(list: &[&'a str]) -> Option<Vec<(&'a str, &'a str)>> {
    let items = list.split(|word| *word == ",");
    let names = items
        .filter(|item| !item.is_empty())
        .map(|item| match item {
            [name] => Some((*name, *name)),
            [name, "as", alias] => Some((*name, *alias)),
            _ => None,
        });
    names.collect()
}

/// An object literal or pattern such as `{ a, b: c }`.
fn property_list<'a>(properties: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let written = properties.into_iter().map(|(name, value)| {
        if name == value {
            name.to_owned()
        } else {
            format!("{name}: {value}")
        }
    });
    format!("{{ {} }}", Vec::from_iter(written).join(", "))
}

/// The file that a string literal in the file at `path` names.
fn resolve(path: &str, literal: &str) -> Result<String, String> {
    let invalid = || format!("{path}: cannot import {literal}: it is no relative path inside web/");
    let relative = literal.trim_matches(['\'', '"']);
    if !relative.starts_with('.') {
        return Err(invalid());
    }

    let mut segments: Vec<&str> = path.split('/').collect();
    segments.pop();
    for segment in relative.split('/') {
        if segment == ".." {
            segments.pop().ok_or_else(invalid)?;
        } else if segment != "." {
            segments.push(segment);
        }
    }
    Ok(segments.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str) -> Result<String, String> {
        let source = match path {
            "page/main.js" => {
                "import {\n  b as c, // It's a.\n} from '../index.js';\nimport * as all from '../a.js';\nawait c(all);"
            }
            "index.js" => "export { a as b } from './a.js';",
            "a.js" => {
                "/*! MIT */\n/**\n * Why.\n */\nexport function a(x) {\n  // Why.\n  /** @type {X} */ (x).y();\n}"
            }
            "page/vendor/a.js" => "var a = 1;\nexport {\n  a\n};",
            "page/later.js" => "import { a } from '../a.js';\nawait import('../extra/index.js');",
            "extra/index.js" => "import { a } from '../a.js';\nexport const b = a;",
            "main.css" => "@import './a.css';\nb {}",
            "a.css" => "/* Why. */\na { font: 1em/2 url(//a) }",
            "print.css" => "@import './a.css' print;",
            _ => return Err(format!("no {path}")),
        };
        Ok(source.to_owned())
    }

    /// Links `source` as a module that the entry imports.
    fn link(source: &str) -> Result<String, String> {
        let linked = scripts("entry.js", &|path| match path {
            "entry.js" => Ok("import './it.js';".to_owned()),
            "it.js" => Ok(source.to_owned()),
            _ => read(path),
        });
        linked.map(|linked| linked.main)
    }

    #[test]
    fn each_file_is_included_once_before_its_first_use() {
        let expected = "// a.js\nconst $module0 = (() => {\n/*! MIT */\nfunction a(x) {\n(x).y();\n}\nreturn { a };\n})();\n\
            // index.js\nconst $module1 = (() => {\nreturn { b: $module0.a };\n})();\n\
            {\nconst { b: c } = $module1;\nconst all = $module0;\nawait c(all);\n}\n";
        assert_eq!(scripts("page/main.js", &read).unwrap().main, expected);
        let expected = "a { font: 1em/2 url(//a) }\nb {}\n";
        assert_eq!(styles("main.css", &read).unwrap(), expected);
    }

    #[test]
    fn a_script_that_is_loaded_on_demand_shares_the_first_ones_modules() {
        let Scripts { main, on_demand } = scripts("page/later.js", &read).unwrap();
        let (name, script) = on_demand.unwrap();
        let expected = "let $exports;\nexport default($module0)=>($exports??=(()=>{\n\
            const $module1=(()=>{\nconst{a}=$module0;\nconst b=a;\nreturn{b};\n})();\nreturn $module1;\n})());\n";
        assert_eq!(script, expected);
        assert_eq!(name, format!("extra-{}.js", version(expected.as_bytes())));

        let load = format!(
            "const $load = () => import('./{name}').then((script) => script.default($module0));\n// a.js\n"
        );
        assert!(main.starts_with(&load), "{main}");
        assert!(
            main.ends_with("{\nconst { a } = $module0;\nawait $load();\n}\n"),
            "{main}"
        );
    }

    #[test]
    fn modules_that_would_behave_differently_are_refused() {
        for (source, reason) in [
            ("import './it.js';", "import cycle"),
            ("import { b } from './a.js';", "a.js does not export `b`"),
            ("export { b } from './a.js';", "a.js does not export `b`"),
            ("import { a } from 'a.js';", "no relative path"),
            ("import '../a.js';", "no relative path"),
            ("export const a = 1, b = 2;", "its own `export const`"),
            ("export const a = [\n],\nb = 2;", "its own `export const`"),
            ("let n;\nexport { n };", "cannot export `n`"),
            ("export { n as m };\nlet a, n;", "cannot export `n`"),
            ("var n;\nexport { n };", "cannot export `n`"),
            ("if (a) {\n  await a;\n}", "top-level `await`"),
            ("let n; export { n };", UNSUPPORTED),
            ("export let a = 1;", UNSUPPORTED),
            ("export const { a } = b;", UNSUPPORTED),
            ("export default 1;", UNSUPPORTED),
            ("export * from './a.js';", UNSUPPORTED),
            ("import a from './a.js';", UNSUPPORTED),
            ("import { a } from './a.js'; a();", UNSUPPORTED),
            ("a(import(b));", UNSUPPORTED),
            ("a(import(\n'./a.js'));", UNSUPPORTED),
            ("a(import('./a.js'), import('./index.js'));", ONE_ON_DEMAND),
            ("a(`${import.meta.url}`);", UNSUPPORTED),
            ("a(1/2);", "line 1: put spaces"),
        ] {
            let error = link(source).unwrap_err();
            let is_explained = error.starts_with("it.js") && error.contains(reason);
            assert!(is_explained, "{source}: {error}");
        }
        let error = styles("print.css", &read).unwrap_err();
        assert!(error.contains(UNSUPPORTED), "{error}");
    }

    #[test]
    fn similar_code_is_linked_unchanged() {
        for code in [
            "const a = `\n\n  b\n// c\nexport { d };\n`;",
            "const a = [1, `${2, 3}`, ','];",
            "const a = async () => await b.import({ export: 'import' });",
            "async function* a() {}",
        ] {
            for source in [format!("export {code}"), format!("{code}\nexport {{ a }};")] {
                let expected = format!("{{\n{code}\nreturn {{ a }};");
                assert!(link(&source).unwrap().contains(&expected), "{source}");
            }
        }
        link("import './a.js';\n[1].map(a);").unwrap();
        link("import { a } from './page/vendor/a.js';\nexport { a };").unwrap();
    }
}
