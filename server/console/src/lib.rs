//! The web console for administrators. It is rendered on the server, and reads or changes state only through the operations of
//! `eider-admin`, with the rights of the logged-in user. `pages/` builds the pages from the parts in `view` and `cell`, whose
//! templates are in `server/console/templates/console/`. Everyday changes have their own forms in `tasks`, and `form` generates
//! one for every operation. `submission`, `edits` and `tasks/plan.rs` have the rules that all forms follow.

mod assets;
mod cell;
mod chart;
mod confirmation;
mod declared;
mod edits;
mod field;
mod form;
mod format;
pub mod http;
mod input_overrides;
mod inputs;
mod layout;
mod login;
mod pages;
mod qr;
mod result;
mod sizes;
mod submission;
mod tasks;
mod trace;
mod view;
mod visit;
mod wording;

pub use self::assets::assets;
pub use self::login::{LoginPage, login_page};
pub use self::pages::routes;
