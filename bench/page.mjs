/** The bench by hand: a table, a button. */
import { LINES, runBench } from "./bench.mjs";

const status = document.querySelector("#status");
const table = document.querySelector("#lines");
const form = document.querySelector("form");
const number = (value, digits) => value.toLocaleString("en", { minimumFractionDigits: digits, maximumFractionDigits: digits });

const isMissed = ({ ratio, goal }) => ratio < (goal ?? 0);

const cell = (row, text, kind = "number") => {
  const made = row.insertCell();
  made.className = kind;
  made.textContent = text;
  return made;
};
for (const { id, title, against, goal, isDefault } of LINES) {
  const row = table.insertRow();
  row.id = id;
  const pick = Object.assign(document.createElement("input"), { type: "checkbox", checked: isDefault, name: id });
  pick.setAttribute("aria-label", title);
  row.insertCell().append(pick);
  const work = cell(row, title, "");
  work.append(Object.assign(document.createElement("small"), { textContent: `against ${against}` }));
  cell(row, goal === null ? "" : `${goal}×`);
  for (const _ of ["ratio", "ours", "bare"]) cell(row, "");
}

/** A bar for each side. */
function plot({ each = {}, oursMs }) {
  const part = (className, textContent = "") => Object.assign(document.createElement("div"), { className, textContent });
  const bars = part("plot");
  const longest = Math.max(...Object.values(each));
  for (const [name, ms] of Object.entries(each)) {
    const bar = part(ms === oursMs ? "bar ours" : "bar");
    bar.style.width = `${100 * ms / longest}%`;
    bars.append(part("", name), bar, part("number", number(ms, 3)));
  }
  return bars;
}

function tell({ id, state, round, of, result }) {
  const row = document.getElementById(id);
  status.textContent = result ? "" : `${row.cells[1].firstChild.textContent}: ${state}${of ? `, round ${round} of ${of}` : ""}`;
  if (!result) return;
  row.querySelector(".plot")?.remove();
  row.cells[1].append(plot(result));
  const [ratio, ours, bare] = [...row.cells].slice(3);
  ratio.textContent = `${number(result.ratio, 2)}×`;
  if (isMissed(result)) ratio.append(Object.assign(document.createElement("small"), { textContent: "below the goal" }));
  if (result.goal !== null) ratio.className = `number ${isMissed(result) ? "missed" : "reached"}`;
  ratio.title = `${number(result.lowest, 2)} to ${number(result.highest, 2)} in ${result.rounds} rounds`;
  ours.textContent = number(result.oursMs, 3);
  bare.textContent = number(result.bareMs, 3);
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const button = form.querySelector("button");
  // `disabled` would drop the focus.
  if (button.ariaDisabled === "true") return;
  button.ariaDisabled = "true";
  try {
    const lines = LINES.map((line) => line.id).filter((id) => table.querySelector(`input[name="${id}"]`).checked);
    if (lines.length === 0) {
      status.textContent = "Choose at least one line to run.";
      return;
    }
    const results = await runBench({ quick: form.elements.quick.checked, lines, tell });
    const missed = results.filter(isMissed).length;
    status.textContent = missed === 0 ? "Done: every line reaches its goal." : `Done: ${missed} below the goal.`;
  } catch (error) {
    status.textContent = `Stopped: ${error.message}`;
    throw error;
  } finally {
    button.ariaDisabled = "false";
  }
});
