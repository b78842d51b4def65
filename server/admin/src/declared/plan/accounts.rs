//! Plans the declared accounts.

use eider_config::{DeclaredAccount, Secret};
use eider_core::account::profile::cleaned;
use eider_storage::{ContactPolicy, NamedBy, Profile};

use super::{Action, Entry, Kind, Planner, Refusal};
use crate::account_status::parse_policy;
use crate::declared::stored::{Claim, Holder, PasswordState, StoredAccount};
use crate::operations::profiles::ProfileSet;
use crate::operations::users::{UserAdd, UserPasswd, UserSet};
use crate::protocol::Password;

fn password_of(secret: &Secret) -> Password {
    Password(secret.reveal().to_owned())
}

impl Planner<'_> {
    pub(super) fn accounts(&mut self) {
        let (config, stored) = (self.config, self.stored);
        for declared in &config.accounts {
            let entry = Entry::new(Kind::Account, &declared.name);
            let refusal = match stored.accounts.get(&declared.name) {
                None | Some(Holder::Nothing) => self.create_account(&entry, declared),
                Some(Holder::Exists(found)) => self.update_account(&entry, declared, found),
                Some(Holder::Gone { is_claimed }) => {
                    if !is_claimed {
                        self.step(&entry, Action::Claim(entry.clone()));
                    }
                    let name = &declared.name;
                    let cure = format!("remove the entry, or run `eider user add {name}`");
                    self.conflict(&entry, "it was removed, and is not created again", cure);
                    Some(Refusal::NoAccount)
                }
            };
            self.accounts.insert(&declared.name, refusal);
        }
    }

    fn create_account(&mut self, entry: &Entry, declared: &DeclaredAccount) -> Option<Refusal> {
        let account = declared.name.clone();
        let Some(secret) = &declared.password else {
            let cure = format!("set password_file, or the credential accounts.{account}.password");
            self.conflict(entry, "it cannot be created without a password", cure);
            return Some(Refusal::NoAccount);
        };

        let password = Some(password_of(secret));
        self.run(entry, "create", &[], UserAdd { account, password });
        self.step(entry, Action::Claim(entry.clone()));
        self.step(entry, Action::RememberPassword(secret.clone()));
        self.update_details(entry, declared, &StoredAccount::default());
        self.failures.get(entry).map(|_| Refusal::NoAccount)
    }

    fn update_account(
        &mut self,
        entry: &Entry,
        declared: &DeclaredAccount,
        found: &StoredAccount,
    ) -> Option<Refusal> {
        let name = &declared.name;
        if found.is_foreign(declared) {
            let what = match found.named_by {
                NamedBy::Unknown => {
                    "it was imported or is older than version 0.7.0, and a user may have registered it"
                }
                _ => "a user has registered this name, or has it from an account source",
            };
            if found.claim == Claim::Earlier {
                let what = format!("{what}; the declared account was an earlier one");
                let cure = format!(
                    "choose another name, or remove that account and run `eider user add {name}`"
                );
                self.conflict(entry, what, cure);
            } else {
                let cure = "choose another name, or set `adopt = true` to take that account over";
                self.conflict(entry, what, cure);
            }
            return Some(Refusal::SelfRegistered);
        }
        if found.claim != Claim::Current {
            self.step(entry, Action::Claim(entry.clone()));
        }

        if found.password == PasswordState::Void {
            self.report_void_password(entry);
        } else if let Some(secret) = &declared.password
            && found.password != PasswordState::Unchanged
        {
            if found.password == PasswordState::New {
                let change = UserPasswd {
                    account: name.clone(),
                    password: password_of(secret),
                };
                self.run(entry, "change", &["password".to_owned()], change);
            }
            self.step(entry, Action::RememberPassword(secret.clone()));
        }
        self.update_details(entry, declared, found);

        found.status.disabled_by?;
        let cure = format!("remove the entry, or run `eider user enable {name}`");
        self.conflict(entry, "it is disabled, and stays so", cure);
        Some(Refusal::Disabled)
    }

    fn update_details(&mut self, entry: &Entry, declared: &DeclaredAccount, found: &StoredAccount) {
        let wanted = cleaned(Profile {
            name: declared.display_name.clone(),
            email: declared.email.clone(),
            phone: declared.phone.clone(),
            picture_url: declared.picture_url.clone(),
            ..Profile::default()
        });
        let (old, mut keys) = (&found.profile, Vec::new());
        let mut if_changed = |key: &str, value: &Option<String>, is_same: bool| {
            let value = value.clone().filter(|_| !is_same)?;
            keys.push(key.to_owned());
            Some(value)
        };
        let has_name = old.name == wanted.name && !old.is_name_chosen;
        let has_picture = old.picture_url == wanted.picture_url;
        let change = ProfileSet {
            account: declared.name.clone(),
            name: if_changed("display_name", &declared.display_name, has_name),
            email: if_changed("email", &declared.email, old.email == wanted.email),
            phone: if_changed("phone", &declared.phone, old.phone == wanted.phone),
            picture_url: if_changed("picture_url", &declared.picture_url, has_picture),
        };
        if !keys.is_empty() {
            self.run(entry, "change", &keys, change);
        }

        let own_policy = if found.status.inherits_policy {
            &ContactPolicy::Everyone
        } else {
            &found.status.contact_policy
        };
        if let Some(text) = &declared.talks_to
            && parse_policy(text, self.config).as_ref() != Ok(own_policy)
        {
            let change = UserSet {
                account: declared.name.clone(),
                trust: None,
                talks_to: Some(text.clone()),
            };
            self.run(entry, "change", &["talks_to".to_owned()], change);
        }
    }
}
