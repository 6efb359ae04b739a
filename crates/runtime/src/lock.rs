//! Blocking locks that pass a panic on.
//!
//! A thread that panics while it holds a lock may leave the data half updated. The standard library then marks the lock
//! as poisoned. These wrappers panic in that case, so that no caller needs to handle it, and none uses such data.

use std::sync::{MutexGuard, RwLockReadGuard, RwLockWriteGuard};

const POISONED: &str = "a previous holder of this lock has panicked";

/// A [`std::sync::Mutex`] that panics if it is poisoned.
#[derive(Debug, Default)]
pub struct Mutex<T>(std::sync::Mutex<T>);

impl<T> Mutex<T> {
    pub const fn new(value: T) -> Mutex<T> {
        Mutex(std::sync::Mutex::new(value))
    }

    #[track_caller]
    pub fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().expect(POISONED)
    }
}

/// A [`std::sync::RwLock`] that panics if it is poisoned.
#[derive(Debug, Default)]
pub struct RwLock<T>(std::sync::RwLock<T>);

impl<T> RwLock<T> {
    pub const fn new(value: T) -> RwLock<T> {
        RwLock(std::sync::RwLock::new(value))
    }

    #[track_caller]
    pub fn read(&self) -> RwLockReadGuard<'_, T> {
        self.0.read().expect(POISONED)
    }

    #[track_caller]
    pub fn write(&self) -> RwLockWriteGuard<'_, T> {
        self.0.write().expect(POISONED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::panic::catch_unwind;

    #[test]
    #[should_panic = "a previous holder"]
    fn half_updated_data_is_never_handed_out() {
        let balances = Mutex::new([1, 0]);
        _ = catch_unwind(|| {
            let mut balances = balances.lock();
            balances[0] -= 1;
            panic!("before the second half");
        });
        drop(balances.lock());
    }
}
