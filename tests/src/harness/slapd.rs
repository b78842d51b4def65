//! Debian's OpenLDAP server on loopback ports, with TLS, a password policy and a read-only service account.

use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use super::{START_TIMEOUT, external, free_port, log_tail, prosody, temporary_directory};
use crate::load::process::listens;

const CONFIG: &str = "\
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
moduleload ppolicy
TLSCertificateFile DIRECTORY/host.crt
TLSCertificateKeyFile DIRECTORY/host.key
allow bind_anon_dn
threads 4
database mdb
directory DIRECTORY
dbnosync
suffix dc=example,dc=org
rootdn cn=admin,dc=example,dc=org
rootpw admin-secret
access to attrs=userPassword by anonymous auth
access to * by users read by anonymous auth
overlay ppolicy
ppolicy_default cn=policy,dc=example,dc=org
";

const ENTRIES: &str = "\
dn: dc=example,dc=org
objectClass: domain

dn: ou=people,dc=example,dc=org
objectClass: organizationalUnit

dn: ou=groups,dc=example,dc=org
objectClass: organizationalUnit

dn: cn=policy,dc=example,dc=org
objectClass: device
objectClass: pwdPolicy
pwdAttribute: userPassword
pwdLockout: TRUE

dn: cn=eider,dc=example,dc=org
objectClass: person
sn: eider
userPassword: service-secret
";

/// A running directory for `dc=example,dc=org`, with `ou=people` and `ou=groups`. It is killed when this value is dropped.
///
/// Like Active Directory, it accepts a bind with an empty password.
pub struct Slapd {
    /// The port for plain connections and StartTLS.
    pub port: u16,
    pub ldaps_port: u16,
    /// The CA of its certificate for `localhost`, as PEM.
    pub authority: PathBuf,
    directory: PathBuf,
    child: Option<Child>,
}

impl Slapd {
    /// Starts it with these additional lines of `slapd.conf`, for example `sizelimit 1`.
    pub fn start(settings: &str) -> Result<Self> {
        let directory = temporary_directory()?;
        prosody::openssl(&directory)?;
        let config = CONFIG.replace("DIRECTORY", &directory.to_string_lossy());
        let config = config.replace("overlay", &format!("{settings}\noverlay"));
        std::fs::write(directory.join("slapd.conf"), config)?;
        let mut slapd = Self {
            port: free_port()?,
            ldaps_port: free_port()?,
            authority: directory.join("ca.pem"),
            directory,
            child: None,
        };
        slapd.run()?;
        slapd.change(ENTRIES)?;
        Ok(slapd)
    }

    /// Starts the process again, and waits until it accepts connections.
    pub fn run(&mut self) -> Result<()> {
        let log = self.directory.join("log");
        let (port, ldaps_port) = (self.port, self.ldaps_port);
        let urls = format!("ldap://127.0.0.1:{port} ldaps://127.0.0.1:{ldaps_port}");
        let child = external("/usr/sbin/slapd")
            .args(["-d", "stats", "-h", &urls, "-f"])
            .arg(self.directory.join("slapd.conf"))
            .stdin(Stdio::null())
            .stderr(File::options().create(true).append(true).open(&log)?)
            .spawn();
        let child = self.child.insert(child.context("cannot start slapd")?);
        let began = Instant::now();
        while !(listens(child.id(), port) && listens(child.id(), ldaps_port)) {
            let is_starting = child.try_wait()?.is_none() && began.elapsed() < START_TIMEOUT;
            ensure!(is_starting, "slapd is not ready: {}", log_tail(&log));
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Kills the process. Its entries stay.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Suspends or continues the process. While it is suspended, connections open but get no answer.
    pub fn freeze(&self, frozen: bool) -> Result<()> {
        let child = self.child.as_ref().context("slapd is not running")?;
        let signal = if frozen { Signal::STOP } else { Signal::CONT };
        let pid = Pid::from_child(child);
        kill_process(pid, signal)?;
        if frozen {
            // The other threads keep answering until one has handled the signal.
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            rustix::io::retry_on_intr(|| waitid(WaitId::Pid(pid), options))?;
        }
        Ok(())
    }

    /// The options of a host's LDAP source for this directory, one per line. It connects with StartTLS.
    pub fn options(&self) -> String {
        format!(
            "urls = ['ldap://localhost:{}']\nca_file = '{}'\nbase = 'ou=people,dc=example,dc=org'\n\
             bind_dn = 'cn=eider,dc=example,dc=org'\nbind_password = 'service-secret'\n",
            self.port,
            self.authority.display()
        )
    }

    /// Applies LDIF as the administrator. Records without a `changetype` are added.
    pub fn change(&self, ldif: &str) -> Result<()> {
        let mut child = external("ldapmodify")
            .args(["-a", "-x", "-H", &format!("ldap://127.0.0.1:{}", self.port)])
            .args(["-D", "cn=admin,dc=example,dc=org", "-w", "admin-secret"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .context("cannot start ldapmodify")?;
        let input = child.stdin.take();
        input.context("no input")?.write_all(ldif.as_bytes())?;
        let output = child.wait_with_output()?;
        let error = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{error}");
        Ok(())
    }

    /// The DN of a user.
    pub fn dn(name: &str) -> String {
        format!(
            "uid={},ou=people,dc=example,dc=org",
            name.replace('\\', "\\5c")
        )
    }

    /// Adds a user.
    pub fn add_user(&self, name: &str, password: &str) -> Result<()> {
        let (dn, password) = (Self::dn(name), STANDARD.encode(password));
        self.change(&format!(
            "dn: {dn}\nobjectClass: inetOrgPerson\nobjectClass: shadowAccount\nuid: {name}\ncn: {name}\nsn: {name}\n\
             userPassword:: {password}\n"
        ))
    }

    /// Replaces an attribute of a user, or deletes it.
    pub fn set(&self, name: &str, attribute: &str, value: Option<&str>) -> Result<()> {
        let value = value.map(|value| format!("{attribute}: {value}\n"));
        let (dn, value) = (Self::dn(name), value.unwrap_or_default());
        self.change(&format!(
            "dn: {dn}\nchangetype: modify\nreplace: {attribute}\n{value}"
        ))
    }

    /// Locks a user permanently, as an administrator does, or unlocks them.
    pub fn disable(&self, name: &str, disabled: bool) -> Result<()> {
        let time = disabled.then_some("000001010000Z");
        self.set(name, "pwdAccountLockedTime", time)
    }

    /// The number of searches that it has received.
    pub fn searches(&self) -> Result<usize> {
        let log = std::fs::read(self.directory.join("log"))?;
        Ok(String::from_utf8_lossy(&log).matches(" SRCH base=").count())
    }
}

impl Drop for Slapd {
    fn drop(&mut self) {
        self.kill();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}
