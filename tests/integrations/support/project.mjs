// The projects of the integration tests. `python` is that of `.ci/tools python`.
import { join } from "node:path";
import { ROOT } from "../../js/support/paths.mjs";
import { workspace } from "../../packaging/support/workspace.mjs";

export const { run, copy, project, start } = workspace(
  join(ROOT, "tests/integrations"),
  join(ROOT, "target/python/bin"),
);
