//! XEP-0227: reads the portable import/export format, as one file or a tree, with the extensions of Eider and Tigase and the
//! peculiarities of ejabberd and Prosody.
//!
//! The structure is streamed. Only single stanzas, items and forms are held in memory.

mod credentials;
mod document;
mod held_names;
mod messages;
mod nodes;
mod room;
mod user;

use std::collections::HashSet;
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};

use eider_xmpp::{Element, datetime, ns};
use percent_encoding::percent_decode_str;

use self::document::Document;
use crate::files;
use crate::record::{DEFAULT_POLICY, DirectoryGroup, Fields, Kind, Owner, Record, Viewers};
use crate::sink::{Error, Place, Sink, Source};

/// The name of a file that is in the directory of Eider's export until that is complete.
pub const INCOMPLETE: &str = "INCOMPLETE";

/// How deeply files may include each other.
const INCLUDE_DEPTH_MAX: usize = 8;
const TIGASE_MUC: &str = "tigase:xep-0227:muc:0";

/// Reads a file with the files that it includes, or each `server-data` document directly in a directory.
pub fn read(source: &Source, sink: &mut dyn Sink) -> Result<(), Error> {
    let path = source.path.as_path();
    let root = if path.is_dir() {
        path
    } else {
        path.parent().unwrap_or(path)
    };
    let whole_file = Place {
        file: path,
        line: 0,
    };
    if root.join(INCOMPLETE).exists() {
        return Err(Error::invalid(
            whole_file,
            "the export was interrupted, or is still being written",
        ));
    }
    let mut reader = Reader::new(source, Some(root), sink);
    if !path.is_dir() {
        return reader.file(&mut reader.open(path)?);
    }
    let mut has_found = false;
    for entry in path.read_dir().map_err(|e| Error::read(path, e))? {
        let file = entry.map_err(|e| Error::read(path, e))?.path();
        let name = file.to_string_lossy();
        if !name.ends_with(".xml") && !name.ends_with(".xml.gz") {
            continue;
        }
        files::inside(root, &file).map_err(|e| Error::read(&file, e))?;
        let mut document = reader.open(&file)?;
        // The other files are read where they are included.
        if let Some(top) = document
            .child()?
            .filter(|top| top.is("server-data", ns::PIE))
        {
            reader.read_root(&mut document, top)?;
            document.leave(0)?;
            has_found = true;
        }
    }
    if has_found {
        Ok(())
    } else {
        Err(Error::invalid(
            whole_file,
            "no file in it has the root element server-data",
        ))
    }
}

/// Reads a document that is not in a directory, and therefore cannot refer to other files.
pub fn read_stream(
    input: Box<dyn BufRead>,
    source: &Source,
    sink: &mut dyn Sink,
) -> Result<(), Error> {
    Reader::new(source, None, sink).file(&mut Document::new(input, &source.path))
}

struct Reader<'a> {
    source: &'a Source,
    /// The directory that references must not leave.
    root: Option<&'a Path>,
    sink: &'a mut dyn Sink,
    /// Hashes of the included paths. No file is read twice, so includes can neither loop nor multiply the work.
    included: HashSet<u64>,
    hasher: RandomState,
    include_depth: usize,
}

/// A callback for a child element, of which only the start tag has been read. It need not read the rest.
type Visit<'e, 'a> =
    &'e mut dyn FnMut(&mut Reader<'a>, &mut Document, Element) -> Result<(), Error>;

