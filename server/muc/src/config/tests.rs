//! Tests how submitted forms change a room's configuration.

use super::*;

fn submitted(config: &RoomConfig, fields: &[(&str, &[&str])]) -> Result<Submitted, StanzaError> {
    let mut form = Form::new(FormKind::Submit);
    for (var, values) in fields {
        let field = Field::new(*var, FieldKind::TextSingle);
        form = form.with(field.values(values.iter().copied()));
    }
    config.submit(&form)
}

#[test]
fn submitting_the_unchanged_form_changes_nothing() {
    let config = RoomConfig {
        is_open: true,
        name: "A Dark Cave".into(),
        password: Some("cauldronburn".into()),
        moderated: true,
        occupants_max: Some(20),
        ..RoomConfig::default()
    };
    let mut form = config.form("coven@x", &["a@x"], &["b@x", "c@x"]);
    form.kind = FormKind::Submit;
    let again = config.submit(&form).expect("its own form");
    assert_eq!(again.config, config);
    let jids = |jids: Option<Vec<BareJid>>| jids.map(|jids| jids.len());
    assert_eq!((jids(again.admins), jids(again.owners)), (Some(1), Some(2)));
}

#[test]
fn the_archive_field_that_changed_wins() {
    let config = RoomConfig::default();
    for name in ARCHIVE {
        let other = ARCHIVE[usize::from(name == ARCHIVE[0])];
        for fields in [
            [(name, &["0"][..]), (other, &["1"])],
            [(other, &["1"]), (name, &["0"])],
        ] {
            let new = submitted(&config, &fields).expect("a form");
            assert!(!new.config.archived, "{name}");
        }
    }
}

#[test]
fn broken_values_are_refused() {
    let config = RoomConfig::default();
    for (var, value) in [
        (MAX_USERS, "many"),
        (slow_mode::FIELD, "-1"),
        (PRIVATE, "kings"),
        (BROADCAST, "king"),
        ("muc#roomconfig_membersonly", "perhaps"),
        (ADMINS, "a@@b"),
        (PASSWORD_PROTECTED, "1"),
        (PASSWORD_PROTECTED, "yes"),
        (WHOIS, "everyone"),
    ] {
        let refused = submitted(&config, &[(var, &[value])]);
        let condition = refused.map_err(|error| error.condition);
        assert_eq!(condition, Err(StanzaCondition::NotAcceptable), "{var}");
    }
    assert!(submitted(&config, &[("unheard-of", &["x"])]).is_ok());
}
