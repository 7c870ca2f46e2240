//! Generates `pkg/src/broker/wasm/generated.ts` from the error codes, from [`CONSTANTS`], from [`EXPORTS`] and from
//! the types in `src` that derive `Deserialize` or `Serialize`.
//!
//! Half of those types exist only on wasm32, where a derive such as ts-rs would need a build of its own. So this reads
//! the sources, with serde's own parser of `#[serde(…)]`. It fails on a type that it can't translate.
#![cfg(not(target_arch = "wasm32"))]
#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::BTreeMap;
use std::path::Path;
use std::{env, fs};

use pocket_broker::engine::conversation::State;
use pocket_broker::engine::error::ErrorCode;
use serde_derive_internals::ast::{Container, Data, Field, Style, Variant};
use serde_derive_internals::attr::TagType;
use serde_derive_internals::name::MultiName;
use serde_derive_internals::{Ctxt, Derive};
use syn::parse::ParseStream;
use syn::punctuated::Punctuated;
use syn::visit::{self, Visit};
use syn::{
    Block, DeriveInput, Expr, ExprLit, FnArg, GenericArgument, Ident, Item, ItemFn, ItemMacro, Lit, Pat, PatType,
    PathArguments, ReturnType, Stmt, Token, Type,
};

const FILE: &str = "pkg/src/broker/wasm/generated.ts";
const EXPORTS: &str = "src/wasm/exports.rs";
const COMMAND: &str = "SAVE_TYPES=1 cargo test --test boundary";

/// The constants that the package needs too: the name there, then the file and the name in Rust.
const CONSTANTS: [(&str, &str, &str); 7] = [
    ("ERROR_QUEUE", "src/model/definitions/mod.rs", "ERROR_QUEUE"),
    ("LEASE_MS", "src/context/lease.rs", "LIFE"),
    ("RESERVED_HEADERS", "src/model/message.rs", "RESERVED"),
    ("SERIES_HEADER", "src/model/series.rs", "SERIES"),
    ("SCHEDULED_FOR_HEADER", "src/model/series.rs", "SCHEDULED_FOR"),
    ("MISSING_RESULT", "src/saga/attempt.rs", "MISSING_RESULT"),
    ("RESERVED_HEADER_PREFIX", "src/model/message.rs", "RESERVED_PREFIX"),
];

/// The serde types by name, each with the directions that it derives.
#[derive(Default)]
struct Types(BTreeMap<String, (DeriveInput, Vec<Derive>)>);

impl Types {
    fn read(&mut self, path: &Path) {
        // Nothing of the Rust API goes to the package.
        if path.is_dir() && !path.ends_with("src/client") {
            fs::read_dir(path).unwrap().for_each(|entry| self.read(&entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let source = fs::read_to_string(path).unwrap();
            if source.contains("serde") {
                self.visit_file(&syn::parse_file(&source).unwrap());
            }
        }
    }

    fn declarations(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(name, (input, directions))| {
            let mut bodies = directions.iter().map(|&direction| Translator { types: self, input, direction }.body());
            let body = bodies.next().unwrap();
            assert!(bodies.all(|other| other == body), "`{name}` is read and written in different shapes: split it");
            let parameters = input.generics.type_params().map(|parameter| parameter.ident.to_string());
            format!("export type {} = {body};", generic(name, &parameters.collect::<Vec<_>>()))
        })
    }
}

impl Visit<'_> for Types {
    fn visit_item(&mut self, item: &Item) {
        let input: DeriveInput = match item {
            Item::Struct(item) => item.clone().into(),
            Item::Enum(item) => item.clone().into(),
            _ => return visit::visit_item(self, item),
        };
        let derives = input.attrs.iter().filter(|attribute| attribute.path().is_ident("derive"));
        let directions: Vec<_> = derives
            .flat_map(|list| list.parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated).unwrap())
            .filter_map(|path| match &*path.segments.last()?.ident.to_string() {
                "Deserialize" => Some(Derive::Deserialize),
                "Serialize" => Some(Derive::Serialize),
                _ => None,
            })
            .collect();
        if !directions.is_empty() {
            let name = input.ident.to_string();
            assert!(self.0.insert(name.clone(), (input, directions)).is_none(), "two serde types are called `{name}`");
        }
    }
}

