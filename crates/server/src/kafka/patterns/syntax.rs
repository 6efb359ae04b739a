//! Translates a pattern from the syntax of RE2/J, Kafka's library, to that of the crate `regex`.
//!
//! The two look alike, but each accepts patterns that the other refuses or reads differently, such as `[\w-.]`,
//! `[a&&b]` and `{env}`. So no text of the pattern is passed on. The result is equivalent only for topic names, which
//! are ASCII and have no line breaks.

use super::classes::CharSet;
use std::collections::BTreeSet;

const REPETITIONS_MAX: u32 = 1000;

/// Returns an expression that matches the same whole names as `pattern`.
///
/// # Errors
/// Why RE2/J refuses the pattern, and where.
pub fn translate(pattern: &str) -> Result<String, String> {
    let mut translator = Translator { rest: pattern, ..Translator::default() };
    while !translator.rest.is_empty() {
        let start = translator.rest;
        translator.translate_next().map_err(|problem| format!("{problem} at \"{start:.20}\""))?;
    }
    if !translator.open_groups.is_empty() {
        return Err("missing closing )".to_owned());
    }
    Ok(format!("^(?:{})$", translator.output))
}

type Parsed<T> = Result<T, &'static str>;

#[derive(Default)]
struct Translator<'a> {
    rest: &'a str,
    output: String,
    /// The flag `i`. The other flags do not change which names match.
    ignores_case: bool,
    /// The value of `ignores_case` before each open group.
    open_groups: Vec<bool>,
    group_names: BTreeSet<&'a str>,
    /// Whether the output ends with something that can be repeated.
    has_operand: bool,
    follows_repetition: bool,
}

impl<'a> Translator<'a> {
    fn translate_next(&mut self) -> Parsed<()> {
        let follows_repetition = std::mem::take(&mut self.follows_repetition);
        if let Some(counts) = self.take_repetition()? {
            if follows_repetition {
                return Err("nested repetition operator");
            }
            if !self.has_operand {
                return Err("nothing to repeat");
            }
            // A lazy repetition matches the same names.
            self.skip("?");
            self.output += &counts;
            self.follows_repetition = true;
        } else if self.skip("(") {
            self.open_group()?;
        } else if self.skip(")") {
            self.ignores_case = self.open_groups.pop().ok_or("unopened group")?;
            self.push_operand(")");
        } else if self.skip("|") {
            self.output += "|";
            self.has_operand = false;
        } else if self.skip(r"\Q") {
            let quoted = self.take_until(r"\E").unwrap_or_else(|| std::mem::take(&mut self.rest));
            quoted.chars().for_each(|char| self.push_literal(char.into()));
        } else if self.skip("[") {
            let set = self.bracketed_class()?;
            self.push_operand(set);
        } else if let Some(set) = self.escaped_class()? {
            self.push_operand(set);
        } else if let Some(same) = [".", "^", "$", r"\A", r"\z", r"\b", r"\B"].into_iter().find(|it| self.skip(it)) {
            self.push_operand(same);
        } else {
            // RE2/J does not repeat a brace, even one that stands for itself.
            self.follows_repetition = self.rest.starts_with('{');
            let code = self.take_character()?;
            self.push_literal(code);
        }
        Ok(())
    }

    fn push_operand(&mut self, operand: impl ToString) {
        self.output += &operand.to_string();
        self.has_operand = true;
    }

    fn push_literal(&mut self, code: u32) {
        self.push_operand(CharSet::of_range(code..=code, self.ignores_case));
    }

    /// Reads a repetition operator, if one is next, and returns it in the form with braces.
    fn take_repetition(&mut self) -> Parsed<Option<String>> {
        for (operator, counts) in [("*", "{0,}"), ("+", "{1,}"), ("?", "{0,1}")] {
            if self.skip(operator) {
                return Ok(Some(counts.to_owned()));
            }
        }

        // Braces around anything but counts stand for themselves.
        let Some((counts, rest)) = self.rest.strip_prefix('{').and_then(|rest| rest.split_once('}')) else {
            return Ok(None);
        };
        let (min, max) = match counts.split_once(',') {
            Some((min, "")) => (min, min),
            Some(bounds) => bounds,
            None => (counts, counts),
        };
        let (Some(min), Some(max)) = (parse_count(min), parse_count(max)) else { return Ok(None) };
        if min > max || max > REPETITIONS_MAX {
            return Err("repetition counts that descend or exceed 1000");
        }
        self.rest = rest;
        Ok(Some(format!("{{{counts}}}")))
    }

    /// Continues after `(`, which may also begin a change of the flags.
    fn open_group(&mut self) -> Parsed<()> {
        let ignored_case = self.ignores_case;
        if self.skip("?P<") || self.skip("?<") {
            let is_valid =
                |name: &&str| !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_');
            let name = self.take_until(">").filter(is_valid).ok_or("invalid group name or unsupported lookbehind")?;
            if !self.group_names.insert(name) {
                return Err("duplicate group name");
            }
        } else if self.skip("?") {
            self.change_flags()?;
            if self.skip(")") {
                return Ok(());
            }
            if !self.skip(":") {
                return Err("unsupported flag or kind of group");
            }
        }
        self.open_groups.push(ignored_case);
        self.output += "(?:";
        self.has_operand = false;
        Ok(())
    }

