//! Splits a PostgreSQL connection URL that lists several hosts, in libpq's syntax.

/// The parameters that can have a comma-separated value for each server.
const LIST_PARAMETERS: [&str; 3] = ["host", "hostaddr", "port"];

/// The address of each server that `dsn` names: `postgres://u@a,b:5433/db` is `postgres://u@a/db` and `postgres://u@b:5433/db`.
///
/// # Errors
/// If the URL is invalid. The message never quotes the URL, which may contain a password.
pub fn split_dsn(dsn: &str) -> Result<Vec<String>, &'static str> {
    let Some((scheme, rest)) = dsn.split_once("://") else {
        return Ok(vec![dsn.to_owned()]);
    };
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, tail) = rest.split_at(end);
    let at = authority.rfind('@').map_or(0, |at| at + 1);
    let (user, addresses) = authority.split_at(at);
    let (path, query) = tail.split_once('?').unwrap_or((tail, ""));

    let addresses: Vec<_> = addresses.split(',').collect();
    let mut count = addresses.len();
    let mut parameters = Vec::new();
    for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
        let (key, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        // Not needed: writers always look for the primary, and readers accept any server.
        if key == "target_session_attrs" {
            continue;
        }
        let value = value.replace("%2C", ",").replace("%2c", ",");
        let values: Vec<_> = if LIST_PARAMETERS.contains(&key) {
            value.split(',').map(str::to_owned).collect()
        } else {
            vec![value]
        };
        count = count.max(values.len());
        parameters.push((key, values));
    }
    let lengths = parameters.iter().map(|(_, values)| values.len());
    if lengths
        .chain([addresses.len()])
        .any(|n| n != 1 && n != count)
    {
        return Err("has different numbers of hosts and ports");
    }
    let is_empty = |address: &&str| address.is_empty() || address.starts_with(':');
    if addresses.len() > 1 && addresses.iter().any(is_empty) {
        return Err("has an empty entry in its list of hosts");
    }

    let nth = |n: usize| {
        let address = addresses.get(n).unwrap_or(&addresses[0]);
        let parameters: Vec<_> = parameters
            .iter()
            .map(|(key, values)| format!("{key}={}", values.get(n).unwrap_or(&values[0])))
            .collect();
        let mark = if parameters.is_empty() { "" } else { "?" };
        let parameters = parameters.join("&");
        format!("{scheme}://{user}{address}{path}{mark}{parameters}")
    };
    Ok((0..count).map(nth).collect())
}

#[cfg(test)]
mod tests {
    use super::split_dsn;

    #[test]
    fn each_server_has_its_address() {
        for (dsn, expected) in [
            (
                "postgres://u:a,b@a:1,[::1]:2,c/db?target_session_attrs=read-write&sslmode=require",
                &[
                    "postgres://u:a,b@a:1/db?sslmode=require",
                    "postgres://u:a,b@[::1]:2/db?sslmode=require",
                    "postgres://u:a,b@c/db?sslmode=require",
                ][..],
            ),
            (
                "postgres:///db?host=/run/a,b&port=5433",
                &[
                    "postgres:///db?host=/run/a&port=5433",
                    "postgres:///db?host=b&port=5433",
                ],
            ),
            (
                "postgres:///db?host=a%2Cb&port=1,2&password=x,y",
                &[
                    "postgres:///db?host=a&port=1&password=x,y",
                    "postgres:///db?host=b&port=2&password=x,y",
                ],
            ),
            (
                "postgres://a/db?target_session_attrs=any",
                &["postgres://a/db"],
            ),
            ("postgres://", &["postgres://"]),
            ("no address", &["no address"]),
        ] {
            assert_eq!(split_dsn(dsn).unwrap(), expected, "{dsn}");
        }
    }

    #[test]
    fn invalid_host_lists_are_refused() {
        for (dsn, what) in [
            ("postgres://u:hunter2@a,/db", "empty entry"),
            ("postgres://u:hunter2@a,:5432/db", "empty entry"),
            (
                "postgres://u:hunter2@a,b/db?port=1,2,3",
                "numbers of hosts and ports",
            ),
        ] {
            let error = split_dsn(dsn).unwrap_err();
            assert!(
                error.contains(what) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
}
