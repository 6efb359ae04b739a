//! Folds repeated events, so that a report has room for the others.

use crate::event::{Subject, classify};
use crate::trace::Event;

/// The longest text of a line, in bytes.
const TEXT_BYTES_MAX: usize = 300;
/// How many preceding lines are searched for a similar event. This also folds cycles of up to this many events.
const CYCLE_MAX: usize = 4;

/// Events that differ only in their numbers.
pub struct FoldedLine<'a> {
    pub last: &'a Event,
    first_ns: u64,
    count: usize,
    shape: String,
}

/// Merges similar events into one line, at the position of the last of them. Events are never merged across an event
/// for which `stands_alone` is true.
pub fn fold<'a>(
    events: impl IntoIterator<Item = &'a Event>,
    stands_alone: impl Fn(&Event) -> bool,
) -> Vec<FoldedLine<'a>> {
    let mut lines: Vec<FoldedLine<'a>> = Vec::new();
    for event in events {
        let mut line = FoldedLine { last: event, first_ns: event.at_ns, count: 1, shape: shape(&event.text) };
        let mut recent = lines.iter().rev().take(CYCLE_MAX).take_while(|earlier| !stands_alone(earlier.last));
        if let Some(back) = recent.position(|earlier| earlier.shape == line.shape && !is_jump(earlier.last, event)) {
            let earlier = lines.remove(lines.len() - 1 - back);
            line.first_ns = earlier.first_ns;
            line.count += earlier.count;
        }
        lines.push(line);
    }
    lines
}

/// Whether the events are reads of offsets that are not consecutive. Folding them would hide a gap or a step back.
fn is_jump(earlier: &Event, later: &Event) -> bool {
    let offset = |event: &Event| event.text.split_once(" reads offset ")?.1.split(' ').next()?.parse::<u64>().ok();
    offset(earlier).zip(offset(later)).is_some_and(|(earlier, later)| later != earlier + 1)
}

/// The text without its numbers, except those of its node or client, of partitions, and of quoted names.
fn shape(text: &str) -> String {
    let has_subject = classify(text).is_some_and(|(subject, _)| subject != Subject::World);
    let mut shape = String::new();
    for (nth, word) in text.split(' ').enumerate() {
        if (nth == 1 && has_subject) || word.contains('#') || word.starts_with('"') {
            shape += word;
        } else {
            shape.extend(word.split(|c: char| !c.is_alphanumeric()).filter(|part| !part.contains(char::is_numeric)));
        }
    }
    shape
}

impl FoldedLine<'_> {
    /// Formats the line for a report. `prefix` names the cluster, if the run has several.
    pub fn render(&self, prefix: &str) -> String {
        let Event { at_ns, text } = self.last;
        let mut rendered =
            format!("{:>12.6}s  {prefix}{}", *at_ns as f64 / 1e9, &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
        if text.len() > TEXT_BYTES_MAX {
            rendered += "..";
        }
        if self.count > 1 {
            rendered += &format!("  [and {} like it since {:.3}s]", self.count - 1, self.first_ns as f64 / 1e9);
        }
        rendered
    }
}
