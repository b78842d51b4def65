//! The state that the member with a client's socket keeps, so that the stream can follow its session if the home fails.
//!
//! The home ends each write with a [`Mark`]. The *trail* is the last mark, and the client's input since the position that the
//! mark names. It has no output, because the session's mirror has that, and nothing here parses XML.

use eider_base::byte_stream::{Interrupted, Mark};

/// The most input that is kept. After more, the stream cannot follow until a mark names a later position.
const INPUT_BYTES_MAX: usize = 64 * 1024;
/// The limit while a home writes without marks, as it always does to a client that cannot resume.
const UNMARKED_INPUT_BYTES_MAX: usize = 2 * 1024;

pub struct Trail {
    input: Vec<u8>,
    /// The number of bytes of input before `input`.
    input_start: u64,
    session: Option<Box<str>>,
    mark: Option<Mark>,
    /// Whether output has followed the last mark. The client may then have half a stanza.
    has_unmarked_output: bool,
    /// Whether the home has given the stream back. Its further bytes are not output.
    is_given_back: bool,
}

impl Trail {
    /// Starts with the input that is forwarded together with the stream's state.
    pub fn new(input: &[u8]) -> Trail {
        Trail {
            input: input.to_vec(),
            input_start: 0,
            session: None,
            mark: None,
            has_unmarked_output: false,
            is_given_back: false,
        }
    }

    pub fn on_input(&mut self, bytes: &[u8]) {
        let limit = if self.mark.is_none() && self.has_unmarked_output {
            UNMARKED_INPUT_BYTES_MAX
        } else {
            INPUT_BYTES_MAX
        };
        if self.input.len() + bytes.len() > limit {
            self.input_start += (self.input.len() + bytes.len()) as u64;
            self.input = Vec::new();
        } else {
            self.input.extend_from_slice(bytes);
        }
    }

    pub fn on_session(&mut self, id: &[u8]) {
        self.session = std::str::from_utf8(id).ok().map(Box::from);
    }

    /// Notes output for the client. With a mark, the input before its position is no longer needed.
    pub fn on_output(&mut self, mark: Option<Mark>) {
        if self.is_given_back {
            return;
        }
        self.has_unmarked_output = mark.is_none();
        let Some(mark) = mark else { return };

        self.mark = Some(mark);
        let handled = mark.input.offset.saturating_sub(self.input_start);
        let handled = handled.min(self.input.len() as u64);
        if handled > 0 {
            // A new allocation, so that an idle client holds no more than its unhandled input.
            self.input = self.input[handled as usize..].to_vec();
            self.input_start += handled;
        }
    }

    pub fn on_give_back(&mut self) {
        self.is_given_back = true;
    }

    /// `None` unless the state of the stream is certain.
    pub fn into_interrupted(self) -> Option<Interrupted> {
        let needed_from = self.mark.map_or(0, |mark| mark.input.offset);
        if self.has_unmarked_output || self.input_start != needed_from {
            return None;
        }
        let marked = match self.mark {
            Some(mark) => Some((self.session?.into_string(), mark)),
            None => None,
        };
        Some(Interrupted {
            marked,
            input: self.input,
        })
    }
}

#[cfg(test)]
mod tests {
    use eider_base::byte_stream::InputPosition;

    use super::*;

    fn at(offset: usize) -> Option<Mark> {
        let input = InputPosition {
            offset: offset as u64,
            stanzas: 0,
        };
        Some(Mark {
            input,
            ..Mark::default()
        })
    }

    /// The input that would be repeated after these events, on a stream that began with `<a/>`.
    fn repeated(events: impl FnOnce(&mut Trail)) -> Option<String> {
        let mut trail = Trail::new(b"<a/>");
        trail.on_session(b"id");
        events(&mut trail);
        let input = trail.into_interrupted()?.input;
        Some(String::from_utf8(input).unwrap())
    }

    #[test]
    fn the_input_since_the_position_of_the_last_mark_is_repeated() {
        let without_output = repeated(|trail| trail.on_input(b"<b/>"));
        assert_eq!(without_output.as_deref(), Some("<a/><b/>"));

        let marked = repeated(|trail| {
            trail.on_input(b"<b/><c");
            trail.on_output(at(4));
            trail.on_output(at(8));
            trail.on_input(b"/>");
        });
        assert_eq!(marked.as_deref(), Some("<c/>"));
    }

    #[test]
    fn half_a_write_rules_out_following_until_it_is_complete() {
        let half = |trail: &mut Trail| {
            trail.on_output(at(4));
            trail.on_output(None);
        };
        assert_eq!(repeated(half), None);

        let complete = repeated(|trail| {
            half(trail);
            trail.on_output(at(4));
        });
        assert_eq!(complete.as_deref(), Some(""));
    }

    #[test]
    fn dropped_input_rules_out_following_until_it_is_handled() {
        let after_mark_at = |offset: usize| {
            repeated(|trail| {
                trail.on_input(&vec![b' '; INPUT_BYTES_MAX]);
                trail.on_input(b"<b/>");
                trail.on_output(at(offset));
            })
        };
        assert_eq!(after_mark_at(4), None);
        assert_eq!(after_mark_at(4 + INPUT_BYTES_MAX).as_deref(), Some("<b/>"));
    }

    #[test]
    fn the_state_of_a_stream_that_is_given_back_is_not_output() {
        let given_back = repeated(|trail| {
            trail.on_output(at(4));
            trail.on_give_back();
            trail.on_output(None);
        });
        assert_eq!(given_back.as_deref(), Some(""));
    }
}
