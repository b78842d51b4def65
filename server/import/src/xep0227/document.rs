//! Walks through one XML file, with limits on nesting and size. Document types, and with them entities, are refused.

use std::io::{self, BufRead, Read};
use std::path::{Path, PathBuf};

use eider_xmpp::element::Namespace;
use eider_xmpp::{Element, ns};
use quick_xml::events::{BytesRef, BytesStart, Event};
use quick_xml::name::{NamespaceError, NamespaceResolver, ResolveResult};
use quick_xml::{NsReader, XmlVersion};

use crate::sink::{Error, Place};

/// The deepest nesting of a file. Beyond it, the file is refused.
const FILE_DEPTH_MAX: usize = 1_000;
/// The longest text or tag of a file. Beyond it, the file is refused.
const TOKEN_BYTES_MAX: u64 = 16 << 20;
/// The deepest nesting of a stanza or an item. Beyond it, only that element is skipped.
const ELEMENT_DEPTH_MAX: usize = eider_xmpp::limits::MAX_DEPTH;
/// The largest stanza or item. Beyond it, only that element is skipped.
const ELEMENT_BYTES_MAX: usize = 4 << 20;
/// The bytes that each element adds towards [`ELEMENT_BYTES_MAX`], besides its names and text.
const ELEMENT_OVERHEAD: usize = 32;
/// The most attributes of an element in a stanza or an item. Checking for duplicates takes quadratic time.
const ATTRIBUTES_MAX: usize = 256;
/// The longest namespace in a stanza or an item. It is copied for each element and attribute in it.
const NAMESPACE_BYTES_MAX: usize = 4_096;
/// The most namespace declarations in scope, which is more than fit into a stanza of 256 KiB. Beyond it, the file is refused.
const DECLARATIONS_MAX: usize = 32_768;
/// The namespace of the specification's versions before 1.0.
const OLD_PIE: &str = "http://www.xmpp.org/extensions/xep-0227.html#ns";

enum Token {
    Start(Element),
    Text(String),
    End,
    EndOfFile,
}

/// A file that is being read.
pub struct Document {
    reader: NsReader<Counted>,
    buffer: Vec<u8>,
    path: PathBuf,
    depth: usize,
    /// Whether any element has started. A file without one counts as truncated.
    has_root: bool,
    /// Whether [`Document::leave`] is running, which needs no names.
    is_leaving: bool,
    /// The limit that the last start tag exceeds. Anybody can send such a message, so it must not stop the import.
    exceeded_limit: Option<String>,
    /// The line of the start tag that [`Document::child`] has returned last.
    line: u64,
}

impl Document {
    pub fn new(input: Box<dyn BufRead>, path: &Path) -> Document {
        let mut reader = NsReader::from_reader(Counted {
            input,
            line: 1,
            token_bytes: 0,
        });
        reader.config_mut().expand_empty_elements = true;
        reader
            .resolver_mut()
            .set_max_namespace_bindings(DECLARATIONS_MAX);
        Document {
            reader,
            buffer: Vec::new(),
            path: path.to_owned(),
            depth: 0,
            has_root: false,
            is_leaving: false,
            exceeded_limit: None,
            line: 1,
        }
    }

