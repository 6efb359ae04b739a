//! Kafka's compression codecs.
//!
//! Batches are served as they arrived, so the decoders reject input that Kafka clients could not read, even if the
//! codec's library accepts it. They also stop at a size limit, which protects against decompression bombs.

use crate::BadBatch;
use bytes::Bytes;
use std::fmt;
use std::io::{self, Read, Write as _};
use std::str::FromStr;

/// Kafka's Java client writes snappy in the blocks of the library snappy-java:
/// `| this magic | version u32 | oldest version u32 | for each block: length u32, bytes |`, big endian.
const SNAPPY_JAVA_MAGIC: &[u8] = b"\x82SNAPPY\0";
/// The two version fields of that header. The Java client and aiokafka accept no other values.
const SNAPPY_VERSIONS: &[u8] = &[0, 0, 0, 1, 0, 0, 0, 1];
/// The magic of an LZ4 frame. It is checked here because the library also accepts a legacy format that clients do not.
const LZ4_FRAME_MAGIC: &[u8] = &[0x04, 0x22, 0x4d, 0x18];
/// A bit in the byte after [`LZ4_FRAME_MAGIC`]. The Java client reads no frame without it.
const LZ4_INDEPENDENT_BLOCKS: u8 = 0x20;

/// A codec, with its number in the attributes of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Compression {
    #[default]
    None = 0,
    Gzip = 1,
    Snappy = 2,
    Lz4 = 3,
    Zstd = 4,
}

impl Compression {
    pub const ALL: [Compression; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];
    const NAMES: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];

    /// Compresses `bytes`. Returns `None` if there is no codec, or if the encoder fails.
    pub(crate) fn compress(self, bytes: &[u8]) -> Option<Vec<u8>> {
        match self {
            Compression::None => None,
            Compression::Gzip => {
                let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
                encoder.write_all(bytes).and_then(|()| encoder.finish()).ok()
            }
            Compression::Snappy => snap::raw::Encoder::new().compress_vec(bytes).ok(),
            Compression::Lz4 => {
                let frame = lz4_flex::frame::FrameInfo::new().block_size(lz4_flex::frame::BlockSize::Max64KB);
                let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(frame, Vec::new());
                encoder.write_all(bytes).ok().and_then(|()| encoder.finish().ok())
            }
            Compression::Zstd => zstd::bulk::compress(bytes, zstd::DEFAULT_COMPRESSION_LEVEL).ok(),
        }
    }

    pub(crate) fn decompress(self, bytes: Bytes, max: usize) -> Result<Bytes, BadBatch> {
        let mut rest = &bytes[..];
        let decompressed = match self {
            Compression::None => return Ok(bytes),
            Compression::Gzip => read_limited(flate2::bufread::GzDecoder::new(&mut rest), max),
            Compression::Snappy => decompress_snappy(std::mem::take(&mut rest), max),
            Compression::Lz4 if !rest.starts_with(LZ4_FRAME_MAGIC) => Err(io::Error::other("not an LZ4 frame")),
            Compression::Lz4
                if rest.get(LZ4_FRAME_MAGIC.len()).is_some_and(|flags| flags & LZ4_INDEPENDENT_BLOCKS == 0) =>
            {
                Err(io::Error::other("the frame has linked blocks, expected independent ones"))
            }
            Compression::Lz4 => read_limited(lz4_flex::frame::FrameDecoder::new((&mut rest).chain(NoEndMark)), max),
            // A frame may ask for a large window, but the decoder touches only as much of it as it decodes.
            Compression::Zstd => zstd::Decoder::with_buffer(&mut rest).and_then(|decoder| read_limited(decoder, max)),
        };

        let invalid = |what| BadBatch::Compressed { codec: self, what };
        match decompressed.map_err(|error| invalid(error.to_string()))? {
            None => Err(BadBatch::TooLarge { codec: self, bytes: bytes.len(), max }),
            // Reject trailing bytes, in which a client's decoder might find records that were never checked.
            Some(_) if !rest.is_empty() => Err(invalid(format!("{} bytes follow the end", rest.len()))),
            Some(records) => Ok(records.into_boxed_slice().into()),
        }
    }
}

/// A reader that always fails. It is chained after LZ4 input to reject frames without an end mark, which the library
/// accepts but Kafka clients do not.
struct NoEndMark;

impl Read for NoEndMark {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other("the frame has no end mark"))
    }
}

/// Reads `decoder` to its end. Returns `None` if it yields more than `max` bytes.
fn read_limited(decoder: impl Read, max: usize) -> io::Result<Option<Vec<u8>>> {
    let mut out = Vec::new();
    decoder.take((max as u64).saturating_add(1)).read_to_end(&mut out)?;
    Ok((out.len() <= max).then_some(out))
}

/// Decompresses raw snappy or snappy-java blocks. Returns `None` if the result would exceed `max` bytes.
fn decompress_snappy(mut bytes: &[u8], max: usize) -> io::Result<Option<Vec<u8>>> {
    let has_blocks = bytes.starts_with(SNAPPY_JAVA_MAGIC);
    let mut out = Vec::new();
    if has_blocks {
        let blocks = bytes[SNAPPY_JAVA_MAGIC.len()..].strip_prefix(SNAPPY_VERSIONS);
        bytes = blocks.ok_or_else(|| io::Error::other("unsupported header versions, expected 1 and 1"))?;
    }

    while !bytes.is_empty() {
        let mut length = (bytes.len() as u32).to_be_bytes();
        if has_blocks {
            bytes.read_exact(&mut length)?;
        }
        let block = bytes.split_off(..u32::from_be_bytes(length) as usize).ok_or(io::ErrorKind::UnexpectedEof)?;

        let start = out.len();
        let length = snap::raw::decompress_len(block)?;
        if length > max - start {
            return Ok(None);
        }
        out.resize(start + length, 0);
        snap::raw::Decoder::new().decompress(block, &mut out[start..])?;
    }
    Ok(Some(out))
}

impl fmt::Display for Compression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::NAMES[*self as usize])
    }
}

impl FromStr for Compression {
    type Err = String;

    fn from_str(name: &str) -> Result<Compression, String> {
        let number = Self::NAMES.iter().position(|known| *known == name);
        number.map(|number| Self::ALL[number]).ok_or_else(|| format!("expected one of {}", Self::NAMES.join(", ")))
    }
}
