//! The rules that an option can declare in `section!`: its range, its scope in a cluster, and its need for a restart.
//!
//! `#[option(restart, range(1..=60))]` calls the methods of [`Rules`] that have these names, so this file lists all rules.

use std::ops::RangeInclusive;

use crate::schema::Describe;

/// The rules of one option or section. By default, any value is allowed, a reload applies it, and members compare it.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Rules {
    /// The allowed values of a number.
    pub range: Option<RangeInclusive<u64>>,
    /// Whether the ranges in this section are left to the section's own validation.
    pub is_checked_separately: bool,
    /// Whether a change takes effect only after a restart.
    pub needs_restart: bool,
    /// Whether the value is left out of the digests that members compare.
    pub is_member_specific: bool,
    /// The word in the option reference's "Counted per" column.
    pub counted_per: Option<&'static str>,
}

impl Rules {
    /// The number must be in this range.
    pub fn range(mut self, range: RangeInclusive<u64>) -> Self {
        self.range = Some(range);
        self
    }

    /// The number must not be less than this.
    pub fn at_least(self, minimum: u64) -> Self {
        self.range(minimum..=u64::MAX)
    }

    /// For a section whose own validation checks its ranges, for example only if the section is switched on.
    pub fn checked_separately(mut self) -> Self {
        self.is_checked_separately = true;
        self
    }

    /// The option is read only at startup, so a reload keeps its old value. On a section, this applies to all its options.
    pub fn restart(mut self) -> Self {
        self.needs_restart = true;
        self
    }

    /// The option or section may differ between members, so `eider check` does not compare it.
    pub fn member_specific(mut self) -> Self {
        self.is_member_specific = true;
        self
    }

    /// A limit with one count for the whole cluster.
    pub fn counted_per_cluster(self) -> Self {
        self.counted_per("cluster")
    }

    /// A limit that each member counts separately.
    pub fn counted_per_member(self) -> Self {
        self.counted_per("member")
    }

    /// A limit for each connection or session.
    pub fn counted_per_connection(self) -> Self {
        self.counted_per("connection")
    }

    /// A limit for each stanza, file, list or similar item.
    pub fn counted_per_item(self) -> Self {
        self.counted_per("item")
    }

    /// A number that is not a limit, although it is neither a duration nor a port.
    pub fn not_a_limit(self) -> Self {
        self.counted_per("")
    }

    fn counted_per(mut self, scope: &'static str) -> Self {
        self.counted_per = Some(scope);
        self
    }
}

/// Sets a reloaded option back to its `running` value if it needs a restart. In a section, it does so for each option.
pub fn keep_startup_value<T: Describe + Clone>(rules: &Rules, reloaded: &mut T, running: &T) {
    if rules.needs_restart {
        *reloaded = running.clone();
    } else {
        reloaded.keep_startup_options(running);
    }
}

#[cfg(test)]
mod tests {
    use crate::Config;
    use crate::layers::join;
    use crate::schema::{Describe, Field, Shape};

    /// Calls `check` with the key of each option and section.
    fn for_each_field(path: &str, fields: &[Field], check: &impl Fn(&str, &Field)) {
        for field in fields {
            let key = join(path, field.name);
            check(&key, field);
            for_each_field(&key, field.shape.fields(), check);
        }
    }

    #[test]
    fn every_limit_has_a_scope() {
        for_each_field("", &Config::fields(), &|key, field| {
            let suffixes = ["_ms", "_seconds", "_hours", "_days", "port", ".hour"];
            let is_limit = matches!(field.shape, Shape::Number(_))
                && !suffixes.iter().any(|suffix| key.ends_with(*suffix));
            assert_eq!(
                field.rules.counted_per.is_some(),
                is_limit,
                "{key}: limits, and only limits, need a `counted_per_…` rule"
            );
        });
    }

    #[test]
    fn only_numbers_have_a_range_and_it_contains_the_default() {
        for_each_field("", &Config::fields(), &|key, field| {
            let Some(range) = &field.rules.range else {
                return;
            };
            assert!(matches!(field.shape, Shape::Number(_)), "{key}");
            if let Some(toml::Value::Integer(default)) = &field.default {
                assert!(range.contains(&default.unsigned_abs()), "{key}");
            }
        });
    }

    /// A reload replaces every other list as a whole, so it would ignore the rule there.
    #[test]
    fn listeners_are_the_only_lists_whose_options_need_a_restart() {
        for_each_field("", &Config::fields(), &|key, field| {
            if let Shape::Tables(below) = &field.shape
                && !key.starts_with("listeners.")
                && !field.rules.needs_restart
            {
                for_each_field(key, below, &|key, field| {
                    assert!(!field.rules.needs_restart, "{key}");
                });
            }
        });
    }
}
