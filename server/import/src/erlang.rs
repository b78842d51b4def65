//! Reads Erlang terms as ejabberd prints them into its tables. Only literals are accepted, so nothing is evaluated.

/// The maximum size of the input. A room with 100,000 affiliations takes about half of it.
pub const MAX_BYTES: usize = 16 << 20;
/// The deepest nesting of lists, tuples and maps.
pub const MAX_DEPTH: usize = 32;
/// The maximum number of terms in one input, which limits the memory use.
pub const MAX_TERMS: usize = 1 << 20;

#[derive(Debug, Clone, PartialEq)]
pub enum Term {
    Atom(String),
    /// The number's text, because integers can have any size.
    Number(String),
    /// A binary or a string.
    Bytes(Vec<u8>),
    /// A map is a list of pairs.
    List(Vec<Term>),
    Tuple(Vec<Term>),
}

impl Term {
    /// The text of an atom, a number, a binary or a string.
    pub fn text(&self) -> Option<&str> {
        match self {
            Term::Atom(text) | Term::Number(text) => Some(text),
            Term::Bytes(bytes) => std::str::from_utf8(bytes).ok(),
            Term::List(_) | Term::Tuple(_) => None,
        }
    }

    /// The elements of a list or a tuple. Other terms have none.
    pub fn elements(&self) -> &[Term] {
        match self {
            Term::List(terms) | Term::Tuple(terms) => terms,
            _ => &[],
        }
    }

    /// The pairs `{name, value}` of a property list.
    pub fn properties(&self) -> impl Iterator<Item = (&str, &Term)> {
        self.elements()
            .iter()
            .filter_map(|pair| match pair.elements() {
                [Term::Atom(name), value] => Some((name.as_str(), value)),
                _ => None,
            })
    }

    pub fn property(&self, name: &str) -> Option<&Term> {
        let found = self.properties().find(|property| property.0 == name);
        found.map(|property| property.1)
    }
}

/// Reads one term, with or without a final full stop. The error quotes nothing of the input, which may hold a password.
pub fn parse(input: &[u8]) -> Result<Term, String> {
    if input.len() > MAX_BYTES {
        return Err(format!("an Erlang term is longer than {MAX_BYTES} bytes"));
    }
    let mut parser = Parser {
        rest: input,
        terms: 0,
    };
    let term = parser.term(0).and_then(|term| {
        parser.take(".");
        if parser.rest.trim_ascii().is_empty() {
            Ok(term)
        } else {
            Err("text after its end".to_owned())
        }
    });
    let offset = input.len() - parser.rest.len();
    term.map_err(|reason| format!("an Erlang term has {reason} at byte {offset}"))
}

struct Parser<'a> {
    rest: &'a [u8],
    terms: usize,
}

impl<'a> Parser<'a> {
    /// Consumes white space, and the token if it comes next.
    fn take(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        let rest = self.rest.strip_prefix(token.as_bytes());
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn expect(&mut self, token: &str) -> Result<(), String> {
        if self.take(token) {
            Ok(())
        } else {
            Err(format!("no `{token}`"))
        }
    }

    /// Consumes at most `limit` ASCII characters that `accept` accepts.
    fn take_while(&mut self, limit: usize, accept: fn(&u8) -> bool) -> &'a str {
        let length = self.rest.iter().take(limit).take_while(|b| accept(b));
        let (run, rest) = self.rest.split_at(length.count());
        self.rest = rest;
        std::str::from_utf8(run).unwrap_or_default()
    }

    fn next_byte(&mut self) -> Result<u8, String> {
        let (byte, rest) = self.rest.split_first().ok_or("no closing quote")?;
        self.rest = rest;
        Ok(*byte)
    }

    fn term(&mut self, depth: usize) -> Result<Term, String> {
        self.terms += 1;
        if depth > MAX_DEPTH {
            return Err(format!("more than {MAX_DEPTH} levels of nesting"));
        }
        if self.terms > MAX_TERMS {
            return Err(format!("more than {MAX_TERMS} elements"));
        }
        if self.take("[") {
            self.sequence("]", depth, Self::term).map(Term::List)
        } else if self.take("{") {
            self.sequence("}", depth, Self::term).map(Term::Tuple)
        } else if self.take("#{") {
            self.sequence("}", depth, Self::pair).map(Term::List)
        } else if self.take("<<") {
            self.binary().map(Term::Bytes)
        } else if self.take("\"") {
            self.quoted(b'"').map(Term::Bytes)
        } else if self.take("'") {
            self.quoted(b'\'').map(|name| Term::Atom(decode_text(name)))
        } else {
            self.word()
        }
    }

