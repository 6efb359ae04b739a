//! [`Output`]: the destination of an encoded message, which is either one buffer or a list of parts for a vectored
//! write.

use bytes::{Bytes, BytesMut};

/// Shared bytes of at least this length become a separate part. Shorter ones are cheaper to copy.
const SHARED_FROM_BYTES: usize = 4 << 10;
/// The size at which a new buffer is started, because growing the current one would copy its contents.
const BUFFER_BYTES: usize = 64 << 10;

/// Takes the bytes of a message in their order.
pub trait Output {
    fn append(&mut self, bytes: &[u8]);

    /// Appends `bytes[from..]`, perhaps without a copy.
    fn append_shared(&mut self, bytes: &Bytes, from: usize) {
        self.append(&bytes[from..]);
    }
}

impl Output for Vec<u8> {
    fn append(&mut self, bytes: &[u8]) {
        self.extend_from_slice(bytes);
    }
}

/// A frame that shares the memory of large record batches.
pub(crate) struct FrameParts {
    /// The first part, which stays mutable so that the frame's length can be filled in. `None` until it is complete.
    head: Option<BytesMut>,
    later_parts: Vec<Bytes>,
    /// The part that is being written.
    current: BytesMut,
}

impl FrameParts {
    pub fn new() -> FrameParts {
        let mut current = BytesMut::with_capacity(128);
        current.resize(size_of::<i32>(), 0);
        FrameParts { head: None, later_parts: Vec::new(), current }
    }

    fn end_part(&mut self) {
        let part = self.current.split();
        match self.head {
            None => self.head = Some(part),
            Some(_) => self.later_parts.push(part.freeze()),
        }
    }

    /// Fills in the frame's length, and returns all parts in order.
    pub fn finish(self) -> Vec<Bytes> {
        let FrameParts { head, later_parts: mut parts, current } = self;
        let mut head = match head {
            None => current,
            Some(head) => {
                parts.push(current.freeze());
                head
            }
        };

        let (field, rest) = head.split_at_mut(size_of::<i32>());
        let length = rest.len() + parts.iter().map(Bytes::len).sum::<usize>();
        field.copy_from_slice(&(length as i32).to_be_bytes());
        parts.insert(0, head.freeze());
        parts
    }
}

impl Output for FrameParts {
    #[inline]
    fn append(&mut self, bytes: &[u8]) {
        if self.current.len() + bytes.len() > BUFFER_BYTES {
            self.end_part();
            self.current = BytesMut::with_capacity(BUFFER_BYTES.max(bytes.len()));
        }
        self.current.extend_from_slice(bytes);
    }

    fn append_shared(&mut self, bytes: &Bytes, from: usize) {
        if bytes.len() < SHARED_FROM_BYTES {
            return self.append(&bytes[from..]);
        }
        self.end_part();
        self.later_parts.push(bytes.slice(from..));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_parts_have_the_bytes_of_one_buffer(lengths in prop::collection::vec(1..6000_usize, 0..80)) {
            let mut parts = FrameParts::new();
            let mut buffer = Vec::new();
            for (number, length) in lengths.into_iter().enumerate() {
                let bytes = Bytes::from(vec![number as u8; length]);
                for out in [&mut parts as &mut dyn Output, &mut buffer] {
                    if number < 30 && length % 9 > 0 { out.append(&bytes) } else { out.append_shared(&bytes, 1) }
                }
            }
            let length = (buffer.len() as i32).to_be_bytes();
            prop_assert!(parts.finish().concat() == [&length[..], &buffer].concat());
        }
    }

    #[test]
    fn a_large_batch_is_not_copied() {
        let batch = Bytes::from(vec![7; SHARED_FROM_BYTES]);
        let mut parts = FrameParts::new();
        parts.append_shared(&batch, 16);
        assert_eq!(parts.finish()[1].as_ptr(), batch[16..].as_ptr());
    }
}