/// Translates one type as `web::convert` reads or writes it.
struct Translator<'a> {
    types: &'a Types,
    input: &'a DeriveInput,
    direction: Derive,
}

impl Translator<'_> {
    fn is_read(&self) -> bool {
        matches!(self.direction, Derive::Deserialize)
    }

    fn name<'a>(&self, name: &'a MultiName) -> &'a str {
        if self.is_read() { &name.deserialize_name().value } else { &name.serialize_name().value }
    }

    fn unsupported(&self, what: &str) -> ! {
        panic!("`{}` has {what}, which tests/boundary.rs can't translate yet", self.input.ident)
    }

    fn body(&self) -> String {
        let errors = Ctxt::new();
        let container = Container::from_ast(&errors, self.input, self.direction, &self.input.ident);
        errors.check().unwrap();
        let Container { ident, attrs, data, .. } = container.unwrap();
        let is_converted = attrs.type_into().or(attrs.type_from()).or(attrs.type_try_from()).is_some();
        match (data, attrs.tag()) {
            _ if is_converted && ident == "State" => literals(State::ALL.map(<&str>::from)),
            _ if is_converted => self.unsupported("a conversion"),
            (Data::Struct(Style::Newtype, fields), _) => self.value(fields.first().unwrap()),
            (Data::Struct(Style::Struct, fields), TagType::External) if !attrs.transparent() => {
                self.object(None, &fields, !attrs.default().is_none())
            }
            (Data::Struct(..), _) => self.unsupported("a form of struct"),
            (Data::Enum(variants), tag) => {
                variants.iter().map(|variant| self.variant(variant, tag)).collect::<Vec<_>>().join(" | ")
            }
        }
    }

    fn variant(&self, Variant { attrs, style, fields, .. }: &Variant, tag: &TagType) -> String {
        if attrs.skip_serializing() || attrs.skip_deserializing() || attrs.untagged() {
            self.unsupported("a skipped or untagged variant");
        }
        let name = literals([self.name(attrs.name())]);
        match (tag, style) {
            (TagType::External, Style::Unit) => name,
            (TagType::Internal { tag }, Style::Struct) => self.object(Some(format!("{tag}: {name}")), fields, false),
            (TagType::None, Style::Newtype) => self.value(fields.first().unwrap()),
            _ => self.unsupported("a form of variant"),
        }
    }

    fn object(&self, tag: Option<String>, fields: &[Field], has_default: bool) -> String {
        let is_skipped = |field: &&Field| {
            if self.is_read() { field.attrs.skip_deserializing() } else { field.attrs.skip_serializing() }
        };
        let (flattened, own): (Vec<_>, Vec<_>) =
            fields.iter().filter(|field| !is_skipped(field)).partition(|field| field.attrs.flatten());
        let own: Vec<_> = tag.into_iter().chain(own.iter().map(|field| self.property(field, has_default))).collect();
        let flattened: String = flattened.iter().map(|field| self.value(field) + " & ").collect();
        format!("{flattened}{{ {} }}", own.join("; "))
    }

    /// A field with a default may be absent, but only an `Option` may be undefined.
    fn property(&self, field: &Field, has_default: bool) -> String {
        let (name, value) = (self.name(field.attrs.name()), self.value(field));
        let is_optional = if self.is_read() {
            has_default || !field.attrs.default().is_none() || value.ends_with(" | undefined")
        } else {
            field.attrs.skip_serializing_if().is_some()
        };
        let condition = field.attrs.skip_serializing_if().and_then(|condition| condition.path.segments.last());
        let skips_none = condition.is_some_and(|condition| condition.ident == "is_none");
        let value = if skips_none { value.trim_end_matches(" | null") } else { &value };
        format!("{name}{}: {value}", if is_optional { "?" } else { "" })
    }

    fn value(&self, field: &Field) -> String {
        let function = if self.is_read() { field.attrs.deserialize_with() } else { field.attrs.serialize_with() };
        if function.is_some() { "unknown".into() } else { self.translate(field.ty) }
    }

    fn translate(&self, rust: &Type) -> String {
        let array = |item: &str| if item.contains(" | ") { format!("({item})[]") } else { format!("{item}[]") };
        let tuple = |items: Vec<String>| format!("[{}]", items.join(", "));
        let path = match rust {
            Type::Reference(reference) => return self.translate(&reference.elem),
            Type::Slice(slice) => return array(&self.translate(&slice.elem)),
            Type::Tuple(items) => return tuple(items.elems.iter().map(|item| self.translate(item)).collect()),
            Type::Array(items) => {
                let Expr::Lit(ExprLit { lit: Lit::Int(length), .. }) = &items.len else {
                    return array(&self.translate(&items.elem));
                };
                return tuple(vec![self.translate(&items.elem); length.base10_parse().unwrap()]);
            }
            Type::Path(path) => path.path.segments.last().unwrap(),
            _ => self.unsupported("a form of field"),
        };
        let mut arguments = Vec::new();
        if let PathArguments::AngleBracketed(list) = &path.arguments {
            arguments.extend(list.args.iter().filter_map(|argument| match argument {
                GenericArgument::Type(argument) => Some(self.translate(argument)),
                _ => None,
            }));
        }
        match (&*path.ident.to_string(), arguments.as_slice()) {
            ("bool", []) => "boolean".into(),
            ("str" | "String", []) => "string".into(),
            // `write` fails above 2^53 and never makes a bigint.
            ("f64" | "Instant" | "u16" | "u32" | "u64" | "usize", []) => "number".into(),
            ("Position", []) => "number[]".into(),
            ("Rc", [inner]) => inner.clone(),
            ("Vec", [item]) => array(item),
            // `read` accepts null too, but the package has no need to pass it.
            ("Option", [inner]) => format!("{inner} | {}", if self.is_read() { "undefined" } else { "null" }),
            (name, _) if self.types.0.contains_key(name) => generic(name, &arguments),
            (name, _) if self.input.generics.type_params().any(|parameter| parameter.ident == name) => name.into(),
            (name, _) => self.unsupported(&format!("a field of type `{name}`")),
        }
    }
}

