//! Feeds libFuzzer's inputs to the parser that `FUZZ_PARSER` names. One program for all of them is linked only once.
#![no_main]

use std::sync::LazyLock;

use etcd_charm::fuzzing::{PARSERS, Parser};

static PARSER: LazyLock<Parser> = LazyLock::new(|| {
    let name = std::env::var("FUZZ_PARSER").expect("FUZZ_PARSER names a parser");
    PARSERS.iter().find(|(other, _)| *other == name).expect("there is such a parser").1
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| PARSER(bytes));
