/** A reporter for node:test that prints the summary line that .ci/steps adds up. */
export default async function* count(events) {
  const seen = { "test:pass": 0, "test:fail": 0 };
  for await (const { type, data } of events) if (type in seen && !data.skip) seen[type] += 1;
  yield `${process.env.SUITE ?? "packaging"} chromium: ${seen["test:pass"]} passed, ${seen["test:fail"]} failed\n`;
}
