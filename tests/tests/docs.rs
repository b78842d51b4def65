//! Checks the Markdown pages: links resolve, configuration examples are valid, and `eider` commands parse.

mod code_names;

use std::collections::BTreeSet;
use std::fs;
use std::str::Chars;

use anyhow::{Context, Result, ensure};
use clap::Parser as _;
use eider_cli::Cli;
use eider_tests::harness::{self, WEBHOOK_SECRET, isolated, repository, temporary_directory};

/// The language given to an indented code block, which cannot name one.
const INDENTED: &str = "indented";

/// Stands for a secret that the reader must create. Eider refuses it.
const PLACEHOLDER: &str = "\"replace-with-the-secret\"";

/// A line of a page, with its number counted from 1.
type Line = (usize, String);

/// A fenced or indented code block.
struct Block {
    language: String,
    /// The number of the opening fence, or of the first indented line.
    start: usize,
    lines: Vec<Line>,
}

/// A Markdown file, split into code blocks and everything else.
struct Page {
    /// Relative to the repository.
    name: String,
    prose: Vec<Line>,
    blocks: Vec<Block>,
}

impl Page {
    fn read(name: &str) -> Result<Page> {
        let text = fs::read_to_string(repository().join(name));
        let text = text.with_context(|| format!("cannot read {name}"))?;
        Ok(Page::parse(name, &text))
    }

    fn parse(name: &str, text: &str) -> Page {
        let mut prose: Vec<Line> = Vec::new();
        let mut blocks: Vec<Block> = Vec::new();
        let mut lines = (1_usize..).zip(text.lines().map(str::to_owned)).peekable();
        let mut after_blank = true;
        while let Some((start, line)) = lines.next() {
            let is_blank = line.trim().is_empty();
            if let Some(language) = line.trim().strip_prefix("```") {
                // This also consumes the closing fence.
                let body = lines.by_ref().take_while(|next| next.1.trim() != "```");
                blocks.push(Block {
                    language: language.trim().to_owned(),
                    start,
                    lines: body.collect(),
                });
            } else if after_blank && !is_blank && line.starts_with("    ") {
                let mut body = vec![(start, line)];
                while let Some(next) = lines.next_if(|next| next.1.starts_with("    ")) {
                    body.push(next);
                }
                blocks.push(Block {
                    language: INDENTED.to_owned(),
                    start,
                    lines: body,
                });
            } else {
                prose.push((start, line));
            }
            after_blank = is_blank;
        }
        Page {
            name: name.to_owned(),
            prose,
            blocks,
        }
    }

    /// The anchors that GitHub derives from the headings.
    fn anchors(&self) -> BTreeSet<String> {
        let mut anchors = BTreeSet::new();
        for (_, line) in &self.prose {
            let title = line.trim_start_matches('#');
            if !line.starts_with('#') || !title.starts_with(' ') {
                continue;
            }
            let mut plain = title.trim().to_lowercase().replace(' ', "-");
            plain.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
            let mut anchor = plain.clone();
            let mut repeats = 0;
            while !anchors.insert(anchor) {
                repeats += 1;
                anchor = format!("{plain}-{repeats}");
            }
        }
        anchors
    }
}

/// The tracked files that match git's path patterns, in which `*` also matches `/`.
fn tracked_files(patterns: &[&str]) -> Result<Vec<String>> {
    let output = std::process::Command::new("git")
        .current_dir(repository())
        .args(["ls-files", "-z", "--"])
        .args(patterns)
        .output()
        .context("cannot run git")?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "git ls-files failed: {errors}");
    let names = String::from_utf8_lossy(&output.stdout);
    Ok(names.split_terminator('\0').map(str::to_owned).collect())
}

fn pages(patterns: &[&str]) -> Result<Vec<Page>> {
    let names = tracked_files(patterns)?;
    names.iter().map(|name| Page::read(name)).collect()
}

/// The pages whose examples are checked.
fn manual() -> Result<Vec<Page>> {
    pages(&["README.md", "docs/*.md"])
}

/// Fails with all faults at once, and also if nothing was checked.
fn report(what: &str, checked: usize, faults: &[String]) {
    assert!(checked > 0, "found no {what} to check");
    assert!(
        faults.is_empty(),
        "{} of {checked} {what} are wrong:\n{}",
        faults.len(),
        faults.join("\n")
    );
}

