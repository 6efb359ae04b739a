//! Shows values of a node to the simulation's checks. In production, a probe compiles to nothing.

/// Passes the result of `value` to the observer of the current node. `value` must have no effect, because only the
/// simulation calls it.
#[inline(always)]
pub fn probe<T: 'static>(value: impl FnOnce() -> T) {
    #[cfg(madsim)]
    if let Some(observer) = crate::sim::probe_observer() {
        observer(&value());
    }
    #[cfg(not(madsim))]
    drop(value);
}
