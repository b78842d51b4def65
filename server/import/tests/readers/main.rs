//! Reads sample data of each source.

mod xep0227;
