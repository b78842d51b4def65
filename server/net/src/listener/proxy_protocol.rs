//! The PROXY protocol, versions 1 and 2, with which a proxy passes on its client's address.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::{Duration, Instant};

use tokio::io::{AsyncRead, AsyncReadExt as _, copy, sink};
use tokio::net::TcpStream;
use tokio::time::timeout_at;

/// How long a proxy may take for its header.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Longest header of version 1, in bytes, its line end included.
const MAX_V1_BYTES: usize = 107;
/// Starts a header of version 1.
const V1_PREFIX: &[u8] = b"PROXY ";
/// How often an incomplete header of version 1 is checked for more bytes.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Starts a header of version 2.
const V2_SIGNATURE: [u8; 12] = *b"\r\n\r\n\0\r\nQUIT\n";
/// The length of the fixed part of a version 2 header. After the signature, byte 12 has the version (high four bits) and the
/// command, byte 13 the address family and the transport, and bytes 14 and 15 the length of the rest.
const V2_FIXED_BYTES: usize = 16;
/// The size of the address block for IPv6 in version 2, which is the longest one that is parsed. The rest of a header is skipped:
/// Unix socket paths, and extensions, which can contain whole client certificates.
const V2_ADDRESS_BYTES: usize = 36;

/// Why a header was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Not a header of either version, or a broken one.
    #[error("{0}")]
    Malformed(&'static str),
    /// The connection ended or failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The header did not come in time.
    #[error("timed out waiting for the header")]
    Timeout,
}

/// Reads exactly the header, and returns the client's address. Returns `None` for the proxy's own connections (health checks) and
/// for clients without an IP address (Unix sockets). These count as coming from the proxy.
///
/// # Errors
/// [`Error`]; the connection is to be closed.
pub async fn read(
    socket: &mut (impl AsyncRead + Unpin),
    accepted_at: Instant,
) -> Result<Option<SocketAddr>, Error> {
    let deadline = accepted_at + TIMEOUT;
    match timeout_at(deadline.into(), read_header(socket)).await {
        Ok(result) => result,
        Err(_) => Err(Error::Timeout),
    }
}

