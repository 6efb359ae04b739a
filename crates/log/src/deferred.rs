//! [`DeferredWrite`]: a file that another thread writes, so that appends need not wait for a large checkpoint.

use crate::error::WriteError;
use std::sync::{Arc, LazyLock};

type WriteResult = Result<(), WriteError>;
type WriteFn = Box<dyn FnOnce() -> WriteResult + Send>;

/// A file write that runs at most once. The first clone to call [`DeferredWrite::finish`] performs it, and the others
/// wait for its result.
#[derive(Clone)]
pub struct DeferredWrite(Arc<LazyLock<WriteResult, WriteFn>>);

impl DeferredWrite {
    pub(crate) fn new(write: impl FnOnce() -> WriteResult + Send + 'static) -> DeferredWrite {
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