/// The targets of the relative links and images in a line, outside code spans.
fn relative_links(line: &str) -> Vec<String> {
    let text: String = line.split('`').step_by(2).collect();
    let mut targets: Vec<&str> = Vec::new();
    for (open, close) in [("](", ')'), ("src=\"", '"'), ("href=\"", '"')] {
        for rest in text.split(open).skip(1) {
            targets.extend(rest.split(close).next());
        }
    }
    // The definition of a reference link: `[label]: target`.
    if text.starts_with('[') && !text.starts_with("[^") {
        let rest = text.split_once(']').map_or("", |(_, rest)| rest);
        targets.extend(rest.strip_prefix(": "));
    }
    targets
        .into_iter()
        .filter_map(|target| target.split_whitespace().next())
        .filter(|target| !target.contains(':'))
        .map(str::to_owned)
        .collect()
}

fn check_link(page: &Page, target: &str) -> Result<()> {
    let (path, anchor) = target.split_once('#').unwrap_or((target, ""));
    if path.is_empty() {
        ensure!(page.anchors().contains(anchor), "no such heading");
        return Ok(());
    }
    ensure!(!path.starts_with('/'), "the path must be relative");
    let name = match page.name.rsplit_once('/') {
        Some((directory, _)) => format!("{directory}/{path}"),
        None => path.to_owned(),
    };
    ensure!(repository().join(&name).exists(), "no such file");
    if !anchor.is_empty() && name.ends_with(".md") {
        let anchors = Page::read(&name)?.anchors();
        ensure!(anchors.contains(anchor), "no such heading");
    }
    Ok(())
}

#[test]
fn links_resolve() -> Result<()> {
    let (mut checked, mut faults) = (0, Vec::new());
    for page in pages(&["*.md"])? {
        for (number, line) in &page.prose {
            for target in relative_links(line) {
                checked += 1;
                if let Err(error) = check_link(&page, &target) {
                    faults.push(format!("{}:{number}: {target}: {error:#}", page.name));
                }
            }
        }
    }
    report("links", checked, &faults);
    Ok(())
}

/// Runs `eider config check` on `text` as a whole file, in an otherwise empty directory.
fn check_configuration(text: &str) -> Result<()> {
    let program = std::path::absolute(harness::eider()?)?;
    let directory = temporary_directory()?;
    fs::write(directory.join("example.toml"), text)?;
    let output = isolated(program)
        .current_dir(&directory)
        .args(["--config", "example.toml", "config", "check"])
        .output();
    fs::remove_dir_all(&directory)?;
    let output = output?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}", errors.trim());
    Ok(())
}

#[test]
fn configuration_examples_are_valid() -> Result<()> {
    let (mut checked, mut faults) = (0, Vec::new());
    for page in manual()? {
        for block in page.blocks.iter().filter(|block| block.language == "toml") {
            checked += 1;
            let lines: Vec<&str> = block.lines.iter().map(|line| line.1.as_str()).collect();
            let pasted = lines.join("\n");
            let completed = pasted.replace(PLACEHOLDER, &format!("{WEBHOOK_SECRET:?}"));
            if let Err(error) = check_configuration(&completed) {
                faults.push(format!("{}:{}: {error:#}", page.name, block.start));
            }
            if pasted != completed && check_configuration(&pasted).is_ok() {
                faults.push(format!(
                    "{}:{}: the placeholder works",
                    page.name, block.start
                ));
            }
        }
    }
    report("TOML examples", checked, &faults);
    Ok(())
}

/// The lines of a shell block, with continuation lines joined to their first.
fn joined_lines(block: &Block) -> Vec<Line> {
    let mut joined: Vec<Line> = Vec::new();
    let mut continues = false;
    for (number, line) in &block.lines {
        if !continues {
            joined.push((*number, String::new()));
        }
        continues = line.ends_with('\\');
        if let Some((_, text)) = joined.last_mut() {
            text.push_str(line.trim_end_matches('\\'));
        }
    }
    joined
}

/// Splits a line of shell into commands, each a list of words. It knows quotes, comments, pipes, lists and `$(…)`.
/// Nothing is expanded: a command substitution becomes a command of its own and leaves `$` in its word.
fn split_commands(chars: &mut Chars<'_>, commands: &mut Vec<Vec<String>>) {
    let mut words: Vec<String> = Vec::new();
    let mut word = String::new();
    let mut quote: Option<char> = None;
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), _) if c == open => quote = None,
            (Some('\''), _) => word.push(c),
            (_, '\\') => word.extend(chars.next()),
            (_, '(') if quote.is_none() || word.ends_with('$') => split_commands(chars, commands),
            (Some(_), _) => word.push(c),
            (None, '\'' | '"') => quote = Some(c),
            (None, '#') if word.is_empty() => break,
            (None, ')') => break,
            (None, ' ' | '\t') => words.push(std::mem::take(&mut word)),
            (None, '|' | '&' | ';') => {
                words.push(std::mem::take(&mut word));
                commands.push(std::mem::take(&mut words));
            }
            (None, _) => word.push(c),
        }
    }
    words.push(word);
    commands.push(words);
}

