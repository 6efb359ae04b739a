//! The trace of a run: all events with their times, and a hash over them. Comparing the hashes of two runs shows
//! whether the simulation is deterministic. (madsim's own check compares only random draws and times.)

use crate::event::classify;

/// FNV-1a with 128 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TraceHash(u128);

impl Default for TraceHash {
    fn default() -> TraceHash {
        TraceHash(0x6c62_272e_07bb_0142_62b8_2175_6295_c58d)
    }
}

impl TraceHash {
    pub fn add(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u128::from(*byte)).wrapping_mul(0x0000_0000_0100_0000_0000_0000_0000_013b);
        }
    }
}

impl std::fmt::Display for TraceHash {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

#[derive(Debug)]
pub struct Event {
    /// Simulated nanoseconds since the start of the run.
    pub at_ns: u64,
    pub text: String,
}

/// All events of a run, and their hash.
#[derive(Debug, Default)]
pub struct Trace {
    hash: TraceHash,
    events: Vec<Event>,
    echo: bool,
    name: &'static str,
}

impl Trace {
    /// `echo` prints each event to stderr.
    pub fn new(echo: bool) -> Trace {
        Trace { echo, ..Trace::default() }
    }

    /// Sets the name that is printed before each event, if a run has several traces.
    pub fn named(self, name: &'static str) -> Trace {
        Trace { name, ..self }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn event(&mut self, at_ns: u64, text: String) {
        self.hash.add(&at_ns.to_le_bytes());
        self.hash.add(text.as_bytes());
        crate::watchdog::record_progress();
        if self.echo {
            eprintln!("{:>12.6}s  {}{text}", at_ns as f64 / 1e9, self.name);
        }
        self.events.push(Event { at_ns, text });
    }

    pub fn hash(&self) -> TraceHash {
        self.hash
    }

    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// The first event that [`classify`] does not know.
    pub fn first_unclassified_event(&self) -> Option<&str> {
        self.events.iter().map(|event| &*event.text).find(|text| classify(text).is_none())
    }
}
