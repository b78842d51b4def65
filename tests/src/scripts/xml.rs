//! XML trees for protocol scripts. The parser is separate from the server's, so that it checks the
//! server's output independently.

use anyhow::{Context, Result, bail};
use quick_xml::events::{BytesStart, Event};
use quick_xml::reader::Reader;
use std::fmt;

pub const STREAMS: &str = "http://etherx.jabber.org/streams";
pub const CLIENT: &str = "jabber:client";
pub const SERVER: &str = "jabber:server";
pub const DIALBACK: &str = "jabber:server:dialback";
const XML: &str = "http://www.w3.org/XML/1998/namespace";

/// An element: local name, namespace, attributes (`xml:lang`, `name` or `{ns}name`), content.
#[derive(Clone, Debug, PartialEq)]
pub struct Node {
    pub name: String,
    pub ns: String,
    pub attrs: Vec<(String, String)>,
    pub content: Vec<Content>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    Node(Node),
    Text(String),
}

/// A top-level item of an XML stream.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// `<stream:stream …>`, without content; the namespaces that it declares are among its attributes.
    Header(Node),
    Node(Node),
    /// `</stream:stream>`.
    End,
}

impl Node {
    pub fn attr(&self, name: &str) -> Option<&str> {
        let found = self.attrs.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }

    pub fn children(&self) -> impl Iterator<Item = &Node> {
        self.content.iter().filter_map(|part| match part {
            Content::Node(node) => Some(node),
            Content::Text(_) => None,
        })
    }

    pub fn child(&self, name: &str, ns: &str) -> Option<&Node> {
        self.children().find(|c| c.name == name && c.ns == ns)
    }

    /// All direct text, joined.
    pub fn text(&self) -> String {
        let mut all = String::new();
        for part in &self.content {
            if let Content::Text(text) = part {
                all.push_str(text);
            }
        }
        all
    }

    pub fn is(&self, name: &str, ns: &str) -> bool {
        self.name == name && self.ns == ns
    }

    /// A summary for reports: a stanza's name and type, and the condition of an error or a failure.
    pub fn summary(&self) -> String {
        let condition = |of: &Node| of.children().next().map(|child| child.name.clone());
        if self.is("error", STREAMS) {
            return format!("stream error {}", condition(self).unwrap_or_default());
        }
        if self.attr("type") == Some("error")
            && let Some(error) = self.child("error", CLIENT)
        {
            let (kind, condition) = (
                error.attr("type").unwrap_or_default(),
                condition(error).unwrap_or_default(),
            );
            return format!("{} error {kind} {condition}", self.name);
        }
        match (self.name.as_str(), self.attr("type")) {
            ("failure", _) => format!("failure {}", condition(self).unwrap_or_default()),
            (name, Some(kind)) => format!("{name} {kind}"),
            (name, None) => name.to_owned(),
        }
    }

    fn write(&self, out: &mut fmt::Formatter<'_>, parent_ns: &str) -> fmt::Result {
        write!(out, "<{}", self.name)?;
        if self.ns != parent_ns {
            write!(out, " xmlns='{}'", escape(&self.ns))?;
        }
        for (key, value) in &self.attrs {
            write!(out, " {key}='{}'", escape(value))?;
        }
        if self.content.is_empty() {
            return write!(out, "/>");
        }
        write!(out, ">")?;
        for part in &self.content {
            match part {
                Content::Node(node) => node.write(out, &self.ns)?,
                Content::Text(text) => write!(out, "{}", escape(text))?,
            }
        }
        write!(out, "</{}>", self.name)
    }
}

impl fmt::Display for Node {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(out, CLIENT)
    }
}

pub fn escape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '\'' => out.push_str("&apos;"),
            '"' => out.push_str("&quot;"),
            // A parser reads a literal tab in an attribute as a space.
            '\t' => out.push_str("&#9;"),
            _ => out.push(c),
        }
    }
    out
}

/// Parses the elements of a script's block; `jabber:client`, `stream:` and `db:` are declared.
pub fn parse_all(text: &str) -> Result<Vec<Node>> {
    let mut rest = text.as_bytes().to_vec();
    let mut nodes = Vec::new();
    loop {
        match take(&mut rest)? {
            Some(Item::Node(node) | Item::Header(node)) => nodes.push(node),
            Some(Item::End) => {}
            None if rest.trim_ascii().is_empty() => return Ok(nodes),
            None => bail!("unfinished XML: {}", String::from_utf8_lossy(&rest)),
        }
    }
}

/// Takes the first complete item off `buffer`; `None` if there is none yet.
pub fn take(buffer: &mut Vec<u8>) -> Result<Option<Item>> {
    let (item, used) = {
        let mut reader = Reader::from_reader(buffer.as_slice());
        let config = reader.config_mut();
        config.allow_unmatched_ends = true;
        config.check_end_names = false;
        let item = Builder::new().run(&mut reader)?;
        (item, reader.buffer_position() as usize)
    };
    if item.is_some() {
        buffer.drain(..used);
    }
    Ok(item)
}

/// Elements that are still open, and the namespaces in scope.
struct Builder {
    open: Vec<Node>,
    /// The depth, prefix and namespace of each declaration.
    scope: Vec<(usize, String, String)>,
}

