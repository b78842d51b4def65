//! The time of a password's last change, as an SQL query or a web service returns it.

use eider_storage::Timestamp;
use eider_xmpp::datetime;
use serde_json::Value;

use crate::Fault;

/// Reads `password_changed_at`: a Unix time, or a date with an optional time and zone. The default zone is UTC.
pub(crate) fn change_time(value: Option<Value>) -> Result<Option<Timestamp>, Fault> {
    let micros = match value.unwrap_or_default() {
        Value::Null => return Ok(None),
        Value::String(text) if text.is_empty() || text.ends_with("infinity") => return Ok(None),
        Value::Number(time) => time
            .as_f64()
            .map(|time| (crate::unix_seconds(time) * 1e6) as i64),
        Value::String(text) => {
            let text = text.replacen(' ', "T", 1);
            let mut endings = ["", "Z", ":00", "T00:00:00Z"].into_iter();
            endings.find_map(|ending| datetime::parse(&format!("{text}{ending}")).ok())
        }
        _ => None,
    };
    let invalid = || Fault::new("password_changed_at must be a timestamp or a Unix time");
    let micros = micros.ok_or_else(invalid)?;
    Ok((micros > 0).then_some(Timestamp(micros)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_change_time_is_read_as_both_engines_write_it() {
        for value in [
            json!(1_700_000_000),
            json!(1_700_000_000_000_u64),
            json!("2023-11-14 22:13:20"),
            json!("2023-11-14 23:13:20+01"),
            json!("2023-11-14T23:13:20.000+01:00"),
        ] {
            assert_eq!(
                change_time(Some(value)),
                Ok(Some(Timestamp(1_700_000_000_000_000)))
            );
        }
        for value in [json!(null), json!(0), json!(""), json!("-infinity")] {
            assert_eq!(change_time(Some(value)), Ok(None));
        }
        assert!(change_time(Some(json!("yesterday"))).is_err());
    }
}
