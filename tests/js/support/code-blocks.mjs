// Finds the code blocks of the documentation and decides how each one is tested. site/README.md describes the convention.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import MarkdownIt from "markdown-it";
import { ROOT } from "./paths.mjs";

const SCRIPTS = ["js", "ts", "jsx", "tsx"];
const markdown = new MarkdownIt({ html: true });

/** The text of a file, by its path from the repository's root. */
export const read = (path) => readFileSync(join(ROOT, path), "utf8");

/** Every page whose code is tested, by its path from the repository's root. */
export function pages() {
  const patterns = ["README.md", "SECURITY.md", "pkg/npm-readme.md", "docs/*.md", "examples/*.md", "spec/*.md", "upgrades/*.md"];
  const listed = execFileSync("git", ["ls-files", "--cached", "--others", "--exclude-standard", ...patterns], { cwd: ROOT, encoding: "utf8" });
  return listed.trim().split("\n").filter((page) => existsSync(join(ROOT, page))).sort();
}

/** The blocks of a page in order, hidden ones included. `marker` is the text of the comment directly above a block. */
export function blocks(text) {
  const comment = (token) => (token?.type === "html_block" ? /^\s*<!--(.*)-->\s*$/s.exec(token.content)?.[1].trim() : "") ?? "";
  const hidden = (token) => /^hidden\n(.*)$/s.exec(comment(token))?.[1];
  return markdown.parse(text, {}).flatMap((token, index, tokens) => {
    const line = token.map?.[0] + 1;
    if (hidden(token)) return [{ line, language: "js", code: `${hidden(token)}\n`, marker: "" }];
    const isCode = ["fence", "code_block"].includes(token.type) || (token.type === "html_block" && /<pre\b/.test(token.content));
    if (!isCode) return [];
    const marker = hidden(tokens[index - 1]) ? "" : comment(tokens[index - 1]);
    return [{ line, language: token.info.split(/\W/)[0], code: token.content, marker }];
  });
}

/** Why `code` is not an excerpt of a file that `test` uses, if it is not. */
function excerptProblem(code, file, test = file) {
  const missing = [file, test].find((path) => !existsSync(join(ROOT, path)));
  if (missing) return `${missing} does not exist`;
  const lines = (text) => `\n${text.trim().replace(/^[ \t]+/gm, "")}\n`;
  if (!lines(read(file)).includes(lines(code))) return `it differs from ${file}`;
  if (!/\.test\.mjs$|^tests\/.*\.rs$|^\.ci\/|^Makefile$/.test(test)) return `${test} is not a test: add ", run by: TEST"`;
  // A test that builds a whole project names the project's folder, not each file.
  const names = [basename(file)];
  for (let folder = dirname(file); folder.includes("/"); folder = dirname(folder)) names.push(basename(folder));
  const telling = names.filter((name) => !["js", "src", "fixtures"].includes(name));
  if (test !== file && !telling.some((name) => read(test).includes(name))) return `${test} does not mention ${file}`;
}

/** The commands of a shell block, without the `make` targets and `wasm-pack` commands that the test suites run anyway. */
function commands(code) {
  const suite = [".ci/run", ".ci/test", ".ci/test-all", ".ci/parts"].map(read).join("");
  const isStep = (command) => /^(make [a-z-]+|wasm-pack test[a-z -]+)$/.test(command) && new RegExp(`${command}(?![\\w-])`).test(suite);
  return code.split("\n").map((line) => line.replace(/(^|\s)#.*/, "").trim()).filter((line) => line && !isStep(line));
}

/**
 * What has to be run for a page, and what is wrong with it.
 * @returns {{programs: {line: number, code: string}[], shell: string[], problems: string[]}}
 */
export function plan(text) {
  const programs = [];
  const shell = [];
  const problems = [];
  for (const { line, language, code, marker } of blocks(text)) {
    const excerpt = /^from: (\S+?)(?:, run by: (\S+))?$/.exec(marker);
    const start = /^starts: (examples\/\S+), run by: (\S+\.test\.mjs)$/.exec(marker);
    if (start && language === "sh") {
      const [, example, test] = start;
      if (!read(test).includes(example)) problems.push(`line ${line}: ${test} does not mention ${example}`);
    } else if (excerpt) {
      const problem = excerptProblem(code, excerpt[1], excerpt[2]);
      if (problem) problems.push(`line ${line}: ${problem}`);
    } else if (SCRIPTS.includes(language) && ["", "new program"].includes(marker)) {
      if (marker || programs.length === 0) programs.push({ line, code: "" });
      programs.at(-1).code += code;
    } else if (language === "sh" && (marker === "in a new project" || commands(code).length === 0)) {
      shell.push(...commands(code));
    } else {
      problems.push(`line ${line}: no test runs this block (see "Code in the documentation" in site/README.md)`);
    }
  }
  return { programs, shell, problems };
}

/** The output that a program states in its `// → text` comments, one entry for each call of console.log. */
export const statedOutput = (code) => [...code.matchAll(/\/\/ → (.*)$/gm)].map(([, text]) => text.trim());
