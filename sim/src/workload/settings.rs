//! The workloads of a plan, stored as plain data.

use super::{Workload, find};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// The settings of one workload, by field name.
pub type Fields = Map<String, Value>;

/// Stands for `None`, which TOML cannot express.
const NONE: &str = "(none)";

/// By workload name: the settings that differ from the default.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(try_from = "BTreeMap<String, Fields>")]
pub struct WorkloadSettings(BTreeMap<String, Fields>);

impl WorkloadSettings {
    /// The settings of `W`, if the plan has this workload.
    pub fn get<W: Workload>(&self) -> Option<W> {
        self.0.get(W::NAME).map(|fields| parse(fields).expect("the settings were validated"))
    }

    pub fn contains<W: Workload>(&self) -> bool {
        self.0.contains_key(W::NAME)
    }

    /// Adds the workload, or replaces its settings.
    pub fn insert<W: Workload>(&mut self, workload: &W) {
        self.0.insert(W::NAME.to_owned(), changed_fields(workload));
    }

    /// Changes the settings of `W`. A missing workload is first added with its defaults.
    pub fn update<W: Workload>(&mut self, change: impl FnOnce(&mut W)) {
        let mut workload = self.get::<W>().unwrap_or_default();
        change(&mut workload);
        self.insert(&workload);
    }

    /// In alphabetical order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// The next steps of a shrink: one workload alone, one workload fewer, or one with smaller settings.
    pub fn smaller(&self) -> Vec<WorkloadSettings> {
        let mut alone = Vec::new();
        let mut without = Vec::new();
        let mut simpler = Vec::new();
        for (name, fields) in &self.0 {
            if self.0.len() > 2 {
                alone.push(BTreeMap::from([(name.clone(), fields.clone())]));
            }

            let mut others = self.0.clone();
            others.remove(name);
            let workload = find(name).expect("the name was validated");
            for fields in (workload.smaller)(fields) {
                let mut all = others.clone();
                all.insert(name.clone(), fields);
                simpler.push(all);
            }
            without.push(others);
        }
        [alone, without, simpler].into_iter().flatten().map(WorkloadSettings).collect()
    }
}

impl TryFrom<BTreeMap<String, Fields>> for WorkloadSettings {
    type Error = String;

    fn try_from(mut tables: BTreeMap<String, Fields>) -> Result<WorkloadSettings, String> {
        for (name, fields) in &mut tables {
            *fields = (find(name)?.validate)(fields).map_err(|error| format!("in [workload.{name}]: {error}"))?;
        }
        Ok(WorkloadSettings(tables))
    }
}

pub(super) fn parse<W: Workload>(fields: &Fields) -> Result<W, serde_json::Error> {
    let mut all = all_fields(&W::default());
    all.extend(fields.clone());
    W::deserialize(replace_all(all.into(), &NONE.into(), &Value::Null))
}

pub(super) fn all_fields<W: Workload>(workload: &W) -> Fields {
    match serde_json::to_value(workload).map(|value| replace_all(value, &Value::Null, &NONE.into())) {
        Ok(Value::Object(fields)) => fields,
        _ => panic!("the settings of the workload {} must be a struct with named fields, or `{{}}`", W::NAME),
    }
}

fn replace_all(value: Value, old: &Value, new: &Value) -> Value {
    match value {
        Value::Object(fields) => fields.into_iter().map(|(name, field)| (name, replace_all(field, old, new))).collect(),
        Value::Array(items) => items.into_iter().map(|item| replace_all(item, old, new)).collect(),
        _ if value == *old => new.clone(),
        _ => value,
    }
}

pub(super) fn changed_fields<W: Workload>(workload: &W) -> Fields {
    let defaults = all_fields(&W::default());
    let mut fields = all_fields(workload);
    fields.retain(|name, value| defaults.get(name) != Some(value));
    fields
}

/// The default of [`Workload::smaller`]. A number counts something unless its name contains the unit `ms` or `bytes`.
pub(super) fn closer_to_default<W: Workload>(workload: &W) -> Vec<W> {
    let defaults = all_fields(&W::default());
    let fields = changed_fields(workload);
    let mut candidates = Vec::new();
    for (name, value) in &fields {
        let mut candidate = fields.clone();
        candidate.remove(name);
        candidates.push(candidate.clone());

        let is_count = !name.split('_').any(|word| word == "ms" || word == "bytes");
        let half = value.as_u64().map(|count| count / 2);
        if is_count && half > defaults.get(name).and_then(Value::as_u64).or(Some(0)) {
            candidate.insert(name.clone(), half.into());
            candidates.push(candidate);
        }
    }
    candidates.iter().filter_map(|fields| parse(fields).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::compaction::Compaction;

    #[test]
    fn an_unknown_workload_or_setting_is_named_in_the_error() {
        let error = |text| toml::from_str::<WorkloadSettings>(text).unwrap_err().to_string();
        assert!(error("[nativ]").contains("no workload \"nativ\"; the workloads are native, "));
        assert!(error("[native]\nproducer = 1").contains("in [workload.native]: unknown field `producer`"));
    }

    #[test]
    fn shrinking_resets_each_field_and_halves_only_counts() {
        let drawn = Compaction { partitions: 8, lag_ms_min: 400, ..Compaction::default() };
        let smaller: Vec<_> = drawn.smaller().iter().map(|it| (it.partitions, it.lag_ms_min)).collect();
        assert_eq!(smaller, [(8, 0), (1, 400), (4, 400)]);
    }
}