    pub fn place(&self) -> Place<'_> {
        Place {
            file: &self.path,
            line: self.line,
        }
    }

    /// The number of open elements.
    pub fn depth(&self) -> usize {
        self.depth
    }

    /// The start tag of the current element's next child, which becomes the current element. `None` at the element's end.
    /// A file may have several top elements, as Tigase's do.
    pub fn child(&mut self) -> Result<Option<Element>, Error> {
        loop {
            let line = self.reader.get_mut().line;
            match self.token()? {
                Token::Start(tag) => {
                    self.line = line;
                    return Ok(Some(tag));
                }
                Token::Text(_) => {}
                Token::End | Token::EndOfFile => return Ok(None),
            }
        }
    }

    /// Reads on until only `depth` elements are open.
    pub fn leave(&mut self, depth: usize) -> Result<(), Error> {
        self.is_leaving = true;
        while self.depth > depth {
            self.token()?;
        }
        self.is_leaving = false;
        Ok(())
    }

    /// Reads the rest of the current element. The inner error says which limit it exceeds.
    pub fn element(&mut self, tag: Element) -> Result<Result<Element, String>, Error> {
        let outside = self.depth.saturating_sub(1);
        let (mut current, mut parents, mut bytes) = (tag, Vec::new(), 0);
        let reason = loop {
            if let Some(reason) = self.exceeded_limit.take() {
                break reason;
            }
            match self.token()? {
                Token::Start(child) => {
                    bytes += memory_size(&child);
                    parents.push(std::mem::replace(&mut current, child));
                }
                Token::Text(text) => {
                    bytes += text.len();
                    current.push_text(&text);
                }
                Token::End | Token::EndOfFile => match parents.pop() {
                    Some(parent) => current = Element::with_child(parent, current),
                    None => return Ok(Ok(current)),
                },
            }
            if parents.len() >= ELEMENT_DEPTH_MAX {
                break format!("it is nested more than {ELEMENT_DEPTH_MAX} deep");
            }
            if bytes > ELEMENT_BYTES_MAX {
                break format!("it is larger than {} MiB", ELEMENT_BYTES_MAX >> 20);
            }
        };
        self.leave(outside)?;
        Ok(Err(reason))
    }

    fn token(&mut self) -> Result<Token, Error> {
        self.try_token().map_err(|reason| {
            self.line = self.reader.get_mut().line;
            Error::invalid(self.place(), reason)
        })
    }

    fn try_token(&mut self) -> Result<Token, String> {
        self.buffer.clear();
        self.reader.get_mut().token_bytes = 0;
        let (event, reserved) = match self.reader.read_event_into(&mut self.buffer) {
            // A server may write `<xml:a/>` in this form. The reader has opened the element, but does not return its tag.
            Err(quick_xml::Error::Namespace(
                error @ (NamespaceError::DefaultBoundToXml | NamespaceError::DefaultBoundToXmlns),
            )) => (Event::Start(BytesStart::new("")), Some(error.to_string())),
            event => (event.map_err(|error| describe(&error))?, None),
        };
        Ok(match event {
            Event::Start(_) if self.depth == FILE_DEPTH_MAX => {
                return Err(format!(
                    "elements are nested more than {FILE_DEPTH_MAX} deep"
                ));
            }
            Event::Start(tag) => {
                self.depth += 1;
                self.has_root = true;
                self.exceeded_limit = reserved.or_else(|| exceeded_limit(&tag));
                match &self.exceeded_limit {
                    Some(reason) if self.depth == 1 => return Err(reason.clone()),
                    None if !self.is_leaving => Token::Start(start(self.reader.resolver(), &tag)?),
                    // A placeholder for a tag that exceeds a limit or is being skipped. Its names are not resolved.
                    _ => Token::Start(Element::new("oversized", "")),
                }
            }
            Event::End(_) => {
                self.depth -= 1;
                Token::End
            }
            Event::Text(text) => Token::Text(text.xml10_content().into_owned()),
            Event::CData(text) => Token::Text(text.xml10_content().into_owned()),
            Event::GeneralRef(reference) => Token::Text(character(&reference)?.to_string()),
            Event::DocType(_) => {
                return Err("document types and entity definitions are refused".into());
            }
            Event::Eof if self.depth > 0 || !self.has_root => {
                return Err("the file is truncated".into());
            }
            Event::Eof => Token::EndOfFile,
            // Empty text stands for events that are ignored. `Empty` does not occur, because of `expand_empty_elements`.
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {
                Token::Text(String::new())
            }
        })
    }
}

/// quick-xml's errors name only a category, such as "syntax error". Their causes have the details.
fn describe(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(cause) => format!("{error}: {}", describe(cause)),
        None => error.to_string(),
    }
}

/// Estimates the memory of a start tag. A namespace is declared once, but is copied for each use.
fn memory_size(tag: &Element) -> usize {
    let attributes = tag.attrs().iter().map(|attr| {
        ELEMENT_OVERHEAD
            + attr.name.len()
            + attr.value.len()
            + attr.ns.as_deref().map_or(0, str::len)
    });
    ELEMENT_OVERHEAD + tag.name().len() + tag.ns().len() + attributes.sum::<usize>()
}

