//! Feeds what the nodes write, apply and log to the model and the trace.

use crate::checks::log_time;
use crate::model::{Mismatch, Proposed};
use crate::world::{Inner, World, now_ns};
use madsim::task::NodeId;
use seedlog_log::{AppliedUpTo, WrittenEntry};
use seedlog_state::Command;
use seedlog_state::entry::{EntryId, EntryKind};
use seedlog_state::invariants::BrokenInvariant;
use std::fmt::{Debug, Write as _};
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Context;
use tracing_subscriber::registry::LookupSpan;

/// The invariants of the state are checked once in this many entries, because that visits the whole state.
const INVARIANTS_EVERY: u64 = 8;

struct LogLine(String);

pub fn observe(world: &World, number: u32, machine: NodeId) {
    let world = world.clone();
    seedlog_runtime::sim::observe_probes(machine, move |value| {
        if let Some(written) = value.downcast_ref::<WrittenEntry>() {
            world.lock().model.written(written, now_ns());
        } else if let Some(LogLine(line)) = value.downcast_ref() {
            world.event(format!("node {number} logs: {line}"));
        } else if let Some(AppliedUpTo(last)) = value.downcast_ref() {
            world.check(apply(&world, number, *last));
        } else if let Some(checked) = value.downcast_ref::<Result<(), BrokenInvariant>>() {
            world.check(
                checked.map_err(|broken| Mismatch { check: "invariants", what: format!("on node {number}, {broken}") }),
            );
        }
    });
}

/// A node has applied the entries up to `last`. Gives the newly committed ones to the model.
fn apply(world: &World, number: u32, last: Option<EntryId>) -> Result<(), Mismatch> {
    let mut inner = world.lock();
    let committed = inner.model.applied(number, last, now_ns())?;
    for proposed in &committed {
        commit(&mut inner, proposed)?;
    }
    Ok(())
}

fn commit(inner: &mut Inner, proposed: &Proposed) -> Result<(), Mismatch> {
    let WrittenEntry { previous, entry, state, .. } = &proposed.written;
    if previous.is_some_and(|previous| previous.term < entry.id.term) {
        inner.event(format!("a new leader commits its first entry, in term {}", entry.id.term));
    }
    let applied = inner.model.apply(proposed);
    for event in inner.model.take_events() {
        inner.event(format!("entry {} {event}", entry.id.index));
    }
    for state in inner.model.take_rare() {
        inner.count(state);
    }
    applied?;
    for ended in inner.model.take_ended() {
        inner.ledger.ended(&ended)?;
    }

    if entry.id.index.is_multiple_of(INVARIANTS_EVERY) {
        state.check_invariants().map_err(|broken| Mismatch {
            check: "invariants",
            what: format!("at entry {}, {broken}", entry.id.index),
        })?;
    }
    inner.limits.check(state).map_err(|what| Mismatch { check: "limits", what })?;
    if !inner.history.clocks_mislead {
        log_time::check_time(state.time_ms.cast_signed(), inner.history.began_ms, now_ns())
            .map_err(|what| Mismatch { check: "log time", what: format!("at entry {}, {what}", entry.id.index) })?;
    }
    if entry.kind == EntryKind::Command {
        if let Ok(Command::ExpireGroups { .. }) = Command::decode(&entry.payload) {
            inner.count("group_expired");
        }
        inner.note_starts();
        for (name, group) in state.groups.iter() {
            crate::checks::groups::check_owners(name, group.generation())
                .map_err(|what| Mismatch { check: "groups", what })?;
        }
    }
    Ok(())
}

/// Turns the log lines of the storage and of Raft into events, so that a report can show them.
pub fn log_lines<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    LogLines.with_filter(logged_targets())
}

/// As a filter for all layers, this makes the spans and lines of other crates cost nothing.
pub fn logged_targets() -> Targets {
    Targets::new().with_targets([
        ("seedlog_log", Level::INFO),
        ("seedlog_raft", Level::INFO),
        ("seedlog_broker", Level::INFO),
    ])
}

struct LogLines;

impl<S: Subscriber> Layer<S> for LogLines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let written = match field.name() {
                "message" => write!(line, "{value:?}"),
                name => write!(line, "; {name} {value:?}"),
            };
            written.expect("a string takes any text");
        });
        seedlog_runtime::probe(|| LogLine(line));
    }
}
