//! Integration tests of the simulator: small protocols on simulated machines, under every fault.
//! They form one binary, because each binary takes seconds to link.

mod disk;
mod machine;
mod network;
mod pitfalls;
mod sorted;
