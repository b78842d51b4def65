//! The subset of SOCKS5 (RFC 1928) that XEP-0065 §10.2 uses: no authentication, and CONNECT to a "domain name" that is a hash.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const VERSION: u8 = 5;
const NO_AUTHENTICATION: u8 = 0;
const NO_ACCEPTABLE_METHOD: u8 = 0xff;
const CONNECT: u8 = 1;
const IPV4: u8 = 1;
const DOMAIN_NAME: u8 = 3;
const IPV6: u8 = 4;
/// The length of a SHA-1 hash in hexadecimal.
const HASH_BYTES: usize = 40;

const SUCCEEDED: u8 = 0;
/// The reply code for a request that is valid SOCKS5, but is not allowed.
pub const NOT_ALLOWED: u8 = 2;
const COMMAND_NOT_SUPPORTED: u8 = 7;
const ADDRESS_TYPE_NOT_SUPPORTED: u8 = 8;

/// A valid request.
pub struct Request {
    /// The hash that names the bytestream, in lower case.
    pub hash: String,
    /// The reply that accepts it, which repeats its address and port (XEP-0065 §6.3.2).
    pub success: Vec<u8>,
}

/// The reply that refuses a request with this code.
pub fn refusal(code: u8) -> [u8; 10] {
    [VERSION, code, 0, IPV4, 0, 0, 0, 0, 0, 0]
}

async fn read(socket: &mut (impl AsyncRead + Unpin), length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    socket.read_exact(&mut bytes).await?;
    Ok(bytes)
}

/// Answers the greeting and reads the request, but no byte beyond it. An invalid request is refused.
pub async fn handshake(socket: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> io::Result<Request> {
    let greeting = read(socket, 2).await?;
    if greeting[0] != VERSION {
        return Err(io::Error::other("the client does not speak SOCKS5"));
    }
    let methods = read(socket, greeting[1].into()).await?;
    if !methods.contains(&NO_AUTHENTICATION) {
        socket.write_all(&[VERSION, NO_ACCEPTABLE_METHOD]).await?;
        return Err(io::Error::other("the client requires authentication"));
    }
    socket.write_all(&[VERSION, NO_AUTHENTICATION]).await?;
    let head = read(socket, 4).await?;
    let length = match head[3] {
        IPV4 => 4,
        IPV6 => 16,
        DOMAIN_NAME => usize::from(socket.read_u8().await?),
        _ => 0,
    };
    // Read the whole request even if it is refused: unread bytes would reset the connection before the client has the reply.
    let address_and_port = read(socket, length + 2).await?;
    let address = &address_and_port[..length];
    let (code, reason) = if head[..2] != [VERSION, CONNECT] {
        (COMMAND_NOT_SUPPORTED, "the command is not CONNECT")
    } else if head[3] != DOMAIN_NAME {
        (ADDRESS_TYPE_NOT_SUPPORTED, "the address is not a name")
    } else if length != HASH_BYTES || !address.iter().all(u8::is_ascii_hexdigit) {
        (NOT_ALLOWED, "the address is not a SHA-1 hash")
    } else {
        let mut success = vec![VERSION, SUCCEEDED, 0, DOMAIN_NAME, HASH_BYTES as u8];
        success.extend_from_slice(&address_and_port);
        let hash = String::from_utf8_lossy(address).to_ascii_lowercase();
        return Ok(Request { hash, success });
    };
    socket.write_all(&refusal(code)).await?;
    Err(io::Error::other(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result of a handshake, what the client is sent, and what was left unread.
    async fn run(sent: &[u8]) -> (io::Result<Request>, Vec<u8>, Vec<u8>) {
        let mut socket = tokio::io::join(sent, Vec::new());
        let result = handshake(&mut socket).await;
        let (unread, written) = socket.into_inner();
        (result, written, unread.to_vec())
    }

    #[tokio::test]
    async fn a_pipelined_request_leaves_early_data_unread() {
        let address = format!("\x03\x28{}\0\0", "aB".repeat(20));
        let sent = format!("\x05\x02\x02\0\x05\x01\0{address}early");
        let (request, written, unread) = run(sent.as_bytes()).await;
        let request = request.unwrap();
        assert_eq!(request.hash, "ab".repeat(20));
        assert_eq!(request.success, format!("\x05\0\0{address}").as_bytes());
        assert_eq!((written, unread), (vec![5, 0], b"early".to_vec()));
    }

    #[tokio::test]
    async fn only_a_connect_to_a_hash_is_accepted() {
        let associate = format!("\x03\0\x03\x28{}\0\0", "a".repeat(40));
        for (request, code) in [
            (&b"\x01\0\x01\x7f\0\0\x01\0\x50"[..], 8),
            (&b"\x01\0\x03\x09localhost\0\x50"[..], 2),
            (associate.as_bytes(), 7),
        ] {
            let (result, written, unread) = run(&[&b"\x05\x01\0\x05"[..], request].concat()).await;
            assert!(result.is_err() && unread.is_empty());
            assert_eq!(written[2..], refusal(code));
        }
        assert_eq!(run(b"\x05\x01\x02").await.1, [5, 0xff]);
        assert!(run(b"GET / HTTP/1.1").await.1.is_empty());
    }
}
