//! The lists of school information systems and directories, and Turkish ones.

use super::*;

const CLEVER: &str = "School_id,Student_id,Student_number,Last_name,First_name,Grade,Contact_type,Contact_name,Username,Password
1,s7,70,Ek,Al,5,Mother,Eva Ek,,
1,s7,70,Ek,Al,5,Father,Per Ek,,
1,s8,80,Berg,Bo,6,Mother,Ann Berg,,";

/// The options of a refusal's hint that use each doubtful column, and those that leave it unused.
fn answers(text: &str) -> [String; 2] {
    let failure = read(text, "h.test", &Options::default()).err().expect(text);
    let hint = failure.hint.expect(text);
    let halves = || {
        hint.lines()
            .map(|line| line.split_once(';').unwrap_or((line, line)))
    };
    [
        Vec::from_iter(halves().map(|(using, _)| using)).join(" "),
        Vec::from_iter(halves().map(|(_, leaving)| leaving)).join(" "),
    ]
}

#[test]
fn one_refusal_names_all_options_that_a_list_needs() {
    for (text, used, unused) in [
        (
            "SIS ID,First Name,Last Name,Username,Student Number,Grade,Status\n1,Al,Ek,AEk,1,9,Active",
            "aek/Al Ek/9",
            "aek/Al Ek/",
        ),
        (
            "sourcedId,givenName,familyName,username,grade\n1,Al,Ek,aek@tenant.test,6",
            "aek/Al Ek/6",
            "al.ek/Al Ek/",
        ),
        (
            "person_id,first_name,last_name,grade_level,email_address,sis_username\n1,Al,Ek,5,,aek",
            "aek/Al Ek/5",
            "al.ek/Al Ek/",
        ),
        (
            "Student_id,Student_number,Last_name,First_name,Grade,Username\ns7,70,Ek,Al,5,",
            "s7/Al Ek/5",
            "al.ek/Al Ek/",
        ),
        (
            "Teacher_id,Last_name,First_name,Username\nt1,Ek,Al,",
            "al.ek/Al Ek/",
            "al.ek/Al Ek/",
        ),
        (
            "Child,Name,Class,Section\nAl Ek,Eva Ek,V,A\nBo Berg,Ann Berg,V,B",
            "al.ek/Al Ek/VA;bo.berg/Bo Berg/VB",
            "eva.ek/Eva Ek/V;ann.berg/Ann Berg/V",
        ),
        (
            "Name,Grade,Section\nAl,V,A\nBo,V,B",
            "al/Al/VA;bo/Bo/VB",
            "al/Al/;bo/Bo/",
        ),
    ] {
        let [using, leaving] = answers(text);
        assert_eq!(with_options(text, &using), used, "{using}");
        assert_eq!(with_options(text, &leaving), unused, "{leaving}");
    }
}

#[test]
fn a_row_for_each_guardian_gives_one_person() {
    let [using, _] = answers(CLEVER);
    assert_eq!(with_options(CLEVER, &using), "s7/Al Ek/5;s8/Bo Berg/6");
    for different in [
        "Name,Parent\nAl Ek,Eva Ek\nAl Ek,Ann Ek",
        "User,Name,Born,Parent\ns1,Al Ek,2014,Eva Ek\ns1,Al Ek,2015,Ann Ek",
    ] {
        assert!(mistake(different).contains("is also in line 2"));
    }
}

#[test]
fn two_columns_of_user_names_are_refused_with_both_options() {
    let failure = read("username,userId\naek,7", "h.test", &Options::default());
    let hint = failure.err().unwrap().hint.unwrap();
    assert_eq!(hint, "add --column 1=ignore or --column 2=ignore");
}

#[test]
fn a_blocked_person_is_skipped() {
    for heading in [
        "Block sign in (Yes/No) [accountEnabled] Required",
        "Block sign in",
        "Disabled (Y/N)",
    ] {
        let sheet = sheet(&format!("version:v1.0\nName,{heading}\nAl,No\nBo,Yes"));
        assert_eq!(people(&sheet), "al/Al/", "{heading}");
    }
    assert_eq!(people(&sheet("Name,Login (Yes/No)\nAl,No")), "al/Al/");
}

#[test]
fn turkish_headings_can_be_in_capitals() {
    for (text, expected) in [
        ("ADI SOYADI;SINIFI\nAli Can;5a", "ali.can/Ali Can/5a"),
        ("ÖĞRENCİ NO;ADI;SOYADI\n7;Ali;Can", "7/Ali Can/"),
        ("ÖĞRENCİ ADI;ÖĞRENCİ SOYADI\nAli;Can", "ali.can/Ali Can/"),
        ("KULLANICI ADI;ADI;SOYADI\nac;Ali;Can", "ac/Ali Can/"),
    ] {
        assert_eq!(people(&sheet(text)), expected);
    }
}

#[test]
fn lists_that_were_imported_by_name_keep_their_accounts() {
    for header in [
        "KULLANICI ADI,AD,SOYAD",
        "sis_username,first_name,last_name",
    ] {
        let text = format!("{header}\nac,Ali,Can");
        assert_eq!(people(&sheet(&text)), "ali.can/Ali Can/");
        assert!(sheet(&text).warnings[0].contains("may have the user names"));
        assert_eq!(with_options(&text, "1=user"), "ac/Ali Can/");
    }
    assert_eq!(people(&sheet("Name,SOYADI\nAli,Kaya")), "ali/Ali/");
}

#[test]
fn a_class_needs_its_grade() {
    for text in [
        "Name,Grade,Section\nAl,5,A\nBo,,A",
        "姓名,年级,班级\n张伟,七年级,1班\n王芳,,1班",
    ] {
        assert!(mistake(text).contains("line 3: the class"), "{text}");
    }
    let with_staff = "Name,Grade,Class\nAl,5,A\nBo,6,A\nCy,,Staff";
    assert_eq!(people(&sheet(with_staff)), "al/Al/5A;bo/Bo/6A;cy/Cy/Staff");
}

#[test]
fn a_grade_can_be_formatted_as_a_number() {
    for (text, expected) in [
        (
            "Name,Grade,Section\nAl,5.0,A\nBo,10.00,B",
            "al/Al/5A;bo/Bo/10B",
        ),
        ("Name;Jahrgang;Klasse\nAl;5,0;a", "al/Al/5a"),
        ("Name,Grade,Class\nAl,5.0,A\nBo,4.5,A", "al/Al/A;bo/Bo/A"),
    ] {
        assert_eq!(people(&sheet(text)), expected);
    }
}