fn exceeded_limit(tag: &BytesStart<'_>) -> Option<String> {
    let mut attributes = tag.attributes();
    for (count, attribute) in attributes
        .with_checks(false)
        .map_while(Result::ok)
        .enumerate()
    {
        if count == ATTRIBUTES_MAX {
            return Some(format!(
                "an element has more than {ATTRIBUTES_MAX} attributes"
            ));
        }
        if attribute.key.as_namespace_binding().is_some()
            && attribute.value.len() > NAMESPACE_BYTES_MAX
        {
            return Some(format!(
                "a namespace is longer than {NAMESPACE_BYTES_MAX} bytes"
            ));
        }
    }
    None
}

fn start(resolver: &NamespaceResolver, tag: &BytesStart<'_>) -> Result<Element, String> {
    let (namespace, name) = resolver.resolve_element(tag.name());
    let namespace = bound_namespace(namespace)?.unwrap_or_else(|| "".into());
    let mut element = Element::new(name.into_inner().to_owned(), namespace);
    for attribute in tag.attributes() {
        let attribute = attribute.map_err(|error| error.to_string())?;
        if attribute.key.as_namespace_binding().is_some() {
            continue;
        }
        let value = attribute.normalized_value(XmlVersion::Implicit1_0);
        let value = value.map_err(|error| describe(&error))?;
        let (namespace, name) = resolver.resolve_attribute(attribute.key);
        // `xml:lang` and the like keep their prefix as part of the name.
        match bound_namespace(namespace)?.filter(|namespace| &**namespace != ns::XML) {
            Some(namespace) => element.push_attr_ns(name.into_inner().to_owned(), namespace, value),
            None => element.set_attr(attribute.key.0.to_owned(), value),
        }
    }
    Ok(element)
}

fn bound_namespace(result: ResolveResult<'_>) -> Result<Option<Namespace>, String> {
    match result {
        ResolveResult::Unbound => Ok(None),
        ResolveResult::Bound(name) if name.0 == OLD_PIE => Ok(Some(ns::PIE.into())),
        ResolveResult::Bound(name) => {
            let name = quick_xml::escape::unescape(name.0).map_err(|error| describe(&error))?;
            Ok(Some(name.into_owned().into()))
        }
        // Tigase uses it without a declaration in its list of rooms.
        ResolveResult::Unknown(prefix) if prefix == "xi" => Ok(Some(ns::XINCLUDE.into())),
        ResolveResult::Unknown(_) => Err("a namespace prefix is not declared".into()),
    }
}

fn character(reference: &BytesRef<'_>) -> Result<char, String> {
    let numbered = reference
        .resolve_char_ref()
        .map_err(|error| describe(&error))?;
    match (numbered, &**reference) {
        (Some(character), _) => Ok(character),
        (_, "amp") => Ok('&'),
        (_, "lt") => Ok('<'),
        (_, "gt") => Ok('>'),
        (_, "quot") => Ok('"'),
        (_, "apos") => Ok('\''),
        _ => Err("only the predefined entities are allowed".into()),
    }
}

/// Counts lines, and stops the parser from buffering a token without end.
struct Counted {
    input: Box<dyn BufRead>,
    line: u64,
    /// The bytes consumed for the current token. `Document::try_token` resets it.
    token_bytes: u64,
}

impl Read for Counted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.fill_buf()?.read(buffer)?;
        self.consume(read);
        Ok(read)
    }
}

impl BufRead for Counted {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.token_bytes > TOKEN_BYTES_MAX {
            let what = format!("a text or tag is longer than {} MiB", TOKEN_BYTES_MAX >> 20);
            return Err(io::Error::other(what));
        }
        self.input.fill_buf()
    }

    fn consume(&mut self, bytes: usize) {
        // The bytes are buffered, so this does not read.
        if bytes > 0
            && let Ok(buffered) = self.input.fill_buf()
        {
            let consumed = &buffered[..bytes.min(buffered.len())];
            self.line += memchr::memchr_iter(b'\n', consumed).count() as u64;
        }
        self.token_bytes += bytes as u64;
        self.input.consume(bytes);
    }
}
