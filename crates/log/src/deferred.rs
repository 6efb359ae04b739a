//! [`DeferredWrite`]: a file that another thread writes, so that appends need not wait for a large checkpoint.

use crate::error::WriteError;
use std::sync::{Arc, LazyLock};

type Written = Result<(), WriteError>;
type Write = Box<dyn FnOnce() -> Written + Send>;

/// Clones share the write. Whoever needs the file first writes it, and all others wait for that.
#[derive(Clone)]
pub struct DeferredWrite(Arc<LazyLock<Written, Write>>);

impl DeferredWrite {
    pub(crate) fn new(write: impl FnOnce() -> Written + Send + 'static) -> DeferredWrite {
        DeferredWrite(Arc::new(LazyLock::new(Box::new(write))))
    }

    /// Blocks until the file is durable.
    ///
    /// # Errors
    /// [`WriteError::Io`], at each call. The failure is final for the log.
    pub fn finish(&self) -> Result<(), WriteError> {
        (**self.0).clone()
    }
}

/// Writes nothing.
impl Default for DeferredWrite {
    fn default() -> DeferredWrite {
        DeferredWrite::new(|| Ok(()))
    }
}
