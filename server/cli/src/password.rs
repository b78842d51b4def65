//! Reads a password from a prompt, standard input or a file. It is never an argument, because other users can see arguments.

use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};

use clap::Args;
use eider_admin::protocol::{Failure, FailureKind, Password};
use eider_base::text;

/// The longest password read, in bytes.
const PASSWORD_BYTES: u64 = 1_024;

/// Where a password comes from.
#[derive(Debug, Clone, Args)]
pub struct PasswordSource {
    /// Read the password from the first line of this file
    ///
    /// Without this option, the command prompts for the password, or reads it from standard input if that is not a terminal.
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
}

impl PasswordSource {
    /// Gets the password.
    ///
    /// # Errors
    /// If the password cannot be read, is empty or too long, or is repeated incorrectly at the prompt.
    pub fn read(&self, account: &str) -> Result<Password, Failure> {
        let text = match &self.password_file {
            Some(path) if path == Path::new("-") => first_line(std::io::stdin())?,
            Some(path) => {
                let file = std::fs::File::open(path).map_err(|e| {
                    let what = format!("cannot read the password file {}: {e}", path.display());
                    Failure::new(FailureKind::NotFound, what)
                })?;
                first_line(file)?
            }
            None if std::io::stdin().is_terminal() => prompt(account)?,
            None => first_line(std::io::stdin())?,
        };
        if text.is_empty() {
            return Err(Failure::new(FailureKind::Usage, "the password is empty"));
        }
        Ok(Password(text))
    }
}

fn prompt(account: &str) -> Result<String, Failure> {
    let ask = |text: String| {
        rpassword::prompt_password(text).map_err(|e| {
            Failure::new(
                FailureKind::Failed,
                format!("cannot read the password: {e}"),
            )
        })
    };
    let password = ask(format!("Password for {account}: "))?;
    let repeated = ask("Repeat the password: ".to_owned())?;
    if password != repeated {
        return Err(Failure::new(
            FailureKind::Usage,
            "the passwords do not match",
        ));
    }
    Ok(password)
}

fn first_line(from: impl Read) -> Result<String, Failure> {
    let failed = |e: String| {
        Failure::new(
            FailureKind::Failed,
            format!("cannot read the password: {e}"),
        )
    };
    let mut bytes = Vec::new();
    // The line can end with CR LF.
    let read = from.take(PASSWORD_BYTES + 2).read_to_end(&mut bytes);
    read.map_err(|e| failed(e.to_string()))?;
    let line = bytes
        .split(|byte| *byte == b'\n')
        .next()
        .unwrap_or_default();
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    if line.len() as u64 > PASSWORD_BYTES {
        let what = format!("the password is longer than {PASSWORD_BYTES} bytes");
        return Err(Failure::new(FailureKind::Usage, what));
    }
    text::decode(line.to_vec()).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_counts() {
        assert_eq!(first_line("pencil \r\nmore".as_bytes()).unwrap(), "pencil ");
        assert_eq!(first_line("pencil".as_bytes()).unwrap(), "pencil");
        assert_eq!(first_line("".as_bytes()).unwrap(), "");
        assert_eq!(
            first_line("\u{feff}pencil\r\n".as_bytes()).unwrap(),
            "pencil"
        );
        assert!(first_line(&[0xff, 0xfe][..]).is_err());
    }
}
