//! The command line of the script runner: its own options, and those that `cargo test` and cargo-nextest pass to every
//! test binary.

use anyhow::{Context, Result, bail};

/// One run over the scripts. Test runners see each pass as one test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    Tcp,
    WebSocket,
    Bosh,
    Cluster,
}

impl Pass {
    const ALL: [Self; 4] = [Self::Tcp, Self::WebSocket, Self::Bosh, Self::Cluster];

    /// Its name as a test.
    pub fn name(self) -> &'static str {
        match self {
            Self::Tcp => "tcp",
            Self::WebSocket => "websocket",
            Self::Bosh => "bosh",
            Self::Cluster => "cluster",
        }
    }

    fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|pass| pass.name() == name)
    }
}

/// libtest's flags that have no effect here.
const IGNORED_FLAGS: [&str; 6] = [
    "--nocapture",
    "--no-capture",
    "--show-output",
    "--include-ignored",
    "--quiet",
    "-q",
];
/// libtest's options with a value that have no effect here.
const IGNORED_OPTIONS: [&str; 4] = ["--format", "--color", "--test-threads", "-Z"];

/// What the command line selects.
#[derive(Debug, Default)]
pub struct Options {
    pub passes: Vec<Pass>,
    /// Parts of script names. Empty selects all scripts.
    pub filters: Vec<String>,
    /// Print the passes instead of running them.
    pub list: bool,
    /// Run scripts with their own configuration in every pass, not only by TCP.
    pub long: bool,
    pub against_prosody: bool,
    /// Only ignored tests were requested, and there are none.
    pub only_ignored: bool,
    skipped: Vec<String>,
    exact: bool,
    names_passes: bool,
}

impl Options {
    /// Parses the arguments that follow the binary's name.
    pub fn parse(arguments: impl IntoIterator<Item = String>) -> Result<Self> {
        let (mut options, mut named) = (Self::default(), Vec::new());
        let mut arguments = arguments.into_iter();
        while let Some(argument) = arguments.next() {
            let (option, attached) = match argument.split_once('=') {
                Some((option, value)) if option.starts_with("--") => (option, Some(value)),
                _ => (argument.as_str(), None),
            };
            let mut value = || {
                let value = attached.map(str::to_owned).or_else(|| arguments.next());
                value.with_context(|| format!("{option} needs a value"))
            };
            match option {
                "--against-prosody" => options.against_prosody = true,
                "--members" => {
                    named.push(Pass::Cluster);
                    options.long = true;
                }
                "--browsers" => {
                    named.extend([Pass::WebSocket, Pass::Bosh]);
                    options.long = true;
                }
                "--list" => options.list = true,
                "--exact" => options.exact = true,
                "--ignored" => options.only_ignored = true,
                "--skip" => options.skipped.push(value()?),
                _ if IGNORED_FLAGS.contains(&option) => {}
                _ if IGNORED_OPTIONS.contains(&option) => drop(value()?),
                _ if option.starts_with('-') => {
                    bail!("unknown option {option}; tests/scripts/README.md lists the options")
                }
                word => match Pass::named(word) {
                    Some(pass) => named.push(pass),
                    None => options.filters.push(word.to_owned()),
                },
            }
        }
        let is_selected = |pass: &Pass| {
            (named.is_empty() || named.contains(pass))
                && (!options.against_prosody || *pass == Pass::Tcp)
                && !options.skipped.iter().any(|name| name == pass.name())
        };
        options.passes = Pass::ALL.into_iter().filter(is_selected).collect();
        options.names_passes = !named.is_empty();
        Ok(options)
    }

    /// Whether the passes other than TCP run only a sample. Passes and scripts that are named run in full.
    pub fn samples(&self) -> bool {
        !self.long && !self.names_passes && self.filters.is_empty()
    }

    /// Whether a filter from the command line matches a script's name.
    pub fn matches(&self, filter: &str, script: &str) -> bool {
        match self.exact {
            true => script == filter,
            false => script.contains(filter),
        }
    }

    /// Whether the script with this name is to run.
    pub fn selects(&self, script: &str) -> bool {
        let any = |filters: &[String]| filters.iter().any(|one| self.matches(one, script));
        (self.filters.is_empty() || any(&self.filters)) && !any(&self.skipped)
    }
}

/// Whether Cargo passes the same filter to other test binaries, as in `cargo test --workspace FILTER`. The filter may
/// then be meant for one of those. The arguments of this binary do not show the difference; Cargo's own do.
pub fn filter_is_shared() -> bool {
    let parent = format!("/proc/{}/cmdline", std::os::unix::process::parent_id());
    runs_other_tests(&std::fs::read_to_string(parent).unwrap_or_default())
}

/// Whether this command line, with NUL between its words, is a `cargo` that does not select only the scripts.
pub fn runs_other_tests(command_line: &str) -> bool {
    let mut words = command_line.split(['\0', '=']);
    let is_cargo = words.next().and_then(|path| path.rsplit('/').next()) == Some("cargo");
    let words: Vec<&str> = words.take_while(|word| *word != "--").collect();
    is_cargo && !words.windows(2).any(|pair| pair == ["--test", "scripts"])
}
