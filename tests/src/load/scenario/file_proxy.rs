//! The CPU time that 100 MB cost in the SOCKS5 proxy (XEP-0065), and in haproxy in TCP mode.
//!
//! Both run at the same time and get their transfers in turn, so that other load on the machine affects both. Eider's time
//! includes the activation, the quota and the usage record.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::Run;
use crate::harness::{Bytestream, ReverseProxy, free_port};
use crate::load::client::Features;
use crate::load::process;
use crate::load::report::Row;
use crate::load::server::{HOST, Kind, Plan, Server};
use crate::load::stats::per_op_us;

/// The name of the rows.
const TRANSFER: &str = "100 MB through the SOCKS5 proxy";

const MEGABYTE: usize = 1_000_000;
const MEGABYTES: usize = 100;
/// CPU time is counted in ticks of 10 ms, so one transfer is too short to measure.
const TRANSFERS: u64 = 30;

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let mut server = Server::start(Kind::Eider, run.site, &Plan::accounts(1)).await?;
    let port = free_port()?;
    let section = format!("[file_proxy]\nenabled = true\naddress = '127.0.0.1'\nport = {port}\n");
    server.configure(&section).await?;
    let mut client = server.clients().login(0, Features::LOGIN).await?;
    let requester = format!("{}/load", server.clients().jid(0));
    let behind = TcpListener::bind((Ipv4Addr::LOCALHOST, free_port()?)).await?;
    let (haproxy, front) = ReverseProxy::haproxy_plain(behind.local_addr()?)?;
    let [proxy, front] = [port, front].map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)));
    let pids = [server.pid().context("it does not run")?, haproxy.pid()];
    let before = pids.map(process::cpu);
    for number in 0..TRANSFERS {
        let stream = Bytestream {
            sid: &number.to_string(),
            requester: &requester,
            target: "peer@far.example/x",
        };
        let (receiver, sender) = (stream.connect(proxy).await?, stream.connect(proxy).await?);
        client
            .ask(&stream.activation(&format!("proxy.{HOST}")))
            .await?;
        transfer(sender, receiver).await.context("eider")?;
        let sender = TcpStream::connect(front).await?;
        let (receiver, _) = behind.accept().await?;
        transfer(sender, receiver).await.context("haproxy")?;
    }
    for ((name, pid), before) in ["eider", "haproxy"].into_iter().zip(pids).zip(before) {
        run.report.add(Row {
            server_us: Some(per_op_us(process::cpu(pid) - before, TRANSFERS)),
            ..Row::new(TRANSFER, name).note(format!("{TRANSFERS} transfers in turn"))
        });
    }
    Ok(())
}

async fn transfer(mut sender: TcpStream, mut receiver: TcpStream) -> Result<()> {
    let send = async {
        let part = vec![b'x'; MEGABYTE];
        for _ in 0..MEGABYTES {
            sender.write_all(&part).await?;
        }
        sender.shutdown().await
    };
    let receive = async {
        let (mut part, mut total) = (vec![0; MEGABYTE], 0);
        loop {
            match receiver.read(&mut part).await? {
                0 => return Ok::<usize, std::io::Error>(total),
                read => total += read,
            }
        }
    };
    let ((), total) = tokio::try_join!(send, receive)?;
    ensure!(total == MEGABYTES * MEGABYTE, "{total} bytes arrived");
    Ok(())
}
