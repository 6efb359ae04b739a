//! [`TopicPatterns`]: finds the topics whose names match the regular expression of a subscription.
//!
//! As in Kafka, a pattern has the syntax of RE2/J and must match the whole name. `ci/suites/differential` compares
//! generated patterns with that library.

mod classes;
mod syntax;

use regex::bytes::{Regex, RegexBuilder};
use seedlog_runtime::{Mutex, blocking};
use seedlog_state::topics::{PartitionId, TopicId, Topics};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::Semaphore;

const PATTERN_BYTES_MAX: usize = 8 << 10;
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// Bounds the stack of the compiler. A group takes up to four levels: itself, its repetition, an alternation and a
/// sequence.
const NESTING_LEVELS_MAX: u32 = 250;
const CACHE_BYTES_MAX: usize = 1 << 20;
/// The memory of a cached result besides its pattern and its topics. It also bounds the length of the cache.
const ENTRY_BYTES: usize = 512;

/// Caches the matches of recent patterns, because each heartbeat of a member with a pattern needs them.
pub(crate) struct TopicPatterns {
    /// The most recently used first.
    cache: Mutex<VecDeque<CachedMatches>>,
    /// Has one permit, so that expensive patterns occupy only one blocking thread.
    matching: Arc<Semaphore>,
}

struct CachedMatches {
    pattern: String,
    /// The topics with a lower id were compared.
    topics_end: PartitionId,
    topics: Arc<[TopicId]>,
}

impl Default for TopicPatterns {
    fn default() -> TopicPatterns {
        TopicPatterns { cache: Mutex::default(), matching: Arc::new(Semaphore::new(1)) }
    }
}

impl TopicPatterns {
    /// The ids of the matching topics, sorted. The list may include deleted topics, and some that are newer than
    /// `topics`.
    ///
    /// # Errors
    /// The reason, if the pattern is invalid or too large.
    pub async fn matches(&self, pattern: &str, topics: &Arc<Topics>) -> Result<Arc<[TopicId]>, String> {
        if let Some(cached) = self.cached(pattern, topics) {
            return Ok(cached);
        }
        let permit = self.matching.clone().acquire_owned().await;
        if let Some(cached) = self.cached(pattern, topics) {
            return Ok(cached);
        }

        let pattern = pattern.to_owned();
        let topics = topics.clone();
        // The permit is returned, so that it is held until the result is in the cache.
        let (found, _permit) = blocking(move || (find_matches(pattern, &topics), permit)).await;
        let found = found?;
        let matched = found.topics.clone();

        let mut cache = self.cache.lock();
        cache.retain(|cached| cached.pattern != found.pattern);
        cache.push_front(found);
        let mut bytes = 0;
        cache.retain(|cached| {
            bytes += ENTRY_BYTES + cached.pattern.len() + size_of_val(&*cached.topics);
            bytes <= CACHE_BYTES_MAX
        });
        Ok(matched)
    }

    fn cached(&self, pattern: &str, topics: &Topics) -> Option<Arc<[TopicId]>> {
        let mut cache = self.cache.lock();
        let position = cache.iter().position(|it| it.pattern == pattern && it.topics_end >= topics.next_id())?;
        let found = cache.remove(position)?;
        let matched = found.topics.clone();
        cache.push_front(found);
        Some(matched)
    }
}

fn find_matches(pattern: String, topics: &Topics) -> Result<CachedMatches, String> {
    let regex = compile(&pattern)?;
    let matching = topics.iter().filter(|topic| regex.is_match(topic.name.as_bytes()));
    let mut ids: Vec<TopicId> = matching.filter_map(|topic| topics.find(&topic.name)).collect();
    ids.sort_unstable();
    Ok(CachedMatches { pattern, topics_end: topics.next_id(), topics: ids.into() })
}

fn compile(pattern: &str) -> Result<Regex, String> {
    if pattern.len() > PATTERN_BYTES_MAX {
        return Err(format!("the pattern has {} bytes, the limit is {PATTERN_BYTES_MAX}", pattern.len()));
    }
    let translated = syntax::translate(pattern)
        .map_err(|problem| format!("the pattern \"{pattern:.200}\" is not a valid RE2 expression: {problem}"))?;
    let mut builder = RegexBuilder::new(&translated);
    builder.unicode(false).size_limit(COMPILED_BYTES_MAX).nest_limit(NESTING_LEVELS_MAX);
    builder.build().map_err(|error| match error {
        regex::Error::CompiledTooBig(max) => {
            format!("the pattern \"{pattern:.200}\" compiles to more than {max} bytes")
        }
        _ => format!("the pattern \"{pattern:.200}\" is nested too deeply"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, name: &str) -> bool {
        compile(pattern).unwrap().is_match(name.as_bytes())
    }

    #[test]
    fn a_pattern_matches_whole_names() {
        assert!(matches("orders|pay.*", "payments") && !matches("orders|pay.*", "orders-eu"));
        assert!(matches(r"(^a\d+)|(^b)", "a12") && matches(r"\w{1,200}", "orders"));
        assert!(matches(r"\Qeu.orders\E.*", "eu.orders-1") && !matches(r"\Qeu.orders\E.*", "eu-orders-1"));
    }

    #[test]
    fn a_pattern_has_the_meaning_that_re2_gives_it() {
        assert!(matches(r"[\w-.]+", "eu.order-lines") && matches(r"\pL+", "orders") && !matches(r"\pL+", "a1"));
        assert!(matches("[a&&b]", "a") && matches("{env}|a", "a") && !matches(r"\<a", "a"));
        // RE2/J 1.8 merges the first letters of these alternatives by mistake, and also matches `other`.
        assert!(matches("[Oo]rders|O.*", "orders") && !matches("[Oo]rders|O.*", "other"));
    }

    #[test]
    fn an_invalid_or_large_pattern_is_refused_with_the_reason() {
        assert!(compile("a)|(b").unwrap_err().ends_with("unopened group at \")|(b\""));
        assert!(compile("(?x)a").unwrap_err().contains("unsupported flag"));
        assert!(compile(&"a".repeat(8193)).unwrap_err().ends_with("8193 bytes, the limit is 8192"));
        assert!(compile("(a{1000}){1000}").unwrap_err().ends_with("more than 1048576 bytes"));
    }

    #[test]
    fn long_and_deep_patterns_stay_within_the_limits() {
        let nested = |depth| ["(a|b".repeat(depth), ")*".repeat(depth)].concat();
        assert!(matches(&nested(60), "ba") && !matches(&".".repeat(8192), "a"));
        assert!(matches("((((){1000}){1000}){1000}){1000}a", "a"));
        for pattern in [nested(1300), format!("a{}", "*(?i)".repeat(1600))] {
            assert!(compile(&pattern).unwrap_err().ends_with("nested too deeply"));
        }
    }
}
