//! Folds repeated events, so that a report has room for the others.

use crate::trace::Event;

/// The longest text of a line, in bytes.
const TEXT_BYTES_MAX: usize = 300;
/// An event repeats one of so many lines before it. So a cycle of several events is folded, too.
const CYCLE_MAX: usize = 4;

/// Events that differ only in their numbers.
pub struct Line<'a> {
    pub last: &'a Event,
    first_ns: u64,
    count: usize,
    shape: String,
}

/// Each line stands at the place of its last event.
pub fn fold<'a>(events: impl IntoIterator<Item = &'a Event>) -> Vec<Line<'a>> {
    let mut lines: Vec<Line<'a>> = Vec::new();
    for event in events {
        let mut line = Line { last: event, first_ns: event.at_ns, count: 1, shape: shape(&event.text) };
        let mut recent = lines.iter().rev().take(CYCLE_MAX).take_while(|earlier| !moves_records(earlier.last));
        if let Some(back) = recent.position(|earlier| earlier.shape == line.shape) {
            let earlier = lines.remove(lines.len() - 1 - back);
            line.first_ns = earlier.first_ns;
            line.count += earlier.count;
        }
        lines.push(line);
    }
    lines
}

/// Each append, relocation and trim has its own line, and separates the events before it from those after it.
fn moves_records(event: &Event) -> bool {
    event.text.starts_with("entry ") && event.text.contains(" offsets ")
}

/// The text without its numbers, except that of a node at its start.
fn shape(text: &str) -> String {
    let kept = if text.starts_with("node ") { 2 } else { 0 };
    let words = text.split(|c: char| !c.is_alphanumeric()).enumerate();
    words
        .filter(|(nth, word)| *nth < kept || !word.contains(|c: char| c.is_ascii_digit()))
        .map(|(_, word)| word)
        .collect()
}

impl Line<'_> {
    /// `prefix` names the cluster, if the run has two.
    pub fn shown(&self, prefix: &str) -> String {
        let Event { at_ns, text } = self.last;
        let mut shown =
            format!("{:>12.6}s  {prefix}{}", *at_ns as f64 / 1e9, &text[..text.floor_char_boundary(TEXT_BYTES_MAX)]);
        if text.len() > TEXT_BYTES_MAX {
            shown += "..";
        }
        if self.count > 1 {
            shown += &format!("  [and {} like it since {:.3}s]", self.count - 1, self.first_ns as f64 / 1e9);
        }
        shown
    }
}
