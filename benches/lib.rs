//! Two Criterion benchmarks. The `frames` benchmark parses, verifies and decrypts a frame. The
//! `ingest` benchmark measures a whole node, excluding disk I/O. The command `make bench` runs
//! these benches. Absolute times depend on the machine, so compare only the ratios of the results.
