//! Writes for the benchmarks, on a unit of etcd and with its client pair. Prints one number.
//!
//! - `load fast URL COUNT CLIENTS` sends `COUNT` transactions of 1 KB, each client one after another; prints the last revision.
//! - `load fill URL COUNT BYTES` puts `COUNT` keys like those of Kubernetes, with values of that size; prints the last revision.
//! - `load watch URL` watches all keys until the key `after` is written; prints the number of events.
//! - `load relay PORT TARGET MILLISECONDS` passes connections on to a port on loopback, and holds up what clients send.

use std::fs;
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Result, bail};
use etcd_client::{
    Certificate, Client, ConnectOptions, Identity, KvClient, TlsOptions, Txn, TxnOp, WatchOptions,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let figure = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["fast", url, count, clients] => {
            fast(connect(url).await?.kv_client(), count.parse()?, clients.parse()?).await?.to_string()
        }
        ["fill", url, count, bytes] => {
            fill(connect(url).await?, count.parse()?, bytes.parse()?).await?.to_string()
        }
        ["watch", url] => watch(connect(url).await?).await?.to_string(),
        ["relay", port, target, delay] => {
            return relay(port.parse()?, target.parse()?, Duration::from_millis(delay.parse()?)).await;
        }
        _ => bail!(
            "usage: load fast URL COUNT CLIENTS | load fill URL COUNT BYTES | load watch URL | load relay PORT TARGET MILLISECONDS"
        ),
    };
    Ok(writeln!(std::io::stdout(), "{figure}")?)
}

async fn connect(url: &str) -> Result<Client> {
    let file = |name| fs::read(format!("/var/snap/etcd/common/{name}"));
    let tls = TlsOptions::new()
        .ca_certificate(Certificate::from_pem(file("ca.crt")?))
        .identity(Identity::from_pem(file("client.crt")?, file("client.key")?));
    let mut client = Client::connect([url], Some(ConnectOptions::new().with_tls(tls))).await?;
    client.get("load", None).await?;
    Ok(client)
}

/// Returns the revision.
async fn write(client: &mut KvClient, number: u64) -> Result<i64> {
    // It compresses to about a third.
    let mut value = [b'x'; 1000];
    let words =
        (1..).map(|step: u64| (number * 64 + step).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29));
    for (part, word) in value[..320].as_chunks_mut::<8>().0.iter_mut().zip(words) {
        *part = word.wrapping_mul(word | 1).to_le_bytes();
    }
    let put = TxnOp::put(format!("load/{}", number % 50_000), value, None);
    Ok(client.txn(Txn::new().and_then([put])).await?.header().map_or(0, |header| header.revision()))
}

async fn fast(client: KvClient, count: u64, clients: usize) -> Result<i64> {
    let mut all = JoinSet::new();
    for first in 0..clients as u64 {
        let mut client = client.clone();
        all.spawn(async move {
            let mut revision = 0;
            for number in (first..count).step_by(clients) {
                revision = write(&mut client, number).await?;
            }
            anyhow::Ok(revision)
        });
    }
    all.join_all().await.into_iter().try_fold(0, |last, revision| Ok(revision?.max(last)))
}

async fn fill(mut client: Client, count: usize, bytes: usize) -> Result<i64> {
    let (at_once, mut revision) = ((100_000 / bytes.max(1)).clamp(1, 125), 0);
    for first in (0..count).step_by(at_once) {
        let key =
            |number| format!("/registry/configmaps/a-namespace-of-many/an-object-with-a-name-{number:08}");
        let puts = (first..count.min(first + at_once))
            .map(|number| TxnOp::put(key(number), vec![b'x'; bytes], None));
        revision = client
            .txn(Txn::new().and_then(puts.collect::<Vec<_>>()))
            .await?
            .header()
            .map_or(0, |it| it.revision());
    }
    Ok(revision)
}

async fn watch(client: Client) -> Result<usize> {
    let mut watcher = client.watch_client().max_decoding_message_size(usize::MAX);
    let (mut stream, mut count) = (watcher.watch("", Some(WatchOptions::new().with_all_keys())).await?, 0);
    while let Some(response) = stream.message().await? {
        if response.created() {
            fs::write("/root/watching", "")?;
        }
        count += response.events().len();
        if response.events().iter().any(|event| event.kv().is_some_and(|pair| pair.key() == b"after")) {
            return Ok(count);
        }
    }
    bail!("the watch has ended")
}

async fn relay(port: u16, target: u16, delay: Duration) -> Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", port)).await?;
    loop {
        let (mut client, mut server) =
            (listener.accept().await?.0, TcpStream::connect(("127.0.0.1", target)).await?);
        client.set_nodelay(true).and(server.set_nodelay(true))?;
        tokio::spawn(async move {
            let ((mut asked, mut told), (answered, mut passed)) = (client.split(), server.split());
            let requests = async {
                let mut part = vec![0; 1 << 20];
                while let Ok(count @ 1..) = asked.read(&mut part).await {
                    tokio::time::sleep(delay).await;
                    passed.write_all(&part[..count]).await?;
                }
                passed.shutdown().await
            };
            let mut answered = tokio::io::BufReader::with_capacity(1 << 18, answered);
            drop(tokio::join!(requests, tokio::io::copy_buf(&mut answered, &mut told)));
        });
    }
}
