//! Keeps the serialised types compatible with the released versions.
//!
//! `schema.txt` has one line for each struct and enum variant in a command, a checkpoint or an outcome. Commands and
//! checkpoints depend on the order and the types of the fields. Outcomes travel between nodes as JSON, so they also
//! depend on the names. A released line must not change: `level.rs` explains how to add a new one instead.

use crate::access::{self, Access};
use crate::checkpoint::HeadSection;
use crate::cleaner::extents::ExtentPlace;
use crate::cleaner::{ErasureChange, Erasures};
use crate::groups::queue::{QueueChange, QueueKey, SettingsTable, Verdict};
use crate::groups::{Assignor, Committer, GroupChange, Groups, Members};
use crate::history::History;
use crate::owners::CreatorsSection;
use crate::producers::Producers;
use crate::quotas::{EntityName, QuotaKind, Quotas};
use crate::refusal::{BadAccess, BadGroup, BadTopic, BadTransaction, Refusal};
use crate::retention::EntryAges;
use crate::settings::{ConfigChange, ConfigKey, Settings, TopicChange};
use crate::tier::{TierChange, TierSection};
use crate::topics::Topics;
use crate::transactions::{TransactionChange, TransactionEnding, TransactionStatus, Transactions};
use crate::{Command, Outcome};
use serde::de::DeserializeOwned;
use serde_reflection::{ContainerFormat, Format, Named, Registry, Samples, Tracer, TracerConfig, VariantFormat};
use std::collections::BTreeSet;

#[test]
fn the_serialised_types_are_those_of_the_schema() {
    let recorded: BTreeSet<String> = include_str!("schema.txt").lines().map(str::to_owned).collect();
    let mut current: BTreeSet<String> = registry().iter().flat_map(|(name, format)| lines(name, format)).collect();
    // Only the Cargo feature `next_version` has this command.
    current.retain(|line| !(line.starts_with("Command ") && line.ends_with(" Next")));

    let removed = recorded.difference(&current).map(|line| format!("- {line}\n"));
    let added = current.difference(&recorded).map(|line| format!("+ {line}\n"));
    let changes: String = removed.chain(added).collect();
    assert!(
        changes.is_empty(),
        "the data format differs from schema.txt; see level.rs before you update it:\n{changes}"
    );
}

fn registry() -> Registry {
    let mut tracer = Tracer::new(TracerConfig::default());

    // Each enum comes after the enums that it contains.
    trace_enum::<access::Principal>(&mut tracer, "Principal");
    trace_enum::<access::ResourceType>(&mut tracer, "ResourceType");
    trace_enum::<access::Operation>(&mut tracer, "Operation");
    trace_enum::<access::Mechanism>(&mut tracer, "Mechanism");
    trace_enum::<access::AccessChange>(&mut tracer, "AccessChange");
    trace_enum::<ConfigKey>(&mut tracer, "ConfigKey");
    trace_enum::<ConfigChange>(&mut tracer, "ConfigChange");
    trace_enum::<TopicChange>(&mut tracer, "StoredChange");
    trace_enum::<Settings>(&mut tracer, "StoredSetting");
    trace_enum::<ExtentPlace>(&mut tracer, "Place");
    trace_enum::<Assignor>(&mut tracer, "Assignor");
    trace_enum::<Members>(&mut tracer, "Members");
    trace_enum::<Committer>(&mut tracer, "Committer");
    trace_enum::<GroupChange>(&mut tracer, "GroupChange");
    trace_enum::<TransactionEnding>(&mut tracer, "Ending");
    trace_enum::<TransactionStatus>(&mut tracer, "TransactionStatus");
    trace_enum::<TransactionChange>(&mut tracer, "TransactionChange");
    trace_enum::<EntityName>(&mut tracer, "EntityName");
    trace_enum::<QuotaKind>(&mut tracer, "QuotaKind");
    trace_enum::<ErasureChange>(&mut tracer, "ErasureChange");
    trace_enum::<TierChange>(&mut tracer, "TierChange");
    trace_enum::<QueueKey>(&mut tracer, "QueueKey");
    trace_enum::<Verdict>(&mut tracer, "Verdict");
    trace_enum::<QueueChange>(&mut tracer, "QueueChange");
    trace_enum::<Command>(&mut tracer, "Command");
    trace_enum::<BadAccess>(&mut tracer, "BadAccess");
    trace_enum::<BadGroup>(&mut tracer, "BadGroup");
    trace_enum::<BadTopic>(&mut tracer, "BadTopic");
    trace_enum::<BadTransaction>(&mut tracer, "BadTransaction");
    trace_enum::<Refusal>(&mut tracer, "Refusal");
    trace_enum::<Outcome>(&mut tracer, "Outcome");

    type Sections = (
        HeadSection,
        EntryAges,
        Topics,
        Producers,
        Groups,
        History,
        Transactions,
        Access,
        CreatorsSection,
        Quotas,
        Erasures,
        TierSection,
        SettingsTable,
    );
    tracer.trace_simple_type::<Sections>().unwrap();
    tracer.registry().expect("each enum needs a call of `trace_enum`")
}

/// Finds all variants of the enum `name`. `T` is this enum, or a type that contains it if it is private.
fn trace_enum<T: DeserializeOwned>(tracer: &mut Tracer, name: &str) {
    loop {
        tracer.trace_type_once::<T>(&Samples::new()).unwrap();
        if tracer.check_incomplete_enum(name).is_none() {
            return;
        }
    }
}

fn lines(name: &str, format: &ContainerFormat) -> Vec<String> {
    match format {
        ContainerFormat::Enum(variants) => {
            variants.iter().map(|(number, it)| format!("{name} {number:02} {}", variant_text(it))).collect()
        }
        ContainerFormat::Struct(fields) => vec![format!("{name} {}", fields_text(fields))],
        other => vec![format!("{name} {other:?}")],
    }
}

fn variant_text(Named { name, value }: &Named<VariantFormat>) -> String {
    match value {
        VariantFormat::Unit => name.clone(),
        VariantFormat::Struct(fields) => format!("{name} {}", fields_text(fields)),
        other => format!("{name} {other:?}"),
    }
}

fn fields_text(fields: &[Named<Format>]) -> String {
    let fields: Vec<_> = fields.iter().map(|field| format!("{}: {:?}", field.name, field.value)).collect();
    format!("{{ {} }}", fields.join(", "))
}
