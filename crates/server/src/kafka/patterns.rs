//! [`TopicPatterns`]: finds the topics whose names match the regular expression of a subscription.
//!
//! Kafka uses the syntax of RE2, and a pattern must match the whole name. The crate `regex` accepts the same syntax,
//! except for `\Q...\E`, which is translated here.

use regex::bytes::{Regex, RegexBuilder};
use seedlog_runtime::{Mutex, blocking};
use seedlog_state::topics::{PartitionId, TopicId, Topics};
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::Semaphore;

const PATTERN_BYTES_MAX: usize = 8 << 10;
const COMPILED_BYTES_MAX: usize = 1 << 20;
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
    // Topic names are ASCII, and so are the classes of RE2.
    let build = |text: &str| RegexBuilder::new(text).unicode(false).size_limit(COMPILED_BYTES_MAX).build();
    let invalid = |error| format!("the pattern \"{pattern:.200}\" is not a valid regular expression: {error}");
    let translated = escape_quoted(pattern);
    // The pattern must be valid by itself, or its parentheses could close the group around it.
    build(&translated).map_err(invalid)?;
    build(&format!("^(?:{translated})$")).map_err(invalid)
}

/// Replaces each `\Q...\E`, as Java's `Pattern.quote` writes it, by the escaped text.
fn escape_quoted(pattern: &str) -> String {
    let mut parts = pattern.split("\\Q");
    let mut translated = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (quoted, rest) = part.split_once("\\E").unwrap_or((part, ""));
        translated += &regex::escape(quoted);
        translated += rest;
    }
    translated
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_matches_whole_names() {
        let matches = |pattern: &str, name: &str| compile(pattern).unwrap().is_match(name.as_bytes());
        assert!(matches("orders|pay.*", "payments") && !matches("orders|pay.*", "orders-eu"));
        assert!(matches(r"(^a\d+)|(^b)", "a12") && matches(r"\w{1,200}", "orders"));
        assert!(matches(r"\Qeu.orders\E.*", "eu.orders-1") && !matches(r"\Qeu.orders\E.*", "eu-orders-1"));
    }

    #[test]
    fn an_invalid_or_large_pattern_is_refused_with_the_reason() {
        assert!(compile("a)|(b").unwrap_err().contains("unopened group"));
        assert!(compile(&"a".repeat(8193)).unwrap_err().ends_with("8193 bytes, the limit is 8192"));
        assert!(compile("(a{1000}){1000}").unwrap_err().contains("1048576"));
    }
}
