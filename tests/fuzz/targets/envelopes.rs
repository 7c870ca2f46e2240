#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| pocket_broker_fuzz::envelopes(input));
