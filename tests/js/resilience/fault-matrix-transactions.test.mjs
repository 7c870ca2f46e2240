// The other half of fault-matrix.test.mjs.
import { test } from "node:test";
import { runScenarios } from "../fixtures/fault-matrix-tests.mjs";

test("whichever call of a transaction fails, nothing is lost or repeated, and the broker works afterwards", (context) =>
  runScenarios(context, { transactions: true }));