fn is_redirection(word: &str) -> bool {
    let operator = word.trim_start_matches(|c: char| c.is_ascii_digit());
    operator.starts_with(['<', '>'])
}

/// The command from `eider` on, if these words run it: directly, by its path, with `sudo`, or in a container.
fn eider_command(words: &[&str]) -> Option<Vec<String>> {
    match words {
        [assignment, rest @ ..] if assignment.contains('=') => eider_command(rest),
        [program, ..] if *program == "eider" || program.ends_with("/eider") => {
            Some(words.iter().copied().map(str::to_owned).collect())
        }
        ["sudo", "-u", _, rest @ ..] => eider_command(rest),
        ["sudo" | "env", rest @ ..] => eider_command(rest),
        ["podman" | "docker", "exec", rest @ ..] | ["docker", "compose", "exec", rest @ ..] => {
            let container = rest.iter().position(|word| !word.starts_with('-'))?;
            eider_command(&rest[container + 1..])
        }
        ["kubectl", rest @ ..] => {
            let separator = rest.iter().position(|word| *word == "--")?;
            eider_command(&rest[separator + 1..])
        }
        _ => None,
    }
}

fn eider_commands(line: &str) -> Vec<Vec<String>> {
    let mut commands = Vec::new();
    split_commands(&mut line.chars(), &mut commands);
    let mut found = Vec::new();
    for command in &commands {
        let words: Vec<&str> = command
            .iter()
            .map(String::as_str)
            .filter(|word| !word.is_empty())
            .take_while(|word| !is_redirection(word))
            .collect();
        found.extend(eider_command(&words));
    }
    found
}

/// Why the command does not parse, if it does not. Nothing is executed.
fn parse_error(words: &[String]) -> Option<String> {
    let error = Cli::try_parse_from(words).err()?;
    // clap reports `--help` and `--version` as errors, but for standard output.
    error.use_stderr().then(|| error.to_string())
}

#[test]
fn command_examples_parse() -> Result<()> {
    let (mut checked, mut faults) = (0, Vec::new());
    for page in manual()? {
        let is_shell = |block: &&Block| block.language == "sh" || block.language == INDENTED;
        for (number, line) in page.blocks.iter().filter(is_shell).flat_map(joined_lines) {
            for words in eider_commands(&line) {
                checked += 1;
                if let Some(error) = parse_error(&words) {
                    let command = words.join(" ");
                    faults.push(format!("{}:{number}: {command}: {error}", page.name));
                }
            }
        }
    }
    report("commands", checked, &faults);
    Ok(())
}

#[test]
fn broken_links_are_found() {
    let text = "# A `title`\n\n```sh\n# A comment\n```\n\n    code\n\n## A title\n";
    let page = Page::parse("docs/page.md", text);
    assert_eq!(page.blocks.len(), 2);
    assert_eq!(page.blocks[1].start, 7);
    for target in ["#a-title", "#a-title-1", "../Cargo.toml"] {
        assert!(check_link(&page, target).is_ok(), "{target}");
    }
    for target in ["#a-comment", "Cargo.toml", "../README.md#no-such-heading"] {
        assert!(check_link(&page, target).is_err(), "{target}");
    }
    let line = "[`a`](a.md#b), `[c](c.md)`, [d](https://example.org), <img src=\"e.png\">";
    assert_eq!(relative_links(line), ["a.md#b", "e.png"]);
    assert_eq!(relative_links("[label]: f.md"), ["f.md"]);
}

#[test]
fn invalid_configurations_are_found() {
    assert!(check_configuration("worker_threads = 1").is_ok());
    assert!(check_configuration("no_such_option = 1").is_err());
}

#[test]
fn wrong_commands_are_found() {
    for (line, is_valid) in [
        ("eider --help", true),
        ("eider config example > eider.toml  # a comment", true),
        ("eider backup \"my file-$(date +%F)\" && ls -l", true),
        ("sudo -u eider eider --config eider.toml user list", true),
        ("podman exec --tty eider eider status", true),
        ("kubectl exec eider-0 -- eider status 2>&1", true),
        ("eider restore", false),
        ("eider user", false),
        ("A=b target/release/eider log loud", false),
        ("echo \"$(eider cluster secret --no-such-flag)\"", false),
    ] {
        let commands = eider_commands(line);
        assert_eq!(commands.len(), 1, "{line}");
        assert_eq!(parse_error(&commands[0]).is_none(), is_valid, "{line}");
    }
    assert!(eider_commands("sudo -u eider cp target/release/eider /usr/bin").is_empty());
}
