//! The words that lists use in headings, status columns and footers. Each constant has [keys](key), separated by spaces.

use std::collections::HashMap;
use std::sync::LazyLock;

use unicode_normalization::UnicodeNormalization as _;

use super::columns::Column;

/// The basic headings, which win over all others. Do not extend these: that would change which accounts a list refers to.
#[rustfmt::skip]
pub(super) const FIRST_HEADINGS: [(Column, &str); 8] = [
    (Column::User, "username user userid login account jid benutzername identifiant usuario"),
    (Column::Name, "fullname displayname"),
    (Column::Name, "name nom nombre"),
    (Column::FirstName, "firstname givenname forename vorname prénom"),
    (Column::LastName, "lastname surname familyname nachname apellidos"),
    (Column::Group, "group class department gruppe klasse groupe classe grupo clase"),
    (Column::Groups, "groups classes"),
    (Column::Password, "password passwort motdepasse contraseña"),
];

/// If a file has several columns for one purpose, the earlier line wins.
#[rustfmt::skip]
const MORE_HEADINGS: [(Column, &str); 17] = [
    (Column::User, "samaccountname sisusername uid loginname anmeldename benutzer nomdutilisateur nombredeusuario usuário \
        nomeutente gebruikersnaam nazwaużytkownika kullanıcıadı логин имяпользователя 用户名 账号 帐号 登录名 帳號 ユーザー名 \
        아이디 اسمالمستخدم"),
    (Column::Email, "userprincipalname upn benutzerprinzipalname 用户主体名称"),
    (Column::Email, EMAIL),
    (Column::User, "studentid studentnumber employeeid employeenumber schülernummer personalnummer matricule matrícula öğrencino \
        学号 工号 學號 工號 学籍番号 社員番号 학번 사번"),
    (Column::Name, "studentname pupilname employeename anzeigename nomcomplet nomprénom nometprénom nombrecompleto \
        nombreyapellidos apellidosynombre nomecompleto nome naam imięinazwisko adsoyad adısoyadı név họvàtên họtên фио піб \
        姓名 学生姓名 员工姓名 教师姓名 學生姓名 显示名称 名字 氏名 名前 이름 성명 الاسم नाम"),
    (Column::FirstName, "rufname vornamen prenom prénoms nombres voornaam imię jméno ad adı förnamn keresztnév tên имя імя 名 \
        الاسمالأول"),
    (Column::LastName, "familienname nomdefamille cognome sobrenome apelido achternaam nazwisko příjmení soyad soyadı efternamn \
        фамилия прізвище 姓 姓氏 성 اسمالعائلة"),
    (Column::LastName, "apellido primerapellido segundoapellido apellidopaterno apellidomaterno"),
    (Column::LastName, FAMILY_NAME_FIRST),
    (Column::Group, "homeroom abteilung departamento turma gruppo klas groep afdeling klasa grupa třída sınıf sınıfı klass osztály \
        lớp класс клас группа отдел 班级 班 部门 班級 部門 クラス 組 部署 반 부서 الصف القسم कक्षा"),
    (Column::Group, SECTION),
    (Column::Groups, "gruppen klassen groupes grupos группы"),
    (Column::Grade, "年级 年級 学年 학년"),
    (Column::Grade, GRADE_OR_OTHER),
    (Column::Password, "kennwort senha wachtwoord hasło heslo şifre пароль 密码 初始密码 密碼 パスワード 비밀번호 كلمةالمرور"),
    (Column::Enabled, "enabled accountenabled active status accountstatus employmentstatus aktiv statut actif estado activo статус \
        enableduser isactive isenabled signinallowed 状态 学籍状态 在职状态 狀態"),
    (Column::Disabled, "disabled blocked blockcredential suspended inactive terminated gesperrt deaktiviert désactivé bloqueado \
        blocksignin signinblocked accountdisabled isblocked isdisabled 禁用 停用"),
];

/// These can be private addresses, or those of parents.
pub(super) const EMAIL: &str = "email emailaddress mail primaryemail emailadresse courriel correo correoelectrónico 邮箱 电子邮件";
/// These can also mean a mark or a course, or repeat the year that the class has in its name.
pub(super) const GRADE_OR_OTHER: &str = "grade gradelevel year yeargroup jahrgang jahrgangsstufe stufe klassenstufe niveau curso \
    grado ano série anno leerjaar";