fn generic(name: &str, arguments: &[String]) -> String {
    if arguments.is_empty() { name.into() } else { format!("{name}<{}>", arguments.join(", ")) }
}

fn literals<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    names.into_iter().map(|name| format!("{name:?}")).collect::<Vec<_>>().join(" | ")
}

/// Reads one `exports!(Class.field: Type, … as name => { functions })`.
fn table(input: ParseStream) -> syn::Result<(Vec<String>, Vec<Stmt>)> {
    let mut classes = Vec::new();
    while input.parse::<Option<Token![as]>>()?.is_none() {
        classes.push(input.parse::<Ident>()?.to_string());
        let _: (Token![.], Ident, Token![:], Ident) = (input.parse()?, input.parse()?, input.parse()?, input.parse()?);
        input.parse::<Option<Token![,]>>()?;
    }
    let _: (Ident, Token![=>]) = (input.parse()?, input.parse()?);
    Ok((classes, input.parse::<Block>()?.stmts))
}

/// An interface for each class in the tables of [`EXPORTS`], with the signatures of its functions there.
fn exports(types: &Types, root: &Path) -> String {
    let input = &syn::parse_str("struct Exports;").unwrap();
    let translate = |rust: &Type, direction| Translator { types, input, direction }.translate(rust);
    let mut interfaces = BTreeMap::<String, String>::new();
    for item in syn::parse_file(&fs::read_to_string(root.join(EXPORTS)).unwrap()).unwrap().items {
        let Item::Macro(ItemMacro { ident: None, mac, .. }) = item else { continue };
        let (classes, functions) = mac.parse_body_with(table).unwrap();
        for function in functions {
            let Stmt::Item(Item::Fn(ItemFn { sig, .. })) = function else { panic!("{EXPORTS} has only functions") };
            let mut parameters = Vec::new();
            for argument in &sig.inputs {
                let FnArg::Typed(PatType { pat, ty, .. }) = argument else { panic!("`{}` has `self`", sig.ident) };
                let Pat::Ident(name) = &**pat else { panic!("an argument of `{}` has no name", sig.ident) };
                parameters.push(format!("{}: {}", name.ident, translate(ty, Derive::Deserialize)));
            }
            let output = match &sig.output {
                ReturnType::Type(_, output) => translate(output, Derive::Serialize),
                ReturnType::Default => "void".into(),
            };
            let signature = format!("  {}({}): Promise<{output}>;\n", sig.ident, parameters.join(", "));
            for class in &classes {
                interfaces.entry(class.clone()).or_default().push_str(&signature);
            }
        }
    }
    interfaces.iter().map(|(class, methods)| format!("export interface {class}Exports {{\n{methods}}}\n")).collect()
}

