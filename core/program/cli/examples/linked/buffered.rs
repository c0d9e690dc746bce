//! A faulty storage backend. It acknowledges writes that are still in the buffer of
//! its log file, which is flushed on drop.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write as _},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use strongroom::plugin_api::{
    Capabilities, Check, Entry, Error, ErrorKind, Op, Opened, Page, Placement, Properties,
    Provider, Result, Settings, Storage, Version, Write, async_trait,
};

/// Adds the log file to an in-memory storage backend.
pub(crate) struct Buffered(pub(crate) Arc<dyn Provider>);

struct Store {
    memory: Arc<dyn Storage>,
    log: Mutex<BufWriter<File>>,
    /// Whether only deletions stay in the buffer.
    flush_puts: bool,
}

fn internal(error: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Internal, error.to_string())
}

#[async_trait]
impl Provider for Buffered {
    fn name(&self) -> &'static str {
        "buffered"
    }

    fn properties(&self) -> Properties {
        Properties::new(Placement::Local)
    }

    async fn open(&self, mut settings: Settings) -> Result<Opened> {
        let path = settings.require("path")?;
        let flush_puts = settings.take_bool("flush_puts")?.unwrap_or_default();
        let mut opened = self.0.open(settings).await?;
        let memory = opened.storage.take().ok_or_else(|| internal("inmem has no storage"))?;
        let file = File::options().create(true).append(true).open(&path).map_err(internal)?;
        let text = fs::read_to_string(&path).map_err(internal)?;
        for line in text.lines() {
            let write = match serde_json::from_str::<(String, Option<Vec<u8>>)>(line) {
                Ok((key, Some(value))) => Write::Put(key, value.into()),
                Ok((key, None)) => Write::Delete(key),
                Err(error) => return Err(internal(error)),
            };
            memory.apply(Op::within(Duration::from_secs(30)), &[], &[write]).await?;
        }
        let log = Mutex::new(BufWriter::new(file));
        opened.storage = Some(Arc::new(Store { memory, log, flush_puts }));
        Ok(opened)
    }
}

impl Store {
    fn append(&self, write: &Write) -> io::Result<()> {
        let mut log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        match write {
            Write::Put(key, value) => {
                writeln!(log, "{}", serde_json::json!([key, value.to_vec()]))?;
                if self.flush_puts { log.flush() } else { Ok(()) }
            }
            Write::Delete(key) => writeln!(log, "{}", serde_json::json!([key, null])),
        }
    }
}

#[async_trait]
impl Storage for Store {
    fn capabilities(&self) -> Capabilities {
        Capabilities::basic()
    }

    async fn get(&self, op: Op, key: &str) -> Result<Option<Entry>> {
        self.memory.get(op, key).await
    }

    async fn list(&self, op: Op, prefix: &str, after: &str, limit: usize) -> Result<Page> {
        self.memory.list(op, prefix, after, limit).await
    }

    async fn apply(&self, op: Op, checks: &[Check], writes: &[Write]) -> Result<Vec<Version>> {
        let versions = self.memory.apply(op, checks, writes).await?;
        writes.iter().try_for_each(|write| self.append(write)).map_err(internal)?;
        Ok(versions)
    }
}
