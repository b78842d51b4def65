//! Lists as people and programs save them.

mod rosters;
mod statuses;

use std::io::{Cursor, Write as _};

use encoding_rs::Encoding;
use zip::write::SimpleFileOptions;

use super::*;

fn sheet(text: &str) -> Sheet {
    read(text, "h.test", &Options::default()).unwrap()
}

/// The people as `user name/name/groups`, separated by semicolons.
fn people(sheet: &Sheet) -> String {
    let line = |one: &Person| {
        format!(
            "{}/{}/{}",
            one.account.replace("@h.test", ""),
            one.name,
            one.groups.join(",")
        )
    };
    Vec::from_iter(sheet.people.iter().map(line)).join(";")
}

fn text(decoded: Result<Decoded, Error>) -> String {
    match decoded.unwrap() {
        Decoded::Text(text) => text,
        question => panic!("{question:?}"),
    }
}

#[test]
fn the_usual_headings_are_recognised() {
    for (text, expected) in [
        (
            "Name;Vorname;Klasse\nBerg;Anna;5a",
            "anna.berg/Anna Berg/5a",
        ),
        ("Name;First name\nAnna Berg;Anna", "anna.berg/Anna Berg/"),
        (
            "Nombre;Primer apellido;Segundo apellido\nAna;Gil;Paz",
            "ana.gil.paz/Ana Gil Paz/",
        ),
        ("姓名\n王 芳", "王芳/王 芳/"),
        ("Vezetéknév;Keresztnév\nNagy;Éva", "nagy.eva/Nagy Éva/"),
        (
            "学号,姓,名,年级,班级\n7,张,伟,七年级,1班",
            "7/张伟/七年级1班",
        ),
        (
            "Name\nप्रिया\nİpek Işık",
            "प्रिया/प्रिया/;ipek.işık/İpek Işık/",
        ),
        ("Name,Name (mother),Email\nAl,Bo,bo@other.test", "al/Al/"),
        (
            "Name,Email Address [Required],Employee ID\nAl,a1@h.test,",
            "a1/Al/",
        ),
        (
            "Name,DisplayName,UserPrincipalName,SamAccountName\nx,Al,y@z.test,a1",
            "a1/Al/",
        ),
        ("Class 5\n;User\n;user1", "user1//"),
    ] {
        assert_eq!(people(&sheet(text)), expected);
    }
}

#[test]
fn any_column_can_be_assigned() {
    let columns = [
        ("Nimi", Column::Name),
        ("3", Column::Group),
        ("1", Column::Ignore),
    ];
    let options = Options {
        columns: columns.map(|(key, column)| (key.to_owned(), column)).into(),
        ..Options::default()
    };
    let sheet = read("Oppilaat\nLogin;Nimi;Luokka\nx;Aino;5a", "h.test", &options).unwrap();
    assert_eq!(people(&sheet), "aino/Aino/5a");
    assert!(read("Name\nAino", "h.test", &options).is_err());
}

#[test]
fn footers_and_disabled_rows_are_skipped_and_named() {
    for last in [
        "Total: 2",
        "Total,2,",
        "合计,2人,",
        "2,,",
        "Page 1 of 1",
        "\nSigned,,",
        "Bo,5a,Terminated",
        "Bo,5a,FALSE",
    ] {
        let sheet = sheet(&format!("Name,Class,Status\nAl,5a,Active\n{last}"));
        assert_eq!(people(&sheet), "al/Al/5a");
        assert_eq!(sheet.skipped.len(), 1, "{last}");
    }
    assert_eq!(
        people(&sheet("Name,Block credential\nAl,False\nBo,True")),
        "al/Al/"
    );
}

#[test]
fn merged_cells_in_csv_are_named_and_can_be_filled() {
    let text = "Class,Name\n5a,Al\n,Bo\n5b,Cy";
    assert!(sheet(text).warnings[0].contains("merged cells"));
    let options = Options {
        fill_down: true,
        ..Options::default()
    };
    assert_eq!(
        people(&read(text, "h.test", &options).unwrap()),
        "al/Al/5a;bo/Bo/5a;cy/Cy/5b"
    );
}

