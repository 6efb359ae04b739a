//! After heal, the segments on each disk take at most 2.5 times the live bytes, plus the threshold of relocation and
//! three segments. The live bytes come from the reference model, and the segments from the files.

/// The leader tolerates this many segments of dead bytes before it relocates records.
const THRESHOLD_SEGMENTS: u64 = 16;

/// `segments` has the length of each segment of one node. A batch can make a segment longer than `segment_bytes_max`.
pub fn check(segments: &[u64], live_bytes: u64, segment_bytes_max: u64) -> Result<(), String> {
    let bytes = segments.iter().sum::<u64>();
    let largest = segments.iter().copied().fold(segment_bytes_max, u64::max);
    let bytes_max = live_bytes * 5 / 2 + THRESHOLD_SEGMENTS * segment_bytes_max + 3 * largest;
    if bytes > bytes_max {
        return Err(format!("has {bytes} bytes of segments for {live_bytes} live bytes; the limit is {bytes_max}"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn canary_one_segment_more_than_the_limit() {
        assert!(check(&[100; 24], 200, 100).is_ok());
        assert!(check(&[100; 25], 200, 100).is_err());
    }
}