impl<'a> Reader<'a> {
    fn new(source: &'a Source, root: Option<&'a Path>, sink: &'a mut dyn Sink) -> Reader<'a> {
        Reader {
            source,
            root,
            sink,
            included: HashSet::new(),
            hasher: RandomState::new(),
            include_depth: 0,
        }
    }

    fn open(&self, path: &Path) -> Result<Document, Error> {
        let input = files::open(path, &self.source.progress).map_err(|e| Error::read(path, e))?;
        Ok(Document::new(input, path))
    }

    fn file(&mut self, document: &mut Document) -> Result<(), Error> {
        self.children(document, &mut |reader, document, top| {
            reader.read_root(document, top)
        })
    }

    /// Visits the children of the current element, and the top elements of the files that it includes (§5).
    fn children(&mut self, document: &mut Document, each: Visit<'_, 'a>) -> Result<(), Error> {
        let depth = document.depth();
        while let Some(child) = document.child()? {
            if child.is("include", ns::XINCLUDE) {
                self.include(document, &child, each)?;
            } else {
                each(self, document, child)?;
            }
            document.leave(depth)?;
        }
        Ok(())
    }

    fn include(
        &mut self,
        from: &Document,
        tag: &Element,
        each: Visit<'_, 'a>,
    ) -> Result<(), Error> {
        let refused = |reason: String| Error::invalid(from.place(), reason);
        if tag.attr("xpointer").is_some() || tag.attr("parse").is_some_and(|parse| parse != "xml") {
            return Err(refused(
                "includes with xpointer or parse are not supported".into(),
            ));
        }
        if self.include_depth == INCLUDE_DEPTH_MAX {
            return Err(refused(format!(
                "includes are nested more than {INCLUDE_DEPTH_MAX} deep"
            )));
        }
        let href = tag.attr("href").unwrap_or_default();
        let path = self.resolve(from, href);
        let path = path.map_err(|error| refused(format!("cannot include {href:?}: {error}")))?;
        if !self.included.insert(self.hasher.hash_one(&path)) {
            return self
                .sink
                .warn(from.place(), "a file is included twice, and is read once");
        }
        let mut document = self.open(&path)?;
        self.include_depth += 1;
        self.children(&mut document, each)?;
        self.include_depth -= 1;
        Ok(())
    }

    /// Finds a referenced file: first as an escaped URI relative to the referring file, then in the forms that Tigase writes. Its
    /// references are not escaped, and are relative to the top directory.
    fn resolve(&self, from: &Document, href: &str) -> io::Result<PathBuf> {
        let root = self
            .root
            .ok_or_else(|| io::Error::other("there is no directory"))?;
        if Path::new(href).is_absolute() || href.contains("://") {
            return Err(io::Error::other("it is not a relative path"));
        }
        let beside = from.place().file.parent().unwrap_or(root);
        let first = beside.join(
            percent_decode_str(href)
                .decode_utf8()
                .as_deref()
                .unwrap_or(href),
        );
        let found = [first.clone(), beside.join(href), root.join(href)]
            .into_iter()
            .find(|path| path.exists());
        files::inside(root, &found.unwrap_or(first))
    }

    /// Reads a file's root element: `server-data`, a `host`, or a `user` if `--host` is given.
    fn read_root(&mut self, document: &mut Document, tag: Element) -> Result<(), Error> {
        match (tag.ns(), tag.name()) {
            (ns::PIE, "server-data") => self.children(document, &mut |reader, document, child| {
                if child.is("host", ns::PIE) {
                    reader.host(document, &child)
                } else {
                    reader.skip_unknown(document, "", &child)
                }
            }),
            (ns::PIE, "host") => self.host(document, &tag),
            (ns::PIE, "user") => {
                let source = self.source;
                self.user(
                    document,
                    &tag,
                    source.host.as_deref().ok_or(Error::HostNeeded)?,
                )
            }
            (_, "Openfire") => Err(Error::invalid(
                document.place(),
                "the root element is not server-data, but that of Openfire's export plugin; import Openfire's database, or export with the plugin's option for XEP-0227",
            )),
            _ => Err(Error::invalid(
                document.place(),
                format!("the root element is not server-data in {}", ns::PIE),
            )),
        }
    }

    /// §4.1: reads a `host` element.
    fn host(&mut self, document: &mut Document, tag: &Element) -> Result<(), Error> {
        let source = self.source;
        let host = tag.attr("jid").or(source.host.as_deref());
        let host = host.ok_or(Error::HostNeeded)?;
        self.children(
            document,
            &mut |reader, document, child| match (child.ns(), child.name()) {
                (ns::PIE, "user") => reader.user(document, &child, host),
                (ns::EIDER_EXPORT, "room") => reader.room(document, &child, host),
                (ns::EIDER_EXPORT, "federation") => {
                    let is_open = child.attr("open") == Some("true");
                    reader.sink.federation(host, is_open);
                    Ok(())
                }
                (ns::EIDER_EXPORT, "partial") => {
                    reader.sink.partial_host(host);
                    Ok(())
                }
                (ns::EIDER_EXPORT, "group") => reader.group(document, child, host),
                (ns::EIDER_EXPORT, "directory-group") => {
                    let owner = Owner::host(host);
                    reader.convert(document, child, &owner, Kind::Group, &directory_group)
                }
                (ns::EIDER_EXPORT, "default-policy") => reader.convert(
                    document,
                    child,
                    &Owner::host(host),
                    Kind::Setting,
                    &default_policy,
                ),
                (ns::EIDER_EXPORT, "upload") => {
                    let upload = reader.upload(document, &child);
                    reader.emit(document, &Owner::host(host), Kind::Upload, upload)
                }
                (ns::EIDER_EXPORT, "destroyed-room" | "name-mark" | "name-salt") => {
                    reader.held_name(document, &child, host)
                }
                (ns::EIDER_EXPORT, "pubsub-service") => {
                    reader.pubsub_service(document, &child, host)
                }
                (TIGASE_MUC, "muc") => reader.children(document, &mut |reader, document, room| {
                    reader.room(document, &room, host)
                }),
                (_, "vhost" | "certificate") => {
                    let text = "Tigase's host settings and certificates are not imported";
                    reader.sink.warn(document.place(), text)
                }
                _ => reader.skip_unknown(document, host, &child),
            },
        )
    }

    /// Reads a shared group of Eider's export. Its children are `member` with a `name`, and `shown-to` with another `group`.
    fn group(&mut self, document: &mut Document, tag: Element, host: &str) -> Result<(), Error> {
        self.convert(document, tag, &Owner::host(host), Kind::Group, &|group| {
            let members = group.children().filter_map(|member| member.attr("name"));
            Ok(Record::Group {
                name: required(&group, "name")?,
                members: members.map(str::to_owned).collect(),
                room: group.attr("room").map(str::to_owned),
                viewers: viewers(&group)?,
            })
        })
    }

    /// Reads the rest of an element, or reports that it exceeds a limit.
    fn read_element(
        &mut self,
        document: &mut Document,
        tag: Element,
        owner: &Owner,
        kind: Kind,
    ) -> Result<Option<Element>, Error> {
        match document.element(tag)? {
            Ok(element) => Ok(Some(element)),
            Err(reason) => self.emit(document, owner, kind, Err(reason)).map(|()| None),
        }
    }

    /// Reads the rest of an element, and makes one record of it.
    fn convert(
        &mut self,
        document: &mut Document,
        tag: Element,
        owner: &Owner,
        kind: Kind,
        convert: &dyn Fn(Element) -> Result<Record, String>,
    ) -> Result<(), Error> {
        let record = document.element(tag)?.and_then(convert);
        self.emit(document, owner, kind, record)
    }

    fn emit(
        &mut self,
        document: &Document,
        owner: &Owner,
        kind: Kind,
        record: Result<Record, String>,
    ) -> Result<(), Error> {
        match record {
            Ok(record) => self.sink.record(document.place(), owner, record),
            Err(reason) => self.sink.skip_of(document.place(), owner, kind, &reason),
        }
    }

    /// §4: reports an unknown element as skipped.
    fn skip_unknown(
        &mut self,
        document: &Document,
        host: &str,
        tag: &Element,
    ) -> Result<(), Error> {
        let reason = format!(
            "the element {:?} in {:?} is not imported",
            tag.name(),
            tag.ns()
        );
        self.sink.skip(document.place(), host, Kind::Other, &reason)
    }
}

fn viewers(group: &Element) -> Result<Viewers, String> {
    let groups = group.children().filter_map(|viewer| viewer.attr("group"));
    Ok(Viewers {
        id: required(group, "name")?,
        groups: groups.map(str::to_owned).collect(),
        everybody: group.attr("everybody") == Some("true"),
    })
}

fn directory_group(group: Element) -> Result<Record, String> {
    Ok(Record::DirectoryGroup(DirectoryGroup {
        name: required(&group, "name")?,
        entry_id: optional(&group, "entry-id"),
        viewers: viewers(&group)?,
        room: optional(&group, "room"),
    }))
}

fn default_policy(element: Element) -> Result<Record, String> {
    let group = element.attr("group").unwrap_or_default();
    Ok(Record::Setting {
        name: format!("{DEFAULT_POLICY}{group}"),
        value: element.text(),
    })
}

fn optional(element: &Element, name: &str) -> Option<String> {
    element.attr(name).map(str::to_owned)
}

fn required(element: &Element, name: &str) -> Result<String, String> {
    optional(element, name).ok_or_else(|| format!("{} lacks the attribute {name}", element.name()))
}

fn namespaced<'e>(element: &'e Element, name: &str, namespace: &str) -> Option<&'e str> {
    let mut attributes = element.attrs().iter();
    let found = attributes.find(|attr| attr.name == name && attr.ns.as_deref() == Some(namespace));
    found.map(|attribute| attribute.value.as_str())
}

fn time(text: Option<&str>) -> Option<i64> {
    datetime::parse(text?).ok()
}

/// An element with its own namespace declaration.
fn xml(element: &Element) -> String {
    let mut text = String::new();
    // No element is in this namespace, so even the empty one is declared.
    element.write(&mut text, ns::XMLNS);
    text
}

/// The fields of the data form (XEP-0004) in `parent`.
fn fields(parent: &Element) -> Fields {
    let form = parent.child("x", ns::DATA_FORMS).into_iter();
    let field = |field: &Element| {
        let name = optional(field, "var").filter(|name| name != "FORM_TYPE")?;
        let values = field.children().filter(|value| value.name() == "value");
        let values = values.map(|value| match (field.attr("type"), value.text()) {
            (Some("boolean"), text) if text == "true" => "1".to_owned(),
            (Some("boolean"), text) if text == "false" => "0".to_owned(),
            (_, text) => text,
        });
        Some((name, values.collect()))
    };
    form.flat_map(Element::children).filter_map(field).collect()
}