#[test]
fn a_code_page_must_be_named() {
    for (label, list) in [
        ("windows-1252", "Name\r\nJürgen Müller"),
        ("gbk", "Name\n张伟"),
        ("windows-1250", "Name\nJan Kučera"),
        ("macintosh", "Name\rJörg Löchel"),
    ] {
        let (bytes, ..) = Encoding::for_label(label.as_bytes()).unwrap().encode(list);
        let what = decode(&bytes, None, None, None).unwrap_err().what;
        assert!(what.starts_with("line 2 is not text in UTF-8"), "{what}");
        assert_eq!(text(decode(&bytes, Some(label), None, None)), list);
    }
    for (label, _) in CODE_PAGES {
        assert_eq!(text(decode(b"Name", Some(label), None, None)), "Name");
    }
}

#[test]
fn utf16_needs_a_byte_order_mark_or_its_name() {
    let bytes = Vec::from_iter("\u{feff}Name\nAl".encode_utf16().flat_map(u16::to_le_bytes));
    assert_eq!(text(decode(&bytes, Some("gbk"), None, None)), "Name\nAl");
    assert_eq!(
        text(decode(&bytes[2..], Some("utf-16le"), None, None)),
        "Name\nAl"
    );
    let what = decode(&bytes[2..], None, None, None).unwrap_err().what;
    assert!(what.starts_with("line 1 "), "{what}");
}

#[test]
fn only_an_additional_column_of_user_names_may_have_gaps() {
    assert_eq!(
        people(&sheet("Name,Email\nAl,a1@h.test\nBo,")),
        "a1/Al/;bo/Bo/"
    );
    for header in ["Name,User name", "姓名,学号"] {
        let what = mistake(&format!("{header}\nAl,a1\nBo,"));
        assert!(what.contains("line 3: the user name is missing"), "{what}");
    }
}

/// A workbook with the content of these sheets, which are named `s0`, `s1` and so on.
fn workbook(strings: &str, sheets: &[&str]) -> Vec<u8> {
    workbook_with("workbook.xml", ("sharedStrings.xml", strings), sheets)
}

/// Like [`workbook`], with the name of the main part, and the name and content of one more part.
fn workbook_with(main_part: &str, part: (&str, &str), sheets: &[&str]) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    let mut add = |name: &str, content: &str| {
        archive
            .start_file(name, SimpleFileOptions::default())
            .unwrap();
        archive.write_all(content.as_bytes()).unwrap();
    };
    let link = |id: usize, kind: &str, target: &str| {
        let kind =
            format!("http://schemas.openxmlformats.org/officeDocument/2006/relationships/{kind}");
        format!("<Relationship Id='r{id}' Type='{kind}' Target='{target}'/>")
    };
    let (mut names, mut links) = (String::new(), String::new());
    for (at, sheet) in sheets.iter().enumerate() {
        names += &format!("<sheet name='s{at}' r:id='r{at}'/>");
        links += &link(at, "worksheet", &format!("s{at}.xml"));
        add(
            &format!("xl/s{at}.xml"),
            &format!("<worksheet>{sheet}</worksheet>"),
        );
    }
    let main = link(0, "officeDocument", &format!("xl/{main_part}"));
    add(
        "_rels/.rels",
        &format!("<Relationships>{main}</Relationships>"),
    );
    add(
        &format!("xl/_rels/{main_part}.rels"),
        &format!("<Relationships>{links}</Relationships>"),
    );
    add(
        &format!("xl/{main_part}"),
        &format!("<workbook><sheets>{names}</sheets></workbook>"),
    );
    add(&format!("xl/{}", part.0), part.1);
    archive.finish().unwrap().into_inner()
}

/// A sheet with cells that are written as `A1=text`.
fn cells(all: &str) -> String {
    let cells = all.split(' ').filter_map(|cell| cell.split_once('='));
    let cells = cells.map(|(at, text)| format!("<c r='{at}' t='str'><v>{text}</v></c>"));
    format!("<sheetData>{}</sheetData>", String::from_iter(cells))
}

