//! The web console. It is rendered on the server, and reaches the server only through operations, with the rights of whoever
//! has logged in. `pages/` puts the pages together from the parts in `view` and `cell`, whose templates are in
//! `server/console/templates/console/`. All changes go through `form`.

mod assets;
mod cell;
mod chart;
mod field;
mod form;
mod format;
pub mod http;
mod inputs;
mod layout;
mod login;
mod pages;
mod result;
mod tailor;
mod trace;
mod view;
mod visit;
mod wording;

pub use self::assets::assets;
pub use self::login::{LoginPage, login_page};
pub use self::pages::routes;
