//! Reads the data of other XMPP servers into a neutral form.