#[test]
fn a_workbook_keeps_its_lines_and_fills_its_merged_cells() {
    let list = cells("A2=班级 B2=姓名 A3=一班 B3=张伟 B4=Berg,Al")
        + "<mergeCells><mergeCell ref='A3:A1048576'/></mergeCells>";
    let file = workbook("<sst/>", &[&cells(""), &list]);
    assert_eq!(
        text(decode(&file, None, None, None)),
        "\n班级,姓名\n一班,张伟\n一班,\"Berg,Al\"\n"
    );
    let file = workbook("<sst/>", &[&list, &cells("A1=Name")]);
    assert!(matches!(
        decode(&file, None, None, None),
        Ok(Decoded::Ambiguous(_))
    ));
    assert_eq!(text(decode(&file, None, Some("s1"), None)), "Name\n");
}

#[test]
fn hidden_rows_are_neither_imported_nor_skipped_without_a_choice() {
    let row = |attributes: &str, cells: &str| {
        let cell = |text| format!("<c t='str'><v>{text}</v></c>");
        let cells = String::from_iter(cells.split(',').map(cell));
        format!("<row {attributes}>{cells}</row>")
    };
    let rows = [
        row("", "Class,Name"),
        row("r='3' hidden='1'", "5a,Al"),
        row("hidden='0'", ",Bo"),
        row("hidden='true'", ",Cy"),
        row("hidden='1'", ""),
    ];
    let list = format!(
        "<sheetData>{}</sheetData><mergeCells><mergeCell ref='A3:A5'/></mergeCells>",
        rows.concat()
    );
    let file = workbook("<sst/>", &[&cells("A1=Name A3=Di"), &list]);
    let second = |choice| decode(&file, None, Some("s1"), choice);
    assert!(matches!(second(None), Ok(Decoded::PartlyHidden(what)) if what.ends_with(": 3, 5")));
    assert_eq!(
        text(second(Some(HiddenRows::Skip))),
        "Class,Name\n\n\n5a,Bo\n"
    );
    assert_eq!(
        text(second(Some(HiddenRows::Import))),
        "Class,Name\n\n5a,Al\n5a,Bo\n5a,Cy\n"
    );
    assert_eq!(text(decode(&file, None, Some("s0"), None)), "Name\n\nDi\n");
}

#[test]
fn a_small_workbook_cannot_unpack_to_a_large_one() {
    let long_string = format!("<sst><si><t>{}</t></si></sst>", "x".repeat(500_000));
    let repeated = format!(
        "<sheetData>{}</sheetData>",
        "<c t='s'><v>0</v></c>".repeat(100_000)
    );
    let styles = format!(
        "<styleSheet><fonts><font><name val='{}'/></font></fonts><cellXfs>{}</cellXfs></styleSheet>",
        "x".repeat(100_000),
        "<xf fontId='0'/>".repeat(1_000)
    );
    for file in [
        workbook("<sst/>", &[&" ".repeat(17 << 20)]),
        workbook("<sst/>", &[&cells("A1=Name XFD1048576=x")]),
        workbook(&long_string, &[&repeated]),
        workbook("<sst/>", &[""; 300]),
        workbook_with("a.bin", ("sharedStrings.xml", "<sst/>"), &[""; 300]),
        workbook_with(
            "workbook.xml",
            ("styles.xml", &styles),
            &[&cells("A1=Name")],
        ),
    ] {
        assert!(
            decode(&file, None, None, None)
                .unwrap_err()
                .what
                .contains("when it is unpacked")
        );
    }
}

#[test]
fn false_counts_and_parts_that_are_not_xml_are_ignored() {
    for part in [
        ("sharedStrings.xml", "<sst uniqueCount='99999999999999'/>"),
        ("media/image1.png", "\0</a><!&"),
    ] {
        let file = workbook_with("workbook.xml", part, &[&cells("A1=Name")]);
        assert_eq!(text(decode(&file, None, None, None)), "Name\n");
    }
}

#[test]
fn an_exported_name_that_looks_damaged_is_imported_unchanged() {
    for name in ["#REF!", "'#REF!", "#N/A", "1.2E+11", "-1E+5"] {
        let person = Person {
            account: "anna@h".to_owned(),
            name: name.to_owned(),
            ..Person::default()
        };
        let text = write(&[person]);
        assert_eq!(
            read(&text, "h", &Options::default()).unwrap().people[0].name,
            name
        );
    }
}

