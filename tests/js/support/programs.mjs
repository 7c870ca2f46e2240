// Finds the browsers and servers that the tests start. `node programs.mjs NAME` exits with 0 if NAME is installed.
// `node programs.mjs --versions` prints the versions of the installed browsers.
import { spawnSync } from "node:child_process";
import { accessSync, constants, statSync } from "node:fs";
import { machine } from "node:os";
import { delimiter, resolve } from "node:path";
import { fileURLToPath } from "node:url";

/** For each program: the variable that names it, its usual names and places, and what else it needs on PATH. */
const PROGRAMS = {
  chromium: {
    variable: "CHROMIUM",
    usual: [
      "chromium",
      "chromium-browser",
      "google-chrome",
      "google-chrome-stable",
      "chrome",
      "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome",
      "/Applications/Chromium.app/Contents/MacOS/Chromium",
    ],
  },
  firefox: {
    variable: "FIREFOX",
    usual: ["firefox-esr", "firefox", "/Applications/Firefox.app/Contents/MacOS/firefox"],
  },
  webkit: {
    variable: "MINIBROWSER",
    usual: [`/usr/lib/${machine()}-linux-gnu/webkit2gtk-4.1/MiniBrowser`],
    needs: ["WebKitWebDriver", "Xvfb"],
  },
  nats: { variable: "NATS_SERVER", usual: ["nats-server", "/usr/sbin/nats-server"] },
};

function isExecutable(path) {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/** The path of a command, found as a shell would find it. */
function which(command) {
  const folders = command.includes("/") ? [""] : (process.env.PATH ?? "").split(delimiter);
  return folders.map((folder) => resolve(folder, command)).find(isExecutable);
}

/**
 * The path of a program, or undefined if it is not installed. Throws if its variable names something that can't be run.
 * @param {keyof PROGRAMS} name
 * @returns {string | undefined}
 */
export function findProgram(name) {
  const { variable, usual, needs = [] } = PROGRAMS[name];
  const named = process.env[variable];
  const path = (named ? [named] : usual).map(which).find(Boolean);
  if (named && !path) throw new Error(`${variable} is "${named}", which is not an executable file.`);
  return needs.every(which) ? path : undefined;
}

/**
 * The path of a program. Throws if it is not installed.
 * @param {keyof PROGRAMS} name
 * @returns {string}
 */
export function requireProgram(name) {
  const path = findProgram(name);
  if (path) return path;
  const { variable } = PROGRAMS[name];
  throw new Error(
    `${name} was not found. Run \`.ci/tools ${name}\`, or set ${variable} to the path of its executable.`,
  );
}

/** The browser for tests that need only one. */
export const mainBrowser = () => (!findProgram("chromium") && findProgram("firefox") ? "firefox" : "chromium");

function versionOf(name) {
  // The MiniBrowser needs a display even for its version.
  const [program, ...args] =
    name === "webkit" ? ["dpkg-query", "--show", "webkit2gtk-driver"] : [findProgram(name), "--version"];
  const version = spawnSync(program, args, { encoding: "utf8" }).stdout?.match(/\d+\.[\w.]+/)?.[0];
  return `${name} ${version ?? "of an unknown version"}`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  try {
    if (process.argv[2] !== "--versions") process.exitCode = findProgram(process.argv[2]) ? 0 : 1;
    else console.log(`browsers: ${["chromium", "firefox", "webkit"].filter(findProgram).map(versionOf).join(", ")}`);
  } catch (error) {
    console.error(error.message);
    process.exitCode = 2;
  }
}
