//! Which part of a long series runs today: of the calls at which hooks are killed, and of the states in which
//! light and booted machines are compared.

/// Every `step`th member of a series, beginning with number `first`, counted from 1.
#[derive(Debug, Clone, Copy)]
pub struct Rotation {
    pub first: u32,
    pub step: u32,
}

impl Rotation {
    /// `TEST_ROTATION`: a number selects a part, and `all` everything; `scripts/test` sets the day's number.
    pub fn one_in(step: u32) -> Rotation {
        let number: u64 = match std::env::var("TEST_ROTATION").as_deref() {
            Ok("all") => return Rotation { first: 1, step: 1 },
            Ok(text) => text.parse().expect("TEST_ROTATION is a number or `all`"),
            Err(_) => 0,
        };
        eprintln!("one case in {step} runs: TEST_ROTATION={number} repeats these");
        Rotation { first: u32::try_from(number % u64::from(step)).unwrap() + 1, step }
    }
}
