#![no_main]
libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    seedlog_records::fuzzing::broker_batches(bytes);
});
