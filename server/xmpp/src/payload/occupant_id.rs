//! XEP-0421: Occupant identifiers for semi-anonymous MUCs

use crate::element::write_attr;
use crate::ns;
use crate::stanza::Fragment;

/// `<occupant-id/>`, for appending to an occupant's stanzas.
pub fn fragment(id: &str) -> Fragment {
    let mut xml = String::with_capacity(56 + id.len());
    xml.push_str("<occupant-id xmlns='urn:xmpp:occupant-id:0'");
    write_attr(&mut xml, "id", id);
    xml.push_str("/>");
    Fragment::written("occupant-id", ns::OCCUPANT_ID, xml)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written() {
        let expected = "<occupant-id xmlns='urn:xmpp:occupant-id:0' id='a'/>";
        assert_eq!(fragment("a").as_str(), expected);
    }
}