    fn word(&mut self) -> Result<Term, String> {
        let in_atom = |b: &u8| b.is_ascii_alphanumeric() || b"_@".contains(b);
        let in_number = |b: &u8| b.is_ascii_digit() || b"+-.e".contains(b);
        match self.rest.first() {
            Some(b'a'..=b'z') => Ok(Term::Atom(self.take_while(usize::MAX, in_atom).to_owned())),
            Some(b'0'..=b'9' | b'-') => {
                let number = self.take_while(usize::MAX, in_number).trim_end_matches('.');
                number.parse::<f64>().map_err(|_| "a malformed number")?;
                Ok(Term::Number(number.to_owned()))
            }
            _ => Err("no literal".to_owned()),
        }
    }

    fn sequence(
        &mut self,
        end: &str,
        depth: usize,
        element: fn(&mut Self, usize) -> Result<Term, String>,
    ) -> Result<Vec<Term>, String> {
        let mut terms = Vec::new();
        while !self.take(end) {
            if !terms.is_empty() {
                self.expect(",")?;
            }
            terms.push(element(self, depth + 1)?);
        }
        Ok(terms)
    }

    fn pair(&mut self, depth: usize) -> Result<Term, String> {
        let key = self.term(depth + 1)?;
        self.expect("=>")?;
        Ok(Term::Tuple(vec![key, self.term(depth + 1)?]))
    }

    /// `<<"text">>`, `<<"text"/utf8>>`, or `<<1,2,3>>` if a byte is not printable.
    fn binary(&mut self) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        if self.take(">>") {
            return Ok(bytes);
        }
        loop {
            if self.take("\"") {
                let text = self.quoted(b'"')?;
                if self.take("/utf8") {
                    bytes.extend(decode_text(text).into_bytes());
                } else {
                    bytes.extend(text);
                }
            } else {
                let byte = self.take_while(3, u8::is_ascii_digit).parse::<u8>();
                bytes.push(byte.map_err(|_| "no byte")?);
            }
            if self.take(">>") {
                return Ok(bytes);
            }
            self.expect(",")?;
        }
    }

    fn quoted(&mut self, quote: u8) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        loop {
            match self.next_byte()? {
                byte if byte == quote => return Ok(bytes),
                b'\\' => {
                    let code = self.escape()?;
                    if let Ok(byte) = u8::try_from(code) {
                        bytes.push(byte);
                    } else {
                        let wide = char::from_u32(code).ok_or("an invalid character")?;
                        bytes.extend(wide.encode_utf8(&mut [0; 4]).as_bytes());
                    }
                }
                byte => bytes.push(byte),
            }
        }
    }

    fn escape(&mut self) -> Result<u32, String> {
        let octal = self.take_while(3, |b| matches!(b, b'0'..=b'7'));
        if let Ok(code) = u32::from_str_radix(octal, 8) {
            return Ok(code);
        }
        Ok(u32::from(match self.next_byte()? {
            b'x' => {
                let braced = self.take("{");
                let digits = self.take_while(if braced { 6 } else { 2 }, u8::is_ascii_hexdigit);
                if braced {
                    self.expect("}")?;
                }
                return u32::from_str_radix(digits, 16)
                    .map_err(|_| "a malformed escape".to_owned());
            }
            b'^' => self.next_byte()? & 0x1f,
            b'b' => 0x08,
            b'd' => 0x7f,
            b'e' => 0x1b,
            b'f' => 0x0c,
            b'n' => b'\n',
            b'r' => b'\r',
            b's' => b' ',
            b't' => b'\t',
            b'v' => 0x0b,
            other => other,
        }))
    }
}

/// Decodes text as UTF-8, or else as Latin-1. Which of them Erlang prints depends on its version.
fn decode_text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes)
        .unwrap_or_else(|error| error.as_bytes().iter().map(|b| char::from(*b)).collect())
}
