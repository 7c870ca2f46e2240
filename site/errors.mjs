// Generates the table of docs/errors.md from the one in src/base/error_code.rs: `node site/errors.mjs`.
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

const PAGE = new URL("../docs/errors.md", import.meta.url);
const SOURCE = new URL("../src/base/error_code.rs", import.meta.url);
const MARK = "<!-- Generated from src/base/error_code.rs by `node site/errors.mjs`. Do not edit below. -->\n";

/** The page as it should be. A code's first doc line is its meaning, and the others say what to do. */
export function errorsPage() {
  const [, codes] = /^codes! \{\n(.*?)^\}/ms.exec(readFileSync(SOURCE, "utf8"));
  const rows = codes.replace(/((?: *\/\/\/ .*\n){2,}) *(\w+), (true|false), (?:None|Some\((\d+)\));/g, (_, doc, name, retryable, number = "") => {
    const [meaning, ...advice] = doc.trim().split("\n").map((line) => line.replace(/^ *\/\/\/ /, ""));
    return `| \`${name}\` | ${meaning} ${advice.join(" ")} | ${retryable === "true" ? "Yes" : "No"} | ${number} |`;
  });
  const unread = rows.split("\n").filter((row) => row && !row.startsWith("|"));
  if (unread.length > 0) throw new Error(`src/base/error_code.rs: each code needs a doc line of meaning and one of advice:\n${unread.join("\n")}`);
  const [introduction] = readFileSync(PAGE, "utf8").split(MARK);
  return `${introduction}${MARK}\n| Code | Meaning, and what to do | Retryable | Number |\n|---|---|---|---:|\n${rows}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(PAGE, errorsPage());
