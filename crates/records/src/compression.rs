//! The codecs. No decoder takes much more memory than the limit that its caller gives.

use crate::BadBatch;
use bytes::Bytes;
use std::fmt;
use std::io::{self, Read, Write as _};
use std::str::FromStr;

/// Kafka's Java client writes snappy in the blocks of the library snappy-java:
/// `| this magic | version u32 | oldest version u32 | for each block: length u32, bytes |`, big endian.
const SNAPPY_BLOCKS: &[u8] = b"\x82SNAPPY\0";
/// The Java client and aiokafka read no other versions.
const SNAPPY_VERSIONS: &[u8] = &[0, 0, 0, 1, 0, 0, 0, 1];
/// The decoder also knows an older format of frames, which Kafka clients do not read.
const LZ4_FRAME: &[u8] = &[0x04, 0x22, 0x4d, 0x18];
/// A bit in the byte after [`LZ4_FRAME`]. The Java client reads no frame without it.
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

    /// `None` if the bytes stay as they are.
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
            Compression::Gzip => read(flate2::bufread::GzDecoder::new(&mut rest), max),
            Compression::Snappy => snappy(std::mem::take(&mut rest), max),
            Compression::Lz4 if !rest.starts_with(LZ4_FRAME) => Err(io::Error::other("not an LZ4 frame")),
            Compression::Lz4 if rest.get(LZ4_FRAME.len()).is_some_and(|flags| flags & LZ4_INDEPENDENT_BLOCKS == 0) => {
                Err(io::Error::other("the frame has linked blocks, expected independent ones"))
            }
            Compression::Lz4 => read(lz4_flex::frame::FrameDecoder::new((&mut rest).chain(NoEndMark)), max),
            // A frame may ask for a large window, but the decoder touches only as much of it as it decodes.
            Compression::Zstd => zstd::Decoder::with_buffer(&mut rest).and_then(|decoder| read(decoder, max)),
        };

        let invalid = |what| BadBatch::Compressed { codec: self, what };
        match decompressed.map_err(|error| invalid(error.to_string()))? {
            None => Err(BadBatch::TooLarge { codec: self, bytes: bytes.len(), max }),
            // Another decoder might find records there.
            Some(_) if !rest.is_empty() => Err(invalid(format!("{} bytes follow the end", rest.len()))),
            Some(records) => Ok(records.into_boxed_slice().into()),
        }
    }
}

/// The decoder of LZ4 takes the end of its input for the end of a frame. Kafka clients do not.
struct NoEndMark;

impl Read for NoEndMark {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other("the frame has no end mark"))
    }
}

/// `None` if there are more than `max` bytes.
fn read(decoder: impl Read, max: usize) -> io::Result<Option<Vec<u8>>> {
    let mut out = Vec::new();
    decoder.take((max as u64).saturating_add(1)).read_to_end(&mut out)?;
    Ok((out.len() <= max).then_some(out))
}

/// As [`read`].
fn snappy(mut bytes: &[u8], max: usize) -> io::Result<Option<Vec<u8>>> {
    let has_blocks = bytes.starts_with(SNAPPY_BLOCKS);
    let mut out = Vec::new();
    if has_blocks {
        let blocks = bytes[SNAPPY_BLOCKS.len()..].strip_prefix(SNAPPY_VERSIONS);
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