/// The value of a constant, in TypeScript.
fn constant(file: &Path, name: &str) -> String {
    for item in syn::parse_file(&fs::read_to_string(file).unwrap()).unwrap().items {
        if let Item::Const(item) = item
            && item.ident == name
        {
            return literal(&item.expr).unwrap_or_else(|| panic!("`{name}` must be a literal, or an array of them"));
        }
    }
    panic!("{} has no constant `{name}`", file.display())
}

fn literal(value: &Expr) -> Option<String> {
    match value {
        Expr::Lit(ExprLit { lit: Lit::Str(text), .. }) => Some(format!("{:?}", text.value())),
        Expr::Lit(ExprLit { lit: Lit::Float(number), .. }) => Some(number.base10_parse::<f64>().ok()?.to_string()),
        Expr::Array(array) => {
            let items: Vec<_> = array.elems.iter().map(literal).collect::<Option<_>>()?;
            Some(format!("[{}]", items.join(", ")))
        }
        _ => None,
    }
}

/// Breaks a declaration at 120 columns, between fields if it has any.
fn wrap(declaration: &str) -> String {
    let mut lines = vec![String::new()];
    for part in declaration.split_inclusive(if declaration.contains('{') { "; " } else { "| " }) {
        match lines.last_mut() {
            Some(line) if line.len() + part.len() <= 120 => line.push_str(part),
            _ => lines.push(format!("  {part}")),
        }
    }
    lines.iter().map(|line| line.trim_end().to_owned() + "\n").collect()
}

#[test]
fn the_generated_typescript_matches_the_rust_types() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut types = Types::default();
    types.read(&root.join("src"));
    let codes = format!("export type ErrorCode = {};", literals(ErrorCode::ALL.iter().map(|code| code.name())));
    let constants =
        CONSTANTS.map(|(name, file, rust)| format!("export const {name} = {};", constant(&root.join(file), rust)));
    let declarations: String =
        types.declarations().chain([codes]).chain(constants).map(|declaration| wrap(&declaration)).collect();
    let declarations = declarations + &exports(&types, root);
    let expected = format!("// Generated from the Rust types and constants by `{COMMAND}`.\n\n{declarations}");

    if env::var_os("SAVE_TYPES").is_some() {
        fs::write(root.join(FILE), &expected).unwrap();
    }
    let saved = fs::read_to_string(root.join(FILE)).unwrap_or_default();
    assert!(
        saved.lines().eq(expected.lines()),
        "{FILE} is out of date. Run `{COMMAND}`, then `npm --prefix pkg run check`."
    );
}
