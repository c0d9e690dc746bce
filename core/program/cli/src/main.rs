//! The `strongroom` binary, which has only the bundled providers.

fn main() -> std::process::ExitCode {
    strongroom::main(strongroom::Providers::new())
}
