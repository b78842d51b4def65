//! An account's device passwords. They are one column of its row, so a login reads them without another statement.

use crate::codec::{corrupt, decode_credentials, encode_credentials, take};
use crate::{Credentials, Error, Timestamp};

const VERSION: u8 = 1;

/// A generated password for one device.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct DevicePassword {
    /// Random, and never 0.
    pub id: i64,
    /// The name that the user gave it.
    pub name: String,
    pub created: Timestamp,
    /// A recent login with it, or its creation.
    pub last_used: Timestamp,
    /// Its keys, with the same salts as the account's other passwords.
    pub credentials: Credentials,
}

/// Encodes the column `device_passwords`. An empty list gives an empty value.
pub(crate) fn encode(passwords: &[DevicePassword]) -> Vec<u8> {
    let mut out = Vec::new();
    for password in passwords {
        out.push(VERSION);
        for number in [password.id, password.created.0, password.last_used.0] {
            out.extend(number.to_be_bytes());
        }
        let keys = encode_credentials(&password.credentials);
        for part in [password.name.as_bytes(), keys.as_slice()] {
            out.extend((part.len() as i64).to_be_bytes());
            out.extend(part);
        }
    }
    out
}

pub(crate) fn decode(mut bytes: &[u8]) -> Result<Vec<DevicePassword>, Error> {
    let (input, mut passwords) = (&mut bytes, Vec::new());
    while !input.is_empty() {
        if take(input, 1)? != [VERSION] {
            return Err(corrupt("a device password has an unknown format version"));
        }
        passwords.push(DevicePassword {
            id: number(input)?,
            created: Timestamp(number(input)?),
            last_used: Timestamp(number(input)?),
            name: String::from_utf8_lossy(part(input)?).into_owned(),
            credentials: decode_credentials(part(input)?)?,
        });
    }
    Ok(passwords)
}

fn number(input: &mut &[u8]) -> Result<i64, Error> {
    let mut bytes = [0; 8];
    bytes.copy_from_slice(take(input, 8)?);
    Ok(i64::from_be_bytes(bytes))
}

fn part<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], Error> {
    let length = number(input)?;
    take(input, length as usize)
}