    fn change_flags(&mut self) -> Parsed<()> {
        let is_flag = |char| "imsU".contains(char);
        self.ignores_case |= self.take_while(usize::MAX, is_flag).contains('i');
        if self.skip("-") {
            let cleared = self.take_while(usize::MAX, is_flag);
            if cleared.is_empty() {
                return Err("missing flag");
            }
            self.ignores_case &= !cleared.contains('i');
        }
        Ok(())
    }

    /// Continues after `[`. The first character of a class may be `]`.
    fn bracketed_class(&mut self) -> Parsed<CharSet> {
        let is_negated = self.skip("^");
        let mut set = CharSet::EMPTY;
        loop {
            set = set | self.class_item()?;
            if self.skip("]") {
                return Ok(if is_negated { !set } else { set });
            }
        }
    }

    fn class_item(&mut self) -> Parsed<CharSet> {
        if self.rest.starts_with("[:")
            && let Some(opened) = self.take_until(":]")
        {
            return self.named_class(opened.strip_prefix("[:").unwrap_or_default(), CharSet::posix);
        }
        if let Some(set) = self.escaped_class()? {
            return Ok(set);
        }
        let first = self.take_character()?;
        let last = if !self.rest.starts_with("-]") && self.skip("-") { self.take_character()? } else { first };
        if last < first {
            return Err("descending range");
        }
        Ok(CharSet::of_range(first..=last, self.ignores_case))
    }

    /// Reads a class such as `\d` or `\p{Lu}`, if one is next. A capital letter negates it.
    fn escaped_class(&mut self) -> Parsed<Option<CharSet>> {
        let Some(letter) = self.rest.strip_prefix('\\').and_then(|rest| rest.chars().next()) else { return Ok(None) };
        let set = if self.skip(r"\p") || self.skip(r"\P") {
            let name = if self.skip("{") { self.take_until("}") } else { Some(self.take_while(1, |_| true)) };
            self.named_class(name.ok_or("missing closing }")?, CharSet::unicode)?
        } else if let Some(set) = CharSet::perl(letter.to_ascii_lowercase()) {
            self.take_while(2, |_| true);
            set
        } else {
            return Ok(None);
        };
        Ok(Some(if letter.is_ascii_uppercase() { !set } else { set }))
    }

    /// A `^` before the name negates the class.
    fn named_class(&self, name: &str, find: fn(&str, bool) -> Option<CharSet>) -> Parsed<CharSet> {
        let negated = name.strip_prefix('^');
        let set = find(negated.unwrap_or(name), self.ignores_case).ok_or("unknown character class")?;
        Ok(if negated.is_some() { !set } else { set })
    }

    /// Reads a character, which may be escaped, and returns its code point.
    fn take_character(&mut self) -> Parsed<u32> {
        if self.skip("\\") {
            return self.escaped_character().ok_or("invalid escape sequence");
        }
        // Only a class asks for a character at the end of the pattern.
        self.take_while(1, |_| true).chars().next().map(u32::from).ok_or("missing closing ]")
    }

    fn escaped_character(&mut self) -> Option<u32> {
        let octal = self.take_while(3, |char| char.is_digit(8));
        if !octal.is_empty() {
            // Any other single digit would be a backreference.
            return u32::from_str_radix(octal, 8).ok().filter(|_| octal == "0" || octal.len() > 1);
        }
        if self.skip("x{") {
            let hex = self.take_while(usize::MAX, |char| char.is_ascii_hexdigit());
            return u32::from_str_radix(hex, 16).ok().filter(|code| *code <= char::MAX.into() && self.skip("}"));
        }
        match self.take_while(1, |_| true).chars().next()? {
            'x' => {
                let hex = self.take_while(2, |char| char.is_ascii_hexdigit());
                u32::from_str_radix(hex, 16).ok().filter(|_| hex.len() == 2)
            }
            'a' => Some(0x07),
            't' => Some(0x09),
            'n' => Some(0x0a),
            'v' => Some(0x0b),
            'f' => Some(0x0c),
            'r' => Some(0x0d),
            other => (!other.is_ascii_alphanumeric()).then_some(other.into()),
        }
    }

    /// Skips `prefix` if it is next, and says whether it was.
    fn skip(&mut self, prefix: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(prefix) else { return false };
        self.rest = rest;
        true
    }

    /// Reads the text before `end`, and skips `end`. Reads nothing if there is no `end`.
    fn take_until(&mut self, end: &str) -> Option<&'a str> {
        let (taken, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(taken)
    }

    fn take_while(&mut self, chars_max: usize, is_wanted: impl Fn(char) -> bool) -> &'a str {
        let bytes = self.rest.chars().take(chars_max).take_while(|char| is_wanted(*char)).map(char::len_utf8).sum();
        let (taken, rest) = self.rest.split_at(bytes);
        self.rest = rest;
        taken
    }
}

/// A decimal number without leading zeros. One that is too large becomes `u32::MAX`.
fn parse_count(text: &str) -> Option<u32> {
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    (is_number && (text == "0" || !text.starts_with('0'))).then(|| text.parse().unwrap_or(u32::MAX))
}
