//! The table of administrative operations. Each operation is a type that implements [`Operation`], in the file of its topic. The
//! front ends (control socket, ad-hoc commands, HTTP), authorization, forwarding between members and the offline mode of the
//! command line all work from its [`Declaration`].

/// Declares the structs that hold the arguments of operations. It adds the derives that they all need, and implements [`Input`]
/// from their doc comments, which front ends show in forms and schemas. A struct with many optional arguments can also derive
/// `Default`, for the callers in the server that set only a few.
macro_rules! inputs {
    ($(
        $(#[doc = $summary:literal])+
        $(#[derive($derive:ident)])?
        pub struct $name:ident {$(
            $(#[doc = $description:literal])+
            $(#[serde($($option:tt)+)])?
            $(#[schema($($schema:tt)+)])?
            pub $field:ident: $kind:ty,
        )*}
    )+) => {$(
        $(#[doc = $summary])+
        #[derive(Debug, Clone, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
        $(#[derive($derive)])?
        pub struct $name {$(
            $(#[doc = $description])+
            $(#[serde($($option)+)])?
            $(#[schema($($schema)+)])?
            pub $field: $kind,
        )*}

        impl $name {
            /// The name in its declaration.
            pub const NAME: &'static str = <Self as super::Operation>::DECLARATION.name;
        }

        impl super::Input for $name {
            const SUMMARY: &'static str = concat!($($summary),+);
            const FIELDS: &'static [(&'static str, &'static str)] =
                &[$((stringify!($field), concat!($($description),+))),*];

            #[inline(never)]
            fn into_request(self) -> super::Request {
                super::Request(Box::new(self))
            }
        }
    )+};
}

/// Implements [`Operation::concerns`] with the addresses in these fields, in this order.
macro_rules! concerns {
    ($($field:ident),+ $(,)?) => {
        fn concerns(&self) -> Vec<&str> {
            super::addresses_in(&[$(super::AddressField::values(&self.$field)),+])
        }
    };
}

/// Implements [`Operation::audit`] with these fields. Never name a field that can contain a secret.
macro_rules! audit {
    ($($field:ident),+ $(,)?) => {
        fn audit(&self) -> serde_json::Value {
            serde_json::json!({ $((stringify!($field)): self.$field),+ })
        }
    };
}

pub mod alerts;
pub mod archive;
pub mod archive_databases;
pub mod audit;
pub mod backups;
mod call;
mod caller;
pub mod certificates;
pub mod check;
pub mod clear_history;
pub mod cluster;
pub mod components;
pub mod contact_policies;
mod context;
pub mod conversations;
pub mod custom;
pub(crate) mod data;
mod declaration;
pub mod declared;
pub mod deletions;
pub mod devices;
pub mod erasure;
pub mod export;
pub mod federation;
pub mod groups;
pub mod hooks;
pub mod hosts;
pub mod import;
pub mod integrity;
pub mod invitations;
pub mod mechanisms;
pub mod messages;
pub mod metrics;
pub mod notices;
pub mod presence;
pub mod profiles;
pub mod pubsub;
pub mod queues;
pub mod quotas;
pub mod rebind;
mod removed_members;
pub mod reports;
mod request;
pub mod retraction;
pub mod rooms;
pub mod rosters;
pub mod server;
pub mod sessions;
pub mod sources;
pub mod spreadsheets;
pub mod stores;
pub mod strangers;
#[cfg(test)]
mod tests;
pub(crate) mod text_limit;
pub mod tokens;
pub mod transfers;
pub mod uploads;
pub mod users;
pub mod vcards;

use eider_config::Config;
use eider_core::peers::FeatureLevel;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use utoipa::ToSchema;

pub use self::call::parse_output;
pub use self::caller::{
    ALL_READ_SCOPES, ALL_SCOPES, ARCHIVE_SCOPE, Caller, Identity, Limit, authorize, host_of,
};
pub use self::context::Context;
pub use self::declaration::{Declaration, FrontEnd, Needs, Paging, Placement, Tag, Wording};
pub use self::request::{Entry, Invocation, Request, Schemas, schema_of};
use crate::protocol::Failure;

/// Every built-in operation.
pub fn table() -> impl Iterator<Item = &'static Entry> {
    const TOPICS: &[&[Entry]] = &[
        alerts::OPERATIONS,
        archive::OPERATIONS,
        archive_databases::OPERATIONS,
        conversations::OPERATIONS,
        audit::OPERATIONS,
        backups::OPERATIONS,
        certificates::OPERATIONS,
        check::OPERATIONS,
        queues::OPERATIONS,
        clear_history::OPERATIONS,
        cluster::OPERATIONS,
        components::OPERATIONS,
        custom::OPERATIONS,
        declared::OPERATIONS,
        devices::OPERATIONS,
        erasure::OPERATIONS,
        export::OPERATIONS,
        federation::OPERATIONS,
        groups::OPERATIONS,
        profiles::OPERATIONS,
        contact_policies::OPERATIONS,
        hosts::OPERATIONS,
        hooks::OPERATIONS,
        import::OPERATIONS,
        integrity::OPERATIONS,
        invitations::OPERATIONS,
        mechanisms::OPERATIONS,
        messages::OPERATIONS,
        metrics::OPERATIONS,
        notices::OPERATIONS,
        presence::OPERATIONS,
        pubsub::OPERATIONS,
        quotas::OPERATIONS,
        reports::OPERATIONS,
        retraction::OPERATIONS,
        rooms::OPERATIONS,
        rosters::OPERATIONS,
        server::OPERATIONS,
        sessions::OPERATIONS,
        sources::OPERATIONS,
        rebind::OPERATIONS,
        spreadsheets::OPERATIONS,
        stores::OPERATIONS,
        deletions::OPERATIONS,
        strangers::OPERATIONS,
        tokens::OPERATIONS,
        transfers::OPERATIONS,
        uploads::OPERATIONS,
        users::OPERATIONS,
        vcards::OPERATIONS,
    ];
    TOPICS.iter().copied().flatten()
}

/// The arguments of an operation. The `inputs!` macro implements this from the doc comments.
pub trait Input: Serialize + DeserializeOwned + ToSchema + Send + Sync + 'static {
    const SUMMARY: &'static str;
    /// The name and description of each field.
    const FIELDS: &'static [(&'static str, &'static str)];

    /// Wraps the arguments in an untyped [`Request`]. This is not generic, so that a crate that sends the request does not compile
    /// the operation again.
    fn into_request(self) -> Request;
}

/// An administrative operation, implemented on the type of its input.
pub trait Operation: Input {
    type Output: Serialize + DeserializeOwned + ToSchema + Send;

    /// Its name, scope, placement and front ends.
    const DECLARATION: Declaration;

    /// The addresses and domains that the operation reads or changes. A caller who is limited to some hosts must administer the
    /// host of each address. An empty list means the whole server, and such a caller is refused.
    fn concerns(&self) -> Vec<&str> {
        Vec::new()
    }

    /// Selects the member that runs the operation: an address for [`Placement::Home`], or a member's id for [`Placement::Member`].
    /// The default is the first address of [`Operation::concerns`].
    fn place(&self, _config: &Config) -> Option<&str> {
        self.concerns().first().copied()
    }

    /// The level that all members of a cluster need for these arguments. An older one would run the request without them.
    fn needed_level(&self) -> Option<FeatureLevel> {
        None
    }

    /// The arguments for the audit log, which must not include a secret. Only what is named here may be recorded.
    fn audit(&self) -> Value {
        Value::Null
    }

    /// Finds the reasons for which [`Operation::run`] would refuse these arguments, and changes nothing. An operation needs this if
    /// a form of the console runs it after another change. That change can create an account or a group that the arguments name,
    /// so those may be missing.
    fn check<'a>(&'a self, _context: &'a Context) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Runs it on this member. The caller has been authorized.
    ///
    /// # Errors
    /// If the operation fails.
    // Not `#[async_trait]`: with it, the compiler proves the whole server `Sync` again for each operation, which takes minutes.
    fn run(self, context: &Context) -> impl Future<Output = Result<Self::Output, Failure>> + Send;
}

/// The types of the fields that `concerns!` accepts.
trait AddressField {
    fn values(&self) -> &[String];
}

impl AddressField for String {
    fn values(&self) -> &[String] {
        std::slice::from_ref(self)
    }
}

impl AddressField for Option<String> {
    fn values(&self) -> &[String] {
        self.as_slice()
    }
}

impl AddressField for Vec<String> {
    fn values(&self) -> &[String] {
        self
    }
}

fn addresses_in<'a>(fields: &[&'a [String]]) -> Vec<&'a str> {
    let values = fields.iter().copied().flatten();
    values.map(String::as_str).collect()
}
