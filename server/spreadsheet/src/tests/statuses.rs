//! Status columns with values that mean a leaver, and with unknown ones.

use super::*;

fn refusal(text: &str) -> Error {
    read(text, "h.test", &Options::default()).err().expect(text)
}

#[test]
fn leavers_are_skipped() {
    for status in ["Transferred", "Expelled", "ALUMNI", "Not active", "开除"] {
        let sheet = sheet(&format!("Name,Class,Status\nAl,5a,Active\nBo,5a,{status}"));
        assert_eq!(people(&sheet), "al/Al/5a", "{status}");
        assert_eq!(sheet.disabled.len(), 1, "{status}");
    }
}

#[test]
fn an_unknown_status_is_refused_until_it_is_replaced_or_ignored() {
    for heading in ["Status", "Blocked"] {
        let text = format!("Name,{heading}\nAl,Abroad\nBo,\nCy,Abroad\nDi,2");
        let Error { what, hint } = refusal(&text);
        for expected in [
            format!("\nlines 2, 4: \"Abroad\" in column 2 (\"{heading}\")\n"),
            format!("\nline 5: \"2\" in column 2 (\"{heading}\")\n"),
        ] {
            assert!(what.contains(&expected), "{what}");
        }
        assert_eq!(hint.unwrap(), "to leave it unused, add --column 2=ignore");

        let replaced = text.replace("Abroad", "inactive").replace('2', "active");
        assert_eq!(people(&sheet(&replaced)), "bo/Bo/;di/Di/");

        let mut options = Options::default();
        options.columns.insert("2".to_owned(), Column::Ignore);
        assert_eq!(read(&text, "h.test", &options).unwrap().people.len(), 4);
    }
}

#[test]
fn only_a_column_that_disables_a_person_settles_an_unknown_status() {
    let header = "Name,Status,Blocked\nAl,Active,no";
    assert_eq!(people(&sheet(&format!("{header}\nBo,Away,yes"))), "al/Al/");
    let what = refusal(&format!("{header}\nBo,Away,no")).what;
    assert!(what.contains("line 3: \"Away\""), "{what}");
}

#[test]
fn a_refusal_names_only_the_first_values_and_lines() {
    let mut rows = vec!["User name,Status".to_owned()];
    rows.extend((0..30).map(|at| format!("a{at},Away")));
    rows.extend((0..30).map(|at| format!("b{at},Code {at}")));
    let what = refusal(&rows.join("\n")).what;
    assert!(what.contains("11, and 20 more: \"Away\""), "{what}");
    assert!(what.contains("\nand 21 more\n"), "{what}");
}
