//! The way from the demo's nodes back to the demo, for the buttons and counts on their web page.
//!
//! The demo listens on a Unix socket in its folder. A node sends one line of JSON, an order or
//! `null`, and gets one line back. Each node also learns there which of them is cut off.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use api::wire::{DemoOrder, DemoStatus};
use runtime::{LinkFilter, Partition};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{UnixListener, UnixStream};

const FOLLOW_EVERY: Duration = Duration::from_millis(200);
const LINE_BYTES_MAX: u64 = 4_096;

/// What the demo tells its nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Shared {
    pub(super) status: DemoStatus,
    /// The peer address of the node that is cut off.
    pub(super) isolated: Option<SocketAddr>,
    /// An order that the demo has not begun yet.
    pub(super) order: Option<DemoOrder>,
}

/// The demo's end. It answers in a task of its own, because the demo's loop can block.
#[derive(Clone, Debug, Default)]
pub(super) struct Control(Arc<Mutex<Shared>>);

impl Control {
    pub(super) fn listen(socket: &Path) -> io::Result<Self> {
        let (listener, control) = (UnixListener::bind(socket)?, Self::default());
        let serving = control.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serving.clone().answer(stream));
            }
        });
        Ok(control)
    }

    pub(super) fn shared(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn answer(self, mut stream: UnixStream) -> io::Result<()> {
        let answer = self.take(read(&mut stream).await?);
        write(&mut stream, &answer).await
    }

    fn take(&self, order: Option<DemoOrder>) -> Result<Shared, String> {
        let mut shared = self.shared();
        let DemoStatus { nodes, outage, .. } = &shared.status;
        match order {
            None => {}
            Some(_) if nodes.len() < 2 => {
                return Err("one node survives no failure: run `tern demo --nodes 3`".to_owned());
            }
            Some(order) if !nodes.contains(&order.node) => {
                return Err(format!("the nodes are {}", nodes.join(", ")));
            }
            Some(_) if !outage.is_empty() || shared.order.is_some() => {
                return Err("another failure is under way: wait for its end".to_owned());
            }
            Some(_) => shared.order = order,
        }
        Ok(shared.clone())
    }
}

async fn read<T: serde::de::DeserializeOwned>(stream: &mut UnixStream) -> io::Result<T> {
    let mut line = String::new();
    BufReader::new(stream.take(LINE_BYTES_MAX)).read_line(&mut line).await?;
    Ok(serde_json::from_str(&line)?)
}

async fn write(stream: &mut UnixStream, value: &(impl Serialize + Sync)) -> io::Result<()> {
    stream.write_all((serde_json::to_string(value)? + "\n").as_bytes()).await
}

async fn exchange(socket: &Path, order: Option<DemoOrder>) -> Result<Shared, String> {
    let answer = async {
        let mut stream = UnixStream::connect(socket).await?;
        write(&mut stream, &order).await?;
        read(&mut stream).await
    };
    answer
        .await
        .unwrap_or_else(|error: io::Error| Err(format!("the demo does not answer: {error}")))
}

/// Returns the state of the demo at `socket`, after it has taken the order.
pub async fn ask(socket: &Path, order: Option<DemoOrder>) -> Result<DemoStatus, String> {
    // The demo prints its address before it has counted anything.
    exchange(socket, order).await.map(|shared| DemoStatus { is_running: true, ..shared.status })
}

/// Returns the filter by which the demo at `socket` cuts the links of the node at `own`.
pub fn follow(socket: PathBuf, own: SocketAddr) -> LinkFilter {
    let partition = Partition::default();
    let filter = partition.filter(own);
    tokio::spawn(async move {
        loop {
            partition.isolate(exchange(&socket, None).await.ok().and_then(|it| it.isolated));
            tokio::time::sleep(FOLLOW_EVERY).await;
        }
    });
    filter
}
