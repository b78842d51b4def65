//! RFC 6120 §13.12: limits on the size and complexity of a stanza

/// Limits on one top-level element of a stream; exceeding one ends the stream with `policy-violation`, unless the caller skips it
/// with [`crate::framing::Discard`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of a top-level element, tags included (RFC 6120 §13.12 wants at least 10,000).
    pub stanza_bytes: usize,
    /// Bytes of one start tag, the stream header included.
    pub open_tag_bytes: usize,
    /// The nesting depth. The top-level element has depth 1.
    pub depth: usize,
    /// Attributes of one element, namespace declarations included.
    pub attributes_per_element: usize,
    /// The number of elements in a stanza, including the top-level one.
    pub elements_per_stanza: usize,
    /// The number of namespace declarations in scope at any point.
    pub namespaces_in_scope: usize,
}

impl Limits {
    /// For unauthenticated peers.
    pub const BEFORE_LOGIN: Limits = Limits {
        stanza_bytes: 16 * 1024,
        open_tag_bytes: 4 * 1024,
        depth: 16,
        attributes_per_element: 32,
        elements_per_stanza: 256,
        namespaces_in_scope: 32,
    };

    /// For authenticated peers.
    pub const AFTER_LOGIN: Limits = Limits {
        stanza_bytes: 256 * 1024,
        open_tag_bytes: 32 * 1024,
        depth: 64,
        attributes_per_element: 64,
        elements_per_stanza: 8192,
        namespaces_in_scope: 128,
    };

    /// For XML that this server wrote or accepted before, which must always parse again.
    pub const TRUSTED: Limits = Limits {
        stanza_bytes: u32::MAX as usize,
        open_tag_bytes: usize::MAX,
        depth: MAX_TRUSTED_DEPTH,
        attributes_per_element: usize::MAX,
        elements_per_stanza: usize::MAX,
        namespaces_in_scope: usize::MAX,
    };
}

/// The maximum depth regardless of configuration, because trees are traversed recursively.
pub const MAX_DEPTH: usize = 256;

/// [`MAX_DEPTH`] plus room for the elements that this server wraps around a stanza, as in carbons and archive results.
const MAX_TRUSTED_DEPTH: usize = MAX_DEPTH + 64;

impl Default for Limits {
    fn default() -> Limits {
        Limits::AFTER_LOGIN
    }
}
