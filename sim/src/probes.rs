//! Receives the values that the nodes pass to `seedlog_runtime::probe`. Written and applied entries go to the reference
//! model, and log lines go to the trace.

use crate::checks::log_time;
use crate::model::{Mismatch, ProposedEntry};
use crate::world::{World, WorldState, now_ns};
use madsim::task::NodeId;
use seedlog_log::{AppliedUpTo, WrittenEntry};
use seedlog_raft::SuspectedDamage;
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

/// The number of entries between two checks of the state's invariants. Each check visits the whole state.
const INVARIANTS_EVERY: u64 = 8;

struct LogLine(String);

pub fn observe(world: &World, number: u32, machine: NodeId) {
    let world = world.clone();
    seedlog_runtime::sim::observe_probes(machine, move |value| {
        if let Some(written) = value.downcast_ref::<WrittenEntry>() {
            world.lock().model.note_written(written, now_ns());
        } else if let Some(LogLine(line)) = value.downcast_ref() {
            world.event(format!("node {number} logs: {line}"));
        } else if let Some(AppliedUpTo(last)) = value.downcast_ref() {
            world.check(apply(&world, number, *last));
        } else if let Some(SuspectedDamage { index }) = value.downcast_ref() {
            if !world.lock().health.may_find_damage(number, now_ns()) {
                world.fail(
                    "recovery",
                    format!("node {number} reports damage in entry {index}, but its disk has no fault"),
                );
            }
        } else if let Some(checked) = value.downcast_ref::<Result<(), BrokenInvariant>>() {
            world.check(
                checked.map_err(|broken| Mismatch { check: "invariants", what: format!("on node {number}, {broken}") }),
            );
        }
    });
}

/// A node has applied the entries up to `last`. Gives the newly committed ones to the model.
fn apply(world: &World, number: u32, last: Option<EntryId>) -> Result<(), Mismatch> {
    let mut world_state = world.lock();
    let committed = world_state.model.note_applied(number, last, now_ns())?;
    for proposed in &committed {
        commit(&mut world_state, proposed)?;
    }
    Ok(())
}

fn commit(world_state: &mut WorldState, proposed: &ProposedEntry) -> Result<(), Mismatch> {
    let WrittenEntry { previous, entry, state, .. } = &proposed.written;
    if previous.is_some_and(|previous| previous.term < entry.id.term) {
        world_state.event(format!("a new leader commits its first entry, in term {}", entry.id.term));
    }
    let applied = world_state.model.apply(proposed);
    for event in world_state.model.take_events() {
        world_state.event(format!("entry {} {event}", entry.id.index));
    }
    for state in world_state.model.take_rare_states() {
        world_state.count(state);
    }
    applied?;
    for ended in world_state.model.take_ended_transactions() {
        world_state.ledger.check_ended(&ended)?;
    }

    if entry.id.index.is_multiple_of(INVARIANTS_EVERY) {
        state.check_invariants().map_err(|broken| Mismatch {
            check: "invariants",
            what: format!("at entry {}, {broken}", entry.id.index),
        })?;
    }
    world_state.limits.check(state).map_err(|what| Mismatch { check: "limits", what })?;
    let true_ms = world_state.history.began_ms + (now_ns() / 1_000_000).cast_signed();
    world_state.log_ahead_ms_max = world_state.log_ahead_ms_max.max(state.time_ms.cast_signed() - true_ms);
    if !world_state.history.clocks_mislead {
        log_time::check_time(state.time_ms.cast_signed(), world_state.history.began_ms, now_ns())
            .map_err(|what| Mismatch { check: "log time", what: format!("at entry {}, {what}", entry.id.index) })?;
    }
    if entry.kind == EntryKind::Command {
        if let Ok(Command::ExpireGroups { .. }) = Command::decode(&entry.payload) {
            world_state.count("group_expired");
        }
        world_state.record_trim_points();
        for (name, group) in state.groups.iter() {
            if let Some(generation) = group.members.generation() {
                crate::checks::groups::check_owners(name, generation)
                    .map_err(|what| Mismatch { check: "groups", what })?;
            }
        }
    }
    Ok(())
}

/// Turns the log lines of the storage and of Raft into events, so that a report can show them.
pub fn log_lines<S: Subscriber + for<'a> LookupSpan<'a>>() -> impl Layer<S> {
    LogLineLayer.with_filter(logged_targets())
}

/// The crates whose log lines become events. Used as a global filter, it avoids the cost of all other spans and lines.
pub fn logged_targets() -> Targets {
    Targets::new().with_targets([
        ("seedlog_log", Level::INFO),
        ("seedlog_raft", Level::INFO),
        ("seedlog_broker", Level::INFO),
    ])
}

struct LogLineLayer;

impl<S: Subscriber> Layer<S> for LogLineLayer {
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
