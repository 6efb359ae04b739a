use super::history::History;
use super::samples::samples;
use super::{checkpoint, damage, format, object, payloads, store};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use proptest::prelude::*;
use seedlog_state::entry::EntryKind;
use seedlog_state::unknown_tag;

fn run(target: &str, bytes: &[u8]) {
    match target {
        "format" => format(bytes),
        "payloads" => payloads(bytes),
        "checkpoint" => checkpoint(bytes),
        "object" => object(bytes),
        "store" => drop(store(bytes)),
        "damage" => drop(damage(bytes)),
        other => panic!("{other} is no target"),
    }
}

#[test]
fn the_samples_hold_and_their_logs_open() {
    for (target, bytes) in samples() {
        // ci/fuzz starts from these lines.
        println!("sample {target} {}", BASE64_STANDARD.encode(&bytes));
        run(target, &bytes);
        assert!(target != "store" || store(&bytes));
    }
    assert!(damage(&[0]) && damage(&[1]) && damage(&[2]) && damage(&[9]));
}

#[test]
fn the_samples_hold_each_command() {
    let steps = History::of_all_commands().steps;
    for tag in (0..=u8::MAX).filter(|tag| unknown_tag(&[*tag]).is_none()) {
        let has_sample = steps.iter().any(|step| step.entry.kind == EntryKind::Command && step.entry.payload[0] == tag);
        assert!(has_sample, "history.rs lacks the command {tag}");
    }
}

const TARGETS: [&str; 6] = ["format", "object", "payloads", "checkpoint", "store", "damage"];

#[test]
#[allow(clippy::disallowed_methods, reason = "the corpus is no file of the product")]
fn the_kept_inputs_still_pass() {
    for target in TARGETS {
        let file = format!("{}/../fuzz/corpus/{target}.base64", env!("CARGO_MANIFEST_DIR"));
        let corpus = std::fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file}: {error}"));
        assert!(!corpus.is_empty(), "{file} is empty");
        for line in corpus.lines() {
            run(target, &BASE64_STANDARD.decode(line).unwrap());
        }
    }
}

/// A sample with some bytes replaced, removed or inserted.
fn mutated() -> impl Strategy<Value = (&'static str, Vec<u8>)> {
    let edits = prop::collection::vec((any::<prop::sample::Index>(), 0..3_u8, any::<u8>()), 0..6);
    // Each target is equally likely, however many samples it has.
    let of_target = |target| {
        let mut samples = samples();
        samples.retain(|(name, _)| *name == target);
        prop::sample::select(samples)
    };
    (prop::strategy::Union::new(TARGETS.map(of_target)), edits).prop_map(|((target, mut bytes), edits)| {
        for (index, edit, byte) in edits {
            let at = index.index(bytes.len().max(1)).min(bytes.len().saturating_sub(1));
            match edit {
                0 if !bytes.is_empty() => bytes[at] = byte,
                1 if !bytes.is_empty() => drop(bytes.remove(at)),
                _ => bytes.insert(at, byte),
            }
        }
        (target, bytes)
    })
}

proptest! {
    #[test]
    fn no_bytes_are_too_strange_for_a_reader(
        target in prop::sample::select(TARGETS.to_vec()), bytes in prop::collection::vec(any::<u8>(), 0..200)
    ) {
        run(target, &bytes);
    }

    #[test]
    fn a_sample_with_mistakes_is_refused_or_read_back_as_it_is((target, bytes) in mutated()) {
        run(target, &bytes);
    }
}
