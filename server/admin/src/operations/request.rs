//! An operation together with its arguments, and its JSON form on the control socket and between members.

use std::fmt;

use eider_config::Config;
use eider_core::peers::FeatureLevel;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

use super::{Context, Declaration, Operation, table};
use crate::commands::json;
use crate::protocol::Failure;

/// An [`Operation`] without its types. Dispatch uses nothing else, so an operation that is only known at run time can implement
/// this directly.
pub trait Invocation: Send + Sync {
    fn declaration(&self) -> Declaration;

    /// The result of [`Operation::concerns`].
    fn addresses(&self) -> Vec<&str>;

    /// The result of [`Operation::place`].
    fn destination(&self, _config: &Config) -> Option<&str> {
        self.addresses().first().copied()
    }

    /// The result of [`Operation::needed_level`].
    fn level(&self) -> Option<FeatureLevel>;

    /// The result of [`Operation::audit`].
    fn audited_arguments(&self) -> Value;

    /// All arguments as a JSON object, including secrets.
    ///
    /// # Errors
    /// If one has no JSON form, such as a path that is not UTF-8.
    fn arguments(&self) -> serde_json::Result<Value>;

    /// The result of [`Operation::check`].
    fn precheck<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, Result<(), Failure>>;

    /// Runs the operation on this member.
    ///
    /// # Errors
    /// If the operation fails.
    fn invoke(self: Box<Self>, context: &Context) -> BoxFuture<'_, Result<Value, Failure>>;
}

impl<O: Operation> Invocation for O {
    fn declaration(&self) -> Declaration {
        O::DECLARATION
    }

    fn addresses(&self) -> Vec<&str> {
        self.concerns()
    }

    fn destination(&self, config: &Config) -> Option<&str> {
        self.place(config)
    }

    fn level(&self) -> Option<FeatureLevel> {
        self.needed_level()
    }

    fn audited_arguments(&self) -> Value {
        self.audit()
    }

    fn arguments(&self) -> serde_json::Result<Value> {
        serde_json::to_value(self)
    }

    fn precheck<'a>(&'a self, context: &'a Context) -> BoxFuture<'a, Result<(), Failure>> {
        Operation::check(self, context)
    }

    fn invoke(self: Box<Self>, context: &Context) -> BoxFuture<'_, Result<Value, Failure>> {
        Box::pin(async move { json(O::run(*self, context).await?) })
    }
}

/// An entry in the table of operations.
pub struct Entry {
    pub declaration: Declaration,
    pub summary: &'static str,
    /// The name and description of each argument.
    pub fields: &'static [(&'static str, &'static str)],
    /// Builds a request from a JSON object of arguments.
    pub parse: fn(Value) -> serde_json::Result<Request>,
    /// Returns the JSON Schema of its arguments.
    pub input: fn(&mut Schemas) -> Value,
    /// Returns the JSON Schema of its result.
    pub output: fn(&mut Schemas) -> Value,
    /// Returns the Rust type of its result.
    pub output_type: fn() -> &'static str,
}

impl Entry {
    /// The row of an operation. Anything that a front end derives from the input and output types belongs here.
    pub const fn of<O: Operation>() -> Self {
        Self {
            declaration: O::DECLARATION,
            summary: O::SUMMARY,
            fields: O::FIELDS,
            parse: parse::<O>,
            input: schema_of::<O>,
            output: schema_of::<O::Output>,
            output_type: std::any::type_name::<O::Output>,
        }
    }
}

fn parse<O: Operation>(arguments: Value) -> serde_json::Result<Request> {
    serde_json::from_value::<O>(arguments).map(Request::new)
}

/// The named schemas that other schemas refer to.
pub type Schemas = Vec<(String, RefOr<Schema>)>;

/// The JSON Schema of a type. The schemas that it refers to are added to `named`.
pub fn schema_of<T: ToSchema>(named: &mut Schemas) -> Value {
    T::schemas(named);
    serde_json::to_value(T::schema()).unwrap_or_default()
}

/// A request for any operation.
pub struct Request(pub Box<dyn Invocation>);

impl Request {
    pub fn new<O: Operation>(operation: O) -> Self {
        operation.into_request()
    }

    pub fn declaration(&self) -> Declaration {
        self.0.declaration()
    }

    /// Whether this is a request for `O`.
    pub fn is<O: Operation>(&self) -> bool {
        self.declaration().name == O::DECLARATION.name
    }

    /// A copy of the arguments, if this is a request for `O`.
    pub fn input<O: Operation>(&self) -> Option<O> {
        if !self.is::<O>() {
            return None;
        }
        serde_json::from_value(self.0.arguments().ok()?).ok()
    }
}

/// Shows only what the audit log may record.
impl fmt::Debug for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.declaration().name;
        write!(f, "{name} {}", self.0.audited_arguments())
    }
}

impl Serialize for Request {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        // The tag names the operation, beside its arguments. `wanted` distinguishes operations that share a `request`.
        let tag = self.declaration().tag;
        let mut object = self
            .0
            .arguments()
            .map_err(<S::Error as ser::Error>::custom)?;
        object["request"] = Value::from(tag.request);
        if let Some(wanted) = tag.wanted {
            object["wanted"] = Value::from(wanted);
        }
        object.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Request {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let object = Value::deserialize(deserializer)?;
        // If two tags match, the one that also requires a field wins: `log` with a `level` is `log-set`, not `log-show`.
        let entry = table()
            .filter(|entry| entry.declaration.tag.matches(&object))
            .max_by_key(|entry| entry.declaration.tag.field.is_some());
        let Some(entry) = entry else {
            let what = format!("unknown operation {}", object["request"]);
            return Err(<D::Error as de::Error>::custom(what));
        };
        (entry.parse)(object).map_err(<D::Error as de::Error>::custom)
    }
}
