//! Network connections up to the login: listeners, access rules, HTTP, stream negotiation and SASL, and the relay for calls.

pub mod access;
pub mod calls;
pub mod listener;
pub mod stream;
pub mod web;
