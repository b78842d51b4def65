//! Checks that every decoder's cost is linear in its input. It counts instructions, so the
//! machine's speed and load do not matter.

use std::path::Path;

use eider_tests::fuzz::cost::SHAPES;
use eider_tests::harness::{external, temporary_directory};

/// The allowed cost ratio for twice the input, excluding fixed costs. Sorting is a little over 2,
/// and quadratic growth is 4.
const GROWTH_MAX: f64 = 2.6;

/// A difference of fewer instructions is noise.
const SMALL: f64 = 60_000.0;

#[test]
fn twice_the_bytes_cost_twice() {
    let directory = temporary_directory().expect("a directory");
    let output = external("valgrind")
        .args(["--tool=callgrind", "--quiet"])
        .arg("--dump-after=*fuzz::cost::measured*")
        .arg(format!("--callgrind-out-file={}/out", directory.display()))
        .args([env!("CARGO_BIN_EXE_fuzz"), "--cost"])
        .output()
        .expect("valgrind, which tests/run installs");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    let mut failed = Vec::new();
    for (at, shape) in SHAPES.iter().enumerate() {
        // Dump 1 is an empty measurement. Each shape of input then has three dumps, for 1, 2 and 4 times its base size.
        let costs = [1, 2, 3].map(|of| instructions(&directory, 1 + at * 3 + of));
        // The cost can fall once an input exceeds a limit and is rejected early.
        let first = (costs[1] - costs[0]).max(costs[0]);
        let second = costs[2] - costs[1];
        let growth = second / first;
        println!("{growth:6.2} {:>12} {}", costs[2], shape.name);
        if second > SMALL && growth > GROWTH_MAX {
            failed.push(format!("{}: {costs:?}", shape.name));
        }
    }
    std::fs::remove_dir_all(&directory).expect("removed");
    assert!(failed.is_empty(), "more than linear: {failed:#?}");
}

/// The instructions between this callgrind dump and the previous one.
fn instructions(directory: &Path, number: usize) -> f64 {
    let path = directory.join(format!("out.{number}"));
    let text = std::fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let total = text.lines().find_map(|line| {
        line.strip_prefix("totals: ")
            .or(line.strip_prefix("summary: "))
    });
    total
        .and_then(|total| total.trim().parse().ok())
        .expect("a total")
}
