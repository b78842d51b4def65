//! The names of removed accounts and destroyed rooms in Eider's own export.

use eider_xmpp::Element;

use super::document::Document;
use super::{Reader, optional, required, time};
use crate::record::{HeldName, Kind, Owner, Record};
use crate::sink::Error;

impl Reader<'_> {
    pub(super) fn held_name(
        &mut self,
        document: &Document,
        tag: &Element,
        host: &str,
    ) -> Result<(), Error> {
        match parse(tag, host) {
            Ok((owner, held)) => {
                (self.sink).record(document.place(), &owner, Record::HeldName(held))
            }
            Err(reason) => (self.sink).skip(document.place(), host, Kind::HeldName, &reason),
        }
    }
}

fn parse(tag: &Element, host: &str) -> Result<(Owner, HeldName), String> {
    let time_in = |name| time(tag.attr(name)).ok_or("its time is invalid");
    let held = match tag.name() {
        "name-salt" => HeldName::Salt(required(tag, "value")?),
        "name-mark" => HeldName::Hashed {
            kind: required(tag, "kind")?,
            hash: required(tag, "hash")?,
            at: time_in("stamp")?,
        },
        _ => {
            let jid = required(tag, "jid")?;
            let (name, service) = jid.split_once('@').ok_or("it has no address")?;
            let held = HeldName::Room {
                name: name.to_owned(),
                until: time_in("until")?,
                address: optional(tag, "successor"),
            };
            return Ok((Owner::service(service), held));
        }
    };
    Ok((Owner::host(host), held))
}
