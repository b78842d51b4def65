//! Reads a PostgreSQL connection URL in libpq's syntax, for every database that Eider connects to.
//!
//! sqlx accepts only one host, ignores unknown parameters, and verifies less than libpq. It therefore gets one URL for each
//! server with only the parameters that it handles correctly, and the TLS settings separately.

mod tls;

use sqlx::postgres::PgConnectOptions;

use tls::Tls;
pub(crate) use tls::{explain_login_failure, stricter};

/// The parameters that can have a comma-separated value for each server.
const LIST_PARAMETERS: [&str; 3] = ["host", "hostaddr", "port"];
/// The other parameters that are passed to sqlx, in addition to `options[NAME]`.
const SQLX_PARAMETERS: [&str; 8] = [
    "dbname",
    "user",
    "password",
    "application_name",
    "options",
    "sslcert",
    "sslkey",
    "statement-cache-capacity",
];

/// Reads an environment variable.
type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// A valid connection URL. It does not implement `Debug`, because it may contain a password.
///
/// Errors and warnings lack a subject: the caller puts the name of the URL's option in front. They never quote a value.
pub struct Dsn {
    /// The URL of each server: `postgres://u@a,b:5433/db` is `postgres://u@a/db` and `postgres://u@b:5433/db`.
    urls: Vec<String>,
    tls: Tls,
    warnings: Vec<String>,
}

/// A decoded parameter of the URL's query.
struct Parameter {
    name: String,
    value: String,
    /// Names the parameter in messages: by its position if its name may be part of a password that was not percent-encoded.
    label: String,
}

impl Parameter {
    fn is_list(&self) -> bool {
        LIST_PARAMETERS.contains(&self.name.as_str())
    }

    fn is_for_sqlx(&self) -> bool {
        self.is_list()
            || SQLX_PARAMETERS.contains(&self.name.as_str())
            || self.name.starts_with("options[")
    }
}

impl Dsn {
    /// Parses a URL. As in libpq, the `PG*` environment variables supply the settings that it lacks.
    ///
    /// # Errors
    /// If the URL is invalid, or asks for a protection that Eider cannot provide.
    pub fn parse(url: &str) -> Result<Dsn, String> {
        Dsn::parse_in(url, &|name| std::env::var(name).ok())
    }

    fn parse_in(url: &str, environment: Environment<'_>) -> Result<Dsn, String> {
        // Like the URL parser of sqlx, ignore the line breaks that a secret file may contain.
        let url = url.trim().replace(['\t', '\n', '\r'], "");
        check_syntax(&url)?;
        let (location, query) = url.split_once('?').unwrap_or((url.as_str(), ""));
        let mut parameters = parameters(query);
        let mut warnings = Vec::new();
        let tls = Tls::read(&parameters, environment, &mut warnings)?;
        for parameter in &parameters {
            // Not needed: writers always look for the primary, and readers accept any server.
            let is_redundant = parameter.name == "target_session_attrs";
            if !parameter.is_for_sqlx() && !tls::reads(&parameter.name) && !is_redundant {
                let label = &parameter.label;
                warnings.push(format!("has {label}, which Eider ignores"));
            }
        }
        use_address_as_host(&mut parameters, environment);
        Ok(Dsn {
            urls: split(location, &parameters)?,
            tls,
            warnings,
        })
    }

    /// The ways in which Eider treats this URL differently from libpq.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Whether the URL names another machine, and nothing says how to protect the connection.
    pub fn lacks_sslmode(&self) -> bool {
        let servers = self.servers().unwrap_or_default();
        servers.iter().any(|one| self.tls.is_unchosen_for(one))
    }

    /// The options for the next connection to one of the servers, whose `sslmode` can depend on its current address.
    pub(crate) async fn protected(
        &self,
        server: &PgConnectOptions,
    ) -> Result<PgConnectOptions, sqlx::Error> {
        let mode = self.tls.mode_for(server, tls::is_nearby).await?;
        Ok(server.clone().ssl_mode(mode))
    }

    /// The host names in front of the URL's path.
    pub fn hosts(&self) -> Vec<String> {
        self.urls.iter().filter_map(|url| host(url)).collect()
    }

    /// Whether the URLs differ in nothing but the user and the password.
    pub fn is_same_except_login(&self, other: &Dsn) -> bool {
        // The options cannot be compared directly. Without a name, the database is called like the user.
        let describe = |server: PgConnectOptions| {
            let database = server
                .get_database()
                .unwrap_or(server.get_username())
                .to_owned();
            format!("{:?}", server.database(&database).username("").password(""))
        };
        let all = |dsn: &Dsn| {
            Some(Vec::from_iter(
                dsn.servers().ok()?.into_iter().map(describe),
            ))
        };
        all(self).is_some_and(|own| Some(own) == all(other))
    }

