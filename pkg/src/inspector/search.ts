// Decides whether a row matches a search. It reads the row's own cells, so a search finds the words that the user sees.
import { type ComponentChildren, isValidElement } from "preact";
import { type Column, contentOf } from "./grid.js";
import { BODY_LENGTH, bodyOf, type Matcher, previewOf } from "./listing.js";
import { print } from "./print.js";
import { requestLine } from "./request-line.js";

/** Such a search also finds the ids that a row has only in its details. Links between the views rely on that. */
const PART_OF_ID = /^[\da-f-]{8,}$/;

/** No component is called, so one in a cell must get its words as children. */
function textOf(content: ComponentChildren): string {
  if (Array.isArray(content)) return content.map(textOf).join("");
  if (isValidElement(content)) return textOf(content.props.children);
  return typeof content === "string" || typeof content === "number" ? String(content) : "";
}

/** Undefined if the search is empty. */
export function matcherOf<R extends object>(search: string, columns: () => Column<R>[]): Matcher<R> | undefined {
  if (search === "") return undefined;
  // A shortened id is typed with its ellipsis or without.
  const wanted = search.toLowerCase().replace(/^(…|\.{3})(?=.)/, "");
  const contains = (text: unknown): boolean => typeof text === "string" && text.toLowerCase().includes(wanted);
  return (row) => {
    const body = bodyOf(row);
    if (body !== undefined && contains(print(body, BODY_LENGTH))) return true;
    if (PART_OF_ID.test(wanted) && Object.values(row).some(contains)) return true;
    const shown = { row, preview: previewOf(row), request: requestLine(row) };
    return columns().some((column) => contains(textOf(contentOf(column, shown))));
  };
}
