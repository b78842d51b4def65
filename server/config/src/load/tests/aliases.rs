//! Tests that a renamed option works under both names, in every source.
//!
//! The Rust field and the serialised key keep the old name: `acme.directory_url` sets `acme.authority`, for example.

use super::*;
use crate::aliases::{RENAMED, fields};
use crate::schema::{Field, Shape};
use crate::{Changes, NodeMakers, Proof, key_list};

fn find(fields: &[Field], key: &str) -> Option<Field> {
    let (name, rest) = key.split_once('.').unwrap_or((key, ""));
    let field = fields.iter().find(|field| field.name == name)?;
    match &field.shape {
        Shape::Table(below) | Shape::Tables(below) => find(below, rest),
        _ => Some(field.clone()),
    }
}

#[test]
fn every_renamed_option_exists() {
    let fields = fields();
    for &(old, new) in RENAMED {
        let field = find(&fields, new).expect(new);
        let (section, _) = new.rsplit_once('.').unwrap();
        assert_eq!(format!("{section}.{}", field.serde_name()), old);
        assert_ne!(field.shape, Shape::Secret, "{new}");
    }
}

#[test]
fn both_names_give_the_same_configuration() {
    let old = "acme.proof = 'TLS-ALPN-01'\nfederation.pause_seconds = '1 minute'\nfederation.authorities = 'ca.pem'\n\
               hosts = [{ name = 'a.example', further_names = ['b.example'], pubsub.makers = 'admins' }]";
    let new = "acme.challenge = 'TLS-ALPN-01'\nfederation.retry_seconds = '1 minute'\nfederation.ca_file = 'ca.pem'\n\
               hosts = [{ name = 'a.example', additional_names = ['b.example'], pubsub.creators = 'admins' }]";
    let [old, new] = [old, new].map(|text| from_text(Path::new("/etc/eider.toml"), text).unwrap());
    assert_eq!(old, new);
    assert_eq!(new.acme.proof, Some(Proof::TlsAlpn01));
    assert_eq!(new.federation.pause_seconds, 60);
    let ca_file = new.federation.authorities.as_deref();
    assert_eq!(ca_file, Some(Path::new("/etc/ca.pem")));
    assert_eq!(new.hosts[0].further_names, ["b.example"]);
    assert_eq!(new.hosts[0].pubsub.makers, NodeMakers::Admins);
}

#[test]
fn the_later_source_wins_under_either_name() {
    let directory = folder("aliases");
    let path = directory.join("eider.toml");
    for (one, other) in [
        ("authority", "directory_url"),
        ("directory_url", "authority"),
    ] {
        std::fs::write(&path, format!("acme.{one} = 'https://file'")).unwrap();
        let mut sources = Sources {
            file: Some(path.clone()),
            ..Sources::default()
        };
        assert_eq!(sources.load().unwrap().acme.authority, "https://file");
        let variable = format!("EIDER_ACME__{}", other.to_uppercase());
        sources.environment = vec![(variable, "https://variable".to_owned())];
        assert_eq!(sources.load().unwrap().acme.authority, "https://variable");
        sources.overrides = vec![(format!("acme.{one}"), "https://flag".to_owned())];
        assert_eq!(sources.load().unwrap().acme.authority, "https://flag");
    }
    std::fs::remove_dir_all(directory).unwrap();
}

#[test]
fn both_names_in_one_source_are_an_error() {
    let expected =
        "is set twice, as local_ca and under its old name local_authority: remove local_authority";
    let problems = problems_of("[tls]\nlocal_authority = true\nlocal_ca = true");
    assert_eq!(problems.len(), 1);
    assert_eq!(
        problems[0].to_string(),
        format!("eider.toml:3: tls.local_ca: {expected}")
    );
    let sources = Sources {
        overrides: pairs(&[("tls.local_ca", "true"), ("tls.local_authority", "true")]),
        ..Sources::default()
    };
    assert!(sources.load().unwrap_err().to_string().contains(expected));
}

#[test]
fn a_problem_shows_the_new_name_and_the_line_of_either() {
    for name in ["further_names", "additional_names"] {
        let problems = problems_of(&format!("[[hosts]]\nname = 'a'\n{name} = ['a b']"));
        assert_eq!(problems[0].place, "eider.toml:3");
        assert_eq!(problems[0].key, "hosts.0.additional_names");
    }
}

#[test]
fn serialised_keys_keep_the_old_name() {
    let config = from_text(Path::new("eider.toml"), "tls.local_ca = false").unwrap();
    // Members compare digests of this tree, also with members of an older release.
    let tree = serde_json::to_value(&config).unwrap();
    assert_eq!(tree["tls"]["local_authority"].as_bool(), Some(false));
    let changes = Changes::between(&Config::default(), &config);
    assert_eq!(changes.restart, ["tls.local_authority"]);
    assert_eq!(key_list(&changes.restart), "tls.local_ca");
}
