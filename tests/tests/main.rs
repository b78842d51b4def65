//! The tests that start real servers, as one binary: linking each file on its own costs minutes and gigabytes.
//!
//! `scripts.rs` is a second binary because it has a command line of its own.

mod access;
mod acme;
mod alerts;
mod api;
mod check;
mod cloud;
mod cluster;
mod commands;
mod compare;
mod console;
mod cost;
mod database_away;
mod device_passwords;
mod docs;
mod erasure;
mod fast;
mod file_proxy;
mod fuzz;
mod groups;
mod hooks;
mod hostile;
mod hosts;
mod invitations;
mod loss;
mod mechanisms;
mod metrics;
mod models;
mod moderation;
mod oidc;
mod operators;
mod pages;
mod proxies;
mod released;
mod removal;
mod routes;
mod sourced;
mod sources;
mod spam;
mod start;
mod tidy;
mod upkeep;
mod uploads;
mod waiting;
mod web;
