//! Unit tests of the test tools. In `tests/src` they would make Cargo compile that whole library a second time.

mod load;
mod scripts;
