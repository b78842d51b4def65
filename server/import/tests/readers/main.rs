//! Reads sample data of each source.
