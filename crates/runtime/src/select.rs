//! A deterministic replacement for `tokio::select!`.

/// `tokio::select!` that polls its branches in the order in which they are written.
///
/// tokio draws the order from a generator that the seed does not control, so a simulated run could not be repeated.
/// Write the branch that must not starve first, which is usually the shutdown.
#[macro_export]
macro_rules! select {
    ($($branches:tt)*) => {
        // A match arm, because attributes on expressions are not stable. This is the only permitted use of tokio's
        // macro.
        match () {
            #[allow(clippy::disallowed_macros)]
            () => $crate::__private::tokio::select! { biased; $($branches)* },
        }
    };
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    #[tokio::test]
    async fn the_first_ready_branch_wins_every_time() {
        for _ in 0..100 {
            let won = crate::select! {
                () = ready(()) => "first",
                () = ready(()) => "second",
            };
            assert_eq!(won, "first");
        }
    }
}