/// Looking at each column for each row would take 10^10 steps.
#[test]
fn the_widest_and_longest_file_is_read() {
    let rows = String::from_iter((0..ROWS_MAX).map(|number| format!("u{number}\n")));
    let text = format!("Name{}\n{rows}", ",".repeat(800_000));
    assert_eq!(
        read(&text, "h", &Options::default()).unwrap().people.len(),
        ROWS_MAX
    );
}

#[test]
fn other_formats_are_named() {
    let zip_with = |name: &str| {
        let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
        archive
            .start_file(name, SimpleFileOptions::default())
            .unwrap();
        archive.finish().unwrap().into_inner()
    };
    for (file, expected) in [
        (zip_with("content.xml"), ".ods"),
        (zip_with("Index/Document.iwa"), ".numbers"),
        (b"\xd0\xcf\x11\xe0".to_vec(), "old .xls"),
        (b"\xef\xbb\xbf\r\n<HTML><table>".to_vec(), "HTML or XML"),
        (b"\xff\xfe<\0?\0x\0m\0l\0".to_vec(), "HTML or XML"),
    ] {
        let what = decode(&file, None, None, None).unwrap_err().what;
        assert!(what.contains(expected), "{what}");
    }
}

#[test]
fn a_header_can_have_two_rows() {
    for text in [
        "Name,,Class\nFirst,Last,Class\nAl,Ek,5a",
        "Name,,Class\nFirst,Last,\nAl,Ek,5a",
        "Pupil,,Class\nFirst name,Last name,\nAl,Ek,5a",
        "姓名,班级\nName,Class\nAl Ek,5a",
    ] {
        assert_eq!(people(&sheet(text)), "al.ek/Al Ek/5a", "{text}");
    }
}

#[test]
fn a_grade_is_used_if_the_class_needs_it() {
    for (text, expected) in [
        ("Name,Grade,Class\nAl,5,A\nBo,6,A", "al/Al/5A;bo/Bo/6A"),
        ("Nombre;Curso;Grupo\nAl;1º;A", "al/Al/1ºA"),
        ("Name,Grade,Class\nAl,5,5a", "al/Al/5a"),
        ("Name,Year,Class\nAl,2015,A", "al/Al/A"),
        ("Name,Grade,Class\nAl,85,A\nBo,92,A", "al/Al/A;bo/Bo/A"),
        ("Name,Grade,Class\nAl,1.3,A", "al/Al/A"),
        ("Name,Class,Section\nAl,5,A\nBo,5,B", "al/Al/5A;bo/Bo/5B"),
        ("Name,Grade,Section\nAl,5,A\nBo,5,B", "al/Al/5A;bo/Bo/5B"),
        ("Name,Class,Section\nAl,5a,A", "al/Al/5a"),
        ("Name,Department,Section\nAl,Sales,North", "al/Al/Sales"),
    ] {
        assert_eq!(people(&sheet(text)), expected);
    }
}

#[test]
fn guests_and_disabled_users_of_directories_are_skipped() {
    for text in [
        "username,enabledUser\nal,true\nbo,false",
        "UserPrincipalName\nal@h.test\nbo_x.test#EXT#@h.test",
    ] {
        let sheet = sheet(text);
        assert_eq!(people(&sheet), "al//");
        assert_eq!(sheet.skipped.len(), 1);
    }
}

fn mistake(text: &str) -> String {
    read(text, "h.test", &Options::default())
        .err()
        .unwrap()
        .what
}

/// Reads a list with the `--column` options in a text, such as a part of a hint.
fn with_options(text: &str, options: &str) -> String {
    let assignments = options.split(' ').filter_map(|word| word.split_once('='));
    let columns = assignments.map(|(number, meaning)| {
        let column = <Column as clap::ValueEnum>::from_str(meaning, false).unwrap();
        (number.to_owned(), column)
    });
    let options = Options {
        columns: columns.collect(),
        ..Options::default()
    };
    people(&read(text, "h.test", &options).unwrap())
}