impl Builder {
    fn new() -> Self {
        let base = |prefix: &str, ns: &str| (0, prefix.to_owned(), ns.to_owned());
        // Stanzas without `xmlns` are read as `jabber:client`, also on server streams.
        let scope = vec![
            base("", CLIENT),
            base("stream", STREAMS),
            base("db", DIALBACK),
            base("xml", XML),
        ];
        let open = Vec::new();
        Self { open, scope }
    }

    fn run(&mut self, reader: &mut Reader<&[u8]>) -> Result<Option<Item>> {
        loop {
            // The reader fails if the input ends inside a tag, which only means that more is
            // needed.
            let Ok(event) = reader.read_event() else {
                return Ok(None);
            };
            match event {
                Event::Eof => return Ok(None),
                Event::Start(tag) => {
                    let mut node = self.start(&tag)?;
                    if node.is("stream", STREAMS) {
                        for (_, prefix, ns) in self.scope.drain(..).filter(|(level, ..)| *level > 0)
                        {
                            let name = format!("xmlns:{prefix}");
                            node.attrs.push((name.trim_end_matches(':').to_owned(), ns));
                        }
                        return Ok(Some(Item::Header(node)));
                    }
                    self.open.push(node);
                }
                Event::Empty(tag) => {
                    let node = self.start(&tag)?;
                    if let Some(node) = self.close(node) {
                        return Ok(Some(Item::Node(node)));
                    }
                }
                Event::End(_) => match self.open.pop() {
                    None => return Ok(Some(Item::End)),
                    Some(node) => {
                        if let Some(node) = self.close(node) {
                            return Ok(Some(Item::Node(node)));
                        }
                    }
                },
                Event::Text(text) => self.text(&text),
                Event::CData(text) => self.text(&text),
                Event::GeneralRef(name) => self.text(&reference(&name)?),
                Event::Decl(_) | Event::Comment(_) => {}
                Event::PI(_) | Event::DocType(_) => bail!("forbidden XML received"),
            }
        }
    }

    fn text(&mut self, text: &str) {
        if let Some(node) = self.open.last_mut() {
            match node.content.last_mut() {
                Some(Content::Text(last)) => last.push_str(text),
                _ => node.content.push(Content::Text(text.to_owned())),
            }
        }
    }

    fn close(&mut self, node: Node) -> Option<Node> {
        let depth = self.open.len();
        self.scope.retain(|(level, ..)| *level <= depth);
        match self.open.last_mut() {
            None => Some(node),
            Some(parent) => {
                parent.content.push(Content::Node(node));
                None
            }
        }
    }

    fn resolve(&self, prefix: &str) -> Result<String> {
        let found = self.scope.iter().rev().find(|(_, p, _)| p == prefix);
        let (_, _, ns) = found.with_context(|| format!("undeclared prefix {prefix}"))?;
        Ok(ns.clone())
    }

    fn start(&mut self, tag: &BytesStart<'_>) -> Result<Node> {
        let depth = self.open.len() + 1;
        let mut plain = Vec::new();
        for attr in tag.attributes() {
            let attr = attr?;
            let key = attr.key.as_ref().to_owned();
            let value = unescape(&attr.value)?;
            if key == "xmlns" {
                self.scope.push((depth, String::new(), value));
            } else if let Some(prefix) = key.strip_prefix("xmlns:") {
                self.scope.push((depth, prefix.to_owned(), value));
            } else {
                plain.push((key, value));
            }
        }
        let mut attrs = Vec::new();
        for (key, value) in plain {
            let key = match key.split_once(':') {
                None | Some(("xml", _)) => key,
                Some((prefix, local)) => format!("{{{}}}{local}", self.resolve(prefix)?),
            };
            attrs.push((key, value));
        }
        let name = tag.name();
        let full: &str = name.as_ref();
        let (prefix, local) = full.split_once(':').unwrap_or(("", full));
        let (ns, name) = (self.resolve(prefix)?, local.to_owned());
        let content = Vec::new();
        Ok(Node {
            name,
            ns,
            attrs,
            content,
        })
    }
}

fn reference(name: &str) -> Result<String> {
    let known = match name {
        "amp" => "&",
        "lt" => "<",
        "gt" => ">",
        "apos" => "'",
        "quot" => "\"",
        _ => "",
    };
    if !known.is_empty() {
        return Ok(known.to_owned());
    }
    let digits = name.strip_prefix('#').context("unknown entity")?;
    let code = match digits.strip_prefix('x') {
        Some(hex) => u32::from_str_radix(hex, 16)?,
        None => digits.parse()?,
    };
    let c = char::from_u32(code).context("character reference out of range")?;
    Ok(c.to_string())
}

fn unescape(text: &str) -> Result<String> {
    let mut out = String::new();
    let mut rest = text;
    while let Some(at) = rest.find('&') {
        out.push_str(&rest[..at]);
        let end = rest[at..].find(';').context("unfinished reference")? + at;
        out.push_str(&reference(&rest[at + 1..end])?);
        rest = &rest[end + 1..];
    }
    out.push_str(rest);
    Ok(out)
}