/// Skips a header if there is one. No HTTP request starts with the same bytes.
///
/// # Errors
/// [`Error`]; the connection is to be closed.
pub async fn skip(socket: &mut TcpStream, accepted_at: Instant) -> Result<(), Error> {
    let deadline = accepted_at + TIMEOUT;
    let has_header = async {
        let mut seen = [0; V1_PREFIX.len()];
        loop {
            let length = socket.peek(&mut seen).await?;
            let is_prefix_of = |header: &[u8]| header.starts_with(&seen[..length]);
            // Wait for more bytes while those received could still be the start of a header.
            match length {
                0 => return Ok(false),
                _ if !is_prefix_of(&V2_SIGNATURE) && !is_prefix_of(V1_PREFIX) => return Ok(false),
                _ if length == seen.len() => return Ok(true),
                _ => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    };
    match timeout_at(deadline.into(), has_header).await {
        Ok(Ok(true)) => read(socket, accepted_at).await.map(drop),
        Ok(Ok(false)) => Ok(()),
        Ok(Err(error)) => Err(Error::Io(error)),
        Err(_) => Err(Error::Timeout),
    }
}

async fn read_header(socket: &mut (impl AsyncRead + Unpin)) -> Result<Option<SocketAddr>, Error> {
    // Read the length of version 2's signature first. Every header of version 1 is longer, so this never reads past a header.
    let mut header = vec![0; V2_SIGNATURE.len()];
    socket.read_exact(&mut header).await?;
    if header == V2_SIGNATURE {
        header.resize(V2_FIXED_BYTES, 0);
        socket.read_exact(&mut header[V2_SIGNATURE.len()..]).await?;
        let rest = usize::from(u16::from_be_bytes([header[14], header[15]]));
        let addresses = rest.min(V2_ADDRESS_BYTES);
        header.resize(V2_FIXED_BYTES + addresses, 0);
        socket.read_exact(&mut header[V2_FIXED_BYTES..]).await?;
        let skipped = (rest - addresses) as u64;
        if copy(&mut socket.take(skipped), &mut sink()).await? < skipped {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        return parse_v2(&header);
    }
    if !header.starts_with(V1_PREFIX) {
        return Err(Error::Malformed("no header"));
    }
    while !header.ends_with(b"\r\n") {
        if header.len() >= MAX_V1_BYTES {
            return Err(Error::Malformed("line too long"));
        }
        header.push(socket.read_u8().await?);
    }
    parse_v1(&header)
}

/// Parses a whole line of version 1, its CR LF included.
///
/// # Errors
/// [`Error::Malformed`].
pub fn parse_v1(line: &[u8]) -> Result<Option<SocketAddr>, Error> {
    let malformed = || Error::Malformed("malformed line");
    let line = std::str::from_utf8(line).map_err(|_| malformed())?;
    let line = line
        .strip_prefix("PROXY ")
        .and_then(|line| line.strip_suffix("\r\n"));
    let mut parts = line.ok_or_else(malformed)?.split(' ');
    let family = parts.next().ok_or_else(malformed)?;
    if family == "UNKNOWN" {
        return Ok(None);
    }
    let (Some(source), Some(destination), Some(port), Some(to_port), None) = (
        parts.next(),
        parts.next(),
        parts.next(),
        parts.next(),
        parts.next(),
    ) else {
        return Err(malformed());
    };
    let address = |text: &str| -> Option<IpAddr> {
        match family {
            "TCP4" => text.parse::<Ipv4Addr>().ok().map(IpAddr::V4),
            "TCP6" => text.parse::<Ipv6Addr>().ok().map(IpAddr::V6),
            _ => None,
        }
    };
    let number = |text: &str| -> Option<u16> {
        let is_decimal = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        is_decimal.then(|| text.parse().ok()).flatten()
    };
    address(destination).ok_or_else(malformed)?;
    number(to_port).ok_or_else(malformed)?;
    let source = address(source).ok_or_else(malformed)?;
    Ok(Some(SocketAddr::new(
        source.to_canonical(),
        number(port).ok_or_else(malformed)?,
    )))
}

/// Parses a header of version 2, which may be truncated after its addresses.
///
/// # Errors
/// [`Error::Malformed`].
pub fn parse_v2(header: &[u8]) -> Result<Option<SocketAddr>, Error> {
    let malformed = Error::Malformed;
    let fixed = header
        .get(..V2_FIXED_BYTES)
        .ok_or(malformed("header too short"))?;
    if fixed[..12] != V2_SIGNATURE || fixed[12] >> 4 != 2 {
        return Err(malformed("unknown version"));
    }
    let rest = &header[V2_FIXED_BYTES..];
    let length = usize::from(u16::from_be_bytes([fixed[14], fixed[15]]));
    if rest.len() > length || rest.len() < length.min(V2_ADDRESS_BYTES) {
        return Err(malformed("wrong length"));
    }
    match fixed[12] & 0x0f {
        // LOCAL: the proxy's own connection.
        0 => return Ok(None),
        // PROXY: a client's connection.
        1 => {}
        _ => return Err(malformed("unknown command")),
    }
    // The address block has the source address, the destination address, the source port and the destination port.
    let port = |at: usize| u16::from_be_bytes([rest[at], rest[at + 1]]);
    match fixed[13] {
        // TCP over IPv4: addresses of 4, ports of 2 bytes.
        0x11 if rest.len() >= 12 => {
            let octets: [u8; 4] = rest[..4].try_into().expect("four bytes");
            Ok(Some(SocketAddr::new(IpAddr::from(octets), port(8))))
        }
        // TCP over IPv6: addresses of 16, ports of 2 bytes.
        0x21 if rest.len() >= 36 => {
            let octets: [u8; 16] = rest[..16].try_into().expect("sixteen bytes");
            Ok(Some(SocketAddr::new(
                IpAddr::from(octets).to_canonical(),
                port(32),
            )))
        }
        // Unspecified; unix sockets, streams and datagrams.
        0x00 | 0x31 | 0x32 => Ok(None),
        _ => Err(malformed("not TCP, or addresses missing")),
    }
}
