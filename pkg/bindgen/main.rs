//! Writes the JavaScript glue of a wasm file, as `wasm-bindgen --target web --no-typescript --remove-producers-section` does.
//! A build needs nothing else of wasm-bindgen-cli, which takes several times as long to compile.
//! `--package` is for the npm package: it omits the default path of the wasm.

use anyhow::{Result, bail};
use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (input, folder, is_package) = match arguments.as_slice() {
        [input, folder] => (input, folder, false),
        [input, folder, flag] if flag == "--package" => (input, folder, true),
        _ => bail!("Usage: bindgen FILE.wasm FOLDER [--package]"),
    };
    Bindgen::new()
        .input_path(input)
        .web(true)?
        .omit_default_module_path(is_package)
        .remove_producers_section(true)
        .generate(folder)
}
