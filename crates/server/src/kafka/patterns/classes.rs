//! [`CharSet`], and the named character classes of RE2/J.

use std::fmt;
use std::ops::{BitOr, Not, RangeInclusive};

/// A set of characters. It is exact only for those that can occur in a topic name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct CharSet(u128);

const UPPER: CharSet = CharSet::between(b'A', b'Z');
const LOWER: CharSet = CharSet::between(b'a', b'z');
const DIGITS: CharSet = CharSet::between(b'0', b'9');
const HYPHEN: CharSet = CharSet::between(b'-', b'-');
const PERIOD: CharSet = CharSet::between(b'.', b'.');
const UNDERSCORE: CharSet = CharSet::between(b'_', b'_');
const LETTERS: CharSet = CharSet(UPPER.0 | LOWER.0);
const PUNCTUATION: CharSet = CharSet(HYPHEN.0 | PERIOD.0 | UNDERSCORE.0);
const ALL: CharSet = CharSet(LETTERS.0 | DIGITS.0 | PUNCTUATION.0);

/// Unicode's case folding maps the long s and the Kelvin sign to ASCII letters.
const FOLDED_TO_ASCII: [(char, u8); 2] = [('\u{17f}', b's'), ('\u{212a}', b'k')];

/// The other categories and scripts that RE2/J knows, which are those of Unicode 6.0.
const UNICODE_CLASSES_OUTSIDE_NAMES: &str = "\
    C Cc Cf Co Cs Lm Lo Lt M Mc Me Mn Nl No Pe Pf Pi Ps S Sc Sk Sm So Z Zl Zp Zs Arabic Armenian Avestan Balinese \
    Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid Canadian_Aboriginal Carian Cham Cherokee Coptic \
    Cuneiform Cypriot Cyrillic Deseret Devanagari Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic Gothic Greek \
    Gujarati Gurmukhi Han Hangul Hanunoo Hebrew Hiragana Imperial_Aramaic Inherited Inscriptional_Pahlavi \
    Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer Lao Lepcha Limbu Linear_B Lisu \
    Lycian Lydian Malayalam Mandaic Meetei_Mayek Mongolian Myanmar New_Tai_Lue Nko Ogham Ol_Chiki Old_Italic \
    Old_Persian Old_South_Arabian Old_Turkic Oriya Osmanya Phags_Pa Phoenician Rejang Runic Samaritan Saurashtra \
    Shavian Sinhala Sundanese Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Tamil Telugu Thaana Thai \
    Tibetan Tifinagh Ugaritic Unknown Vai Yi";

impl CharSet {
    pub const EMPTY: CharSet = CharSet(0);

    const fn between(first: u8, last: u8) -> CharSet {
        CharSet((u128::MAX << first) & (u128::MAX >> (127 - last)))
    }

    /// The characters with these code points.
    pub fn of_range(codes: RangeInclusive<u32>, ignores_case: bool) -> CharSet {
        let ascii = (0..128).filter(|code| codes.contains(&u32::from(*code)));
        let folded = FOLDED_TO_ASCII.into_iter().filter(|(other, _)| ignores_case && codes.contains(&(*other).into()));
        let set = ascii.chain(folded.map(|(_, letter)| letter)).fold(0, |set, code: u8| set | 1 << code);
        CharSet(set & ALL.0).folded(ignores_case)
    }

    /// The class `\d`, `\s` or `\w`.
    pub fn perl(letter: char) -> Option<CharSet> {
        match letter {
            'd' => Some(DIGITS),
            's' => Some(CharSet::EMPTY),
            'w' => Some(LETTERS | DIGITS | UNDERSCORE),
            _ => None,
        }
    }

    /// The class `[:name:]`.
    pub fn posix(name: &str, ignores_case: bool) -> Option<CharSet> {
        let set = match name {
            "alnum" => LETTERS | DIGITS,
            "alpha" => LETTERS,
            "ascii" | "graph" | "print" => ALL,
            "blank" | "cntrl" | "space" => CharSet::EMPTY,
            "digit" => DIGITS,
            "lower" => LOWER,
            "punct" => PUNCTUATION,
            "upper" => UPPER,
            "word" => LETTERS | DIGITS | UNDERSCORE,
            "xdigit" => DIGITS | CharSet::between(b'a', b'f') | CharSet::between(b'A', b'F'),
            _ => return None,
        };
        Some(set.folded(ignores_case))
    }

    /// The class `\p{name}`.
    pub fn unicode(name: &str, ignores_case: bool) -> Option<CharSet> {
        let set = match name {
            "Any" => ALL,
            "Common" => DIGITS | PUNCTUATION,
            "L" | "Latin" => LETTERS,
            // RE2/J's table for this case lacks the other capitals.
            "Ll" if ignores_case => return Some(LOWER | CharSet::between(b'K', b'K') | CharSet::between(b'S', b'S')),
            "Ll" => LOWER,
            "Lu" => UPPER,
            "N" | "Nd" => DIGITS,
            "P" => PUNCTUATION,
            "Pc" => UNDERSCORE,
            "Pd" => HYPHEN,
            "Po" => PERIOD,
            _ if UNICODE_CLASSES_OUTSIDE_NAMES.split(' ').any(|known| known == name) => CharSet::EMPTY,
            _ => return None,
        };
        Some(set.folded(ignores_case))
    }

    /// Adds the other case of each letter, if `ignores_case` is set.
    fn folded(self, ignores_case: bool) -> CharSet {
        let distance = b'a' - b'A';
        let other_case = CharSet((self.0 & UPPER.0) << distance | (self.0 & LOWER.0) >> distance);
        if ignores_case { self | other_case } else { self }
    }
}

impl BitOr for CharSet {
    type Output = CharSet;

    fn bitor(self, other: CharSet) -> CharSet {
        CharSet(self.0 | other.0)
    }
}

impl Not for CharSet {
    type Output = CharSet;

    fn not(self) -> CharSet {
        CharSet(ALL.0 & !self.0)
    }
}

/// Writes the set in the syntax of the crate `regex`.
impl fmt::Display for CharSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.count_ones() {
            // No topic name has this character.
            0 => return f.write_str("!"),
            1 => return write!(f, r"\x{:02x}", self.0.trailing_zeros()),
            _ => f.write_str("[")?,
        }
        let mut rest = self.0;
        while rest != 0 {
            let first = rest.trailing_zeros();
            let end = first + (rest >> first).trailing_ones();
            write!(f, r"\x{first:02x}-\x{:02x}", end - 1)?;
            rest &= u128::MAX << end;
        }
        f.write_str("]")
    }
}
