//! A TCP stream that follows its task to another runtime.
//!
//! A tokio socket stays registered with the runtime that opened it. If a task of another runtime used it, each packet would
//! wake a thread of both runtimes.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::runtime::{Handle, Id};

/// A stream that is registered with the runtime that polled it last. All tasks that share it must run on one runtime.
pub(super) struct Socket {
    /// `None` if a move has failed.
    stream: Option<TcpStream>,
    runtime: Id,
}

impl Socket {
    /// Wraps a stream that the current runtime has opened.
    pub(super) fn new(stream: TcpStream) -> Socket {
        Socket {
            stream: Some(stream),
            runtime: Handle::current().id(),
        }
    }

    /// The stream, registered with the current runtime.
    pub(super) fn stream(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        let current = Handle::current().id();
        if std::mem::replace(&mut self.runtime, current) != current
            && let Some(stream) = self.stream.take()
        {
            self.stream = Some(TcpStream::from_std(stream.into_std()?)?);
        }
        let stream = self.stream.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        Ok(Pin::new(stream))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.stream()?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write(context, buffer)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.stream()?.poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream()?.poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn a_socket_outlives_the_runtime_that_opened_it() {
        let runtime = || Builder::new_current_thread().enable_all().build().unwrap();
        let (mut near, mut far) = runtime().block_on(async {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let near = TcpStream::connect(listener.local_addr().unwrap()).await;
            let mut near = Socket::new(near.unwrap());
            near.write_u8(1).await.unwrap();
            (near, Socket::new(listener.accept().await.unwrap().0))
        });
        runtime().block_on(async {
            near.write_u8(2).await.unwrap();
            assert_eq!(far.read_u16().await.unwrap(), 0x0102);
        });
    }
}
