//! Reads sample data of each source.

mod lua;
mod metronome;
mod prosody;
mod xep0227;
