//! The fuzz target for the reader of XEP-0227.

use std::io::{BufReader, Cursor};

use eider_import::{Collected, Source, xep0227};

/// The records do not depend on how the file is buffered.
pub fn document(input: &[u8]) {
    let read = |buffer: usize| {
        let file = BufReader::with_capacity(buffer, Cursor::new(input.to_vec()));
        let (source, mut sink) = (Source::new("input.xml", None), Collected::default());
        let result = xep0227::read_stream(Box::new(file), &source, &mut sink);
        (result.is_ok(), sink.records, sink.skips)
    };
    assert_eq!(read(input.len().max(1)), read(7));
}
