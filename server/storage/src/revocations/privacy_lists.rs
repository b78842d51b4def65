//! Joins an account's privacy lists with those of a revocation that the server has been running without.
//!
//! The revocation's rules apply in their order. The denials that only the stored lists have come before them.

use serde_json::Value;

/// `None` if either cannot be parsed.
pub(super) fn join(stored: &str, missed: &str) -> Option<String> {
    let mut all: Value = serde_json::from_str(stored).ok()?;
    let missed: Value = serde_json::from_str(missed).ok()?;
    if all["default"].is_null() {
        all["default"] = missed["default"].clone();
    }
    let default = all["default"].as_str().map(str::to_owned);

    let lists = all.get_mut("lists")?.as_object_mut()?;
    for (name, rules) in missed["lists"].as_object()? {
        let joined = join_rules(lists.get(name), rules)?;
        lists.insert(name.clone(), joined);
    }
    if let (Some(default), Some(other)) = (default, missed["default"].as_str())
        && default != other
    {
        let joined = join_rules(lists.get(&default), &missed["lists"][other])?;
        lists.insert(default, joined);
    }
    Some(all.to_string())
}

fn join_rules(stored: Option<&Value>, missed: &Value) -> Option<Value> {
    let missed = missed.as_array()?;
    let is_missed_too = |rule: &Value| {
        let fields = ["allows", "subject", "kinds"];
        let is_same = |other: &Value| fields.iter().all(|field| rule[field] == other[field]);
        missed.iter().any(is_same)
    };
    let stored = stored.and_then(Value::as_array).into_iter().flatten();
    let denials = stored.filter(|rule| rule["allows"] == false && !is_missed_too(rule));

    let mut rules = Vec::from_iter(denials.chain(missed).cloned());
    if rules.len() > missed.len() {
        for (index, rule) in rules.iter_mut().enumerate() {
            rule.as_object_mut()?.insert("order".into(), index.into());
        }
    }
    Some(rules.into())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Rules for groups, with `+` to allow and `-` to deny.
    fn rules(text: &str) -> Value {
        let rules = text.split(' ').enumerate().map(|(order, rule)| {
            let (sign, group) = rule.split_at(1);
            json!({"order": order, "allows": sign == "+", "subject": {"group": group}, "kinds": []})
        });
        rules.collect()
    }

    fn joined(stored: &Value, missed: &Value) -> Value {
        serde_json::from_str(&join(&stored.to_string(), &missed.to_string()).unwrap()).unwrap()
    }

    #[test]
    fn a_list_keeps_the_denials_of_both() {
        let list = |text| json!({"default": "calm", "lists": {"calm": rules(text)}});
        for (stored, missed, expected) in [
            ("+Family", "+Family -Work", "+Family -Work"),
            ("-Club -Work", "+Family -Work", "-Club +Family -Work"),
            ("+Work", "-Work", "-Work"),
        ] {
            assert_eq!(joined(&list(stored), &list(missed)), list(expected));
        }
    }

    #[test]
    fn the_default_list_gets_the_rules_of_a_missed_default() {
        let stored = json!({"default": "old", "lists": {"old": rules("-Club")}});
        let lists = json!({"old": rules("-Club"), "new": rules("-Work")});
        let all = joined(&stored, &json!({"default": "new", "lists": lists}));
        assert_eq!(all["default"], "old");
        assert_eq!(all["lists"]["old"], rules("-Club -Work"));
        assert_eq!(all["lists"]["new"], rules("-Work"));
    }
}
