//! Turns a panic in any task into a violation, so that the run still gets its report and its timeline.

use crate::history::Violation;
use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;

thread_local! {
    /// Later panics are usually consequences of the first one.
    static FIRST_PANIC: RefCell<Option<Violation>> = const { RefCell::new(None) };
}

/// Runs `simulate` on this thread.
///
/// # Errors
/// If it panics. The violation has no time.
pub(super) fn catch<T>(simulate: impl FnOnce() -> T) -> Result<T, Violation> {
    static HOOK: Once = Once::new();
    HOOK.call_once(record_panics);
    panic::catch_unwind(AssertUnwindSafe(simulate))
        .map_err(|payload| FIRST_PANIC.take().unwrap_or_else(|| panic::resume_unwind(payload)))
}

fn record_panics() {
    let print = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        print(panic);
        let location = panic.location().map(ToString::to_string).unwrap_or_default();
        let what = panic.payload_as_str().unwrap_or("no message").to_owned();
        let violation = Violation { check: panic_check_name(&location).leak(), what, at_ns: None };
        _ = FIRST_PANIC.try_with(|first| _ = first.borrow_mut().get_or_insert(violation));
    }));
}

/// Each location counts as a check of its own, so that `shrink` keeps the same panic. The location of a dependency
/// begins at its package, and is the same on every machine.
pub(crate) fn panic_check_name(location: &str) -> String {
    let in_registry = location.split_once("/registry/src/").and_then(|(_, path)| path.split_once('/'));
    format!("panic at {}", in_registry.map_or(location, |(_registry, path)| path))
}