    /// The options for connecting to each server. There is at least one.
    pub(crate) fn servers(&self) -> Result<Vec<PgConnectOptions>, sqlx::Error> {
        let server = |url: &String| -> Result<PgConnectOptions, sqlx::Error> {
            let options: PgConnectOptions = url.parse()?;
            // Remove the brackets of an IPv6 address, or it would be taken for a DNS name.
            let host = options.get_host().trim_matches(['[', ']']).to_owned();
            Ok(self.tls.apply(options.host(&host)))
        };
        self.urls.iter().map(server).collect()
    }
}

/// Finds the usual mistakes in front of the query.
fn check_syntax(url: &str) -> Result<(), &'static str> {
    let scheme = url.split_once("://").filter(|(scheme, _)| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "+-.".contains(c))
    });
    let Some((_, rest)) = scheme else {
        return Err(
            "must be written as postgres://user:password@host/database, without quotes in it",
        );
    };
    let (server, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let addresses = server.rsplit('@').next().unwrap_or(server);
    let is_port = addresses.split(',').all(|address| {
        let end = address.rsplit(']').next().unwrap_or(address);
        let port = end.split_once(':').map_or("", |(_, port)| port);
        port.is_empty() || port.parse::<u16>().is_ok()
    });
    // An unencoded `/`, `?` or `#` in a password ends the server's part early, so that the `@` is in the tail. A path or a query
    // may contain `@` too, so the password is blamed only if the port is invalid or the tail begins with `#`.
    if tail.contains('@') && !server.contains('@') && (!is_port || tail.starts_with('#')) {
        Err(
            "has a special character in its password that must be percent-encoded: write %23 for #, %2F for /, %3F for ?",
        )
    } else if !is_port {
        Err("has an invalid port after the host: use a number up to 65535")
    } else {
        Ok(())
    }
}

/// Decodes a query, and replaces the aliases of sqlx with libpq's names.
fn parameters(query: &str) -> Vec<Parameter> {
    let mut all: Vec<Parameter> = Vec::new();
    // An unencoded `?` in the password in front of the `@`, or `&` in a password parameter, turns the rest into parameters.
    let mut may_be_password = query.contains('@');
    for (index, (name, value)) in form_urlencoded::parse(query.as_bytes()).enumerate() {
        let is_word = name.chars().all(|c| c.is_alphabetic() || "_-".contains(c));
        let label = if is_word && !value.is_empty() && !may_be_password {
            format!("the parameter {name}")
        } else {
            format!("a parameter in position {}", index + 1)
        };
        may_be_password |= name.contains("pass");
        let name = match &*name {
            "ssl-mode" => "sslmode",
            "ssl-root-cert" | "ssl-ca" => "sslrootcert",
            "ssl-cert" => "sslcert",
            "ssl-key" => "sslkey",
            other => other,
        };
        if name == "host" {
            // The last one counts, but sqlx would keep the Unix socket of an earlier one.
            all.retain(|earlier| earlier.name != "host");
        }
        all.push(Parameter {
            name: name.to_owned(),
            value: value.into_owned(),
            label,
        });
    }
    all
}

/// Replaces the host with `hostaddr`, if that is set. Eider tells servers apart by their hosts, and without a host sqlx would
/// prefer a local Unix socket to the address.
fn use_address_as_host(parameters: &mut Vec<Parameter>, environment: Environment<'_>) {
    let variable = environment("PGHOSTADDR");
    let in_url = parameters.iter().rfind(|p| p.name == "hostaddr");
    let address = in_url.map(|p| p.value.clone()).or(variable.clone());
    let Some(value) = address.filter(|address| !address.is_empty()) else {
        return;
    };

    // sqlx reads the variable too, and only the parameter overrides it.
    parameters.retain(|p| p.name != "host" && (p.name != "hostaddr" || variable.is_some()));
    parameters.push(Parameter {
        name: "host".to_owned(),
        value,
        label: "the parameter hostaddr".to_owned(),
    });
}

