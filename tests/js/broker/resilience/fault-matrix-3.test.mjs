// The last third of the scenarios of fault-matrix.test.mjs.
import { test } from "node:test";
import { runScenarios } from "../../fixtures/fault-matrix-tests.mjs";

test("whichever call fails, nothing is lost or repeated, the code is right and the broker works afterwards", (context) =>
  runScenarios(context, 3));
