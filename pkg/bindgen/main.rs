//! Writes the JavaScript glue of a wasm file, as `wasm-bindgen --target web --no-typescript --remove-producers-section` does.
//! A build needs nothing else of wasm-bindgen-cli, which takes several times as long to compile.
//! `--package` is for the npm package: it omits the default path of the wasm, and shortens the names of its imports and exports.

use std::collections::HashMap;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let (input, folder, is_package) = match arguments.as_slice() {
        [input, folder] => (input, folder, false),
        [input, folder, flag] if flag == "--package" => (input, folder, true),
        _ => bail!("Usage: bindgen FILE.wasm FOLDER [--package]"),
    };
    let mut output = Bindgen::new()
        .input_path(input)
        .web(true)?
        .omit_default_module_path(is_package)
        .remove_producers_section(true)
        .generate_output()?;
    if !is_package {
        return output.emit(folder);
    }
    let module = output.wasm_mut();
    let imports = module.imports.iter_mut().map(|import| &mut import.name).collect();
    let names = shorten(imports, module.exports.iter_mut().map(|export| &mut export.name).collect());
    output.emit(folder)?;
    let path = Path::new(folder).join(Path::new(input).file_name().context("FILE has no name")?).with_extension("js");
    let mut glue = fs::read_to_string(&path)?;
    for (long, short) in names {
        ensure!(glue.contains(&long), "The glue does not contain {long}.");
        glue = glue.replace(&long, &short);
    }
    Ok(fs::write(path, glue)?)
}

/// Replaces by numbers the hashes at the ends of imports, which do not compress, and the exports of the package's classes. The
/// first import gets one hash of all names, so the glue still refuses the wasm of another build. Returns what to replace in it.
fn shorten(imports: Vec<&mut String>, exports: Vec<&mut String>) -> Vec<(String, String)> {
    let mut hasher = DefaultHasher::new();
    (&imports, &exports).hash(&mut hasher);
    let mut renamed = Vec::new();
    let mut counts = HashMap::<String, u32>::new();
    for name in imports {
        let Some((stem, hash)) = name.rsplit_once('_') else { continue };
        if hash.len() == 16 && u64::from_str_radix(hash, 16).is_ok() {
            let count = counts.entry(stem.into()).or_default();
            *count += 1;
            let end = if renamed.is_empty() { format!("{:x}", hasher.finish()) } else { count.to_string() };
            let short = format!("{stem}_{end}");
            renamed.push((std::mem::replace(name, short.clone()), short));
        }
    }
    for (number, name) in exports.into_iter().filter(|name| name.starts_with("raw")).enumerate() {
        renamed.push((format!("wasm.{name}("), format!("wasm.raw{number}(")));
        *name = format!("raw{number}");
    }
    renamed
}
