//! The arithmetic of `load`: medians of rounds, and the search for a capacity.

use eider_tests::load::report::Row;
use eider_tests::load::rounds::{summarise, two_digits};
use eider_tests::load::scenario::talk::capacity::Bounds;

#[test]
fn figures_have_two_digits() {
    let texts = [1571.0, 12.9, 9.96, 2.04, 0.0456, 0.0].map(two_digits);
    assert_eq!(texts, ["1600", "13", "10", "2.0", "0.046", "0"]);
}

#[test]
fn each_column_has_its_own_median_and_no_note_is_lost() {
    let round = |value: f64, p99: f64, note: &str| Row {
        p99_ms: Some(p99),
        ..Row::new("talk", "eider").value(value, "").note(note)
    };
    let rows = summarise(vec![
        round(30.0, 22.0, "late"),
        round(20.0, 166.0, ""),
        round(10.0, 31.0, ""),
    ]);

    assert_eq!((rows[0].value, rows[0].p99_ms), (Some(20.0), Some(31.0)));
    assert_eq!(
        rows[0].note,
        "3 rounds; p99 22 to 170; value 10 to 30; late"
    );
}

#[test]
fn only_a_varying_baseline_makes_its_scenario_unreliable() {
    let row =
        |scenario: &str, server: &str, value: f64| Row::new(scenario, server).value(value, "");
    let round = |varying: f64| {
        vec![
            row("noisy", "eider", 10.0),
            row("noisy", "bare relay", varying),
            row("steady", "eider", varying),
            row("steady", "bare relay", 10.0),
        ]
    };
    let rows = summarise([round(1925.0), round(4332.0)].concat());

    let marks: Vec<bool> = rows.iter().map(|row| row.is_unreliable).collect();
    assert_eq!(marks, [true, true, false, false]);
}

/// The result after a measurement at 100 per second, if the search's own attempts pass up to `limit`.
fn capacity(has_passed: bool, limit: u32) -> u32 {
    let mut bounds = Bounds::default();
    bounds.note(100, has_passed);
    while let Some(rate) = bounds.next_rate_towards(600) {
        bounds.note(rate, rate <= limit);
    }
    bounds.passed.unwrap_or_default()
}

#[test]
fn the_capacity_agrees_with_the_fixed_rate() {
    assert!((94..100).contains(&capacity(false, 124)));
    assert_eq!(capacity(true, 80), 100);
    assert!((1400..=1500).contains(&capacity(true, 1500)));
}