#[test]
fn a_doubtful_column_is_refused_and_both_choices_work() {
    for (text, used, unused) in [
        (
            "Child,Class,Name\nAl Ek,5a,Eva Ek",
            "al.ek/Al Ek/5a",
            "eva.ek/Eva Ek/5a",
        ),
        (
            "Name,Name des Kindes\nEva Ek,Tim",
            "tim/Tim/",
            "eva.ek/Eva Ek/",
        ),
        (
            "Lapsi,First name,Last name\nTim Ek,Eva,Ek",
            "tim.ek/Tim Ek/",
            "eva.ek/Eva Ek/",
        ),
        (
            "Student First Name,Student Last Name,Name\nTim,Ek,Eva Ek",
            "tim.ek/Tim Ek/",
            "eva.ek/Eva Ek/",
        ),
        ("孩子,姓名\n张伟,张强", "张伟/张伟/", "张强/张强/"),
        ("User,Student\ns1,Al Ek", "s1/Al Ek/", "s1//"),
        ("First name,Sukunimi\nAl,Ek", "al.ek/Al Ek/", "al/Al/"),
        (
            "Name,Class,Section\nAl,V,A\nBo,V,B",
            "al/Al/VA;bo/Bo/VB",
            "al/Al/V;bo/Bo/V",
        ),
        ("Name,Class,Section\nAl,5,Red", "al/Al/5Red", "al/Al/5"),
        (
            "Name,Class,Rinnakkainen\nAl,5,a\nBo,5,b",
            "al/Al/5a;bo/Bo/5b",
            "al/Al/5;bo/Bo/5",
        ),
        (
            "Name,Grade,Class\nAl,5,Red\nBo,6,Red",
            "al/Al/5Red;bo/Bo/6Red",
            "al/Al/Red;bo/Bo/Red",
        ),
        ("Name,Grade\nAl,5", "al/Al/5", "al/Al/"),
        (
            "Name,Form\nAl,7A\nBo,7 b",
            "al/Al/7A;bo/Bo/7 b",
            "al/Al/;bo/Bo/",
        ),
        ("Your child's name,Name\nTim,Eva", "tim/Tim/", "eva/Eva/"),
        ("Son/Daughter,Name\nTim,Eva", "tim/Tim/", "eva/Eva/"),
        ("宝宝姓名,姓名\n张伟,张强", "张伟/张伟/", "张强/张强/"),
    ] {
        let failure = read(text, "h.test", &Options::default()).err().expect(text);
        assert!(
            failure.what.contains(" may have "),
            "{text}: {}",
            failure.what
        );
        let hint = failure.hint.unwrap();
        let (using, leaving) = hint.split_once(';').unwrap();
        assert_eq!(with_options(text, using), used, "{hint}");
        assert_eq!(with_options(text, leaving), unused, "{hint}");
    }
}

#[test]
fn a_whole_name_beside_assigned_parts_is_refused() {
    let text = "Etunimi,Sukunimi,Name\nTim,Ek,Eva Ek";
    let parts = [("1", Column::FirstName), ("2", Column::LastName)];
    let options = Options {
        columns: parts.map(|(key, column)| (key.to_owned(), column)).into(),
        ..Options::default()
    };
    assert!(
        read(text, "h.test", &options).is_err(),
        "the whole name would win"
    );
}

#[test]
fn other_unused_columns_raise_no_doubt() {
    for text in [
        "Name,Class,Parent\nAl Ek,5a,Eva Ek",
        "Name,Class,Class teacher,Town\nAl Ek,5a,Eva Berg,New York",
        "Name,Class,Mum,Next of kin\nAl Ek,5a,Eva Ek,Eva Ek",
        "Name,Class,Previous School,Employee Title\nAl Ek,5a,Hill Road,Head Cook",
        "Name,Class,Middle name,Seat\nAl Ek,5a,John Paul,3B",
        "Student name,Class,Huoltaja\nAl Ek,5a,Eva Ek",
        "Student,First name,Last name,Class\n\"Ek, Al\",Al,Ek,5a",
        "Student,Name,Staff,Class\n1001,Al Ek,no,5a",
        "Student,Class\nAl Ek,5a",
        "Alumno/a;Grupo\nAl Ek;5a",
        "Student First Name,Student Last Name,Class\nAl,Ek,5a",
    ] {
        assert_eq!(people(&sheet(text)), "al.ek/Al Ek/5a", "{text}");
    }
    for text in [
        "Name,Class,Sex,Nation\nAl,5,M,New Zealand\nBo,5,F,New Zealand",
        "Name,Grade,Homeroom\nAl,5,Smith\nBo,6,Jones",
    ] {
        assert_eq!(sheet(text).people.len(), 2, "{text}");
    }
}