/// The URL that sqlx gets for each server. `location` is the part in front of the query.
fn split(location: &str, parameters: &[Parameter]) -> Result<Vec<String>, &'static str> {
    let (scheme, rest) = location.split_once("://").unwrap_or_default();
    let (authority, path) = rest.split_at(rest.find(['/', '#']).unwrap_or(rest.len()));
    let at = authority.rfind('@').map_or(0, |at| at + 1);
    let (user, addresses) = authority.split_at(at);

    let addresses: Vec<_> = addresses.split(',').collect();
    let mut count = addresses.len();
    let mut lists = Vec::new();
    for parameter in parameters.iter().filter(|p| p.is_for_sqlx()) {
        let values: Vec<&str> = if parameter.is_list() {
            parameter.value.split(',').collect()
        } else {
            vec![parameter.value.as_str()]
        };
        count = count.max(values.len());
        lists.push((parameter.name.as_str(), values));
    }
    let lengths = lists.iter().map(|(_, values)| values.len());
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
        let mut query = form_urlencoded::Serializer::new(String::new());
        for (name, values) in &lists {
            query.append_pair(name, values.get(n).unwrap_or(&values[0]));
        }
        let mark = if lists.is_empty() { "" } else { "?" };
        format!("{scheme}://{user}{address}{path}{mark}{}", query.finish())
    };
    Ok((0..count).map(nth).collect())
}

fn host(url: &str) -> Option<String> {
    let rest = url.split_once("://")?.1;
    let authority = rest.split(['/', '?']).next()?;
    let host = authority.rsplit('@').next()?;
    let host = match host.strip_prefix('[') {
        Some(literal) => literal.split(']').next()?,
        None => host.split(':').next()?,
    };
    Some(host.to_owned())
}

#[cfg(test)]
mod tests {
    use super::Dsn;

    fn parse(url: &str) -> Result<Dsn, String> {
        Dsn::parse_in(url, &|_| None)
    }

    #[test]
    fn each_server_has_its_address() {
        for (dsn, expected) in [
            (
                "postgres://u:a,b@a:1,[::1]:2,c/db?target_session_attrs=read-write&dbname=x",
                &[
                    "postgres://u:a,b@a:1/db?dbname=x",
                    "postgres://u:a,b@[::1]:2/db?dbname=x",
                    "postgres://u:a,b@c/db?dbname=x",
                ][..],
            ),
            (
                "postgres:///db?host=/run/a,b&port=5433",
                &[
                    "postgres:///db?host=%2Frun%2Fa&port=5433",
                    "postgres:///db?host=b&port=5433",
                ],
            ),
            (
                "postgres:///db?host=a%2Cb&port=1,2&password=x,y",
                &[
                    "postgres:///db?host=a&port=1&password=x%2Cy",
                    "postgres:///db?host=b&port=2&password=x%2Cy",
                ],
            ),
            (
                "postgres:///db?host=/run&host=b",
                &["postgres:///db?host=b"],
            ),
            (
                "postgres:///db?hostaddr=192.0.2.1,::1&host=/run",
                &[
                    "postgres:///db?host=192.0.2.1",
                    "postgres:///db?host=%3A%3A1",
                ],
            ),
            (
                "postgres://a/db?target_session_attrs=any\n",
                &["postgres://a/db"],
            ),
            ("postgres://", &["postgres://"]),
        ] {
            let parsed = parse(dsn).unwrap();
            assert_eq!(parsed.urls, expected, "{dsn}");
            assert!(parsed.warnings.is_empty(), "{dsn}");
        }
    }

    #[test]
    fn the_address_in_the_environment_yields_to_that_in_the_url() {
        let environment = |name: &str| (name == "PGHOSTADDR").then(|| "192.0.2.1".to_owned());
        let urls = |dsn| Dsn::parse_in(dsn, &environment).unwrap().urls;
        assert_eq!(urls("postgres:///db"), ["postgres:///db?host=192.0.2.1"]);
        assert_eq!(
            urls("postgres:///db?hostaddr=192.0.2.2"),
            ["postgres:///db?hostaddr=192.0.2.2&host=192.0.2.2"]
        );
    }

    #[test]
    fn invalid_addresses_are_refused() {
        for (dsn, what) in [
            ("host=a password=hunter2", "must be written as"),
            ("postgres://u:hunter2@a,/db", "empty entry"),
            ("postgres://u:hunter2@a,:5432/db", "empty entry"),
            (
                "postgres://u:hunter2@a,b/db?port=1,2,3",
                "numbers of hosts and ports",
            ),
        ] {
            let error = parse(dsn).err().unwrap();
            assert!(
                error.contains(what) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn an_unknown_parameter_is_named_unless_it_may_be_a_password() {
        for (dsn, label) in [
            ("postgres://a/db?keepalives=1", "the parameter keepalives"),
            ("postgres://a/db?pasword=hunter", "the parameter pasword"),
            ("postgres://a/db?hunter", "a parameter in position 1"),
            ("postgres://u:12?hunter=2@a/db", "a parameter in position 1"),
            (
                "postgres://a/db?password=x&hunter=2",
                "a parameter in position 2",
            ),
        ] {
            let expected = format!("has {label}, which Eider ignores");
            assert_eq!(parse(dsn).unwrap().warnings, [expected]);
        }
    }
}
