//! The server verifies the file that it writes. If the command copies that file, it reads the copy back and compares the two.

use std::io::BufReader;
use std::path::Path;

use eider_admin::backups::{archive, hash_of};
use eider_admin::protocol::{Failure, FailureKind};

/// Deletes the backup and fails, unless all of it can be read and its database has the `expected` hash.
pub fn check(backup: &Path, has_uploads: bool, expected: &[u8]) -> Result<(), Failure> {
    let found = eider_storage::open_uncached(backup).and_then(|mut file| {
        if has_uploads {
            archive::inspect_database(BufReader::new(file), hash_of)
        } else {
            hash_of(&mut file)
        }
    });
    let problem = match found {
        Ok(found) if found == expected => return Ok(()),
        Ok(_) => "it differs from what was written".to_owned(),
        Err(error) => error.to_string(),
    };
    let _ = std::fs::remove_file(backup);
    let what = format!("cannot read back {}: {problem}", backup.display());
    Err(Failure::new(FailureKind::Failed, what).hint("check the disk that holds the backups"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_that_differs_is_deleted() {
        let file = std::env::temp_dir().join(format!("eider-read-back-{}", std::process::id()));
        let expected = hash_of(&mut &b"written"[..]).unwrap();
        std::fs::write(&file, "written").unwrap();
        assert!(check(&file, false, &expected).is_ok());
        std::fs::write(&file, "writ").unwrap();
        assert!(check(&file, false, &expected).is_err() && !file.exists());
    }
}
