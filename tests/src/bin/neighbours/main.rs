//! `neighbours`: what it would save and cost to give people who talk the same home, by simulation.

mod accounts;
mod balance;
mod graph;
mod random;
mod report;
mod slots;
#[cfg(test)]
mod tests;

use std::io::{ErrorKind, Write};
use std::ops::RangeInclusive;
use std::process::ExitCode;
use std::str::FromStr;

const HELP: &str = "\
Shows on a made-up graph with communities how much traffic between 3, 9 and 30 members is saved
when people who talk have the same home, and what it costs to find that out. It starts no server.

Usage: neighbours [OPTIONS]

Options:
      --accounts <N>   From 10000 to 10000000; time and memory grow with it [default: 200000]
      --mixing <LIST>  Shares of ties that ignore communities, from 0 to 1 [default: 0.1,0.4,1]
      --seed <N>       The same seed gives the same table [default: 1]
  -h, --help           Print help
";

#[derive(Debug, PartialEq)]
struct Options {
    accounts: usize,
    mixings: Vec<f64>,
    seed: u64,
}

/// `None` where help is asked for.
fn parse(mut words: impl Iterator<Item = String>) -> Result<Option<Options>, String> {
    let mut options = Options {
        accounts: 200_000,
        mixings: vec![0.1, 0.4, 1.0],
        seed: 1,
    };
    while let Some(word) = words.next() {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name, value.to_owned()),
            None => (word.as_str(), words.next().unwrap_or_default()),
        };
        match name {
            "-h" | "--help" => return Ok(None),
            "--accounts" => options.accounts = number(name, &value, 10_000..=10_000_000)?,
            "--seed" => options.seed = number(name, &value, 0..=u64::MAX)?,
            "--mixing" => {
                let each = value.split(',').map(|part| number(name, part, 0.0..=1.0));
                options.mixings = each.collect::<Result<_, _>>()?;
            }
            _ => return Err(format!("unknown option {name:?}")),
        }
    }
    Ok(Some(options))
}

fn number<T>(name: &str, text: &str, range: RangeInclusive<T>) -> Result<T, String>
where
    T: FromStr + PartialOrd + std::fmt::Display,
{
    let (least, most) = (range.start(), range.end());
    let value = text.parse().ok().filter(|value| range.contains(value));
    value.ok_or_else(|| format!("{name} takes a number from {least} to {most}, not {text:?}"))
}

fn main() -> ExitCode {
    let words = std::env::args_os().skip(1);
    let mut out = std::io::stdout().lock();
    let written = match parse(words.map(|word| word.to_string_lossy().into_owned())) {
        Ok(Some(options)) => report::write(&options, &mut out),
        Ok(None) => out.write_all(HELP.as_bytes()),
        Err(why) => {
            eprintln!("neighbours: {why}; see --help");
            return ExitCode::from(2);
        }
    };
    match written {
        // A reader such as `head` may leave early.
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            eprintln!("neighbours: cannot write the table: {error}");
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}
