//! What only some stores do.
