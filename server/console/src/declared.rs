//! Tells administrators which parts of an account, a group or a room the configuration declares, and warns them before an edit
//! that the server would undo.

use eider_admin::address::normal_form;
use eider_admin::operations::host_of;
use eider_config::{Config, DeclaredAccount, DeclaredGroup, DeclaredRoom};

use crate::cell::Prose;
use crate::field::Field;
use crate::view::{Notice, Section};
use crate::visit::Visit;

const UNDONE: &str = "Changes to them are undone within minutes: edit the configuration instead.";
const FIELD_HELP: &str = "Declared in the configuration, which undoes a change.";

/// The pages and forms that show or edit something that can be declared, by the parameter that names it.
#[rustfmt::skip]
const PATHS: [(&str, &[&str]); 3] = [
    ("account", &["accounts/show", "do/edit-account", "run/profile-set", "run/user-set"]),
    ("group", &["groups/show", "do/edit-group", "do/add-members", "do/remove-member", "run/group-set", "run/group-remove"]),
    ("room", &["rooms/show", "do/edit-room", "do/room-access", "run/room-set", "run/room-affiliate"]),
];

/// What the configuration declares about one account, group or room.
#[derive(Default)]
struct Declared {
    /// Its declared keys.
    keys: Vec<String>,
    /// The names of the form fields that edit them.
    fields: Vec<String>,
    remarks: Vec<String>,
}

impl Declared {
    fn add(&mut self, is_declared: bool, key: &str, fields: &[&str]) {
        if is_declared {
            self.keys.push(format!("`{key}`"));
            self.fields
                .extend(fields.iter().map(|&name| name.to_owned()));
        }
    }

    fn add_password(&mut self, is_declared: bool) {
        if is_declared {
            let remark = "Its declared password is set again only when that value changes.";
            self.remarks.push(remark.to_owned());
        }
    }

    fn add_lists(&mut self, has_lists: bool, is_complete: bool) {
        if is_complete {
            self.remarks
                .push("People who are not listed there are removed.".to_owned());
        } else if has_lists {
            self.remarks
                .push("People who are not listed there can be added.".to_owned());
        }
    }

    fn of_account(config: &Config, address: &str) -> Option<Declared> {
        let found = config.accounts.iter().find(|one| one.name == address);
        let (mut all, unmanaged) = (Declared::default(), DeclaredAccount::default());
        let account = found.unwrap_or(&unmanaged);
        all.add(account.display_name.is_some(), "display_name", &["name"]);
        all.add(account.email.is_some(), "email", &["email"]);
        all.add(account.phone.is_some(), "phone", &["phone"]);
        all.add(account.picture_url.is_some(), "picture_url", &[]);
        all.add(account.talks_to.is_some(), "talks_to", &["talks_to"]);
        all.add_password(account.password.is_some());

        let host = host_of(address, config);
        for group in &config.groups {
            let is_listed = group.members.iter().flatten().any(|jid| jid == address);
            let (name, own_host) = group.parts();
            if (is_listed || group.complete) && host == Some(own_host) {
                let whether = if is_listed { "is" } else { "is not" };
                all.keys.push(format!("that it {whether} in `{name}`"));
            }
        }
        (found.is_some() || !all.keys.is_empty()).then_some(all)
    }

    fn of_group(group: &DeclaredGroup) -> Declared {
        let mut all = Declared::default();
        all.add(true, "name", &["name"]);
        all.add(group.members.is_some(), "members", &[]);
        all.add(group.room.is_some(), "room", &["room"]);
        all.add(group.shown_to.is_some(), "shown_to", &["shown_to"]);
        all.add(group.everybody.is_some(), "everybody", &["everybody"]);
        all.add_lists(group.members.is_some(), group.complete);
        all.remarks
            .push("It cannot be removed here, and nor can its declared members.".to_owned());
        all
    }

    fn of_room(room: &DeclaredRoom) -> Declared {
        let mut all = Declared::default();
        for (affiliation, people) in room.lists() {
            all.add(people.is_some(), &format!("{affiliation}s"), &[]);
        }
        all.add_lists(!all.keys.is_empty(), room.complete);
        for name in room.settings.keys() {
            all.add(true, name, &[name]);
        }
        all.add_password(room.password.is_some());
        all
    }

    /// The declaration of the page's subject, unless that is on another tenant's host.
    fn of(visit: &Visit) -> Option<Declared> {
        let (parameter, config) = (parameter(visit)?, visit.commands.config.get());
        let subject = visit.query.get(parameter)?;
        let address = match parameter {
            "group" => subject.to_owned(),
            "account" => normal_form(&visit.address(subject)),
            _ => normal_form(subject),
        };
        let (_, domain) = address.rsplit_once('@')?;
        if !visit.caller.hosts.allows(host_of(domain, &config)?) {
            return None;
        }

        let (mut groups, mut rooms) = (config.groups.iter(), config.rooms.iter());
        match parameter {
            "account" => Declared::of_account(&config, &address),
            "group" => groups
                .find(|one| one.name == address)
                .map(Declared::of_group),
            _ => rooms.find(|one| one.name == address).map(Declared::of_room),
        }
    }

    fn text(self) -> String {
        let first = match self.keys.join(", ") {
            keys if keys.is_empty() => "The configuration declares it.".to_owned(),
            keys => format!("The configuration declares these parts: {keys}. {UNDONE}"),
        };
        [vec![first], self.remarks].concat().join(" ")
    }
}

/// The parameter that names the page's subject, if that can be declared.
fn parameter(visit: &Visit) -> Option<&'static str> {
    let path = visit.path.strip_prefix("/console/")?;
    let found = PATHS.iter().find(|(_, paths)| paths.contains(&path));
    found.map(|(parameter, _)| *parameter)
}

/// The notice at the top of a page or a form about something that is declared.
pub fn notice(visit: &Visit) -> Option<Section> {
    let text = if visit.query.get(parameter(visit)?).is_some() {
        Declared::of(visit)?.text()
    } else if visit.commands.config.get().has_declarations() {
        // The subject has yet to be typed into this form.
        format!("The configuration may declare parts of what you edit here. {UNDONE}")
    } else {
        return None;
    };
    Some(Section::new("", Notice::new("warn", &text)).class(""))
}

/// Adds a warning to each field of a form that edits a declared value.
pub fn mark(visit: &Visit, fields: &mut [Field]) {
    let declared = Declared::of(visit).unwrap_or_default().fields;
    for field in fields.iter_mut().filter(|one| declared.contains(&one.name)) {
        field.help = Prose::new(FIELD_HELP);
    }
}
