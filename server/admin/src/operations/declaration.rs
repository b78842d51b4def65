//! The properties of an operation that do not depend on its arguments.

use serde_json::Value;

/// A way in which administrators reach operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FrontEnd {
    /// The command line on one of the server's machines.
    ControlSocket,
    /// Ad-hoc commands (XEP-0133).
    AdHoc,
    /// HTTP, for programs and browsers.
    Http,
}

/// The cluster member that runs an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// The member that received the request.
    Here,
    /// The keeper: the one member that runs external components and maintenance.
    Keeper,
    /// The member with the caller's session, so that the operation can reply before it closes that session. Without a session,
    /// the keeper. The operation itself contacts any other members that it needs.
    SessionOrKeeper,
    /// The member that serves the account or room that [`Operation::place`](super::Operation::place) returns.
    Home,
    /// The member whose id [`Operation::place`](super::Operation::place) returns, or else the one that received the request.
    Member,
}

/// What must be available for an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Needs {
    /// A running server.
    Server,
    /// An existing database. If the server is stopped, the command line runs the operation itself.
    Database,
    /// A database, which is created if it is missing. Otherwise like `Database`.
    NewOrExistingDatabase,
}

/// The keys that identify the operation in a JSON request, on the control socket and between members. A tag never changes once it
/// has been released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tag {
    /// The value of the key `request`.
    pub request: &'static str,
    /// The value of the key `wanted`, if several operations share `request`.
    pub wanted: Option<&'static str>,
    /// A field that must not be null. Without it, the request is for another operation with the same `request`.
    pub field: Option<&'static str>,
}

impl Tag {
    /// Whether a request has this tag.
    pub fn matches(&self, request: &Value) -> bool {
        request["request"] == self.request
            && self.wanted.is_none_or(|wanted| request["wanted"] == wanted)
            && self.field.is_none_or(|field| !request[field].is_null())
    }
}

/// How to request the next page of a list. The operation has the arguments `after` and `limit`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Paging {
    /// The result is an array, and `after` takes this field of its last item.
    By(&'static str),
    /// The result is an array that is ordered within each `host`. These fields of an item, joined with `@`, give `name@domain`,
    /// and `after` takes the name.
    PerHost(&'static [&'static str]),
    /// The result is an object, and `after` takes its field `next`, which is null on the last page.
    Cursor,
}

/// The texts of an operation's form in the console. Each can be empty.
#[derive(Debug, Clone, Copy)]
pub struct Wording {
    /// The heading of the form and the label of its button. Without it, the operation's name is used.
    pub title: &'static str,
    /// The message after success. Without it, the result is shown.
    pub success: &'static str,
    /// The warning in the confirmation form, if the operation is destructive.
    pub warning: &'static str,
}

impl Wording {
    pub const NONE: Self = Self {
        title: "",
        success: "",
        warning: "",
    };
}

/// Describes an operation. Start with [`Declaration::reads`] or [`Declaration::changes`].
#[derive(Debug, Clone, Copy)]
pub struct Declaration {
    /// Its unique name, for example `user-add`.
    pub name: &'static str,
    /// The first part of its [scope](Declaration::scope), for example `accounts`.
    pub area: &'static str,
    pub changes: bool,
    /// Whether the audit log records it; by default, if it changes anything.
    pub is_audited: bool,
    /// Its JSON tag; by default, its name.
    pub tag: Tag,
    /// The member that runs it; by default, the one that received it.
    pub placement: Placement,
    /// What it needs; by default, a running server.
    pub needs: Needs,
    /// The front ends that may offer it; by default, the control socket and HTTP.
    pub front_ends: &'static [FrontEnd],
    /// How to request the next page, if the result is a list with pages.
    pub paging: Option<Paging>,
    /// Whether it sends events until the caller disconnects. Its first reply then reports that it has started.
    pub streams: bool,
    /// Whether it deletes data, and may therefore use the space that is reserved for deletions on a full disk.
    pub frees_space: bool,
    /// Returns empty values for the fields of a change's result that only a caller with the scope for reading may see.
    pub withheld: Option<fn() -> Value>,
    /// Describes a result for the audit log, if the arguments do not tell what was changed.
    pub audited_result: Option<fn(&Value) -> String>,
    pub wording: Wording,
}

