//! Serde support for addresses and stanzas. They are serialised as text, which is validated again on deserialisation.

use bytes::Bytes;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::jid::{BareJid, Jid};
use crate::stanza::Stanza;

macro_rules! as_text {
    ($($address:ty),*) => {$(
        impl Serialize for $address {
            fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                to.serialize_str(self.as_str())
            }
        }

        impl<'de> Deserialize<'de> for $address {
            fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                Self::parse(&String::deserialize(from)?).map_err(D::Error::custom)
            }
        }
    )*};
}

as_text!(Jid, BareJid);

impl Serialize for Stanza {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&String::from_utf8_lossy(self.as_bytes()))
    }
}

impl<'de> Deserialize<'de> for Stanza {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        Stanza::parse_stored(Bytes::from(text)).map_err(|_| D::Error::custom("no stanza"))
    }
}