/// These are the letter of a class if its year has a column too. Elsewhere they can mean any part of an organisation.
pub(super) const SECTION: &str = "section division sección seção sezione şube";
/// These can be the letter of a class too, but are never used without an assignment.
pub(super) const CLASS_PART: &str =
    "sec div stream letter zug parallel paralelo letra lettre литера буква";
/// Above the columns of a name, these mean the people whom the list is about, rather than their parents or contacts.
pub(super) const LISTED_PERSON: &str = "pupil pupils student students learner child children employee employees \
    staff member members person people schüler schülerin schülers kind kindes mitarbeiter élève étudiant enfant \
    alumno alumna estudiante niño aluno criança alunno bambino leerling uczeń öğrenci ученик 学生 學生 学员 孩子 儿童 幼儿 员工 生徒 \
    児童 학생 kid kids son daughter sohn tochter fils fille hijo hija filho figlio ребёнок ребенок 子女 宝宝 小朋友";
/// These stand between a person and a name, as in `Child's name` or `Name des Kindes`, or end a word, as in `Alumno/a`.
const JOINERS: [&str; 10] = ["", "s", "a", "of", "ofthe", "des", "der", "de", "del", "do"];
/// A heading that contains one of these is about somebody else than the person in its row.
pub(super) const OTHER_PERSON: &str = "parent mother father guardian carer contact teacher tutor manager supervisor \
    eltern mutter vater erziehungsberechtigt kontakt lehrer lehrkraft leitung vorgesetzt mère père responsable \
    professeur enseignant madre padre profesor nextofkin sibling counsel advisor adviser coach doctor reportsto \
    sorgeberechtigt ansprechpartner représentant tuteur apoderado acudiente responsável mãe genitor родител";
/// The same, but only as a whole word of a heading, because longer words contain these.
pub(super) const OTHER_PERSON_WORDS: &str = "mum mom dad pai ouder ouders";
/// The cells below these can look like names, as `Head Cook` and `New York` do.
pub(super) const NOT_A_PERSON: &str = "jobtitle title position role town city country address street location office \
    school company subject funktion ort wohnort adresse straße schule firma fonction ville cargo ciudad dirección \
    state province region center centre house room team description notes remarks comments allergies birthplace \
    geburtsort ortsteil raum bemerkung lieu localidad comune";
/// The abbreviations that spreadsheet programs write in dates.
pub(super) const MONTHS: &str = "jan feb mar apr may jun jul aug sep sept oct nov dec mär mrz mai okt dez janv févr mars avr juin \
    juil août déc ene abr ago dic fev gen mag giu lug ott mrt mei янв фев мар апр май июн июл авг сен окт ноя дек";
/// These mean the whole name, or the other part beside a column with the first or the last name.
pub(super) const NAME_OR_PART: &str = "name nom nombre nome naam 名字 名前 이름 الاسم";
/// Hungarian and Vietnamese names begin with the family name.
pub(super) const FAMILY_NAME_FIRST: &str = "vezetéknév họ họđệm";
pub(super) const TOTALS: &str = "total totals subtotal grandtotal count summe gesamt insgesamt anzahl effectif totale totaal razem \
    toplam итого всего 合计 总计 小计 人数 总人数 共人 共计人 合计人 总计人 合計 總計 합계 المجموع";

/// The heading of a status column can end with its values, as `Block sign in (Yes/No)` does.
const ANSWERS: [&str; 3] = ["yesno", "yn", "truefalse"];
const YES: &str = "true yes y x wahr ja vrai oui verdadero sí si sim да истина 是";
const NO: &str = "false no n falsch nein faux non falso não нет ложь 否";
const ACTIVE: &str = "active enabled enrolled current aktiv actif activo ativo активен 在读 在校 在籍 在职 正常 启用 在學 在職 \
    activa ativa attivo actief";
const INACTIVE: &str = "inactive disabled blocked suspended terminated archived deleted left withdrawn graduated inaktiv gesperrt \
    deaktiviert ausgeschieden abgemeldet inactif désactivé sorti inactivo inativo baja bloqueado уволен выбыл \
    tobedeleted 离职 已离职 毕业 已毕业 转出 退学 休学 离校 禁用 停用 離職 畢業 \
    transferred transferredout expelled alumni alumnus alumna former leaver withdrew droppedout unenrolled notenrolled notactive \
    deactivated resigned dismissed deceased ausgetreten abgegangen entlassen ehemalig radié exclu expulsado egresado inactiva \
    inativa отчислен 已转出 开除 轉出 退學 開除";

/// The meaning of a known heading.
#[derive(Clone, Copy)]
pub(super) struct Heading {
    pub column: Column,
    /// Its line in the tables above, from 1.
    pub rank: usize,
}