impl Declaration {
    /// An operation that changes nothing.
    pub const fn reads(area: &'static str, name: &'static str) -> Self {
        Self {
            name,
            area,
            changes: false,
            is_audited: false,
            tag: Tag {
                request: name,
                wanted: None,
                field: None,
            },
            placement: Placement::Here,
            needs: Needs::Server,
            front_ends: &[FrontEnd::ControlSocket, FrontEnd::Http],
            paging: None,
            streams: false,
            frees_space: false,
            withheld: None,
            audited_result: None,
            wording: Wording::NONE,
        }
    }

    /// An operation that changes something.
    pub const fn changes(area: &'static str, name: &'static str) -> Self {
        let mut declaration = Self::reads(area, name);
        declaration.changes = true;
        declaration.audited()
    }

    /// Records it in the audit log although it only reads. It is then refused if the record cannot be written.
    pub const fn audited(mut self) -> Self {
        self.is_audited = true;
        self
    }

    /// Keeps a change out of the audit log, because it is one of many steps of an operation that is recorded.
    pub const fn unaudited(mut self) -> Self {
        self.is_audited = false;
        self
    }

    /// Sets [`Tag::request`], for an operation whose tag differs from its name.
    pub const fn tagged(mut self, request: &'static str) -> Self {
        self.tag.request = request;
        self
    }

    /// Sets [`Tag::request`] and [`Tag::wanted`].
    pub const fn tagged_in(mut self, request: &'static str, wanted: &'static str) -> Self {
        self.tag.wanted = Some(wanted);
        self.tagged(request)
    }

    /// Sets [`Tag::request`] and [`Tag::field`].
    pub const fn tagged_with(mut self, request: &'static str, field: &'static str) -> Self {
        self.tag.field = Some(field);
        self.tagged(request)
    }

    pub const fn on(mut self, placement: Placement) -> Self {
        self.placement = placement;
        self
    }

    pub const fn needs(mut self, needs: Needs) -> Self {
        self.needs = needs;
        self
    }

    /// Makes it a list with pages.
    pub const fn paged(mut self, paging: Paging) -> Self {
        self.paging = Some(paging);
        self
    }

    pub const fn streaming(mut self) -> Self {
        self.streams = true;
        self
    }

    /// Sets [`Declaration::frees_space`].
    pub const fn freeing_space(mut self) -> Self {
        self.frees_space = true;
        self
    }

    /// Sets [`Declaration::withheld`], for a change that returns more than its caller has sent.
    pub const fn withholding(mut self, fields: fn() -> Value) -> Self {
        self.withheld = Some(fields);
        self
    }

    /// Sets [`Declaration::audited_result`].
    pub const fn auditing_result(mut self, describe: fn(&Value) -> String) -> Self {
        self.audited_result = Some(describe);
        self
    }

    /// Also allows it in ad-hoc commands.
    pub const fn ad_hoc(mut self) -> Self {
        self.front_ends = &[FrontEnd::ControlSocket, FrontEnd::AdHoc, FrontEnd::Http];
        self
    }

    /// Allows it in ad-hoc commands instead of over HTTP.
    pub const fn ad_hoc_without_http(mut self) -> Self {
        self.front_ends = &[FrontEnd::ControlSocket, FrontEnd::AdHoc];
        self
    }

    /// Keeps it off the network, for example because it takes a path on the server.
    pub const fn control_socket_only(mut self) -> Self {
        self.front_ends = &[FrontEnd::ControlSocket];
        self
    }

    /// Sets [`Wording::title`].
    pub const fn title(mut self, text: &'static str) -> Self {
        self.wording.title = text;
        self
    }

    /// Sets [`Wording::success`].
    pub const fn success(mut self, text: &'static str) -> Self {
        self.wording.success = text;
        self
    }

    /// Sets [`Wording::warning`].
    pub const fn warning(mut self, text: &'static str) -> Self {
        self.wording.warning = text;
        self
    }

    /// The scope that a caller needs, for example `accounts:write`.
    pub fn scope(&self) -> String {
        let access = if self.changes { "write" } else { "read" };
        format!("{}:{access}", self.area)
    }
}
