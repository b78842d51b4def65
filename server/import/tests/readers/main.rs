//! Reads sample data of each source.

mod dump;
mod ejabberd;
mod erlang;
mod lua;
mod metronome;
mod openfire;
mod prosody;
mod staging;
mod xep0227;
