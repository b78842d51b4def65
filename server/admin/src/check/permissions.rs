//! File permission helpers: whether a file is world-readable, and which user the server runs as.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use eider_config::Config;

/// Whether every local user can read a file, given its permissions and those of its parent directories.
pub fn is_open_to_all(file: &Path) -> bool {
    // A symbolic link may point into a private directory.
    let Ok(file) = file.canonicalize() else {
        return false;
    };
    let mut directories = file.ancestors().skip(1);
    allows(&file, 0o004) && directories.all(|directory| allows(directory, 0o001))
}

/// A path for a test's files in a directory that every user can enter, which `$TMPDIR` may not be.
#[cfg(test)]
pub fn public_test_path(name: &str) -> std::path::PathBuf {
    Path::new("/tmp").join(format!("eider-check-{}-{name}", std::process::id()))
}

fn allows(path: &Path, right: u32) -> bool {
    path.metadata().is_ok_and(|found| found.mode() & right != 0)
}

/// The user that the server runs as: the owner of its data directory, or else the current user.
pub fn server_user(config: &Config) -> String {
    let owner = config.data_directory.metadata().map(|found| found.uid());
    let id = owner.unwrap_or_else(|_| rustix::process::geteuid().as_raw());
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    name_of(id, &users).unwrap_or_else(|| id.to_string())
}

/// Finds a user's name in passwd lines such as `eider:x:998:998::/var/lib/eider:/usr/sbin/nologin`.
fn name_of(id: u32, users: &str) -> Option<String> {
    let id = id.to_string();
    users.lines().find_map(|line| {
        let mut parts = line.split(':');
        let name = parts.next()?;
        (parts.nth(1)? == id).then(|| name.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, create_dir_all, remove_dir_all, set_permissions, write};
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn a_private_directory_protects_its_files() {
        let folder = public_test_path("rights");
        create_dir_all(folder.join("in")).unwrap();
        let (file, link) = (folder.join("in/file"), folder.join("link"));
        write(&file, "").unwrap();
        symlink(&file, &link).unwrap();
        let is_open = |rights: [u32; 3]| {
            let paths = [&folder, &folder.join("in"), &file];
            for (path, rights) in paths.into_iter().zip(rights) {
                set_permissions(path, Permissions::from_mode(rights)).unwrap();
            }
            assert_eq!(is_open_to_all(&link), is_open_to_all(&file));
            is_open_to_all(&file)
        };
        assert!(is_open([0o755, 0o711, 0o644]));
        assert!(!is_open([0o755, 0o755, 0o640]));
        assert!(!is_open([0o755, 0o700, 0o644]));
        assert!(!is_open([0o750, 0o755, 0o644]));
        remove_dir_all(folder).unwrap();
    }

    #[test]
    fn users_have_names() {
        let users = "root:x:0:0:root:/root:/bin/sh\neider:x:998:997::/var/lib/eider:/bin/false\n";
        assert_eq!(name_of(998, users).as_deref(), Some("eider"));
        assert_eq!(name_of(997, users), None);
    }
}
