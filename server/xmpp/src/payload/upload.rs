//! XEP-0363: HTTP File Upload

use crate::datetime;
use crate::element::Element;
use crate::ns;

/// What a file is for (§5).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// To be sent in a message.
    Message,
    /// Avatars and the like.
    Profile,
    /// Like `Message`, but the file expires at this time, in microseconds since 1970.
    Ephemeral(i64),
    /// For long-term publication.
    Permanent,
}

/// A request for an upload slot, which is a pair of upload and download URLs (§4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlotRequest {
    /// The file's name. It is never empty or a special path component.
    pub filename: String,
    /// Its length in bytes, at least 1.
    pub size: u64,
    /// The media type, if the client gave one.
    pub content_type: Option<String>,
    pub purpose: Purpose,
}

/// Why a request is refused: `bad-request`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// `filename` is missing or denotes a directory.
    #[error("the filename attribute must contain a file name")]
    Name,
    /// `size` is missing, invalid or zero.
    #[error("the size attribute must give the file size in bytes")]
    Size,
    /// The expiry time is missing or invalid.
    #[error("the expire-before attribute must be a time, for example 2025-09-10T23:08:25Z")]
    End,
}

impl SlotRequest {
    /// Parses `<request/>`. If it has several known purposes, the first one applies.
    ///
    /// # Errors
    /// Returns an [`Error`] if the file name, the size or the expiry time is missing or invalid.
    pub fn parse(request: &Element) -> Result<SlotRequest, Error> {
        let filename = request.attr("filename").filter(|name| !is_folder(name));
        let size = request
            .attr("size")
            .and_then(|size| size.trim().parse().ok());
        let content_type = request.attr("content-type").map(str::trim);
        let mut purposes = request
            .children()
            .filter(|child| child.ns() == ns::UPLOAD_PURPOSE);
        let purpose = purposes.find_map(|child| purpose(child).transpose());
        Ok(SlotRequest {
            filename: filename.ok_or(Error::Name)?.to_owned(),
            size: size.filter(|size| *size > 0).ok_or(Error::Size)?,
            content_type: content_type
                .filter(|kind| !kind.is_empty())
                .map(str::to_owned),
            purpose: purpose.transpose()?.unwrap_or(Purpose::Message),
        })
    }
}

fn is_folder(name: &str) -> bool {
    matches!(name, "" | "." | "..")
}

fn purpose(child: &Element) -> Result<Option<Purpose>, Error> {
    Ok(match child.name() {
        "message" => Some(Purpose::Message),
        "profile" => Some(Purpose::Profile),
        "permanent" => Some(Purpose::Permanent),
        "ephemeral" => {
            let end = child.attr("expire-before").ok_or(Error::End)?;
            Some(Purpose::Ephemeral(
                datetime::parse(end).map_err(|_| Error::End)?,
            ))
        }
        _ => None,
    })
}

/// `<slot/>` with the upload and download URLs.
pub fn slot(put: &str, get: &str) -> Element {
    let address = |name: &'static str, url| Element::new(name, ns::UPLOAD).with_attr("url", url);
    Element::new("slot", ns::UPLOAD)
        .with_child(address("put", put))
        .with_child(address("get", get))
}

/// `<file-too-large/>`, for an error (§6).
pub fn too_large(max_bytes: u64) -> Element {
    let max = Element::new("max-file-size", ns::UPLOAD).with_text(max_bytes.to_string());
    Element::new("file-too-large", ns::UPLOAD).with_child(max)
}

/// `<retry/>` for an error, with the time at which to try again, rounded up to a whole second.
pub fn retry(unix_micros: i64) -> Element {
    let stamp = datetime::format_seconds(unix_micros.saturating_add(999_999));
    Element::new("retry", ns::UPLOAD).with_attr("stamp", stamp)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(attributes: &str, purpose: &str) -> Result<SlotRequest, Error> {
        let xml =
            format!("<request xmlns='urn:xmpp:http:upload:0' {attributes}>{purpose}</request>");
        SlotRequest::parse(&Element::parse(xml).expect("test input"))
    }

    fn purpose_of(child: &str) -> Result<Purpose, Error> {
        let child = format!("<{child} xmlns='urn:xmpp:http:upload:purpose:0'/>");
        let request = parse("filename='a' size='1'", &child);
        request.map(|request| request.purpose)
    }

    #[test]
    fn slot_requests_are_parsed() {
        let asked = parse(
            "filename='très cool.jpg' size='23456' content-type='image/jpeg'",
            "",
        );
        let expected = SlotRequest {
            filename: "très cool.jpg".into(),
            size: 23_456,
            content_type: Some("image/jpeg".into()),
            purpose: Purpose::Message,
        };
        assert_eq!(asked, Ok(expected));
        let asked = parse(
            "filename='a' size='1' content-type=''",
            "<profile xmlns='urn:x'/>",
        );
        let asked = asked.expect("reads");
        assert_eq!(
            (asked.content_type, asked.purpose),
            (None, Purpose::Message)
        );
        for (attributes, error) in [
            ("size='1'", Error::Name),
            ("filename='..' size='1'", Error::Name),
            ("filename='a'", Error::Size),
            ("filename='a' size='0'", Error::Size),
            ("filename='a' size='-1'", Error::Size),
        ] {
            assert_eq!(parse(attributes, ""), Err(error), "{attributes}");
        }
    }

    #[test]
    fn purposes() {
        assert_eq!(purpose_of("message"), Ok(Purpose::Message));
        assert_eq!(purpose_of("profile"), Ok(Purpose::Profile));
        assert_eq!(purpose_of("permanent"), Ok(Purpose::Permanent));
        assert_eq!(purpose_of("later"), Ok(Purpose::Message));
        let end = purpose_of("ephemeral expire-before='1970-01-01T00:00:01Z'");
        assert_eq!(end, Ok(Purpose::Ephemeral(1_000_000)));
        for bad in ["ephemeral", "ephemeral expire-before='soon'"] {
            assert_eq!(purpose_of(bad), Err(Error::End));
        }
    }

    #[test]
    fn answers() {
        assert_eq!(
            slot("https://a/1", "https://a/2").to_xml(),
            "<slot xmlns='urn:xmpp:http:upload:0'><put url='https://a/1'/><get url='https://a/2'/></slot>"
        );
        assert_eq!(
            too_large(20_000).to_xml(),
            "<file-too-large xmlns='urn:xmpp:http:upload:0'><max-file-size>20000</max-file-size></file-too-large>"
        );
        assert_eq!(
            retry(1_000_000).to_xml(),
            "<retry xmlns='urn:xmpp:http:upload:0' stamp='1970-01-01T00:00:01Z'/>"
        );
    }
}
