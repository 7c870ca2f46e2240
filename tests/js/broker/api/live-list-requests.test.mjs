/** What a live list of `pending` reads after a change does not depend on the length of the queue. */
import assert from "node:assert/strict";
import { withPages } from "../../fixtures/harness.mjs";

const SIZES = [2_000, 4_000];
const LIMIT = 50;

const measure = async (_h, _pb, keys) => (await import("/fixtures/live-list-cost.mjs")).costsWith(keys);

withPages(
  "a live list reads the same few records after a change, however many keys its queue has",
  1,
  async ([page], context) => {
    const [few, many] = [await page.step(measure, SIZES[0]), await page.step(measure, SIZES[1])];
    for (const [change, cost] of Object.entries(many)) {
      await context.test(change, (test) => {
        test.diagnostic(`${cost.requests} requests, ${cost.records} records`);
        assert.deepEqual(
          cost,
          few[change],
          `${JSON.stringify(few[change])} with ${SIZES[0]} keys, but ${JSON.stringify(cost)} with ${SIZES[1]}`,
        );
        assert.ok(cost.requests > 0, "no request was counted");
        assert.ok(cost.requests < LIMIT && cost.records < LIMIT, `${JSON.stringify(cost)} is not under ${LIMIT}`);
      });
    }
  },
  { timeout: 600_000 },
);
