// JSON from a server, which may hold ids that JSON.parse would round.

/** Only a number with 16 digits, or with an exponent of three, can be too large. */
const MAY_BE_LARGE = /\d{16}|\de\+?\d{3}/i;
/** An escape, a quote or a number. A pattern for whole strings would overflow the stack on a long one. */
const TOKEN = /\\.|"|-?\d[\d.e+-]*/gi;

/** Whether a literal is beyond the safe integers. One with an exponent is a measurement, and only has to be finite. */
const isTooLarge = (literal: string): boolean =>
  Math.abs(Number(literal)) > (/e/i.test(literal) ? Number.MAX_VALUE : Number.MAX_SAFE_INTEGER);

/** As JSON.parse, but a number that is too large stays text. */
export function parseJson(json: string, staysText: (literal: string) => boolean = isTooLarge): unknown {
  // This comes first, because quotes could make invalid JSON valid.
  const value: unknown = JSON.parse(json);
  if (!MAY_BE_LARGE.test(json)) return value;
  let isInString = false;
  const quoted = json.replace(TOKEN, (token): string => {
    if (token === '"') isInString = !isInString;
    else if (!isInString && staysText(token)) return `"${token}"`;
    return token;
  });
  return quoted.length === json.length ? value : JSON.parse(quoted);
}

/** The same for envelopes. A number that another broker has written, such as 1e20, has to arrive as a number. */
export const parseEnvelopes = (json: string): unknown =>
  parseJson(json, (literal) => isTooLarge(literal) && String(Number(literal)) !== literal);
