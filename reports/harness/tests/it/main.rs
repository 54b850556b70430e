//! Tests of the runner, through the API that users have.

mod echo;
