//! Runs all benchmarks, and writes docs/benchmarks.md.

fn main() -> anyhow::Result<()> {
    milena_bench::all()
}
