//! Reads sample data of each source.

mod ejabberd;
mod erlang;
mod lua;
mod metronome;
mod prosody;
mod xep0227;
