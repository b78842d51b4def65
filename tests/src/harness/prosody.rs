//! Runs Debian's Prosody. The protocol scripts use the configuration here, and the federation and load tests have their own.

use super::{Server, external};
use anyhow::{Result, ensure};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The name of the configuration file in a server's directory.
pub const CONFIG_FILE: &str = "prosody.cfg.lua";
const MODULES: &str = "'roster','saslauth','tls','disco','private','vcard_legacy','version','time','ping','pep',\
    'register','mam','smacks','carbons','blocklist','csi_simple','offline','lastactivity','vcard4','server_contact_info','admin_adhoc'";

/// Writes the configuration, CA and certificate for protocol scripts.
pub fn prepare(server: &Server) -> Result<()> {
    let dir = server.directory.display();
    std::fs::create_dir_all(server.directory.join("data/localhost/accounts"))?;
    openssl(&server.directory)?;
    let config = format!(
        "run_as_root = true\npidfile = '{dir}/pid'\ndata_path = '{dir}/data'\n\
         modules_enabled = {{ {MODULES} }}\nmodules_disabled = {{ 's2s' }}\n\
         admins = {{ 'smack-romeo@localhost' }}\nauthentication = 'internal_plain'\nstorage = 'internal'\n\
         allow_registration = false\nlimits = {{}}\ninterfaces = {{ '127.0.0.1' }}\n\
         c2s_ports = {{ {} }}\nc2s_direct_tls_ports = {{ {} }}\nc2s_require_encryption = true\n\
         log = {{ info = '*console' }}\nssl = {{ key = '{dir}/host.key'; certificate = '{dir}/host.crt' }}\n\
         VirtualHost '{}'\n",
        server.port, server.direct_port, server.domain
    );
    std::fs::write(server.directory.join(CONFIG_FILE), config)?;
    Ok(())
}

/// Writes `ca.pem`, and `host.crt` and `host.key` for `localhost`.
pub fn openssl(directory: &Path) -> Result<()> {
    let script = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 \
        -subj /CN=authority -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.pem && \
        openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
        -keyout host.key -out host.csr && \
        echo subjectAltName=DNS:localhost > san && \
        openssl x509 -req -in host.csr -CA ca.pem -CAkey ca.key -CAcreateserial -days 2 \
        -extfile san -out host.crt";
    let output = Command::new("sh")
        .arg("-c")
        .arg(script)
        .current_dir(directory)
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

/// The command that runs the server in `directory` in the foreground.
pub fn command(directory: &Path) -> Command {
    let mut command = external("prosody");
    command
        .args(["-F", "--config"])
        .arg(directory.join(CONFIG_FILE))
        .current_dir(directory);
    command
}

/// The directory with a host's stores, for the server in `directory`.
pub fn host_directory(directory: &Path, host: &str) -> PathBuf {
    directory.join("data").join(file_name(host))
}

/// Creates accounts for `authentication = 'internal_plain'`, all with the same password.
pub fn add_accounts(
    directory: &Path,
    host: &str,
    users: &[impl AsRef<str>],
    password: &str,
) -> Result<()> {
    let accounts = host_directory(directory, host).join("accounts");
    std::fs::create_dir_all(&accounts)?;
    let account = format!("return {{ ['password'] = '{password}'; }};\n");
    for user in users {
        let file = format!("{}.dat", file_name(user.as_ref()));
        std::fs::write(accounts.join(file), &account)?;
    }
    Ok(())
}

/// Percent-encodes everything except letters and digits, as Prosody does in its file names.
fn file_name(name: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02x}"),
    };
    name.bytes().map(encode).collect()
}
