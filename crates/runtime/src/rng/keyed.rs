//! Random streams that are derived from a seed and a name.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha12Rng;

/// One part of a stream's name.
#[derive(Debug, Clone, Copy, derive_more::From)]
pub enum Key<'a> {
    Text(&'a str),
    Number(u64),
}

/// The stream with the name `keys` under `seed`, which is the same on every machine and in every build. Different names
/// give independent streams, and `["ab"]` is another name than `["a", "b"]`.
pub fn keyed(seed: u64, keys: &[Key<'_>]) -> ChaCha12Rng {
    let mut sponge = Sponge::new(seed);
    for key in keys {
        match key {
            Key::Number(number) => {
                sponge.absorb(0);
                sponge.absorb(*number);
            }
            Key::Text(text) => {
                sponge.absorb(1);
                sponge.absorb(text.len() as u64);
                for chunk in text.as_bytes().chunks(8) {
                    let mut word = [0; 8];
                    word[..chunk.len()].copy_from_slice(chunk);
                    sponge.absorb(u64::from_le_bytes(word));
                }
            }
        }
    }
    ChaCha12Rng::from_seed(sponge.key)
}

/// A hash made of ChaCha: mixes each word into the key, which then starts the stream.
struct Sponge {
    key: [u8; 32],
}

impl Sponge {
    fn new(seed: u64) -> Sponge {
        let mut sponge = Sponge { key: *b"seedlog: a named random stream, " };
        sponge.absorb(seed);
        sponge
    }

    fn absorb(&mut self, word: u64) {
        for (byte, mixed) in self.key.iter_mut().zip(word.to_le_bytes()) {
            *byte ^= mixed;
        }
        ChaCha12Rng::from_seed(self.key).fill_bytes(&mut self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first(seed: u64, keys: &[Key<'_>]) -> u64 {
        keyed(seed, keys).next_u64()
    }

    #[test]
    fn the_same_name_gives_the_same_stream() {
        assert_eq!(first(7, &["disk".into(), 3.into()]), first(7, &["disk".into(), 3.into()]));
    }

    /// The streams must never change, so that a seed in a bug report always means the same run.
    #[test]
    fn the_stream_of_a_name_never_changes() {
        assert_eq!(first(7, &["disk".into(), 3.into()]), 5_773_263_750_250_771_835);
    }

    #[test]
    fn names_that_look_alike_give_different_streams() {
        let names: &[&[Key<'_>]] = &[
            &[],
            &["".into()],
            &["ab".into()],
            &["a".into(), "b".into()],
            &["b".into(), "a".into()],
            &["ab\0".into()],
            &[0.into()],
            &[1.into(), 0.into()],
            &["disk".into(), 3.into()],
            &["disk".into(), 4.into()],
        ];
        let streams: std::collections::BTreeSet<u64> =
            (0..3).flat_map(|seed| names.iter().map(move |name| first(seed, name))).collect();
        assert_eq!(streams.len(), 3 * names.len());
    }
}
