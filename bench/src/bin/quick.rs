//! Prints the ratios of Milena to franz-go for the base cases.

fn main() -> anyhow::Result<()> {
    milena_bench::quick()
}
