//! Takes a [`full`] backup, and checks what is stored: by a [`drill`], and by reading it back. The service does these on
//! a schedule, and actions on request.

pub(crate) mod agreement;
pub(crate) mod compactions;
pub mod drill;
pub mod full;
pub mod prune;
pub(crate) mod read_back;
