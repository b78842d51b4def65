//! Models of the protocols between members: every order of their steps, in a small world.
//!
//! Each model holds with all its guards, and finds a fault with any one of them switched off. With `--nocapture` the
//! tests print the shortest way to each fault, which says best what a guard is for. The models share no code with the
//! server: who changes a protocol changes its model first.

mod explorer;
mod gates;
mod giving;
mod message;
mod mirror;
mod ring;
