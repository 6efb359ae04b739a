//! The age of a record, a transaction or an outage, as text.

/// Rounds down to one unit. Each unit is used from two on, as in the web UI.
pub fn rounded_age(ms: u64) -> String {
    match ms / 1000 {
        seconds @ 0..120 => format!("{seconds}s"),
        seconds @ 120..7200 => format!("{}m", seconds / 60),
        seconds @ 7200..172_800 => format!("{}h", seconds / 3600),
        seconds => format!("{}d", seconds / 86_400),
    }
}
