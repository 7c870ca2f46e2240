// Makes a bundle from esbuild smaller after gzip, both as it is and once an application's bundler has minified it again.
import { gzipSync } from "node:zlib";
import { minify } from "terser";
import ts from "typescript";
import { similarityOrders } from "./similarity.mjs";

const COMPRESS = {
  passes: 3,
  inline: 1,
  unsafe_arrows: true,
  lhs_constants: false,
  // It nests a function in its only caller, even in a hot loop. esbuild then gives its variables rarer names, which compress badly.
  reduce_funcs: false,
};

const ONLY_ARROWS = { defaults: false, arrows: true, unsafe_arrows: true };

/** No tuning is best for every bundle, so each is tried. */
const TUNINGS = [3_000, 10_000, 22_000].flatMap((window) =>
  [0.5, 0.7].map((lengthExponent) => ({ window, lengthExponent })),
);
const PIECES = [6, 8];

/** @type {(code: string, compress: import("terser").CompressOptions | false) => Promise<string>} */
const terser = async (code, compress) => (await minify(code, { module: true, ecma: 2022, compress })).code;

/** @type {(member: ts.ClassElement) => boolean} */
const runsWithDefinition = (member) =>
  ts.isClassStaticBlockDeclaration(member) ||
  (ts.getCombinedModifierFlags(member) & ts.ModifierFlags.Static) !== 0 ||
  member.name?.kind === ts.SyntaxKind.ComputedPropertyName;

/**
 * Whether it defines a function or a class without reading or running anything, so that it may come earlier.
 * @param {ts.VariableDeclaration} declaration
 * @returns {boolean}
 */
function isMovable({ name, initializer: value }) {
  if (!ts.isIdentifier(name) || value === undefined) return false;
  if (ts.isClassExpression(value)) return !value.heritageClauses && !value.members.some(runsWithDefinition);
  return ts.isArrowFunction(value) || ts.isFunctionExpression(value);
}

/**
 * @param {string} code a module that declares each name once, and lists its exports apart
 * @returns {{ definitions: string[], rest: string }} what may move, each as `name=value`, and the other statements in their order
 */
function split(code) {
  const definitions = [];
  let rest = "";
  for (const statement of ts.createSourceFile("bundle.js", code, ts.ScriptTarget.Latest, true).statements) {
    if (ts.isFunctionDeclaration(statement)) {
      const { name, pos, end } = statement;
      definitions.push(`${name.text}=${code.slice(pos, name.pos)}${code.slice(name.end, end)}`);
    } else if (ts.isVariableStatement(statement)) {
      const { declarations } = statement.declarationList;
      definitions.push(...declarations.filter(isMovable).map((each) => each.getText()));
      const others = declarations.filter((each) => !isMovable(each)).map((each) => each.getText());
      if (others.length > 0) rest += `${statement.getFirstToken().getText()} ${others.join(",")};`;
    } else {
      rest += statement.getFullText();
    }
  }
  return { definitions, rest };
}

/** @type {(parts: ReturnType<typeof split>) => string} */
const join = ({ definitions, rest }) => (definitions.length > 0 ? `var ${definitions.join(",")};${rest}` : rest);

/**
 * @param {string} code
 * @returns {string} the same module, with its definitions in the order that compresses best
 */
function reorder(code) {
  const { definitions, rest } = split(code);
  const orders = PIECES.flatMap((piece) => similarityOrders(definitions, piece, TUNINGS)).map((order) =>
    order.map((index) => definitions[index]),
  );
  const candidates = [definitions, ...orders].map((order) => join({ definitions: order, rest }));
  const sizes = candidates.map((candidate) => gzipSync(candidate, { level: 9 }).length);
  return candidates[sizes.indexOf(Math.min(...sizes))];
}

/**
 * The module must not be part of an import cycle, or call `new` on a function that has no `this`: such functions become arrows.
 * @param {string} code
 * @returns {Promise<string>}
 */
export async function shrink(code) {
  // This comes first, because terser inlines a constant only if it is defined before its use.
  const compressed = await terser(code, COMPRESS);
  // terser makes arrows only of function expressions, which is how `split` writes declarations.
  const ordered = reorder(await terser(join(split(compressed)), ONLY_ARROWS));
  // Names that follow the new order compress better.
  return terser(ordered, false);
}