static HEADINGS: LazyLock<HashMap<String, Heading>> = LazyLock::new(|| {
    let mut all = HashMap::new();
    for (rank, (column, words)) in (1..).zip(FIRST_HEADINGS.into_iter().chain(MORE_HEADINGS)) {
        all.extend(
            words
                .split(' ')
                .map(|word| (key(word), Heading { column, rank })),
        );
    }
    all
});

/// The letters of a text, in lower case.
fn key(text: &str) -> String {
    text.to_lowercase()
        .nfc()
        .filter(|c| c.is_alphabetic())
        .collect()
}

/// Removes a remark such as Google's `[Required]`. Other remarks can change the meaning, as in `Name (mother)`.
fn without_remark(text: &str) -> String {
    let key = key(text
        .split('[')
        .next()
        .filter(|start| !start.is_empty())
        .unwrap_or(text));
    let remarks = ["required", "optional", "必填", "选填"];
    remarks
        .iter()
        .find_map(|remark| key.strip_suffix(remark))
        .unwrap_or(&key)
        .to_owned()
}

pub(super) fn is_among(text: &str, words: &str) -> bool {
    let key = without_remark(text);
    words.split(' ').any(|word| word == key)
}

/// Whether a text contains one of the words, also within a longer one.
pub(super) fn mentions(text: &str, words: &str) -> bool {
    let key = key(text);
    words.split(' ').any(|word| key.contains(word))
}

/// Whether one of a text's words is among `words`.
pub(super) fn has_word(text: &str, words: &str) -> bool {
    text.split(|c: char| !c.is_alphabetic())
        .any(|word| is_among(word, words))
}

/// The meaning of a heading that refers to the people whom the list is about.
pub(super) struct ListedName {
    /// The whole name, or one of its parts.
    pub column: Column,
    /// Whether the heading has a word for "name". Without one, as in `Student`, the column can have something else.
    pub says_name: bool,
}

/// Recognises headings such as `Child`, `Student first name` and `Nombre del alumno`.
pub(super) fn listed_name(text: &str) -> Option<ListedName> {
    keys(text).find_map(|key| listed_name_of(&key))
}

fn listed_name_of(key: &str) -> Option<ListedName> {
    let mut rests = Vec::new();
    for person in LISTED_PERSON.split(' ') {
        for joiner in JOINERS {
            rests.extend(
                key.strip_prefix(person)
                    .and_then(|rest| rest.strip_prefix(joiner)),
            );
            rests.extend(
                key.strip_suffix(person)
                    .and_then(|rest| rest.strip_suffix(joiner)),
            );
        }
    }
    rests.into_iter().find_map(|rest| {
        let says_name = !rest.is_empty();
        let column = if says_name {
            HEADINGS.get(rest)?.column
        } else {
            Column::Name
        };
        column
            .is_part_of_name()
            .then_some(ListedName { column, says_name })
    })
}

/// The keys that a heading can have. In Turkish, the lower case of `I` is `ı`.
fn keys(text: &str) -> impl Iterator<Item = String> {
    let turkish = text.contains('I').then(|| text.replace('I', "ı"));
    std::iter::once(without_remark(text)).chain(turkish.as_deref().map(without_remark))
}

pub(super) fn heading(text: &str) -> Option<Heading> {
    keys(text).find_map(|key| {
        let status = || {
            let start = ANSWERS.iter().find_map(|end| key.strip_suffix(end))?;
            HEADINGS.get(start).filter(|one| one.column.is_status())
        };
        HEADINGS.get(&key).or_else(status).copied()
    })
}

/// Whether a heading for user names gives way to every other column that identifies people. Lists with `sis_username` or
/// `KULLANICI ADI` have been imported by those other columns, and must keep their accounts.
pub(super) fn is_last_resort(text: &str) -> bool {
    let key = without_remark(text);
    key == "sisusername" || !HEADINGS.contains_key(&key)
}

/// Whether a cell of a status column marks its person as disabled. `None` if its value is unknown.
pub(super) fn is_disabled(cell: &str, column: Column) -> Option<bool> {
    if cell.is_empty() || is_among(cell, ACTIVE) {
        Some(false)
    } else if cell == "1" || is_among(cell, YES) {
        Some(column == Column::Disabled)
    } else if cell == "0" || is_among(cell, NO) {
        Some(column == Column::Enabled)
    } else {
        is_among(cell, INACTIVE).then_some(true)
    }
}
