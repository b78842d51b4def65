//! Plans the declared tokens.
//!
//! A token is identified by its value. One that is no longer declared keeps its row, because deleting that is final.

use std::collections::BTreeMap;

use eider_config::DeclaredToken;
use eider_storage::{ApiToken, Creator};

use super::{Entry, Kind, Planner};
use crate::accounts::date;
use crate::grant::{Grant, hash};
use crate::namespace::Name;
use crate::operations::Caller;
use crate::operations::tokens::declared::{NEVER, TokenDeclare, TokenStop};

/// The declared tokens by their ids.
type Declared<'a> = BTreeMap<String, &'a DeclaredToken>;

impl Planner<'_> {
    pub(super) fn tokens(&mut self) {
        let mut declared = Declared::new();
        for token in &self.config.tokens {
            let secret = token.secret.as_ref();
            declared.extend(secret.map(|secret| (hash(secret.reveal()), token)));
        }

        let mut rows = self.stored.tokens.clone();
        for row in rows.iter_mut().filter(|row| row.is_declared()) {
            self.stop_token(row, &declared);
        }
        for (id, token) in &declared {
            self.declare_token(id, token, &rows);
        }
    }

    /// Stops a token that is no longer declared under its name, and updates `row` to the result.
    fn stop_token(&mut self, row: &mut ApiToken, declared: &Declared<'_>) {
        let mut others = declared.iter().filter(|(id, _)| **id != row.id);
        let successor = others.find(|(_, token)| token.name == row.own_name());
        if successor.is_none() && declared.contains_key(&row.id) {
            return;
        }

        let name = successor.map(|(_, token)| row.former_name(&token.name));
        let name = name.unwrap_or_else(|| row.name.clone());
        let mut all = declared.values();
        let has_successor = all.any(|token| row.former_name(&token.name) == name);
        // A new value under the name of a token that was taken out does not resume what that one has created.
        let created_by = if has_successor && row.created_by != Creator::TAKEN_OUT {
            Creator::REPLACED
        } else {
            Creator::TAKEN_OUT
        };
        if row.name == name && row.created_by == created_by {
            return;
        }

        let entry = Entry::new(Kind::Token, row.own_name());
        let details = Vec::from_iter(has_successor.then(|| "its earlier value".to_owned()));
        (row.name, row.created_by) = (name, created_by.to_owned());
        let stop = TokenStop {
            id: row.id.clone(),
            name: row.name.clone(),
            hosts: row.hosts.clone(),
            is_replaced: created_by == Creator::REPLACED,
        };
        self.run(&entry, "stop", &details, stop);
    }

    fn declare_token(&mut self, id: &str, token: &DeclaredToken, rows: &[ApiToken]) {
        let entry = Entry::new(Kind::Token, &token.name);
        let (new_value, scopes) = ("declare a new value", token.scopes.clone());
        let grant = match Grant::new(&Caller::CONFIGURATION, scopes, &token.hosts, self.config) {
            Ok(grant) => grant,
            Err(failure) => return self.conflict(&entry, failure.what, "correct the entry"),
        };

        let found = rows.iter().find(|row| row.id == id);
        let name = match found {
            Some(row) if row.own_name() == token.name => Some(row.name.clone()),
            Some(row) if !row.is_declared() => {
                let what = format!("its value is that of the token {}", row.name);
                return self.conflict(&entry, what, new_value);
            }
            None if self.stored.former_tokens.contains(id) => {
                return self.conflict(&entry, "its value was revoked for good", new_value);
            }
            _ => {
                let names = Vec::from_iter(rows.iter().map(|row| Name::new(&row.name, &row.hosts)));
                Name::new(&token.name, &grant.hosts).unique_among(&names)
            }
        };
        let Some(name) = name else {
            let what = "a token of this name was created by hand";
            let name = &token.name;
            let cure = format!("choose another name, or run `eider token remove {name}`");
            return self.conflict(&entry, what, cure);
        };

        let expires_at = token.expires_at().unwrap_or(NEVER).min(NEVER);
        let (verb, details) = match found {
            None => ("create", Vec::new()),
            Some(row) if !row.is_declared() => ("adopt", Vec::new()),
            Some(row) if row.created_by != Creator::CONFIGURATION => ("restore", Vec::new()),
            Some(row) => {
                let differences = [
                    ("name", row.name != name),
                    ("scopes", row.scopes != grant.scopes),
                    ("hosts", row.hosts != grant.hosts),
                    ("expires", date(row.expires_at) != date(expires_at)),
                ];
                let keys = differences.into_iter().filter(|(_, differs)| *differs);
                ("change", keys.map(|(key, _)| key.to_owned()).collect())
            }
        };
        if verb != "change" || !details.is_empty() {
            let declare = TokenDeclare {
                id: id.to_owned(),
                name,
                scopes: grant.scopes,
                hosts: grant.hosts,
                expires: date(expires_at),
                is_new: found.is_none(),
            };
            self.run(&entry, verb, &details, declare);
        }
    }
}