#[test]
fn lists_side_by_side_are_refused() {
    assert!(mistake("姓名,班级,姓名,班级\n张伟,一班,王芳,二班").contains("side by side"));
}

#[test]
fn two_sets_of_names_are_refused_until_one_is_chosen() {
    let whole = [("1", Column::Name)];
    let parts = [("1", Column::FirstName), ("2", Column::LastName)];
    let below = "\nAl Ek,5a,Eva,Berg";
    for (header, row, chosen) in [
        (
            "Name,,Class,Emergency contact,\nFirst,Last,,Name,Phone",
            "\nAl,Ek,5a,Eva Berg,0123",
            &parts[..],
        ),
        (
            "Pupil,Class,Parent,\n,,First name,Last name",
            below,
            &whole[..],
        ),
        (
            "Pupil,Class,Parent 1,\nPupil,Class,First name,Last name",
            below,
            &whole[..],
        ),
        (
            "Oppilas,Class,Huoltaja,\n,,First name,Last name",
            below,
            &whole[..],
        ),
        (
            ",,Parent,\nPupil,Class,First name,Last name",
            below,
            &whole[..],
        ),
    ] {
        let text = format!("{header}{row}");
        assert!(mistake(&text).contains("two sets of names"), "{text}");
        let columns = chosen
            .iter()
            .map(|(key, column)| ((*key).to_owned(), *column));
        let options = Options {
            columns: columns.collect(),
            ..Options::default()
        };
        let sheet = read(&text, "h.test", &options).unwrap();
        assert!(people(&sheet).starts_with("al.ek/Al Ek/"), "{text}");
    }
}

#[test]
fn one_set_of_names_can_have_any_upper_heading() {
    for text in [
        "Oppilas,,Class\nFirst name,Last name,\nAl,Ek,5a",
        "Pupil,,Class,Teacher\nFirst name,Last name,,\nAl,Ek,5a,Eva Berg",
        "Hill School,Spring,\nName,Vorname,Class\nEk,Al,5a",
        ",Staff list 2026,,\nJob title,First name,Last name,Class\nHead Cook,Al,Ek,5a",
        ",Members,,\nKotipaikka,First name,Last name,Class\nNew York,Al,Ek,5a",
    ] {
        assert_eq!(people(&sheet(text)), "al.ek/Al Ek/5a", "{text}");
    }
}

#[test]
fn an_odd_row_does_not_change_the_others() {
    let what = mistake("Name,Email\nAl,a1@h.test\nBo,b2@h.test\nCy,cy@other.test");
    assert!(what.contains("line 4"), "{what}");
    assert_eq!(
        sheet("Name,Remark\nAl,\nBo,\nCy,new\n\nDi,").people.len(),
        4
    );
}

#[test]
fn dates_differ_from_classes() {
    for date in [
        "1-May",
        "May-01",
        "01. Mai",
        "1-May-27",
        "5月1日",
        "5/1/2027",
        "2027-05-01",
    ] {
        assert!(looks_like_date(date), "{date}");
    }
    for class in ["5-1", "5.a", "May", "2026/27", "1.2.3", "5年1組"] {
        assert!(!looks_like_date(class), "{class}");
    }
}

#[test]
fn titles_and_footers_stay_outside_a_sparse_table() {
    for title in ["Class,5a,", "Class,Blue,"] {
        let text = format!("{title}\n,First name,Last name\n1,Al,Ek");
        assert_eq!(people(&sheet(&text)), "al.ek/Al Ek/");
    }
    let merged = "Name,Class\nAl,5a\nBo,\nCy,\nDi,\nEd,5b\nPage 1 of 1,";
    assert_eq!(sheet(merged).people.len(), 5);
}
