/**
 * The subjects that a broker may use.
 * @param {string} id its instanceId
 * @param {string[]} services those that it serves to other brokers
 * @returns {{ publish: { allow: string[] }, subscribe: { allow: string[] } }}
 */
export function permissions(id, services) {
  const publish = [
    `pocket-broker.any.*.${id}`,
    `pocket-broker.to.*.${id}`,
    ...consumer(`to-${id}`, `pocket-broker.to.${id}.>`),
  ];
  for (const name of services) {
    const service = Buffer.from(name).toString("base64url");
    publish.push(
      "pocket-broker.claim.*",
      `pocket-broker.to.*.${service}.*`,
      "$JS.API.STREAM.MSG.GET.POCKET-claims",
      ...consumer(`svc-${service}`, `pocket-broker.any.${service}.*`),
    );
  }
  return { publish: { allow: publish }, subscribe: { allow: [`_INBOX_${id}.>`] } };
}

/** @type {(name: string, filter: string) => string[]} */
function consumer(name, filter) {
  return [
    `$JS.API.CONSUMER.INFO.POCKET.${name}`,
    `$JS.API.CONSUMER.CREATE.POCKET.${name}.${filter}`,
    `$JS.API.CONSUMER.MSG.NEXT.POCKET.${name}`,
    `$JS.ACK.POCKET.${name}.>`,
    `$JS.ACK.*.*.POCKET.${name}.*.*.*.*.>`,
  ];
}
