//! The result of `initdb`, cached between test processes: unpacking it costs a fraction of running `initdb`.
//!
//! The template is a single tar file, so that it appears atomically and a cleaner of the temporary directory cannot remove
//! a part of it. It is stored in a directory that only the current user can access.

use std::fs::{DirBuilder, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use super::{Installation, failure, output};

const INITDB: [&str; 5] = [
    "--auth=trust",
    "--username=postgres",
    "--encoding=UTF8",
    "--locale=C",
    "--no-sync",
];

/// Fills the empty directory `data` as `initdb` would. The template is stored below `shared`.
pub fn initialize(installation: &Installation, shared: &Path, data: &Path) -> io::Result<()> {
    let template = private_directory(shared)?.join(key(installation)?);
    let archive = template.with_extension("tar");
    if !archive.exists() {
        // Processes that start together wait for one `initdb`. The lock is released even if its holder is killed.
        let lock = File::create(template.with_extension("lock"))?;
        lock.lock()?;
        if !archive.exists() {
            output(installation.program("initdb").args(INITDB).arg(data))?;
            let partial = template.with_extension("partial");
            let file = File::create(&partial)?;
            let mut pack = installation.command("tar");
            pack.arg("-C").arg(data).args(["-cf", "-", "."]);
            output(pack.stdout(file.try_clone()?))?;
            file.sync_all()?;
            return std::fs::rename(partial, archive);
        }
    }
    let mut unpack = installation.command("tar");
    unpack.arg("-C").arg(data).args(["-xmf", "-"]);
    output(unpack.stdin(File::open(archive)?)).map(drop)
}

/// Changes with the version of PostgreSQL (any update replaces its binary), the arguments of `initdb` and the user.
fn key(installation: &Installation) -> io::Result<String> {
    let binary = installation.programs.join("postgres").metadata()?;
    let mut hasher = DefaultHasher::new();
    (installation, binary.len(), binary.modified()?, INITDB).hash(&mut hasher);
    Ok(format!("{:016x}", hasher.finish()))
}

/// The current user's directory for templates. Anybody can create that name first, so an existing one is checked.
fn private_directory(shared: &Path) -> io::Result<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let path = shared.join(format!("eider-initdb-{user}"));
    match DirBuilder::new().mode(0o700).create(&path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    let found = path.symlink_metadata()?;
    if found.is_dir() && found.uid() == user && found.mode() & 0o077 == 0 {
        return Ok(path);
    }
    Err(failure(format!(
        "{} is not a private directory of this user: remove it, or set TMPDIR",
        path.display()
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{Permissions, read, remove_dir, remove_dir_all, set_permissions};
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn concurrent_starts_share_one_initdb() -> io::Result<()> {
        let installation = Installation::find()?;
        let shared = installation.directory(&std::env::temp_dir())?;
        // Each `initdb` writes another system identifier into the control file.
        let control = || {
            let data = installation.directory(&shared)?;
            initialize(&installation, &shared, &data)?;
            read(data.join("global/pg_control"))
        };
        let [one, other] = std::thread::scope(|scope| {
            let threads = [(); 2].map(|()| scope.spawn(control));
            threads.map(|thread| thread.join().expect("no panic"))
        });
        remove_dir_all(&shared)?;
        assert!(one? == other?, "initdb ran twice");
        Ok(())
    }

    #[test]
    fn a_directory_that_others_could_have_prepared_is_refused() -> io::Result<()> {
        let shared = super::super::new_directory(&std::env::temp_dir(), "eider-test")?;
        let path = private_directory(&shared)?;
        set_permissions(&path, Permissions::from_mode(0o777))?;
        assert!(private_directory(&shared).is_err());
        remove_dir(&path)?;
        set_permissions(&shared, Permissions::from_mode(0o700))?;
        symlink(&shared, &path)?;
        assert!(private_directory(&shared).is_err());
        remove_dir_all(shared)
    }
}
