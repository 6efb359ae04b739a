#![no_main]
use seedlog_fuzz as _;
libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    seedlog_log::fuzzing::object(bytes);
});
