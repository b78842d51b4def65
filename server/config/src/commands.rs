//! The `[[commands]]` sections: the operator's own administrative operations, each of which runs a program.

use std::collections::BTreeSet;

use crate::Config;
use crate::hooks::name_fault;
use crate::schema::section;
use crate::validate::Findings;

section! {
    /// One custom command.
    pub struct CustomCommand {
        /// A unique name of lowercase letters, digits and hyphens.
        pub name: String = String::new(),
        /// What it does, in a few words. Lists and forms show it.
        pub description: String = String::new(),
        /// The program and its fixed arguments. No shell is used. Its standard output is the result.
        pub command: Vec<String> = Vec::new(),
        /// The hosts whose administrators may run it, also from an XMPP client. The program gets the host in the environment
        /// variable `COMMAND_HOST`. Administrators of the whole server may always run it.
        pub hosts: Vec<String> = Vec::new(),
        /// After this time, the program is killed.
        #[option(range(1..=3_600))]
        pub timeout_seconds: u32 = 30,
        /// The values that the caller can give.
        pub arguments: Vec<CommandArgument> = Vec::new(),
    }
}

section! {
    /// One argument of a custom command.
    pub struct CommandArgument {
        /// A name of lowercase letters, digits and underscores. For `user_name`, the program gets the value in the environment
        /// variable `ARG_USER_NAME`.
        pub name: String = String::new(),
        /// What to enter. Forms show it.
        pub description: String = String::new(),
        /// Whether the command is refused without it.
        pub required: bool = true,
    }
}

pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let mut names = BTreeSet::new();
    for (at, command) in config.commands.iter().enumerate() {
        let key = |name: &str| format!("commands.{at}.{name}");
        if let Some(what) = name_fault(&command.name) {
            found.add(&key("name"), &command.name, what);
        } else if !names.insert(&command.name) {
            found.add(
                &key("name"),
                &command.name,
                "is the name of another command",
            );
        }
        if command.command.is_empty() {
            let what = "is missing: name a program, for example [\"/usr/local/bin/report\"]";
            found.add(&key("command"), &command.command, what);
        }
        found.known_hosts(&key("hosts"), &command.hosts, config);
        let mut arguments = BTreeSet::new();
        for (at, CommandArgument { name, .. }) in command.arguments.iter().enumerate() {
            let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
            if name.is_empty() || !name.chars().all(is_allowed) || !arguments.insert(name) {
                let what = "must be a unique name of lowercase letters, digits and underscores";
                found.add(&key(&format!("arguments.{at}.name")), name, what);
            }
        }
    }
}
